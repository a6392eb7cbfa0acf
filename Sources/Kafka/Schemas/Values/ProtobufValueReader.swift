import Bytes
import ProtobufWire

/// Turns a Protobuf message into the events of a `ValueSink`.
///
/// A `Range<Int>` is the positions of values among the occurrences of `input`.
struct ProtobufValueReader {
    typealias Plan = ValuePlan<ProtobufMapping.Step>
    private typealias Value = ProtobufInput.Occurrence

    private static let unknownFields = "the message has fields that its schema lacks"

    private let types: ProtobufTypes
    private var input = ProtobufInput()

    init(types: ProtobufTypes) { self.types = types }

    mutating func read(
        _ payload: UnsafeRawBufferPointer,
        as plan: Plan,
        _ reading: inout ValueReading,
        into sink: inout some ValueSink
    ) throws(SchemaError) {
        var reader = ProtobufReader(ByteSlice(borrowing: payload))
        _ = try ProtobufIndexes.path(in: &reader)
        input.occurrences.reserveCapacity(min(payload.count, 128))
        input.occurrences.append(Value(bytes: reader.rest))
        try read(0..<1, as: plan, &reading, into: &sink)
    }

    private mutating func read(
        _ values: Range<Int>,
        as plan: Plan,
        _ reading: inout ValueReading,
        into sink: inout some ValueSink
    ) throws(SchemaError) {
        try reading.visit(plan.id)
        if values.isEmpty, plan.step.hasPresence { return try reading.null(plan, into: &sink) }
        let height = input.occurrences.count
        defer {
            if input.occurrences.count > height { input.occurrences.removeSubrange(height...) }
        }
        switch plan.step.form {
        case .scalar(let kind): try write(last(of: values), kind, plan, &reading, into: &sink)
        case .symbol(let names):
            let number = Int32(truncatingIfNeeded: last(of: values).bits)
            guard let name = names[number] else {
                return try reading.lose(plan, "the enum has no number \(number)", into: &sink)
            }
            try reading.text(name, plan.id, into: &sink)
        case .wrapper(let message, let kind):
            let found = try fields(of: message, from: values, plan, &reading)
            try write(last(of: found), kind, plan, &reading, into: &sink)
        case .timestamp(let message):
            let found = try fields(of: message, from: values, plan, &reading)
            try write(timestamp: found, plan, &reading, into: &sink)
        case .message(let message):
            let found = try fields(of: message, from: values, plan, &reading)
            sink.begin(plan.id)
            for field in plan.children {
                let values = input.values(of: field.step.number, in: found)
                try read(values, as: field, &reading, into: &sink)
            }
            sink.end(plan.id)
        case .list:
            if values.isEmpty { try reading.budget.spend(plan.leaves - 1) }
            sink.begin(plan.id)
            for position in values {
                sink.item(position - values.lowerBound, plan.id)
                try read(position..<position + 1, as: plan.children[0], &reading, into: &sink)
            }
            sink.end(plan.id)
        case .map(let entry): try read(map: values, of: entry, plan, &reading, into: &sink)
        case .json(let source): try write(json: values, of: source, plan, &reading, into: &sink)
        }
    }

    private mutating func fields(
        of message: ProtobufMessage,
        from parts: Range<Int>,
        _ plan: Plan,
        _ reading: inout ValueReading
    ) throws(SchemaError) -> Range<Int> {
        let found = try input.read(message, from: parts, &reading.budget)
        if input.omittedFields > 0 { reading.noteLoss(at: plan.id, Self.unknownFields) }
        return found
    }

    /// The last of several values wins; without any, it is the default.
    private func last(of values: Range<Int>) -> Value {
        values.isEmpty ? Value() : input.occurrences[values.upperBound - 1]
    }

    /// Of the entries with one key, the last wins.
    private mutating func read(
        map values: Range<Int>,
        of entry: ProtobufMessage,
        _ plan: Plan,
        _ reading: inout ValueReading,
        into sink: inout some ValueSink
    ) throws(SchemaError) {
        // libprotobuf allows only scalars as keys.
        guard case .scalar(let kind) = plan.children[0].step.form else {
            throw .schema("a map's key is not a scalar")
        }
        if values.isEmpty { try reading.budget.spend(plan.leaves - 1) }
        var entries: [(key: Value, value: Range<Int>)] = []
        entries.reserveCapacity(values.count)
        for position in values {
            let found = try fields(of: entry, from: position..<position + 1, plan, &reading)
            var key = last(of: input.values(of: 1, in: found))
            key.bits = kind == .bool ? min(key.bits, 1) : kind.truncated(key.bits)
            guard key.bytes.withUnsafeBytes(\.isUTF8) else {
                throw .data("a map's key is not UTF-8")
            }
            entries.append((key, input.values(of: 2, in: found)))
        }
        entries.sort { Self.precedes($0.key, $1.key) }
        sink.begin(plan.id)
        var position = 0
        for (index, (key, value)) in entries.enumerated()
        where index == entries.count - 1 || Self.precedes(key, entries[index + 1].key) {
            sink.item(position, plan.id)
            try write(key, kind, plan.children[0], &reading, into: &sink)
            try read(value, as: plan.children[1], &reading, into: &sink)
            position += 1
        }
        sink.end(plan.id)
    }

    private static func precedes(_ key: Value, _ other: Value) -> Bool {
        guard key.bits == other.bits else { return key.bits < other.bits }
        return key.bytes.withUnsafeBytes { bytes in
            other.bytes.withUnsafeBytes { bytes.lexicographicallyPrecedes($0) }
        }
    }

    private func write(
        _ value: Value,
        _ kind: ProtobufKind,
        _ plan: Plan,
        _ reading: inout ValueReading,
        into sink: inout some ValueSink
    ) throws(SchemaError) {
        let (bits, id) = (kind.truncated(value.bits), plan.id)
        switch kind {
        case .bool: sink.boolean(bits != 0, id)
        case .int32, .sfixed32: sink.int(Int32(truncatingIfNeeded: bits), id)
        case .sint32: sink.int(Int32(bits >> 1) ^ -Int32(bits & 1), id)
        case .int64, .sfixed64, .uint32, .fixed32: sink.long(Int64(bitPattern: bits), id)
        case .sint64: sink.long(Int64(bits >> 1) ^ -Int64(bits & 1), id)
        case .uint64, .fixed64: sink.decimal(Int128(bits), id)
        case .float: sink.float(Float(bitPattern: UInt32(truncatingIfNeeded: bits)), id)
        case .double: sink.double(Double(bitPattern: bits), id)
        case .string where !value.bytes.withUnsafeBytes(\.isUTF8):
            try reading.lose(plan, "a string is not UTF-8", into: &sink)
        case .string, .bytes: value.bytes.withUnsafeBytes { sink.bytes($0, id) }
        case .enum, .message, .group: preconditionFailure("\(kind) is planned as a scalar")
        }
    }

    /// Many producers write nanoseconds in every record, so such a time is cut and not null.
    private func write(
        timestamp found: Range<Int>,
        _ plan: Plan,
        _ reading: inout ValueReading,
        into sink: inout some ValueSink
    ) throws(SchemaError) {
        let seconds = Int64(bitPattern: last(of: input.values(of: 1, in: found)).bits)
        let nanos = Int32(truncatingIfNeeded: last(of: input.values(of: 2, in: found)).bits)
        guard ProtobufTime.timestampSeconds.contains(seconds), (0..<1_000_000_000).contains(nanos)
        else { return try reading.lose(plan, "the time is out of range", into: &sink) }
        if nanos % 1000 != 0 { reading.noteLoss(at: plan.id, "the time is cut to microseconds") }
        sink.long(seconds * 1_000_000 + Int64(nanos / 1000), plan.id)
    }

    private func write(
        json values: Range<Int>,
        of source: ProtobufMapping.Source,
        _ plan: Plan,
        _ reading: inout ValueReading,
        into sink: inout some ValueSink
    ) throws(SchemaError) {
        var decoder = ProtobufDecoder(types: types, spelling: .declared, budget: reading.budget)
        let found = Array(input.occurrences[values])
        do {
            defer { reading.budget = decoder.budget }
            if source.isList {
                try decoder.write(source.field, found, depth: 1)
            } else {
                try decoder.write(one: source.field, found, depth: 1)
            }
        } catch {
            guard error.kind == .invalidData else { throw error }
            // What was printed counts as work, although it is dropped.
            try reading.budget.spend(reading: decoder.json)
            return try reading.lose(plan, error.description, into: &sink)
        }
        if decoder.omittedFields > 0 { reading.noteLoss(at: plan.id, Self.unknownFields) }
        try reading.text(decoder.json, plan.id, into: &sink)
    }
}

extension ByteSlice {
    /// The slice and its parts are valid only as long as `bytes`.
    init(borrowing bytes: UnsafeRawBufferPointer) {
        self.init(owner: nil, start: bytes.baseAddress, count: bytes.count)
    }
}
