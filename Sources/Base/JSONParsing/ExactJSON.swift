import CJansson
import Platform

/// A user's JSON document, which round-trips exactly except for white space and escapes.
///
/// Unlike `JSONValue`, which rounds numbers, it keeps each number's digits.
package enum ExactJSON: Sendable {
    case null
    case bool(Bool)
    /// The number as it is written.
    case number(String)
    case string(String)
    case array([ExactJSON])
    case object([(name: String, value: ExactJSON)])

    /// Refuses repeated keys, a zero byte in a key, and numbers beyond the range of a `Double`.
    package init(
        parsing bytes: [UInt8],
        maxDepth: Int,
        maxValues: Int = .max
    ) throws(JSONReader.Failure) {
        var numbers = try Self.numbers(in: bytes, maxDepth: maxDepth, maxValues: maxValues)[...]
        var error = json_error_t()
        let flags =
            JSON_DECODE_ANY | JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL | JSON_REJECT_DUPLICATES
        let root = bytes.withUnsafeBytes {
            json_loadb($0.bindMemory(to: CChar.self).baseAddress, $0.count, Int(flags), &error)
        }
        guard let root else {
            let failure =
                switch json_error_code(&error) {
                case json_error_duplicate_key: "a repeated key"
                case json_error_null_byte_in_key: "a zero byte in a key"
                case json_error_numeric_overflow: "too large a number"
                case json_error_invalid_utf8: "invalid UTF-8"
                default: "invalid JSON"
                }
            let location = "line \(max(1, error.line)), column \(max(1, error.column))"
            throw JSONReader.Failure(reason: "\(failure) at \(location)")
        }
        defer { json_decref(root) }
        self.init(root, numbers: &numbers)
    }

    /// jansson keeps the order of members, so its numbers come in the order of the text.
    private init(_ node: UnsafeMutablePointer<json_t>, numbers: inout ArraySlice<String>) {
        switch node.pointee.type {
        case JSON_OBJECT:
            var members: [(name: String, value: ExactJSON)] = []
            var next = json_object_iter(node)
            while let at = next {
                let value = ExactJSON(json_object_iter_value(at), numbers: &numbers)
                members.append((String(cString: json_object_iter_key(at)), value))
                next = json_object_iter_next(node, at)
            }
            self = .object(members)
        case JSON_ARRAY:
            let indices = 0..<json_array_size(node)
            self = .array(indices.map { ExactJSON(json_array_get(node, $0), numbers: &numbers) })
        case JSON_STRING:
            let count = json_string_length(node)
            let bytes = UnsafeRawBufferPointer(start: json_string_value(node), count: count)
            self = .string(String(decoding: bytes, as: UTF8.self))
        case JSON_REAL: self = .number(numbers.popFirst() ?? "\(json_real_value(node))")
        case JSON_TRUE: self = .bool(true)
        case JSON_FALSE: self = .bool(false)
        default: self = .null
        }
    }

    /// The digits of each number, which jansson does not keep.
    ///
    /// Checks the limits before jansson allocates.
    private static func numbers(
        in bytes: [UInt8],
        maxDepth: Int,
        maxValues: Int
    ) throws(JSONReader.Failure) -> [String] {
        var numbers: [String] = []
        var (at, depth, values) = (0, 0, 1)
        while at < bytes.count {
            let start = at
            at += 1
            switch Unicode.Scalar(bytes[start]) {
            case "\"":
                while at < bytes.count, bytes[at] != UInt8(ascii: "\"") {
                    at += bytes[at] == UInt8(ascii: "\\") ? 2 : 1
                }
                at += 1
            case "[", "{":
                depth += 1
                guard depth <= maxDepth else {
                    throw JSONReader.Failure(reason: "JSON nested deeper than \(maxDepth) levels")
                }
            case "]", "}":
                depth -= 1
                values += 1
            case ",": values += 1
            case "-", "0"..."9":
                while at < bytes.count, continuesNumber(bytes[at]) { at += 1 }
                numbers.append(String(decoding: bytes[start..<at], as: UTF8.self))
            case "\0":
                // jansson does not detect a zero byte that follows a number or a literal.
                throw JSONReader.Failure(reason: "invalid JSON at byte \(start)")
            default: break
            }
        }
        guard values <= maxValues else {
            throw JSONReader.Failure(reason: "JSON with more than \(maxValues) values")
        }
        return numbers
    }

    private static func continuesNumber(_ byte: UInt8) -> Bool {
        switch Unicode.Scalar(byte) {
        case "0"..."9", ".", "e", "E", "+", "-": true
        default: false
        }
    }

    /// The member of that name, if this is an object.
    package subscript(name: String) -> ExactJSON? {
        members?.first { $0.name.utf8.elementsEqual(name.utf8) }?.value
    }

    package var members: [(name: String, value: ExactJSON)]? {
        if case .object(let members) = self { members } else { nil }
    }

    package var arrayValue: [ExactJSON]? { if case .array(let items) = self { items } else { nil } }

    package var stringValue: String? { if case .string(let text) = self { text } else { nil } }

    package var boolValue: Bool? { if case .bool(let flag) = self { flag } else { nil } }

    /// A number that is written without a fraction or an exponent.
    package var integerValue: Int64? {
        if case .number(let digits) = self { Int64(digits) } else { nil }
    }

    /// The document with every object's members sorted by the bytes of their names.
    package var sorted: ExactJSON {
        switch self {
        case .array(let items): .array(items.map(\.sorted))
        case .object(let members):
            .object(
                members.map { (name: $0.name, value: $0.value.sorted) }
                    .sorted { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }
            )
        default: self
        }
    }

    /// On one line, without spaces.
    package var text: String { writable.text }

    private var writable: JSONValue {
        switch self {
        case .null: .null
        case .bool(let flag): .bool(flag)
        case .number(let digits): .literal(digits)
        case .string(let text): .string(text)
        case .array(let items): .array(items.map(\.writable))
        case .object(let members): .object(members.map { ($0.name, $0.value.writable) })
        }
    }
}
