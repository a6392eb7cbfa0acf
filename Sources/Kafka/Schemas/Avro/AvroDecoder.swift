import Bytes
import Platform

/// Turns Avro's binary encoding into its JSON encoding, with decimals as numbers.
struct AvroDecoder {
    /// Times beyond this number are not recorded.
    private static let maxTimes = 10_000

    private(set) var times: [AvroTime] = []
    private let definitions: [AvroDefinition]
    private var input: ArraySlice<UInt8>
    private var output = ""
    private var budget: Budget
    private var zeroWidthItems = 0
    /// The logical type of the field that is being decoded.
    private var fieldMeaning: AvroLogicalType?

    init(_ payload: ArraySlice<UInt8>, definitions: [AvroDefinition], limits: SchemaLimits) {
        self.definitions = definitions
        input = payload
        budget = Budget(limits)
    }

    mutating func decodeAll(_ type: AvroType) throws(SchemaError) -> String {
        try decode(type, depth: 0)
        guard input.isEmpty else {
            throw .data("\(input.count) bytes follow the value; it was written with another schema")
        }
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
            let branch = branches[try index(below: branches.count, "union branch")]
            guard !branch.isNull else { return try write("null") }
            try open("{\(JSONText.quoted(branch.label(in: definitions))):", depth: depth + 1)
            try decode(branch, depth: depth + 1)
            try write("}")
        case .named(let definition):
            switch definitions[definition].shape {
            case .record(let fields, _): try decodeRecord(fields, depth: depth + 1)
            case .enumeration(let symbols, _, _):
                try write("\"\(symbols[try index(below: symbols.count, "enum symbol")])\"")
            case .fixed(let size, let logical): try write(bytes: take(Int64(size)), logical)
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
        case .boolean:
            let byte: UInt8 = try littleEndian()
            guard byte <= 1 else { throw .data("\(byte) is not a boolean") }
            try write(byte == 1 ? "true" : "false")
        case .int, .long:
            let value = try long()
            guard type == .long || Int32(exactly: value) != nil else {
                throw .data("\(value) is too large for an int")
            }
            let start = output.utf8.count
            try write(String(value))
            if !properties.isEmpty, times.count < Self.maxTimes,
                let time = AvroTime(value, of: type, properties, at: start..<output.utf8.count)
            {
                times.append(time)
            }
        case .float: try write(real: Float(bitPattern: littleEndian()))
        case .double: try write(real: Double(bitPattern: littleEndian()))
        case .bytes: try write(bytes: take(long()), logical)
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
        while try hasItem(&remaining) {
            if position > 0 { try write(",") }
            let before = input.count
            do { try decode(items, depth: depth) } catch { throw error.within(position) }
            position += 1
            if input.count == before { zeroWidthItems += 1 }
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
        while try hasItem(&remaining) {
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

    /// Items come in counted blocks.
    ///
    /// A negative count is followed by the block's size in bytes.
    private mutating func hasItem(_ remaining: inout UInt64) throws(SchemaError) -> Bool {
        if remaining == 0 {
            let count = try long()
            guard count != 0 else { return false }
            if count < 0 { _ = try long() }
            remaining = count.magnitude
        }
        remaining -= 1
        return true
    }

    private mutating func long() throws(SchemaError) -> Int64 {
        var zigzag: UInt64 = 0
        for shift in stride(from: 0, to: 64, by: 7) {
            guard let byte = input.popFirst() else { throw .data("the payload ends too early") }
            if shift == 63, byte > 1 { break }
            zigzag |= UInt64(byte & 0x7f) << shift
            if byte < 0x80 { return Int64(zigzag >> 1) ^ -Int64(zigzag & 1) }
        }
        throw .data("a number has more than 64 bits")
    }

    private mutating func index(below count: Int, _ what: String) throws(SchemaError) -> Int {
        let index = try long()
        guard index >= 0, index < count else { throw .data("there is no \(what) \(index)") }
        return Int(index)
    }

    private mutating func take(_ count: Int64) throws(SchemaError) -> ArraySlice<UInt8> {
        guard count >= 0, count <= input.count else {
            throw .data("\(count) bytes are expected, and \(input.count) remain")
        }
        defer { input = input.dropFirst(Int(count)) }
        return input.prefix(Int(count))
    }

    private mutating func littleEndian<Value: FixedWidthInteger>() throws(SchemaError) -> Value {
        try take(Int64(Value.bitWidth / 8)).reversed().reduce(0) { $0 << 8 | Value($1) }
    }

    private mutating func string() throws(SchemaError) -> String {
        guard let text = String(validating: try take(long()), as: UTF8.self) else {
            throw .data("a string is not UTF-8")
        }
        return text
    }

    private mutating func write(
        real: some BinaryFloatingPoint & CustomStringConvertible
    ) throws(SchemaError) {
        guard !real.isFinite else { return try write(real.description) }
        try write(real.isNaN ? "\"NaN\"" : real < 0 ? "\"-Infinity\"" : "\"Infinity\"")
    }

    private mutating func write(
        bytes: ArraySlice<UInt8>,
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
