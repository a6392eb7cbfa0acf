import Bytes
import Platform

/// Turns Avro's binary encoding into its JSON encoding, with decimals as numbers.
struct AvroDecoder {
    /// Times beyond this number are not recorded.
    private static let maxTimes = 10_000

    private(set) var times: [AvroTime] = []
    private let definitions: [AvroDefinition]
    private(set) var input: AvroInput
    private(set) var budget: Budget
    private var output = ""
    private var zeroWidthItems = 0
    /// The logical type of the field that is being decoded.
    private var fieldMeaning: AvroLogicalType?

    init(_ input: AvroInput, definitions: [AvroDefinition], budget: Budget) {
        (self.input, self.definitions, self.budget) = (input, definitions, budget)
    }

    mutating func json(of type: AvroType) throws(SchemaError) -> String {
        try decode(type, depth: 0)
        return output
    }

    /// `depth` counts the JSON arrays and objects around the value.
    private mutating func decode(_ type: AvroType, depth: Int) throws(SchemaError) {
        try budget.spend()
        switch type {
        case .primitive(let primitive, let logical, let properties):
            try decode(primitive, logical, properties)
        case .array(let items, _): try decodeArray(of: items, depth: depth + 1)
        case .map(let values, _): try decodeMap(of: values, depth: depth + 1)
        case .union(let branches):
            let branch = branches[try input.index(below: branches.count, "union branch")]
            guard !branch.isNull else { return try write("null") }
            try open("{\(JSONText.quoted(branch.label(in: definitions))):", depth: depth + 1)
            try decode(branch, depth: depth + 1)
            try write("}")
        case .named(let definition):
            switch definitions[definition].shape {
            case .record(let fields, _): try decodeRecord(fields, depth: depth + 1)
            case .enumeration(let symbols, _, _):
                try write("\"\(symbols[try input.index(below: symbols.count, "enum symbol")])\"")
            case .fixed(let size, let logical): try write(bytes: input.bytes(size: size), logical)
            }
        }
    }

    private mutating func decode(
        _ type: AvroType.Primitive,
        _ logical: AvroLogicalType?,
        _ properties: AvroProperties
    ) throws(SchemaError) {
        switch type {
        case .null: try write("null")
        case .boolean: try write(input.boolean() ? "true" : "false")
        case .int, .long:
            let value = type == .int ? Int64(try input.int()) : try input.long()
            let start = output.utf8.count
            try write(String(value))
            if !properties.isEmpty, times.count < Self.maxTimes,
                let unit = AvroTimeUnit(of: type, properties)
            {
                times.append(AvroTime(value: value, unit: unit, range: start..<output.utf8.count))
            }
        case .float: try write(real: Float(bitPattern: input.littleEndian()))
        case .double: try write(real: Double(bitPattern: input.littleEndian()))
        case .bytes: try write(bytes: input.bytes(), logical)
        case .string: try write(JSONText.quoted(string()))
        }
    }

    private mutating func decodeRecord(_ fields: [AvroField], depth: Int) throws(SchemaError) {
        try open("{", depth: depth)
        let outer = fieldMeaning
        defer { fieldMeaning = outer }
        for (position, field) in fields.enumerated() {
            fieldMeaning = field.meaning
            // Names hold nothing that JSON escapes.
            try write(position == 0 ? "\"\(field.name)\":" : ",\"\(field.name)\":")
            do { try decode(field.type, depth: depth) } catch { throw error.within(field.name) }
        }
        try write("}")
    }

    private mutating func decodeArray(of items: AvroType, depth: Int) throws(SchemaError) {
        try open("[", depth: depth)
        var (position, remaining) = (0, UInt64(0))
        while try input.hasItem(&remaining) {
            if position > 0 { try write(",") }
            let before = input.remainingBytes
            do { try decode(items, depth: depth) } catch { throw error.within(position) }
            position += 1
            if input.remainingBytes == before { zeroWidthItems += 1 }
            guard zeroWidthItems <= budget.limits.zeroWidthItems else {
                throw .limit("more than \(budget.limits.zeroWidthItems) array items take no bytes")
            }
        }
        try write("]")
    }

    private mutating func decodeMap(of values: AvroType, depth: Int) throws(SchemaError) {
        try open("{", depth: depth)
        var keys: Set<[UInt8]> = []
        var remaining: UInt64 = 0
        while try input.hasItem(&remaining) {
            let key = try string()
            // Such a map could be printed, but not read again.
            guard !key.utf8.contains(0), keys.insert(Array(key.utf8)).inserted else {
                throw SchemaError.data("the map's key is repeated or holds a zero byte").within(key)
            }
            try write((keys.count > 1 ? "," : "") + JSONText.quoted(key) + ":")
            do { try decode(values, depth: depth) } catch { throw error.within(key) }
        }
        try write("}")
    }

    private mutating func string() throws(SchemaError) -> String {
        String(decoding: try input.string(), as: UTF8.self)
    }

    private mutating func write(
        real: some BinaryFloatingPoint & CustomStringConvertible
    ) throws(SchemaError) {
        guard !real.isFinite else { return try write(real.description) }
        try write(real.isNaN ? "\"NaN\"" : real < 0 ? "\"-Infinity\"" : "\"Infinity\"")
    }

    private mutating func write(
        bytes: UnsafeRawBufferPointer,
        _ logical: AvroLogicalType?
    ) throws(SchemaError) {
        if case .decimal(let precision, let scale) = logical,
            let number = AvroDecimal(bytes: bytes, scale: scale), number.precision <= precision
        {
            return try write(number.text)
        }
        if (logical ?? fieldMeaning)?.mayBeTyped(bytes) == true {
            return try write(#"{"hex":"\#(Array(bytes).hexadecimal)"}"#)
        }
        var text = ""
        for byte in bytes { text.unicodeScalars.append(Unicode.Scalar(byte)) }
        try write(JSONText.quoted(text))
    }

    private mutating func open(_ text: String, depth: Int) throws(SchemaError) {
        try budget.spend(0, depth: depth)
        try write(text)
    }

    private mutating func write(_ text: String) throws(SchemaError) {
        guard output.utf8.count + text.utf8.count <= budget.limits.outputBytes else {
            throw budget.limits.outputExceeded
        }
        output += text
    }
}
