import KafkaProtocol
import ReplicaPlanning

/// What the balancer last measured; the metadata's leader places replicas by it, and never stores it.
package struct ClusterUsage: Sendable {
    package var disks: [NodeID: DiskCapacity] = [:]
    package var loads: [NodeID: ReplicaPlacement.Load] = [:]
    /// The size of each Raft group's largest replica.
    package var sizes: [UInt64: Int64] = [:]
    /// The nodes that run, but cannot hold replicas.
    package var failedDisks: Set<NodeID>

    package init(failedDisks: Set<NodeID> = []) { self.failedDisks = failedDisks }

    /// Chooses among the brokers of the image.
    package func placement(
        in image: MetadataImage,
        without excluded: Set<NodeID> = []
    ) -> ReplicaPlacement {
        ReplicaPlacement(
            image.brokers.map { broker in
                var load = loads[broker.id] ?? .init()
                load.replicas = image.topics.loads[broker.id]?.replicas ?? 0
                load.preferred = image.topics.loads[broker.id]?.preferred ?? 0
                var node = node(broker, in: image)
                if excluded.contains(broker.id) { node.state = .draining }
                return (node, load)
            }
        )
    }

    /// A node with a failed disk is down.
    package func state(of broker: MetadataImage.Broker) -> ReplicaLayout.Node.State {
        if broker.isDraining { return .draining }
        return broker.isUsable && !failedDisks.contains(broker.id) ? .up : .down
    }

    /// To the planner, a cordoned node is draining.
    package func node(_ broker: MetadataImage.Broker, in image: MetadataImage) -> ReplicaLayout.Node
    {
        ReplicaLayout.Node(
            id: broker.id,
            rack: broker.rack,
            state: image.entityConfigs.isCordoned(broker.id) ? .draining : state(of: broker),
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
        let candidates =
            image.brokers.isEmpty
            ? 1 : image.brokers.count(where: PlacementRules(image).takesReplicas)
        guard replicationFactor >= 1, replicationFactor <= candidates else {
            throw .init(
                .invalidReplicationFactor,
                "replication factor \(replicationFactor), but"
                    + " \(candidates == 1 ? "there is one broker" : "there are \(candidates) brokers")"
                    + (image.brokers.contains(where: \.isDraining) ? " not draining" : "")
                    + (image.brokers.contains { image.entityConfigs.isCordoned($0.id) }
                        ? " without \(Cordon.key.name)" : "")
            )
        }
        if image.brokers.isEmpty { return Array(repeating: [settings.nodeID], count: count) }
        // A group needs a majority to start; the brokers that are down join it later.
        let up = image.brokers.filter { settings.usage.node($0, in: image).state == .up }.map(\.id)
        let usable = up.count
        guard usable > replicationFactor / 2 else {
            throw .init(
                .brokerNotAvailable,
                "\(usable) of \(candidates) brokers are up;"
                    + " replication factor \(replicationFactor) takes \(replicationFactor / 2 + 1)"
            )
        }
        let emptied = image.balancer.emptied
        let excluded = Set(up).subtracting(emptied).count >= replicationFactor ? emptied : []
        let placement = settings.usage.placement(in: image, without: excluded).newPartitions(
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
