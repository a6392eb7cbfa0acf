import KafkaProtocol
import KafkaWire
import Platform

/// Which brokers may get or give up replicas, and which should lead them.
package struct PlacementRules {
    private let image: MetadataImage

    package init(_ image: MetadataImage) { self.image = image }

    /// Whether the operator lets the broker get new replicas.
    package func takesReplicas(_ broker: MetadataImage.Broker) -> Bool {
        !broker.isDraining && !image.entityConfigs.isCordoned(broker.id)
    }

    /// Throws if one of the brokers must not get a new replica.
    func checkTakeReplicas(_ brokers: [NodeID]) throws(MetadataError) {
        if let id = brokers.first(where: { image.broker($0)?.isDraining == true }) {
            throw .init(
                .invalidReplicaAssignment,
                "broker \(id) is draining and takes no new replica; name another, or undrain it"
            )
        }
        if let id = brokers.first(where: image.entityConfigs.isCordoned) {
            throw .init(
                .invalidReplicaAssignment,
                "broker \(id) is cordoned and takes no new replica; name another, or delete its"
                    + " \(Cordon.key.name)"
            )
        }
    }

    package func checkCanDrain() throws(MetadataError) {
        guard image.featureLevel < .level2 else { return }
        throw .init(
            .invalidRequest,
            "draining needs feature level 2; upgrade every node, and unset feature.level.max"
        )
    }

    /// Throws an error with the number of replicas if the broker has any.
    package func checkWithoutReplicas(_ id: NodeID) throws(MetadataError) {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .removedWithReplicas { return }
        #endif
        let replicas = image.topics.loads[id]?.replicas ?? 0
        guard replicas > 0 else { return }
        let live = replicas - KeptTopics(image).replicaCount(on: id)
        throw .init(
            .invalidRequest,
            live > 0
                ? "node \(id) has replicas of \(live) partitions; reassign these partitions first"
                : "node \(id) has \(replicas) replicas that are kept for undo; they move while it"
                    + " drains, or go with `chronik undo purge`"
        )
    }

    /// Those of the nodes that are in the preferred rack of the group's topic, or else all, in order.
    package func preferredLeaders(among nodes: [NodeID], ofGroup groupID: UInt64) -> [NodeID] {
        guard let key = image.topics.groups[groupID],
            let rack = image.storedTopic(key.topic)?.preferredRack
        else {
            return nodes
        }
        let near = nodes.filter { image.broker($0)?.rack == rack }
        return near.isEmpty ? nodes : near
    }

    /// The first replica in the topic's preferred rack, or else the first replica.
    package func preferredLeader(of partition: MetadataImage.Partition) -> NodeID? {
        preferredLeaders(among: partition.assignment.target, ofGroup: partition.groupID).first
    }
}
