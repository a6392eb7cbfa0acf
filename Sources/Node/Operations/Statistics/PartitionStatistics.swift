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

/// The size of a volume.
struct DiskSpace: Sendable, Equatable {
    let totalBytes: Int
    /// The space that the node may still write to, without the blocks that are reserved for root.
    let freeBytes: Int

    var usedBytes: Int { totalBytes - freeBytes }
}
