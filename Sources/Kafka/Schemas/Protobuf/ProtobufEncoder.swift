import Bytes
import JSONParsing

/// Encodes Protobuf's JSON mapping.
///
/// A field may have its declared name or its JSON name.
struct ProtobufEncoder {
    private typealias Members = [(name: String, value: ExactJSON)]

    private let types: ProtobufTypes
    private var budget: Budget

    init(types: ProtobufTypes, limits: SchemaLimits) {
        self.types = types
        budget = Budget(limits)
    }

    mutating func encode(
        _ json: ExactJSON,
        as message: ProtobufMessage,
        depth: Int
    ) throws(SchemaError) -> [UInt8] {
        try budget.spend(depth: depth)
        var out: [UInt8] = []
        switch message.wellKnown {
        case nil:
            guard let members = json.members else { throw mismatch(json, "an object") }
            return try encode(members: members, as: message, depth: depth)
        case .any: return try encode(any: json, depth: depth)
        case .timestamp:
            guard let time = json.stringValue.flatMap(ProtobufTime.timestamp) else {
                throw mismatch(json, "a time such as \"2030-01-31T12:00:00Z\"")
            }
            out.append(time)
        case .duration:
            guard let time = json.stringValue.flatMap(ProtobufTime.duration) else {
                throw mismatch(json, "a duration such as \"1.5s\"")
            }
            out.append(time)
        case .fieldMask:
            guard let text = json.stringValue, !text.utf8.contains(UInt8(ascii: "_")) else {
                throw mismatch(json, "paths in camel case with commas between")
            }
            try budget.spend(text.utf8.count / 8)
            for path in text.unicodeScalars.split(separator: ",") {
                out.append(field: 1, bytes: Array(snakeCase(String(path)).utf8))
            }
        case .single:
            if let field = message.fields[1] { try append(json, as: field, to: &out, depth: depth) }
        case .value:
            let number: UInt32 =
                switch json {
                case .null: 1
                case .number: 2
                case .string: 3
                case .bool: 4
                case .object: 5
                case .array: 6
                }
            if let field = message.fields[number] {
                try append(json, as: field, to: &out, depth: depth)
            }
        }
        return out
    }

    private mutating func encode(
        members: Members,
        as message: ProtobufMessage,
        depth: Int
    ) throws(SchemaError) -> [UInt8] {
        var given: [UInt32: (field: ProtobufMember, value: ExactJSON)] = [:]
        var named: Set<UInt32> = []
        var chosen: [String: String] = [:]
        for (name, value) in members {
            let field = try message.field(named: name)
            guard named.insert(field.number).inserted else {
                throw .data("the field \(field.name) is given under both of its names")
            }
            if message.isDecimal, field.number == 1, value.stringValue.map(looksLikeNumber) == true
            {
                let reason =
                    "\(value.summary) would be read as Base64; give the unscaled number's bytes, "
                    + "big-endian in two's complement, such as \"BOI=\" for 1250"
                throw .data(reason, at: "/\(field.name)")
            }
            let takesNull = [WellKnownType.nullEnum, "google.protobuf.Value"].contains(
                field.typeName
            )
            if value.isNull, field.isRepeated || !takesNull { continue }
            given[field.number] = (field, value)
            if let oneof = field.oneof, let other = chosen.updateValue(field.name, forKey: oneof) {
                throw .data("\(other) and \(field.name) are both in the oneof \(oneof); give one")
            }
        }
        if let missing = message.required.first(where: { given[$0.number] == nil }) {
            throw .data("the required field \(missing.name) is missing")
        }
        var out: [UInt8] = []
        for (field, value) in given.values.sorted(by: { $0.field.number < $1.field.number }) {
            do {
                try append(value, as: field, to: &out, depth: depth + 1)
            } catch {
                throw error.within(field.name)
            }
        }
        return out
    }

    private mutating func encode(any json: ExactJSON, depth: Int) throws(SchemaError) -> [UInt8] {
        if json.members?.isEmpty == true { return [] }
        guard let url = json["@type"]?.stringValue, let all = json.members else {
            throw mismatch(json, "an object with \"@type\"")
        }
        let members = all.filter { $0.name != "@type" }
        let bytes: [UInt8]
        switch (types.message(at: url), members.count == 1 ? json["value"] : nil) {
        case (let message?, _) where message.wellKnown == nil:
            bytes = try encode(members: members, as: message, depth: depth)
        case (let message?, let value?): bytes = try encode(value, as: message, depth: depth + 1)
        case (_?, nil): throw .data("\(excerpt(url)) takes only the member \"value\"")
        case (nil, let value?): bytes = try self.bytes(value)
        case (nil, nil):
            throw .data("the schema lacks \(excerpt(url)); import it, or give \"value\" in Base64")
        }
        var out: [UInt8] = []
        out.append(field: 1, bytes: Array(url.utf8))
        if !bytes.isEmpty { out.append(field: 2, bytes: bytes) }
        return out
    }

    private mutating func append(
        _ json: ExactJSON,
        as field: ProtobufMember,
        to out: inout [UInt8],
        depth: Int
    ) throws(SchemaError) {
        guard field.isRepeated else {
            return try append(
                one: json,
                as: field,
                to: &out,
                omitsZero: field.isImplicit,
                depth: depth
            )
        }
        if let (key, value) = types.entry(of: field) {
            guard let members = json.members else { throw mismatch(json, "an object") }
            var keys: Set<[UInt8]> = []
            for (name, item) in members {
                var entry: [UInt8] = []
                let flag = key.kind == .bool ? Bool(name).map(ExactJSON.bool) : nil
                do throws(SchemaError) {
                    try append(one: flag ?? .string(name), as: key, to: &entry, depth: depth)
                    guard keys.insert(entry).inserted else {
                        throw .data("the map has this key already, in another spelling")
                    }
                    try append(one: item, as: value, to: &entry, depth: depth + 1)
                } catch {
                    throw error.within(name)
                }
                out.append(field: field.number, bytes: entry)
            }
            return
        }
        guard let items = json.arrayValue else { throw mismatch(json, "an array") }
        var packed: [UInt8] = []
        for (index, item) in items.enumerated() {
            do {
                if field.isPacked {
                    packed.append(bits: try bits(item, as: field), field.kind.wireType)
                } else {
                    try append(one: item, as: field, to: &out, depth: depth + 1)
                }
            } catch {
                throw error.within(index)
            }
        }
        if !packed.isEmpty { out.append(field: field.number, bytes: packed) }
    }

    private mutating func append(
        one json: ExactJSON,
        as field: ProtobufMember,
        to out: inout [UInt8],
        omitsZero: Bool = false,
        depth: Int
    ) throws(SchemaError) {
        switch field.kind {
        case .message:
            let bytes = try encode(json, as: types.message(of: field), depth: depth)
            out.append(field: field.number, bytes: bytes)
        case .group:
            out.append(tag: field.number, .groupStart)
            out += try encode(json, as: types.message(of: field), depth: depth)
            out.append(tag: field.number, .groupEnd)
        case .string, .bytes:
            guard let text = json.stringValue else { throw mismatch(json, "a string") }
            if omitsZero, text.isEmpty { return }
            out.append(
                field: field.number,
                bytes: field.kind == .bytes ? try bytes(json) : Array(text.utf8)
            )
        default:
            let bits = try bits(json, as: field)
            if omitsZero, bits == 0 { return }
            out.append(tag: field.number, field.kind.wireType)
            out.append(bits: bits, field.kind.wireType)
        }
    }

    /// From either alphabet of Base64, with or without padding.
    private func bytes(_ json: ExactJSON) throws(SchemaError) -> [UInt8] {
        guard let text = json.stringValue else { throw mismatch(json, "Base64") }
        let digits = Array(text.utf8)
        let bare = digits.dropLast(digits.suffix(2).count { $0 == UInt8(ascii: "=") })
        let padded = Array(bare) + repeatElement(UInt8(ascii: "="), count: -bare.count & 3)
        guard let bytes = Base64.standard.decode(padded) ?? Base64.url.decode(Array(bare)) else {
            throw mismatch(json, "Base64")
        }
        return bytes
    }

    private func bits(_ json: ExactJSON, as field: ProtobufMember) throws(SchemaError) -> UInt64 {
        switch field.kind {
        case .bool:
            guard let flag = json.boolValue else { throw mismatch(json, "true or false") }
            return flag ? 1 : 0
        case .double: return try (real(json) as Double).bitPattern
        case .float: return UInt64(try (real(json) as Float).bitPattern)
        case .enum:
            if json.isNull, field.typeName == WellKnownType.nullEnum { return 0 }
            let named = json.stringValue.flatMap { types.enums[field.typeName]?.numbers[$0] }
            guard let number = try? named ?? integer(json) as Int32 else {
                throw mismatch(json, "a value of \(field.typeName)")
            }
            return UInt64(truncatingIfNeeded: number)
        case .int32, .sfixed32: return UInt64(truncatingIfNeeded: try integer(json) as Int32)
        case .int64, .sfixed64: return UInt64(bitPattern: try integer(json))
        case .uint32, .fixed32: return UInt64(try integer(json) as UInt32)
        case .sint32, .sint64:
            let number =
                field.kind == .sint32
                ? Int64(try integer(json) as Int32) : try integer(json) as Int64
            return UInt64(bitPattern: number << 1 ^ number >> 63)
        default: return try integer(json)
        }
    }

    private func integer<T: FixedWidthInteger>(_ json: ExactJSON) throws(SchemaError) -> T {
        let number: T? =
            switch json {
            case .string(let digits): T(digits)
            case .number(let digits):
                T(digits) ?? DecimalNumber(digits).scaled(by: 0).flatMap(T.init(exactly:))
            default: nil
            }
        guard let number else { throw mismatch(json, "an integer from \(T.min) to \(T.max)") }
        return number
    }

    private func real<T: BinaryFloatingPoint & LosslessStringConvertible>(
        _ json: ExactJSON
    ) throws(SchemaError) -> T {
        switch json {
        case .string("NaN"): return .nan
        case .string("Infinity"): return .infinity
        case .string("-Infinity"): return -.infinity
        case .number(let digits), .string(let digits):
            // Swift also reads hexadecimal numbers.
            guard !digits.utf8.contains(where: { $0 | 0x20 == UInt8(ascii: "x") }),
                let number = T(digits), number.isFinite
            else { break }
            _ = try Rounding(of: digits, to: number)
            return number
        default: break
        }
        throw mismatch(json, "a number that the field's type holds")
    }

    private func mismatch(_ json: ExactJSON, _ expected: String) -> SchemaError {
        .data("expected \(expected), not \(json.summary)")
    }
}

extension [UInt8] {
    mutating func append(varint: UInt64) {
        var rest = varint
        while rest >= 0x80 {
            append(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        append(UInt8(rest))
    }

    mutating func append(field: UInt32, bytes: [UInt8]) {
        append(tag: field, .bytes)
        append(varint: UInt64(bytes.count))
        self += bytes
    }

    fileprivate mutating func append(tag field: UInt32, _ type: ProtobufKind.WireType) {
        append(varint: UInt64(field) << 3 | type.rawValue)
    }

    fileprivate mutating func append(bits: UInt64, _ type: ProtobufKind.WireType) {
        guard type != .varint else { return append(varint: bits) }
        for index in 0..<(type == .fixed32 ? 4 : 8) {
            append(UInt8(truncatingIfNeeded: bits >> (8 * index)))
        }
    }

    fileprivate mutating func append(_ time: ProtobufTime) {
        for (field, number) in [(1, time.seconds), (2, time.nanos)] where number != 0 {
            append(tag: UInt32(field), .varint)
            append(varint: UInt64(bitPattern: number))
        }
    }
}
