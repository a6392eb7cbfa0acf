import ClusterMetadata
import KafkaProtocol

extension TopicPartition {
    /// See ``MetadataImage/Topic/isKept``.
    package var isKept: Bool { MetadataImage.isKept(topic) }
}

extension MetadataImage {
    /// The partition that a Raft group holds, if clients see it.
    package func name(ofGroup id: UInt64) -> TopicPartition? {
        storedName(ofGroup: id).flatMap { $0.isKept ? nil : $0 }
    }

    package func directory(ofGroup id: UInt64) -> TopicPartition? {
        groups[id].flatMap { storedTopic($0.topicID)?.directory(of: $0.index) }
    }

    /// The partition that has this directory.
    package func partition(inDirectory directory: TopicPartition) -> Partition? {
        storedTopic(inDirectory: directory.topic)?.partitions[checked: directory.partition]
    }

    /// The partition that a Raft group holds, including those of kept topics.
    package func storedName(ofGroup id: UInt64) -> TopicPartition? {
        groups[id].map { TopicPartition(topic: $0.topic, partition: $0.index) }
    }
}
