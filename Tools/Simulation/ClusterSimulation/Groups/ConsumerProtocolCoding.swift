import Bytes
import KafkaMessages
import KafkaProtocol

/// The subscriptions and assignments inside the classic protocol: a version, then the message.
enum ConsumerProtocolCoding {
    private static let version: Int16 = 3

    static func byTopic(_ partitions: Set<TopicPartition>) -> [(String, [Int32])] {
        Dictionary(grouping: partitions, by: \.topic).sorted { $0.key < $1.key }
            .map { ($0.key, $0.value.map(\.partition).sorted()) }
    }

    static func encode(_ message: some KafkaMessage) -> ByteSlice {
        var writer = ByteWriter()
        writer.write(version)
        do {
            try message.encode(into: &writer, version: version)
        } catch {
            preconditionFailure("\(message) cannot be encoded: \(error)")
        }
        return writer.finishContiguous()
    }

    static func encode(_ partitions: Set<TopicPartition>) -> ByteSlice {
        var assignment = ConsumerProtocolAssignment()
        assignment.assignedPartitions = byTopic(partitions).map {
            var entry = ConsumerProtocolAssignment.TopicPartition()
            (entry.topic, entry.partitions) = $0
            return entry
        }
        return encode(assignment)
    }

    static func subscription(_ bytes: ByteSlice) -> (topics: [String], owned: Set<TopicPartition>)?
    {
        guard let message: ConsumerProtocolSubscription = decode(bytes) else { return nil }
        return (message.topics, flatten(message.ownedPartitions.map { ($0.topic, $0.partitions) }))
    }

    static func assignment(_ bytes: ByteSlice) -> Set<TopicPartition>? {
        if bytes.isEmpty { return [] }
        guard let message: ConsumerProtocolAssignment = decode(bytes) else { return nil }
        return flatten(message.assignedPartitions.map { ($0.topic, $0.partitions) })
    }

    private static func decode<Message: KafkaMessage>(_ bytes: ByteSlice) -> Message? {
        var reader = ByteReader(bytes)
        guard let version = try? reader.readInt16() else { return nil }
        return try? Message(from: &reader, version: version)
    }

    private static func flatten(_ topics: [(String, [Int32])]) -> Set<TopicPartition> {
        Set(
            topics.flatMap { topic, indices in
                indices.map { TopicPartition(topic: topic, partition: $0) }
            }
        )
    }
}
