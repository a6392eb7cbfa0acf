import ControlPlane
import KafkaProtocol
import LogStorage
import Partitions

/// Where a replica stores its records, for the simulator's checks.
package struct ReplicaStorage: Sendable {
    package let start: Offset
    package let localStart: Offset
    package let remote: RemoteLog
    /// `nil` unless the replica serves as the leader.
    package let leaderEpoch: LeaderEpoch?

    fileprivate init(_ partition: Partition) {
        start = partition.log.logStartOffset
        localStart = partition.log.localStartOffset
        remote = partition.log.remote
        leaderEpoch = partition.leaderEpoch
    }
}

extension NodeAdmin {
    package func storageOfReplicas() async -> [TopicPartition: ReplicaStorage] {
        var all: [TopicPartition: ReplicaStorage] = [:]
        for shard in cluster.shards {
            all.merge(await shard.readEach { ReplicaStorage($0) }) { $1 }
        }
        return all
    }
}
