import Bytes
import ClusterMetadata
import KafkaMessages

/// The subscriptions and assignments that consumers embed in JoinGroup and SyncGroup.
package enum ConsumerProtocol {
    package static let type = "consumer"

    /// `nil` when the bytes are no consumer's subscription.
    static func subscription(_ bytes: ByteSlice) -> ConsumerProtocolSubscription? { decode(bytes) }

    package static func assignment(_ bytes: ByteSlice) -> ConsumerProtocolAssignment? {
        // A member has no bytes until its first rebalance ends.
        bytes.isEmpty ? ConsumerProtocolAssignment() : decode(bytes)
    }

    /// The assignment in the version of the member's `subscription`, without deleted topics.
    static func assignment(
        of partitions: some Sequence<PartitionID>,
        matching subscription: ByteSlice,
        in image: MetadataImage
    ) -> ByteSlice {
        var assignment = ConsumerProtocolAssignment()
        assignment.assignedPartitions = partitions.byTopic.compactMap { id, indexes in
            guard let topic = image.topic(id) else { return nil }
            var entry = ConsumerProtocolAssignment.TopicPartition()
            (entry.topic, entry.partitions) = (topic.name, indexes)
            return entry
        }
        var reader = ByteReader(subscription)
        let version = max(0, (try? reader.readInt16()) ?? 0)
        let newest = ConsumerProtocolAssignment.validVersions.upperBound
        return assignment.versionPrefixed(min(version, newest))
    }

    /// Those of the named partitions that exist.
    static func partitions(
        _ topics: [(name: String, indexes: [Int32])],
        in image: MetadataImage
    ) -> [PartitionID] {
        topics.flatMap { name, indexes -> [PartitionID] in
            guard let topic = image.topic(name) else { return [] }
            return indexes.filter { $0 >= 0 && Int($0) < topic.partitions.count }
                .map { PartitionID(topic: topic.id, index: $0) }
        }
    }

    private static func decode<Message: KafkaMessage>(_ bytes: ByteSlice) -> Message? {
        var reader = ByteReader(bytes)
        guard let version = try? reader.readInt16(), version >= 0 else { return nil }
        // Later versions only add fields at the end.
        return try? Message(from: &reader, version: min(version, Message.validVersions.upperBound))
    }
}

extension ConsumerProtocolSubscription {
    func owned(in image: MetadataImage) -> [PartitionID] {
        ConsumerProtocol.partitions(ownedPartitions.map { ($0.topic, $0.partitions) }, in: image)
    }
}
