import Bytes
import Schemas

/// A key or a value, and what decoding has made of it.
package struct ShownPart {
    package enum Decoding {
        /// The bytes are shown as they are.
        case none
        /// They name a schema, or a format was chosen, but they could not be decoded.
        case failed
        /// Never parsed as JSON.
        case text(String)
        case json(String)
        case schema(DecodedPayload, SchemaType)
    }

    /// A text in which a filter looks.
    struct Text {
        enum Syntax {
            case plain, json
            /// A stored key or header: digits name something there, so `1e3` is not `1000`.
            case identifier
            /// Avro's JSON wraps the value of a union in an object that names its type.
            case avro
        }

        let bytes: ByteSlice
        let syntax: Syntax
    }

    private static let null = Text(bytes: ByteSlice("null"), syntax: .json)

    let bytes: ByteSlice?
    let decoding: Decoding

    package init(_ bytes: ByteSlice?, _ decoding: Decoding = .none) {
        (self.bytes, self.decoding) = (bytes, decoding)
    }

    var hasFailed: Bool { if case .failed = decoding { true } else { false } }

    var decoded: Text? {
        switch decoding {
        case .none, .failed: nil
        case .text(let text): Text(bytes: ByteSlice(text), syntax: .plain)
        case .json(let text): Text(bytes: ByteSlice(text), syntax: .json)
        case .schema(let payload, let type):
            Text(bytes: ByteSlice(payload.json), syntax: type == .avro ? .avro : .json)
        }
    }

    func text(as part: FieldFilter.Part) -> Text {
        decoded ?? bytes.map { Text(bytes: $0, syntax: part == .value ? .json : .identifier) }
            ?? Self.null
    }

    /// What the console lists instead: Avro's times as text, or the number that a key seems to be.
    func display(as part: FieldFilter.Part) -> Text? {
        switch decoding {
        case .schema(let payload, _):
            payload.jsonWithTimes.map { Text(bytes: ByteSlice($0), syntax: .avro) }
        case .none where part == .key, .failed where part == .key:
            bytes?.guessedNumber.map { Text(bytes: ByteSlice(String($0)), syntax: .json) }
        default: nil
        }
    }
}

extension ByteSlice {
    /// `nil` unless it is UTF-8 without control characters other than tabs and line ends.
    package var printableText: String? {
        withUnsafeBytes { $0.isPrintable ? String(decoding: $0, as: UTF8.self) : nil }
    }

    /// The big-endian number in 4 or 8 bytes that are not text.
    package var guessedNumber: Int64? {
        guard count == 4 || count == 8, !withUnsafeBytes(\.isPrintable) else { return nil }
        return count == 4 ? Int64(loadBigEndian(at: 0) as Int32) : loadBigEndian(at: 0) as Int64
    }
}

extension UnsafeRawBufferPointer {
    /// The console shows other bytes in hexadecimal.
    var isPrintable: Bool {
        var (parser, rest) = (UTF8.ForwardParser(), makeIterator())
        while true {
            switch parser.parseScalar(from: &rest) {
            case .emptyInput: return true
            case .error: return false
            case .valid(let encoded):
                let code = UTF8.decode(encoded).value
                if code < 0x20 ? code != 9 && code != 10 && code != 13 : (0x7f..<0xa0) ~= code {
                    return false
                }
            }
        }
    }

    func part(_ range: Range<Int>) -> Self { Self(rebasing: self[range]) }
}
