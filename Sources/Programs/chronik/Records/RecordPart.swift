import Bytes
import KafkaClient
import KafkaProtocol
import Schemas

/// The key or the value.
///
/// The raw value begins the names of its options and JSON members.
enum RecordPart: String, CaseIterable, Sendable {
    case key, value

    /// The header that may name the part's schema.
    var schemaHeader: String { self == .key ? FramedPayload.keyHeader : FramedPayload.valueHeader }
}

extension Record {
    subscript(part: RecordPart) -> ByteSlice? {
        get { part == .key ? key : value }
        set { if part == .key { key = newValue } else { value = newValue } }
    }

    func namesSchema(in part: RecordPart) -> Bool {
        guard let bytes = self[part] else { return false }
        if !headers.isEmpty, headers.contains(where: { $0.key == part.schemaHeader }) {
            return true
        }
        // A small big-endian number begins like the id 0, which no registry gives out.
        guard !bytes.isEmpty, bytes[0] == 0,
            case .id(let id)? = bytes.withUnsafeBytes({ SchemaIdentifier(prefixOf: $0) })
        else { return false }
        return id > 0
    }
}

extension TopicProducer.Message {
    subscript(part: RecordPart) -> ByteSlice? {
        get { part == .key ? key : value }
        set { if part == .key { key = newValue } else { value = newValue } }
    }
}
