import Partitions

/// A partition's replicas on the nodes that responded.
struct PartitionStatistics: Sendable, Equatable {
    var replicas: [Int32: ReplicaStatistics] = [:]

    /// `nil` if none of them leads.
    var leader: ReplicaStatistics? {
        replicas.values.filter { $0.leaderEpoch != nil }
            .max { $0.leaderEpoch ?? -1 < $1.leaderEpoch ?? -1 }
    }
}
