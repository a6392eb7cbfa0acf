import Bytes
import KafkaClient
import KafkaProtocol
import Schemas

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
