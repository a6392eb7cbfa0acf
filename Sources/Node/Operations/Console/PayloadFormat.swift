import Bytes
import JSONParsing
import Platform
import RecordText
import Schemas

/// How a key or a value was written: the choices of `key_decoder` and `value_decoder`.
enum PayloadFormat: String, CaseIterable, Sendable {
    /// Decoded by its schema, if the payload names one.
    case auto
    case schema, text, json, hex
    /// Big-endian, as Kafka's serializers write them.
    case int16, int32, int64, float, double
    case uuid, protobuf
    /// Kafka Streams: the key, and the window's start.
    case timeWindow = "time_window"
    /// The changelog of a window store: the key, the start, and a sequence number of 4 bytes.
    case windowStore = "window_store"
    /// The key, the session's end, and its start.
    case sessionWindow = "session_window"

    /// Why bytes are not in a format.
    struct Mismatch: Error {
        let reason: String

        init(_ reason: String) { self.reason = reason }
    }

    var usesRegistry: Bool { self == .auto || self == .schema }

    /// Whether ``text(of:)`` gives a plain string, which is never to be parsed as JSON.
    var isString: Bool { [.text, .hex, .uuid].contains(self) }

    /// The format of 4 or 8 bytes that are not text.
    static func integer(fitting bytes: ByteSlice) -> PayloadFormat? {
        guard bytes.guessedNumber != nil else { return nil }
        return bytes.count == 4 ? .int32 : .int64
    }

    func text(of bytes: ByteSlice) throws(Mismatch) -> String {
        switch self {
        case .auto, .schema: throw Mismatch("it names no schema, in its first bytes or in a header")
        case .text:
            guard let text = String(validating: bytes.array, as: UTF8.self) else {
                throw Mismatch("it is not UTF-8")
            }
            return text
        case .json:
            do {
                _ = try ExactJSON(parsing: bytes.array, maxDepth: 200, maxValues: 200_000)
            } catch {
                throw Mismatch(error.reason)
            }
            return String(decoding: bytes.array, as: UTF8.self)
        case .hex: return bytes.array.hexadecimal
        case .int16: return String(try Self.number(bytes) as Int16)
        case .int32: return String(try Self.number(bytes) as Int32)
        case .int64: return String(try Self.number(bytes) as Int64)
        case .float: return Self.text(of: Float(bitPattern: try Self.number(bytes)))
        case .double: return Self.text(of: Double(bitPattern: try Self.number(bytes)))
        case .uuid:
            // Kafka's own serializer writes the 36 characters.
            let written = bytes.count == 36 ? bytes.printableText?.lowercased() : nil
            guard let uuid = written.flatMap(SchemaGUID.init) ?? SchemaGUID(bytes: bytes.array)
            else { throw Mismatch("a UUID has 16 bytes, or 36 characters with its hyphens") }
            return uuid.description
        case .protobuf: return try SchemalessProtobuf.json(of: bytes).text
        case .timeWindow: return try Self.windowed(bytes, suffixBytes: 8, times: [("start", 0)])
        case .windowStore: return try Self.windowed(bytes, suffixBytes: 12, times: [("start", 0)])
        case .sessionWindow:
            return try Self.windowed(bytes, suffixBytes: 16, times: [("start", 8), ("end", 0)])
        }
    }

    static func text(of real: some BinaryFloatingPoint & CustomStringConvertible) -> String {
        real.isFinite ? real.description : real.isNaN ? "NaN" : real < 0 ? "-Infinity" : "Infinity"
    }

    private static func number<Value: FixedWidthInteger>(
        _ bytes: ByteSlice
    ) throws(Mismatch) -> Value {
        guard bytes.count == Value.bitWidth / 8 else {
            throw Mismatch("such a number has \(Value.bitWidth / 8) bytes, not \(bytes.count)")
        }
        return bytes.loadBigEndian(at: 0)
    }

    /// `times` are at offsets within the suffix.
    private static func windowed(
        _ bytes: ByteSlice,
        suffixBytes: Int,
        times: [(name: String, offset: Int)]
    ) throws(Mismatch) -> String {
        guard bytes.count >= suffixBytes else {
            throw Mismatch("such a key has at least \(suffixBytes) bytes, not \(bytes.count)")
        }
        let key = bytes.prefix(bytes.count - suffixBytes)
        let number = try integer(fitting: key)?.text(of: key)
        let inner: ExactJSON =
            number.map { .number($0) } ?? key.printableText.map { .string($0) } ?? .hex(key)
        var members = [(name: "key", value: inner)]
        for (name, offset) in times {
            let time: Int64 = bytes.loadBigEndian(at: key.count + offset)
            guard (0..<253_402_300_800_000).contains(time) else {
                throw Mismatch("the window's \(name) is not a time from 1970 to 9999")
            }
            members.append((name, .string(UTCText.iso8601(milliseconds: time, withFraction: true))))
        }
        return ExactJSON.object(members).text
    }
}

extension ExactJSON {
    /// For bytes that have no better form.
    static func hex(_ bytes: ByteSlice) -> ExactJSON {
        .object([("hex", .string(bytes.array.hexadecimal))])
    }
}
