import Arguments
import Authentication
import Bytes
import KafkaProtocol
import Platform
import Schemas

/// A format string for records, such as `%p:%o %k=%v\n`.
struct RecordTemplate: Equatable, Sendable {
    private enum Field: Character {
        case topic = "t"
        case partition = "p"
        case offset = "o"
        case key = "k"
        case value = "v"
        case keyLength = "K"
        case valueLength = "V"
        case timestamp = "T"
        case date = "d"
        case headers = "h"

        /// `%s` and `%S` are kcat's.
        init?(letter: UInt8) {
            switch Character(Unicode.Scalar(letter)) {
            case "s": self = .value
            case "S": self = .valueLength
            case let other: self.init(rawValue: other)
            }
        }
    }

    private enum Part: Equatable {
        case literal([UInt8])
        case field(Field)
    }

    static let kind = ValueKind<RecordTemplate>(
        "TEXT",
        expected: #"text with %t %p %o %k %v %K %V %T %d %h %% and \n \t \r \0 \\ \xNN"#,
        parse: RecordTemplate.init
    )
    /// Text with a template's backslash escapes.
    static let separator = ValueKind<[UInt8]>(
        "SEP",
        expected: #"some text, which may hold \t \r \0 \\ \xNN"#
    ) { text in
        let parts = RecordTemplate(text.replacing("%", with: "%%"))?.parts ?? []
        if case .literal(let bytes) = parts.first { return bytes } else { return nil }
    }
    static let valueLine = RecordTemplate(parts: [.field(.value), .literal([0x0a])])

    private var parts: [Part] = []

    private init(parts: [Part]) { self.parts = parts }

    init?(_ text: String) {
        var rest = Array(text.utf8)[...]
        while var byte = rest.popFirst() {
            if byte == UInt8(ascii: "%") {
                guard let letter = rest.popFirst() else { return nil }
                if letter != byte {
                    guard let field = Field(letter: letter) else { return nil }
                    parts.append(.field(field))
                    continue
                }
            } else if byte == UInt8(ascii: "\\") {
                guard let escaped = Self.escape(&rest) else { return nil }
                byte = escaped
            }
            if case .literal(let bytes) = parts.last {
                parts[parts.count - 1] = .literal(bytes + [byte])
            } else {
                parts.append(.literal([byte]))
            }
        }
    }

    private static func escape(_ rest: inout ArraySlice<UInt8>) -> UInt8? {
        switch rest.popFirst().map(Unicode.Scalar.init) {
        case "n": return 0x0a
        case "t": return 0x09
        case "r": return 0x0d
        case "0": return 0
        case "\\": return UInt8(ascii: "\\")
        case "x":
            let digits = String(decoding: rest.prefix(2), as: UTF8.self)
            rest = rest.dropFirst(2)
            return digits.count(where: \.isHexDigit) == 2 ? UInt8(digits, radix: 16) : nil
        default: return nil
        }
    }

    /// Whether a brace follows a field, as in rpk's `%v{hex}`; here it is only text.
    var hasModifier: Bool {
        zip(parts, parts.dropFirst()).contains {
            guard case .field = $0, case .literal(let bytes) = $1 else { return false }
            return bytes.first == UInt8(ascii: "{")
        }
    }

    func prints(_ part: RecordPart) -> Bool { parts.contains(.field(part == .key ? .key : .value)) }

    /// With `escaping`, the record's own bytes cannot control a terminal; the template's can.
    func render(
        _ record: Record,
        of partition: TopicPartition,
        escaping: Bool,
        into out: inout [UInt8]
    ) {
        func append(_ bytes: ByteSlice?) {
            bytes?.withUnsafeBytes {
                if escaping { out += TerminalText.escaped($0).utf8 } else { out += $0 }
            }
        }
        for part in parts {
            switch part {
            case .literal(let bytes): out += bytes
            case .field(.topic): append(ByteSlice(partition.topic))
            case .field(.partition): out += String(partition.partition).utf8
            case .field(.offset): out += String(record.offset.rawValue).utf8
            case .field(.key): append(record.key)
            case .field(.value): append(record.value)
            case .field(.keyLength): out += String(record.key?.count ?? -1).utf8
            case .field(.valueLength): out += String(record.value?.count ?? -1).utf8
            case .field(.timestamp): out += String(record.timestamp).utf8
            case .field(.date):
                guard record.timestamp >= 0 else { continue }
                out += UTCText.iso8601(milliseconds: record.timestamp, withFraction: true).utf8
            case .field(.headers):
                for (index, header) in record.headers.enumerated() {
                    append(ByteSlice((index > 0 ? "," : "") + header.key + "="))
                    append(header.value)
                }
            }
        }
    }
}

extension Record {
    /// Bytes that are not UTF-8 are in Base64, marked by a member such as `value_encoding`.
    func json(of partition: TopicPartition) -> JSONValue {
        func members(_ name: String, _ bytes: ByteSlice?) -> [(name: String, value: JSONValue)] {
            guard let bytes = bytes?.array else { return [(name, .null)] }
            if let text = String(validating: bytes, as: UTF8.self) {
                return [(name, .string(text))]
            }
            let encoded = Base64.standard.encode(bytes)
            return [(name, .string(encoded)), (name + "_encoding", .string("base64"))]
        }
        var all: [(name: String, value: JSONValue)] = [
            ("topic", .string(partition.topic)), ("partition", .integer(partition.partition)),
            ("offset", .integer(offset.rawValue)), ("timestamp", .integer(timestamp)),
        ]
        all += members("key", key) + members("value", value)
        let list = headers.map {
            JSONValue.object([(name: "key", value: .string($0.key))] + members("value", $0.value))
        }
        all.append(("headers", .array(list)))
        return .object(all)
    }
}
