import Synchronization

/// The metrics of a node by name, printed in Prometheus' text format.
///
/// Requesting the same name and labels twice returns the same metric. On a hot path, request a
/// metric once and keep it. A value that is stored elsewhere is registered with
/// ``sampled(_:_:kind:labels:_:)`` or ``collected(_:_:kind:labels:_:)``, and costs nothing until it
/// is printed.
public final class MetricsRegistry: Sendable {
    public enum Kind: String, Sendable { case counter, gauge, histogram }

    /// A value with the values of its family's labels, in their order.
    public struct Sample: Sendable {
        public let labels: [String]
        public let value: Double

        public init(_ labels: [String] = [], _ value: Double) {
            self.labels = labels
            self.value = value
        }
    }

    private enum Metric: Sendable {
        case counter(Counter)
        case gauge(Gauge)
        case histogram(Histogram)
        case latency(LatencyHistogram)
        /// Read when printed.
        case sampled(@Sendable () -> Double)
        case collected(labels: [String], @Sendable () -> [Sample])
    }
    private struct Family {
        let help: String
        /// `nil` for an untyped family.
        let kind: Kind?
        /// Keyed by their labels in printed form.
        var members: [String: Metric] = [:]
    }

    /// The media type of ``prometheusText()``.
    public static let contentType = "text/plain; version=0.0.4; charset=utf-8"

    private let families = Mutex<[String: Family]>([:])

    public init() {}

    public func counter(
        _ name: String,
        _ help: String,
        labels: KeyValuePairs<String, String> = [:]
    ) -> Counter {
        let metric = member(name, help, .counter, labels) { .counter(Counter()) }
        guard case .counter(let counter) = metric else { Self.conflict(name) }
        return counter
    }

    public func gauge(
        _ name: String,
        _ help: String,
        labels: KeyValuePairs<String, String> = [:]
    ) -> Gauge {
        let metric = member(name, help, .gauge, labels) { .gauge(Gauge()) }
        guard case .gauge(let gauge) = metric else { Self.conflict(name) }
        return gauge
    }

    /// A histogram of times.
    public func histogram(
        _ name: String,
        _ help: String,
        labels: KeyValuePairs<String, String> = [:]
    ) -> LatencyHistogram {
        let metric = member(name, help, .histogram, labels) { .latency(LatencyHistogram()) }
        guard case .latency(let histogram) = metric else { Self.conflict(name) }
        return histogram
    }

    /// A histogram of amounts: `bounds` buckets that double from `first`.
    public func histogram(
        _ name: String,
        _ help: String,
        first: Int,
        bounds: Int,
        labels: KeyValuePairs<String, String> = [:]
    ) -> Histogram {
        let metric = member(name, help, .histogram, labels) {
            .histogram(Histogram(first: first, bounds: bounds))
        }
        guard case .histogram(let histogram) = metric else { Self.conflict(name) }
        return histogram
    }

    /// Registers a value that is stored elsewhere, and read each time that it is printed.
    public func sampled(
        _ name: String,
        _ help: String,
        kind: Kind,
        labels: KeyValuePairs<String, String> = [:],
        _ read: @escaping @Sendable () -> Double
    ) {
        _ = member(name, help, kind, labels) { .sampled(read) }
    }

    /// Registers a family with changing members, which `read` returns each time that they are
    /// printed.
    public func collected(
        _ name: String,
        _ help: String,
        kind: Kind,
        labels: [String],
        _ read: @escaping @Sendable () -> [Sample]
    ) {
        collected(name, help, kindIfAny: kind, labels: labels, read)
    }

    /// Registers a collected family that may be untyped.
    package func collected(
        _ name: String,
        _ help: String,
        kindIfAny kind: Kind?,
        labels: [String],
        _ read: @escaping @Sendable () -> [Sample]
    ) {
        precondition(labels.allSatisfy(Self.isLabelName), "labels \(labels) of \(name)")
        _ = member(name, help, kind, [:]) { .collected(labels: labels, read) }
    }

    /// The value of a counter or a sampled metric; `nil` if none is registered.
    package func value(of name: String, labels: KeyValuePairs<String, String>) -> Double? {
        let text = Self.text(of: labels)
        switch families.withLock({ $0[name]?.members[text] }) {
        case .counter(let counter): return Double(counter.current)
        case .sampled(let read): return read()
        default: return nil
        }
    }

    /// Removes a member, such as the metric of a deleted resource.
    public func remove(_ name: String, labels: KeyValuePairs<String, String>) {
        let text = Self.text(of: labels)
        families.withLock { families in
            families[name]?.members[text] = nil
            if families[name]?.members.isEmpty == true { families[name] = nil }
        }
    }

    private func member(
        _ name: String,
        _ help: String,
        _ kind: Kind?,
        _ labels: KeyValuePairs<String, String>,
        _ make: () -> Metric
    ) -> Metric {
        precondition(
            Self.isMetricName(name) && labels.allSatisfy { Self.isLabelName($0.key) },
            "a metric called \(name) with labels \(labels)"
        )
        let text = Self.text(of: labels)
        return families.withLock { families in
            if families[name] == nil { families[name] = Family(help: help, kind: kind) }
            let known = families[name]?.kind
            precondition(
                known == kind,
                "\(name) is a \(known?.rawValue ?? "untyped") and a \(kind?.rawValue ?? "untyped")"
            )
            if let found = families[name]?.members[text] { return found }
            let metric = make()
            families[name]?.members[text] = metric
            return metric
        }
    }

    private static func conflict(_ name: String) -> Never {
        preconditionFailure("\(name) was registered as another kind of metric")
    }

    // MARK: Text

    /// Returns all metrics as text, sorted by name and labels.
    public func prometheusText() -> String {
        let all = families.withLock { $0 }.sorted { $0.key < $1.key }
        // Appending to a `String` takes more than twice as long.
        var out: [UInt8] = []
        for (name, family) in all {
            out += "# HELP \(name) \(Self.escaped(family.help, quotes: false))\n".utf8
            out += "# TYPE \(name) \(family.kind?.rawValue ?? "untyped")\n".utf8
            for (labels, metric) in family.members.sorted(by: { $0.key < $1.key }) {
                Self.write(name, labels, metric, &out)
            }
        }
        return String(decoding: out, as: UTF8.self)
    }

    private static func write(
        _ name: String,
        _ labels: String,
        _ metric: Metric,
        _ out: inout [UInt8]
    ) {
        let braces = labels.isEmpty ? "" : "{\(labels)}"
        switch metric {
        case .counter(let counter): out += "\(name)\(braces) \(counter.current)\n".utf8
        case .gauge(let gauge): out += "\(name)\(braces) \(gauge.current)\n".utf8
        case .sampled(let read): out += "\(name)\(braces) \(number(read()))\n".utf8
        case .collected(let names, let read): write(name, names, read(), &out)
        case .histogram(let histogram): write(name, labels, histogram, &out)
        case .latency(let latency): write(name, labels, latency.histogram, &out)
        }
    }

    /// These are most of a scrape, so a sample is appended in pieces and allocates nothing.
    private static func write(
        _ name: String,
        _ labels: [String],
        _ samples: [Sample],
        _ out: inout [UInt8]
    ) {
        let openings = labels.enumerated().map { ($0 == 0 ? "{" : "\",") + $1 + "=\"" }
        let closing = labels.isEmpty ? " " : "\"} "
        for sample in samples {
            precondition(sample.labels.count == labels.count, "\(name) with \(sample.labels)")
            out += name.utf8
            for (opening, value) in zip(openings, sample.labels) {
                out += opening.utf8
                out += escaped(value, quotes: true).utf8
            }
            out += closing.utf8
            out += number(sample.value).utf8
            out += "\n".utf8
        }
    }

    private static func write(
        _ name: String,
        _ labels: String,
        _ histogram: Histogram,
        _ out: inout [UInt8]
    ) {
        let now = histogram.snapshot
        let braces = labels.isEmpty ? "" : "{\(labels)}"
        let prefix = labels.isEmpty ? "" : labels + ","
        for row in now.buckets {
            out += "\(name)_bucket{\(prefix)le=\"\(number(row.bound))\"} \(row.count)\n".utf8
        }
        out += "\(name)_bucket{\(prefix)le=\"+Inf\"} \(now.total)\n".utf8
        out += "\(name)_sum\(braces) \(number(now.sum))\n".utf8
        out += "\(name)_count\(braces) \(now.total)\n".utf8
    }

    private static func text(of labels: KeyValuePairs<String, String>) -> String {
        labels.map { label($0.key, $0.value) }.joined(separator: ",")
    }

    private static func label(_ name: String, _ value: String) -> String {
        "\(name)=\"\(escaped(value, quotes: true))\""
    }

    /// The format knows three escapes and takes every other character as it is.
    private static func escaped(_ text: String, quotes: Bool) -> String {
        let isSpecial = { (byte: UInt8) in
            byte == UInt8(ascii: "\\") || byte == UInt8(ascii: "\n") || byte == UInt8(ascii: "\"")
        }
        guard text.utf8.contains(where: isSpecial) else { return text }
        var out = ""
        for scalar in text.unicodeScalars {
            switch scalar {
            case "\\": out += "\\\\"
            case "\n": out += "\\n"
            case "\"" where quotes: out += "\\\""
            default: out.unicodeScalars.append(scalar)
            }
        }
        return out
    }

    private static func number(_ value: Double) -> String {
        if value.isNaN { return "NaN" }
        if value.isInfinite { return value < 0 ? "-Inf" : "+Inf" }
        return Int64(exactly: value).map { String($0) } ?? "\(value)"
    }

    private static func isMetricName(_ name: String) -> Bool {
        isName(name) { $0 == UInt8(ascii: ":") }
    }

    private static func isLabelName(_ name: String) -> Bool {
        isName(name) { _ in false } && !name.hasPrefix("__") && name != "le"
    }

    private static func isName(_ name: String, _ isExtra: (UInt8) -> Bool) -> Bool {
        guard let first = name.utf8.first, !(0x30...0x39).contains(first) else { return false }
        return name.utf8.allSatisfy { byte in
            switch byte {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                0x30...0x39, UInt8(ascii: "_"):
                true
            default: isExtra(byte)
            }
        }
    }
}
