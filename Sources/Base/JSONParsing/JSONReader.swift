import CJansson
import Platform

/// Parses JSON with jansson; callers limit the size.
///
/// Repeated keys are refused, because two parsers could read them differently.
package enum JSONReader {
    package struct Failure: Error {
        /// Never quotes the input, which may hold a secret.
        package let reason: String
    }

    private static let maxDepth = 64

    /// Parses any JSON value.
    ///
    /// Every number becomes an `integer`, rounded down.
    package static func parse(_ text: Substring) throws(Failure) -> JSONValue {
        try parse(Array(text.utf8), flags: JSON_DECODE_ANY | JSON_ALLOW_NUL)
    }

    /// Parses a JOSE object, in which no string may hold a zero byte and every number is a
    /// `number`.
    package static func joseObject(_ bytes: [UInt8]) -> JSONValue? {
        let value = try? parse(bytes, flags: JSON_DECODE_INT_AS_REAL)
        return value?.members == nil ? nil : value
    }

    private static func parse(_ bytes: [UInt8], flags: Int32) throws(Failure) -> JSONValue {
        var error = json_error_t()
        let root = bytes.withUnsafeBytes {
            let start = $0.bindMemory(to: CChar.self).baseAddress
            return json_loadb(start, $0.count, Int(flags | JSON_REJECT_DUPLICATES), &error)
        }
        guard let root else { throw Failure(reason: "invalid JSON at byte \(error.position)") }
        defer { json_decref(root) }
        return try value(root, depth: 0, rounds: flags & JSON_DECODE_INT_AS_REAL == 0)
    }

    private static func value(
        _ node: UnsafeMutablePointer<json_t>,
        depth: Int,
        rounds: Bool
    ) throws(Failure) -> JSONValue {
        guard depth < maxDepth else { throw Failure(reason: "nested too deeply") }
        switch node.pointee.type {
        case JSON_OBJECT:
            var members: [(name: String, value: JSONValue)] = []
            var next = json_object_iter(node)
            while let at = next {
                let member = try value(json_object_iter_value(at), depth: depth + 1, rounds: rounds)
                members.append((String(cString: json_object_iter_key(at)), member))
                next = json_object_iter_next(node, at)
            }
            return .object(members)
        case JSON_ARRAY:
            var items: [JSONValue] = []
            for at in 0..<json_array_size(node) {
                items.append(try value(json_array_get(node, at), depth: depth + 1, rounds: rounds))
            }
            return .array(items)
        case JSON_STRING:
            let count = json_string_length(node)
            let bytes = UnsafeRawBufferPointer(start: json_string_value(node), count: count)
            return .string(String(decoding: bytes, as: UTF8.self))
        case JSON_INTEGER: return .integer(Int(json_integer_value(node)))
        case JSON_REAL:
            let number = json_real_value(node)
            guard rounds else { return .number(number) }
            guard abs(number) < 9e18 else { throw Failure(reason: "a number is too large") }
            return .integer(Int(number.rounded(.down)))
        case JSON_TRUE: return .bool(true)
        case JSON_FALSE: return .bool(false)
        default: return .null
        }
    }
}
