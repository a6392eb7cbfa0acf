import ClusterMetadata
import ControlPlane
import KafkaProtocol
import Platform
import RecordAPIs

/// A partition as Metadata and DescribeTopicPartitions describe it.
struct PartitionDescription {
    /// -1 while there is none.
    let leader: NodeID
    /// Without a leader, the epoch of the last one.
    let leaderEpoch: LeaderEpoch
    let replicas: [NodeID]
    let inSync: [NodeID]
    let offline: [NodeID]
    /// Whether there is a leader, but without the client's listener.
    let isLeaderUnreachable: Bool

    init(
        _ partition: MetadataImage.Partition,
        at addresses: ClientAddresses,
        in cache: MetadataCache
    ) {
        let (image, unreachable) = (addresses.image, addresses.unreachable)
        let view = image.registry.clientView(of: partition)
        let leadership = cache.leadership(of: partition, in: image)
        isLeaderUnreachable = leadership.map { unreachable.contains($0.leader) } ?? false
        leader = isLeaderUnreachable ? -1 : leadership?.leader ?? -1
        leaderEpoch = leadership?.epoch ?? view.leaderEpoch
        replicas = partition.replicas
        inSync = view.inSync.isEmpty ? partition.replicas : view.inSync
        offline =
            unreachable.isEmpty
            ? view.offline
            : partition.replicas.filter { view.offline.contains($0) || unreachable.contains($0) }
    }

    /// Why no partitions are described under a name that no topic has.
    static func error(ofMissingTopic name: String) -> ErrorCode {
        do {
            // Clients wait for an unknown topic, which is futile if the name is invalid.
            try TopicName.check(name)
            return .unknownTopicOrPartition
        } catch {
            return error.code
        }
    }
}
