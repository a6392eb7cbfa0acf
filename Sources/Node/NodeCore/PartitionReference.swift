import Bytes
import KafkaProtocol

/// Names a partition to another node; a topic of the same name may have had another group.
package struct PartitionReference: Sendable, Equatable, BinaryCodable {
    package let id: TopicPartition
    package let groupID: UInt64

    package init(_ id: TopicPartition, groupID: UInt64) {
        self.id = id
        self.groupID = groupID
    }

    package static let layout = Layout(
        { Self(TopicPartition(topic: $2, partition: $1), groupID: $0) },
        fields: Field(\.groupID),
        Field(\.id.partition),
        Field(\.id.topic, as: topic)
    )

    /// The remaining bytes.
    private static let topic = Layout<String>(minimumSize: 0) { topic, writer in
        writer.write(utf8: topic)
    } read: { (reader) throws(MalformedBytes) in
        try reader.readUTF8(reader.remaining)
    }
}
