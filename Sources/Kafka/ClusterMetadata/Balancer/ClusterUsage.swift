import KafkaProtocol
import ReplicaPlanning

/// What the balancer last measured; the metadata's leader places replicas by it, and never stores it.
package struct ClusterUsage: Sendable {
    package var disks: [NodeID: DiskCapacity] = [:]
    package var loads: [NodeID: ReplicaPlacement.Load] = [:]
    /// The size of each Raft group's largest replica.
    package var sizes: [UInt64: Int64] = [:]

    package init() {}

    /// Chooses among the brokers of the image.
    package func placement(in image: MetadataImage) -> ReplicaPlacement {
        ReplicaPlacement(
            image.brokers.map { broker in
                var load = loads[broker.id] ?? .init()
                load.replicas = image.loads[broker.id]?.replicas ?? 0
                load.preferred = image.loads[broker.id]?.preferred ?? 0
                return (node(broker), load)
            }
        )
    }

    package func node(_ broker: MetadataImage.Broker) -> ReplicaLayout.Node {
        ReplicaLayout.Node(
            id: broker.id,
            rack: broker.rack,
            state: broker.isDraining ? .draining : broker.isUsable ? .up : .down,
            disk: disks[broker.id]
        )
    }

    /// Counts new replicas of a group until the next measurement does.
    package mutating func add(group: UInt64, to nodes: [NodeID]) {
        let bytes = sizes[group] ?? 0
        for node in nodes {
            disks[node]?.used += bytes
            loads[node]?.bytes += bytes
        }
    }
}

extension MetadataDraft {
    /// The replicas of `count` partitions that follow a topic's existing ones.
    func placeNewPartitions(
        _ count: Int,
        replicationFactor: Int,
        beside topic: PartitionList,
        ledIn rack: String?,
        seed: UInt64
    ) throws(MetadataError) -> [[NodeID]] {
        // Until a broker has registered, this node is the only one.
        let candidates = image.brokers.isEmpty ? 1 : image.brokers.count { !$0.isDraining }
        guard replicationFactor >= 1, replicationFactor <= candidates else {
            throw .init(
                .invalidReplicationFactor,
                "replication factor \(replicationFactor), but"
                    + " \(candidates == 1 ? "there is one broker" : "there are \(candidates) brokers")"
                    + (image.brokers.contains(where: \.isDraining) ? " not draining" : "")
            )
        }
        if image.brokers.isEmpty { return Array(repeating: [settings.nodeID], count: count) }
        // A group needs a majority to start; the brokers that are down join it later.
        let usable = image.brokers.count { $0.isUsable && !$0.isDraining }
        guard usable > replicationFactor / 2 else {
            throw .init(
                .brokerNotAvailable,
                "\(usable) of \(candidates) brokers are up;"
                    + " replication factor \(replicationFactor) takes \(replicationFactor / 2 + 1)"
            )
        }
        let placement = settings.usage.placement(in: image).newPartitions(
            count,
            replicas: replicationFactor,
            beside: topic.map(\.replicas),
            ledIn: rack,
            seed: seed
        )
        for replicas in placement {
            precondition(
                replicas.count == replicationFactor,
                "placed the replicas \(replicas) for a replication factor of \(replicationFactor)"
            )
        }
        return placement
    }
}
