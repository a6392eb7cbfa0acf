import KafkaProtocol
import Partitions
import Platform

/// A partition's replicas on the nodes that responded.
struct PartitionStatistics: Sendable, Equatable {
    var replicas: [NodeID: ReplicaStatistics] = [:]

    /// `nil` if none of them leads.
    var leader: ReplicaStatistics? {
        replicas.values.filter { $0.leaderEpoch != nil }
            .max { $0.leaderEpoch ?? -1 < $1.leaderEpoch ?? -1 }
    }
}
