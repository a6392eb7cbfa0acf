import Bytes

/// Turns Avro's binary encoding into the events of a `ValueSink`.
struct AvroValueReader {
    typealias Plan = ValuePlan<AvroMapping.Step>

    /// Enough for `AvroDecimal.maxDigits`.
    private static let maxDecimalBytes = 128
    private static let hexadecimalDigits = Array("0123456789abcdef".utf8)

    private(set) var input: AvroInput
    private let definitions: [AvroDefinition]

    init(_ payload: UnsafeRawBufferPointer, definitions: [AvroDefinition]) {
        (input, self.definitions) = (AvroInput(payload), definitions)
    }

    mutating func read(
        _ plan: Plan,
        _ reading: inout ValueReading,
        into sink: inout some ValueSink
    ) throws(SchemaError) {
        let id = plan.id
        try reading.visit(id)
        if let isNull = plan.step.nullBranches,
            isNull[try input.index(below: isNull.count, "union branch")]
        {
            return try reading.null(plan, into: &sink)
        }
        switch plan.step.form {
        case .null: sink.null(id)
        case .boolean: sink.boolean(try input.boolean(), id)
        case .int: sink.int(try input.int(), id)
        case .long: sink.long(try input.long(), id)
        case .float: sink.float(Float(bitPattern: try input.littleEndian()), id)
        case .double: sink.double(Double(bitPattern: try input.littleEndian()), id)
        case .string: sink.bytes(try input.string(), id)
        case .bytes(let size): sink.bytes(try input.bytes(size: size), id)
        case .durationPart: sink.long(Int64(try input.littleEndian() as UInt32), id)
        case .uuid: Self.write(uuid: try input.bytes(size: 16), id, into: &sink)
        case .symbol(let symbols):
            let symbol = symbols[try input.index(below: symbols.count, "enum symbol")]
            try reading.text(symbol, id, into: &sink)
        case .date:
            let days = try input.int()
            guard ProtobufTime.timestampSeconds.contains(Int64(days) * 86_400) else {
                return try reading.lose(plan, "the date \(days) is out of range", into: &sink)
            }
            sink.int(days, id)
        case .time(let microsPerUnit, let allowed):
            let units = try input.long()
            guard allowed.contains(units) else {
                return try reading.lose(plan, "the time \(units) is out of range", into: &sink)
            }
            sink.long(units * microsPerUnit, id)
        case .decimal(let size, let precision):
            guard let value = Self.unscaled(try input.bytes(size: size), precision) else {
                return try reading.lose(plan, "not a decimal of \(precision) digits", into: &sink)
            }
            sink.decimal(value, id)
        case .decimalText(let size, let scale):
            let text = Self.text(unscaled: try input.bytes(size: size), scale: scale)
            try Self.write(decimal: text, plan, &reading, into: &sink)
        case .bigDecimal:
            let text = Self.text(bigDecimal: try input.bytes())
            try Self.write(decimal: text, plan, &reading, into: &sink)
        case .record:
            sink.begin(id)
            for field in plan.children { try read(field, &reading, into: &sink) }
            sink.end(id)
        case .array: try read(array: plan, &reading, into: &sink)
        case .map: try read(map: plan, &reading, into: &sink)
        case .union(let positions): try read(union: plan, positions, &reading, into: &sink)
        case .json(let type):
            var decoder = AvroDecoder(input, definitions: definitions, budget: reading.budget)
            let json = try decoder.json(of: type)
            (input, reading.budget) = (decoder.input, decoder.budget)
            // Only a union with a null branch prints this.
            if json == "null" { sink.null(id) } else { try reading.text(json, id, into: &sink) }
        }
    }

    private mutating func read(
        array plan: Plan,
        _ reading: inout ValueReading,
        into sink: inout some ValueSink
    ) throws(SchemaError) {
        var (position, remaining) = (0, UInt64(0))
        let element = plan.children[0]
        sink.begin(plan.id)
        while try input.hasItem(&remaining) {
            sink.item(position, plan.id)
            try read(element, &reading, into: &sink)
            position += 1
        }
        if position == 0 { try reading.budget.spend(plan.leaves - 1) }
        sink.end(plan.id)
    }

    /// The specification gives a repeated key no meaning, so it is an error.
    private mutating func read(
        map plan: Plan,
        _ reading: inout ValueReading,
        into sink: inout some ValueSink
    ) throws(SchemaError) {
        var (keys, position, remaining) = (MapKeys(), 0, UInt64(0))
        sink.begin(plan.id)
        while try input.hasItem(&remaining) {
            let key = try input.string()
            guard keys.insert(key) else {
                try reading.visit(plan.id)
                throw .data(
                    "the map's key \(excerpt(String(decoding: key, as: UTF8.self))) is repeated"
                )
            }
            sink.item(position, plan.id)
            sink.bytes(key, plan.children[0].id)
            try read(plan.children[1], &reading, into: &sink)
            position += 1
        }
        if position == 0 { try reading.budget.spend(plan.leaves - 1) }
        sink.end(plan.id)
    }

    private mutating func read(
        union plan: Plan,
        _ positions: [Int?],
        _ reading: inout ValueReading,
        into sink: inout some ValueSink
    ) throws(SchemaError) {
        guard let chosen = positions[try input.index(below: positions.count, "union branch")] else {
            return try reading.null(plan, into: &sink)
        }
        try reading.budget.spend(plan.leaves)
        sink.begin(plan.id)
        for (position, field) in plan.children.enumerated() {
            if position == chosen {
                try read(field, &reading, into: &sink)
            } else {
                sink.null(field.id)
            }
        }
        sink.end(plan.id)
    }

    /// From big-endian two's complement; `nil` without bytes, or with too many digits.
    private static func unscaled(_ bytes: UnsafeRawBufferPointer, _ precision: Int) -> Int128? {
        guard let first = bytes.first else { return nil }
        var value: Int128 = first >= 0x80 ? -1 : 0
        for byte in bytes {
            guard value >> 119 == value >> 127 else { return nil }
            value = value << 8 | Int128(byte)
        }
        let bound = (0..<precision).reduce(UInt128(1)) { bound, _ in bound &* 10 }
        return value.magnitude < bound ? value : nil
    }

    private static func text(unscaled bytes: UnsafeRawBufferPointer, scale: Int) -> String? {
        let number = AvroDecimal(bytes: bytes, scale: max(0, scale), maxBytes: maxDecimalBytes)
        return number.map { scale < 0 ? "\($0.text)E+\(-scale)" : $0.text }
    }

    /// The bytes are the encodings of the unscaled value's bytes and of the scale.
    private static func text(bigDecimal bytes: UnsafeRawBufferPointer) -> String? {
        var inner = AvroInput(bytes)
        guard let unscaled = try? inner.bytes(), let scale = try? inner.int(),
            inner.remainingBytes == 0
        else { return nil }
        return text(unscaled: unscaled, scale: Int(scale))
    }

    private static func write(
        decimal text: String?,
        _ plan: Plan,
        _ reading: inout ValueReading,
        into sink: inout some ValueSink
    ) throws(SchemaError) {
        guard let text else {
            let reason = "not a decimal of at most \(AvroDecimal.maxDigits) digits"
            return try reading.lose(plan, reason, into: &sink)
        }
        try reading.text(text, plan.id, into: &sink)
    }

    private static func write(
        uuid bytes: UnsafeRawBufferPointer,
        _ node: Int,
        into sink: inout some ValueSink
    ) {
        withUnsafeTemporaryAllocation(byteCount: 36, alignment: 1) { text in
            var next = 0
            for byte in bytes {
                if next == 8 || next == 13 || next == 18 || next == 23 {
                    text[next] = UInt8(ascii: "-")
                    next += 1
                }
                text[next] = hexadecimalDigits[Int(byte >> 4)]
                text[next + 1] = hexadecimalDigits[Int(byte & 15)]
                next += 2
            }
            sink.bytes(UnsafeRawBufferPointer(text), node)
        }
    }
}

/// The keys of one map; the first of them need no allocation.
private struct MapKeys {
    private struct Key: Hashable {
        var bytes = UnsafeRawBufferPointer(start: nil, count: 0)

        static func == (a: Key, b: Key) -> Bool {
            ByteSlice(borrowing: a.bytes) == ByteSlice(borrowing: b.bytes)
        }

        func hash(into hasher: inout Hasher) { hasher.combine(bytes: bytes) }
    }

    private var first = InlineArray<32, Key>(repeating: Key())
    private var firstCount = 0
    private var others: Set<Key> = []

    /// False if the map has the key already.
    mutating func insert(_ bytes: UnsafeRawBufferPointer) -> Bool {
        let key = Key(bytes: bytes)
        for index in 0..<firstCount where first[index] == key { return false }
        guard firstCount < first.count else { return others.insert(key).inserted }
        first[firstCount] = key
        firstCount += 1
        return true
    }
}
