import Bytes
import ProtobufWire

/// A series of one client: the name of a metric, and the attributes of one of its data points.
package struct SeriesKey: Hashable, Comparable, Sendable {
    package let name: String
    /// The attribute `topic`, apart because ACLs apply to it; empty without one.
    package let topic: String
    /// The other `key=value` pairs, sorted, with commas between.
    package let attributes: String

    package static func < (left: Self, right: Self) -> Bool {
        (left.name, left.topic, left.attributes) < (right.name, right.topic, right.attributes)
    }
}

/// The value of a series in one push.
struct DataPoint: Equatable, Sendable {
    enum Kind: Sendable {
        case gauge
        /// A monotonic sum since the client's start.
        case total
        /// A monotonic sum since the client's last push.
        case increase
    }

    let key: SeriesKey
    let kind: Kind
    let value: Double
}

/// Reads the gauges and sums of OpenTelemetry's `MetricsData`; Kafka's clients push nothing else.
///
///     MetricsData      1 ResourceMetrics…
///     ResourceMetrics  2 ScopeMetrics…
///     ScopeMetrics     2 Metric…
///     Metric           1 name, 5 Gauge, 7 Sum, 9 to 11 histograms and summaries
///     Gauge, Sum       1 NumberDataPoint…, 2 temporality (1 is delta), 3 is monotonic
///     NumberDataPoint  4 double, 6 sfixed64, 7 KeyValue…
///     KeyValue         1 key, 2 AnyValue
///     AnyValue         1 string, 2 bool, 3 int64, 4 double
struct OTLPDecoder {
    static let maxPoints = 2_000
    /// The limit for a name, and for the attributes of a point together.
    static let maxTextBytes = 512

    private(set) var points: [DataPoint] = []
    /// Points beyond the limits or without a finite value, and metrics of other types.
    private(set) var dropped = 0

    init(_ payload: ByteSlice) throws(ProtobufError) {
        try Self.each(1, in: payload) { (resource) throws(ProtobufError) in
            try Self.each(2, in: resource) { (scope) throws(ProtobufError) in
                try Self.each(2, in: scope) { (metric) throws(ProtobufError) in try read(metric) }
            }
        }
    }

    private static func each(
        _ number: UInt32,
        in message: ByteSlice,
        _ body: (ByteSlice) throws(ProtobufError) -> Void
    ) throws(ProtobufError) {
        var reader = ProtobufReader(message)
        while let field = try reader.next() {
            if field.number == number, case .bytes(let bytes) = field.value { try body(bytes) }
        }
    }

    private mutating func read(_ metric: ByteSlice) throws(ProtobufError) {
        var nameBytes = ByteSlice()
        var data: (message: ByteSlice, kind: DataPoint.Kind)?
        var reader = ProtobufReader(metric)
        while let field = try reader.next() {
            switch (field.number, field.value) {
            case (1, .bytes(let bytes)): nameBytes = bytes
            case (5, .bytes(let gauge)): data = (gauge, .gauge)
            case (7, .bytes(let sum)): data = (sum, try Self.kind(ofSum: sum))
            default: break
            }
        }
        guard let data, let name = Self.text(nameBytes), !name.isEmpty else { return dropped += 1 }
        try Self.each(1, in: data.message) { (message) throws(ProtobufError) in
            guard points.count < Self.maxPoints,
                let point = try Self.point(message, of: name, data.kind)
            else { return dropped += 1 }
            points.append(point)
        }
    }

    /// A sum that can fall is a gauge to Prometheus.
    private static func kind(ofSum sum: ByteSlice) throws(ProtobufError) -> DataPoint.Kind {
        var (isDelta, isMonotonic) = (false, false)
        var reader = ProtobufReader(sum)
        while let field = try reader.next() {
            switch (field.number, field.value) {
            case (2, .varint(let temporality)): isDelta = temporality == 1
            case (3, .varint(let flag)): isMonotonic = flag != 0
            default: break
            }
        }
        return !isMonotonic ? .gauge : isDelta ? .increase : .total
    }

    private static func point(
        _ message: ByteSlice,
        of name: String,
        _ kind: DataPoint.Kind
    ) throws(ProtobufError) -> DataPoint? {
        var value = Double.nan
        var attributes: [String] = []
        var (topic, bytes) = ("", 0)
        var reader = ProtobufReader(message)
        while let field = try reader.next() {
            switch (field.number, field.value) {
            case (4, .fixed64(let bits)): value = Double(bitPattern: bits)
            case (6, .fixed64(let bits)): value = Double(Int64(bitPattern: bits))
            case (7, .bytes(let pair)):
                guard let (key, text) = try attribute(pair) else { return nil }
                bytes += key.utf8.count + text.utf8.count + 2
                guard bytes <= maxTextBytes else { return nil }
                if key == "topic" { topic = text } else { attributes.append("\(key)=\(text)") }
            default: break
            }
        }
        guard value.isFinite, kind == .gauge || value >= 0 else { return nil }
        let others = attributes.sorted().joined(separator: ",")
        return DataPoint(
            key: SeriesKey(name: name, topic: topic, attributes: others),
            kind: kind,
            value: value
        )
    }

    /// `nil` if it is too long, or its value is not a scalar.
    private static func attribute(_ pair: ByteSlice) throws(ProtobufError) -> (String, String)? {
        var key: String?
        var value: String?
        try each(1, in: pair) { key = text($0) }
        try each(2, in: pair) { (any) throws(ProtobufError) in
            var reader = ProtobufReader(any)
            while let field = try reader.next() {
                switch (field.number, field.value) {
                case (1, .bytes(let bytes)): value = text(bytes)
                case (2, .varint(let flag)): value = String(flag != 0)
                case (3, .varint(let bits)): value = String(Int64(bitPattern: bits))
                case (4, .fixed64(let bits)): value = String(Double(bitPattern: bits))
                default: break
                }
            }
        }
        guard let key, let value else { return nil }
        return (key, value)
    }

    private static func text(_ bytes: ByteSlice) -> String? {
        guard bytes.count <= maxTextBytes else { return nil }
        return bytes.withUnsafeBytes { String(printable: $0) }
    }
}

extension String {
    /// A client's bytes as text that is safe in a label or a page.
    ///
    /// What is not UTF-8, and each control character, becomes U+FFFD.
    init(printable bytes: some Collection<UInt8>) {
        self.init(decoding: bytes, as: UTF8.self)
        func isControl(_ scalar: Unicode.Scalar) -> Bool {
            scalar.value < 0x20 || (0x7f..<0xa0).contains(scalar.value)
        }
        guard unicodeScalars.contains(where: isControl) else { return }
        self = String(UnicodeScalarView(unicodeScalars.map { isControl($0) ? "\u{fffd}" : $0 }))
    }
}
