import ClusterMetadata
import KafkaProtocol

extension TopicPartition {
    /// See ``MetadataImage/Topic/isKept``.
    package var isKept: Bool { MetadataImage.isKept(topic) }
}
