import ClusterMetadata
import KafkaProtocol

/// What Metadata and DescribeTopicPartitions say of a partition.
struct PartitionDescription {
    /// -1 while there is none.
    let leader: Int32
    /// Without a leader, the epoch of the last one.
    let leaderEpoch: Int32
    let replicas: [Int32]
    let inSync: [Int32]
    let offline: [Int32]

    init(_ partition: MetadataImage.Partition, in image: MetadataImage, on broker: BrokerServices) {
        let view = image.clientView(of: partition)
        let leadership = broker.leadership(of: partition, in: image)
        leader = leadership?.leader ?? -1
        leaderEpoch = leadership?.epoch ?? view.leaderEpoch
        replicas = partition.replicas
        inSync = view.inSync.isEmpty ? partition.replicas : view.inSync
        offline = view.offline
    }

    /// Why no partitions are described under a name that no topic has.
    static func error(ofMissingTopic name: String) -> ErrorCode {
        do {
            // Clients wait for an unknown topic, in vain if there can be none of the name.
            try MetadataController.checkName(name)
            return .unknownTopicOrPartition
        } catch {
            return error.code
        }
    }
}
