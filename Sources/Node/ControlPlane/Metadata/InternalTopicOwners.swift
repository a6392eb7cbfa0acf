import ClusterMetadata
import KafkaProtocol
import Partitions
import Platform

/// The services that keep their state in internal topics.
package protocol InternalTopicOwners: Sendable {
    /// The state for a partition that is about to start on `loop`; `nil` if it has none.
    func makeState(of id: TopicPartition, on loop: EventLoop) async -> (any ReplicatedState)?

    func topicDeleted(_ topic: MetadataImage.Topic) async

    /// Partitions were added, topics created or brought back, or mirrors promoted.
    func topicsGrew() async
}
