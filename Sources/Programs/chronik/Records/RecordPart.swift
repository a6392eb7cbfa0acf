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
}

extension TopicProducer.Message {
    subscript(part: RecordPart) -> ByteSlice? {
        get { part == .key ? key : value }
        set { if part == .key { key = newValue } else { value = newValue } }
    }
}
