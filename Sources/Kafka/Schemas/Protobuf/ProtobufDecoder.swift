import Bytes
import Platform
import ProtobufWire

/// Which fields a Protobuf message has in JSON, and under which names.
package enum ProtobufSpelling: Sendable {
    /// Those that the payload has, under their declared names.
    case declared
    /// Also the empty lists and the fields whose zero is not stored, under their JSON names.
    ///
    /// Confluent's REST Proxy writes this.
    case complete
}

/// Writes a message in Protobuf's JSON mapping.
struct ProtobufDecoder {
    /// The occurrences of each field, in the order of the payload.
    private typealias Values = [UInt32: [Value]]
    typealias Value = ProtobufInput.Occurrence

    private let types: ProtobufTypes
    private let spelling: ProtobufSpelling
    private var input = ProtobufInput()
    private(set) var budget: Budget
    private(set) var json = ""

    var omittedFields: Int { input.omittedFields }

    init(types: ProtobufTypes, spelling: ProtobufSpelling, budget: Budget) {
        (self.types, self.spelling, self.budget) = (types, spelling, budget)
    }

    /// A message that occurs several times is the concatenation of its `parts`.
    mutating func write(
        _ message: ProtobufMessage,
        from parts: [ByteSlice],
        depth: Int
    ) throws(SchemaError) {
        try budget.spend(depth: depth)
        let values = try read(message, from: parts)
        switch message.wellKnown {
        case nil:
            try write("{")
            try write(members: values, of: message, isFirst: true, depth: depth)
            try write("}")
        case .any: try write(any: values, depth: depth)
        case .timestamp, .duration:
            let time = ProtobufTime(
                seconds: Int64(bitPattern: values[1]?.last?.bits ?? 0),
                nanos: Int64(Int32(truncatingIfNeeded: values[2]?.last?.bits ?? 0))
            )
            guard let text = message.wellKnown == .timestamp ? time.timestamp : time.duration else {
                throw .data("a \(message.name) is out of range")
            }
            try write("\"\(text)\"")
        case .fieldMask: try write(paths: values[1] ?? [])
        case .single:
            if let field = message.fields[1] { try write(field, values[1] ?? [], depth: depth) }
        case .value:
            // The fields are one oneof, so there is at most one.
            guard let (number, found) = values.first, number != 1,
                let field = message.fields[number]
            else { return try write("null") }
            guard field.kind != .double || Double(bitPattern: found.last?.bits ?? 0).isFinite else {
                throw .data("a \(message.name) has a number that JSON lacks")
            }
            try write(field, found, depth: depth)
        }
    }

    private mutating func read(
        _ message: ProtobufMessage,
        from parts: [ByteSlice]
    ) throws(SchemaError) -> Values {
        input.occurrences = parts.map { Value(bytes: $0) }
        let found = try input.read(message, from: parts.indices, &budget)
        var values = Dictionary(grouping: input.occurrences[found], by: \.number)
        // The encoder refuses Base64 that looks like a number. Such bytes are negative, so one more
        // byte of ones keeps their value.
        if message.isDecimal, let bytes = values[1]?.last?.bytes.array,
            looksLikeNumber(Base64.standard.encode(bytes))
        {
            values[1] = [Value(bytes: ByteSlice([0xff] + bytes))]
        }
        return values
    }

    private mutating func write(
        members values: Values,
        of message: ProtobufMessage,
        isFirst: Bool,
        depth: Int
    ) throws(SchemaError) {
        var separator = isFirst ? "" : ","
        var values = values
        if spelling == .complete {
            for (number, field) in message.fields where values[number] == nil && !field.isExtension
            {
                try budget.spend()
                if field.isImplicit || field.isRepeated {
                    values[number] = field.isRepeated ? [] : [Value()]
                }
            }
        }
        for (number, found) in values.sorted(by: { $0.key < $1.key }) {
            guard let field = message.fields[number] else { continue }
            if spelling == .declared {
                guard let last = found.last else { continue }
                if field.isImplicit, field.kind.truncated(last.bits) == 0, last.bytes.isEmpty {
                    continue
                }
            }
            try write(
                separator + JSONText.quoted(spelling == .declared ? field.name : field.jsonName)
                    + ":"
            )
            separator = ","
            do {
                try write(field, found, depth: depth + 1)
            } catch {
                throw error.within(field.name)
            }
        }
    }

    mutating func write(
        _ field: ProtobufMember,
        _ values: [Value],
        depth: Int
    ) throws(SchemaError) {
        try budget.spend(depth: depth)
        guard field.isRepeated else { return try write(one: field, values, depth: depth) }
        if let (key, value) = types.entry(of: field) {
            return try write(map: values, of: types.message(of: field), key, value, depth: depth)
        }
        try write("[")
        for (index, value) in values.enumerated() {
            if index > 0 { try write(",") }
            do {
                try write(one: field, [value], depth: depth + 1)
            } catch {
                throw error.within(index)
            }
        }
        try write("]")
    }

    private mutating func write(
        map entries: [Value],
        of entry: ProtobufMessage,
        _ key: ProtobufMember,
        _ value: ProtobufMember,
        depth: Int
    ) throws(SchemaError) {
        var members: [(name: String, values: [Value])] = []
        // By bytes, because Swift's strings are equal in different spellings of Unicode.
        var indices: [[UInt8]: Int] = [:]
        for bytes in entries.map(\.bytes) {
            let found = try read(entry, from: [bytes])
            let last = found[key.number]?.last ?? Value()
            let name = key.kind == .string ? try text(last.bytes) : key.kind.text(of: last.bits)
            guard !name.utf8.contains(0) else { throw .data("a map's key has a zero byte") }
            let position = indices[Array(name.utf8)] ?? members.count
            indices[Array(name.utf8)] = position
            if position == members.count { members.append((name, [])) }
            members[position].values = found[value.number] ?? []
        }
        try write("{")
        for (index, member) in members.enumerated() {
            try write((index > 0 ? "," : "") + JSONText.quoted(member.name) + ":")
            do {
                try write(one: value, member.values, depth: depth + 1)
            } catch {
                throw error.within(member.name)
            }
        }
        try write("}")
    }

    /// The last of several values wins; without any, the zero value is written.
    mutating func write(
        one field: ProtobufMember,
        _ values: [Value],
        depth: Int
    ) throws(SchemaError) {
        let last = values.last ?? Value()
        switch field.kind {
        case .message, .group:
            try write(types.message(of: field), from: values.map(\.bytes), depth: depth)
        case .string: try write(JSONText.quoted(text(last.bytes)))
        case .bytes: try write("\"\(Base64.standard.encode(last.bytes.array))\"")
        case .double: try write(real: Double(bitPattern: last.bits))
        case .float: try write(real: Float(bitPattern: UInt32(truncatingIfNeeded: last.bits)))
        case .enum:
            let number = Int32(truncatingIfNeeded: last.bits)
            if number == 0, field.typeName == WellKnownType.nullEnum { return try write("null") }
            try write(types.enums[field.typeName]?.names[number].map { "\"\($0)\"" } ?? "\(number)")
        case .int64, .uint64, .sint64, .fixed64, .sfixed64:
            try write("\"\(field.kind.text(of: last.bits))\"")
        case .int32, .uint32, .sint32, .fixed32, .sfixed32, .bool:
            try write(field.kind.text(of: last.bits))
        }
    }

    private mutating func write(any values: Values, depth: Int) throws(SchemaError) {
        let url = try text(values[1]?.last?.bytes ?? ByteSlice())
        let bytes = values[2]?.last?.bytes ?? ByteSlice()
        if url.isEmpty, bytes.isEmpty { return try write("{}") }
        try write("{\"@type\":" + JSONText.quoted(url))
        guard let message = types.message(at: url) else {
            return try write(",\"value\":\"\(Base64.standard.encode(bytes.array))\"}")
        }
        if message.wellKnown == nil {
            try write(
                members: read(message, from: [bytes]),
                of: message,
                isFirst: false,
                depth: depth
            )
        } else {
            try write(",\"value\":")
            try write(message, from: [bytes], depth: depth + 1)
        }
        try write("}")
    }

    private mutating func write(paths: [Value]) throws(SchemaError) {
        var names: [String] = []
        for value in paths {
            try budget.spend(value.bytes.count / 8)
            let path = try text(value.bytes)
            let name = camelCase(path)
            guard !path.isEmpty, !path.utf8.contains(UInt8(ascii: ",")),
                snakeCase(name).utf8.elementsEqual(path.utf8)
            else { throw .data("the field mask's path \(excerpt(path)) has no form in JSON") }
            names.append(name)
        }
        try write(JSONText.quoted(names.joined(separator: ",")))
    }

    private mutating func write(
        real: some BinaryFloatingPoint & CustomStringConvertible
    ) throws(SchemaError) {
        guard !real.isFinite else { return try write(real.description) }
        try write(real.isNaN ? "\"NaN\"" : real < 0 ? "\"-Infinity\"" : "\"Infinity\"")
    }

    private func text(_ bytes: ByteSlice) throws(SchemaError) -> String {
        guard let text = bytes.withUnsafeBytes({ String(validating: $0, as: UTF8.self) }) else {
            throw .data("a string is not UTF-8")
        }
        return text
    }

    private mutating func write(_ text: String) throws(SchemaError) {
        guard json.utf8.count + text.utf8.count <= budget.limits.outputBytes else {
            throw budget.limits.outputExceeded
        }
        json += text
    }
}

extension ProtobufKind {
    /// Readers of a 32-bit type ignore the upper half of a varint.
    func truncated(_ bits: UInt64) -> UInt64 {
        switch self {
        case .int32, .uint32, .sint32, .enum: bits & 0xffff_ffff
        default: bits
        }
    }

    /// The text of an integer or a bool.
    fileprivate func text(of wide: UInt64) -> String {
        let bits = truncated(wide)
        return switch self {
        case .bool: String(bits != 0)
        case .int32, .sfixed32: String(Int32(truncatingIfNeeded: bits))
        case .int64, .sfixed64: String(Int64(bitPattern: bits))
        case .sint32, .sint64: String(Int64(bits >> 1) ^ -Int64(bits & 1))
        default: String(bits)
        }
    }
}
