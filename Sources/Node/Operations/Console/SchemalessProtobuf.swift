import Bytes
import JSONParsing
import ProtobufWire
import RecordText
import Schemas

/// Shows a Protobuf message without its schema, as JSON whose names are the field numbers.
///
/// The wire format does not say whether bytes are a string or a message, so that is a guess.
struct SchemalessProtobuf {
    /// Deeper messages are shown as bytes.
    static let maxDepth = 16
    static let maxFields = 50_000

    private var fieldCount = 0

    static func json(of bytes: ByteSlice) throws(PayloadFormat.Mismatch) -> ExactJSON {
        var decoder = SchemalessProtobuf()
        do {
            return try decoder.message(unframed(bytes), depth: 1)
        } catch {
            throw PayloadFormat.Mismatch(Self.reason(for: error))
        }
    }

    private static func reason(for error: ProtobufError) -> String {
        switch error {
        case .tooManyElements(let limit): "the message has more than \(limit) fields"
        case .truncated: "it is not Protobuf: it ends within a field"
        case .overlongVarint: "it is not Protobuf: a number has more than 64 bits"
        default: "it is not Protobuf: a field's tag is not valid"
        }
    }

    /// Skips a registry's schema id and message indexes.
    ///
    /// They begin with 0 or 1, which is no field's tag.
    private static func unframed(_ bytes: ByteSlice) throws(ProtobufError) -> ByteSlice {
        guard let identifier = SchemaIdentifier(prefixOf: bytes.prefix(17).array) else {
            return bytes
        }
        var reader = ProtobufReader(bytes.dropFirst(identifier.bytes.count))
        for _ in 0..<(try reader.varint() >> 1) { _ = try reader.varint() }
        return reader.rest
    }

    private mutating func message(_ bytes: ByteSlice, depth: Int) throws(ProtobufError) -> ExactJSON
    {
        // All fields are read first, so that a wrong guess costs nothing below this level.
        var reader = ProtobufReader(bytes, keepsGroups: true)
        var fields: [ProtobufField] = []
        while let field = try reader.next() {
            fields.append(field)
            guard fieldCount + fields.count <= Self.maxFields else {
                throw .tooManyElements(limit: Self.maxFields)
            }
        }
        fieldCount += fields.count
        var values: [UInt32: [ExactJSON]] = [:]
        for field in fields {
            values[field.number, default: []].append(json(of: field.value, depth: depth))
        }
        return .object(
            values.sorted { $0.key < $1.key }.map { number, all in
                (String(number), all.count == 1 ? all[0] : .array(all))
            }
        )
    }

    private mutating func json(of value: ProtobufField.Value, depth: Int) -> ExactJSON {
        switch value {
        case .varint(let bits): return .number(String(Int64(bitPattern: bits)))
        case .fixed32(let bits):
            return Self.fixed(Int64(Int32(bitPattern: bits)), Float(bitPattern: bits))
        case .fixed64(let bits):
            return Self.fixed(Int64(bitPattern: bits), Double(bitPattern: bits))
        case .bytes(let bytes), .group(let bytes):
            let text = bytes.printableText
            // A line feed is also the tag of a string in field 1.
            if let text, text.utf8.first != 10 { return .string(text) }
            if depth < Self.maxDepth, let nested = try? message(bytes, depth: depth + 1) {
                return nested
            }
            return text.map { .string($0) } ?? .hex(bytes)
        }
    }

    private static func fixed(
        _ integer: Int64,
        _ real: some BinaryFloatingPoint & CustomStringConvertible
    ) -> ExactJSON {
        let text = PayloadFormat.text(of: real)
        return .object([
            ("int", .number(String(integer))),
            ("float", real.isFinite ? .number(text) : .string(text)),
        ])
    }
}
