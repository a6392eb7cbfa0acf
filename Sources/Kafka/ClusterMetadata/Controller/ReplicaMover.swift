import KafkaProtocol
import KafkaWire
import ReplicaPlanning

/// Starts the reassignments that no client asks for: after a recovery, and of kept topics.
package enum ReplicaMover {
    /// How many partitions each of the two tasks moves at a time.
    private static let maxMoves = 64

    /// Adds replicas to the partitions that a recovery has left with too few, as far as there are nodes.
    ///
    /// Marking a topic as done counts as a move, which bounds the size of the decision.
    package static func restoreReplicationFactors(in draft: inout MetadataDraft) {
        let nodes = draft.image.brokers.filter {
            draft.settings.usage.node($0, in: draft.image).state == .up
        }
        var left = maxMoves
        for (topicID, factor) in draft.image.recovery.sortedFactors where left > 0 {
            let goal = min(Int(factor), nodes.count)
            // A second voter alone would only add a node whose failure stops the partition.
            guard goal >= min(Int(factor), 3) else { continue }
            var isDone = true
            for partition in draft.image.storedTopic(topicID)?.partitions ?? PartitionList() {
                let old = partition.assignment
                let isLost = old.renewing.count == old.replicas.count
                guard !isLost, old.isMoving || old.replicas.count < factor else { continue }
                isDone = false
                guard left > 0, old.isMoving || old.replicas.count < goal else { continue }
                left -= 1
                guard !old.isMoving else { continue }
                if !extend(old.replicas, to: goal, of: partition, in: &draft) { left += 1 }
            }
            guard isDone else { continue }
            left -= 1
            draft.add([.recovery(.replicationFactor(topicID: topicID, 0))])
        }
    }

    /// Reassigns kept partitions off the draining nodes, since no client can see or move them.
    ///
    /// A partition gets fewer replicas if too few nodes stay.
    package static func moveKeptReplicas(in draft: inout MetadataDraft) {
        let open = draft.image.brokers.filter(PlacementRules(draft.image).takesReplicas).map(\.id)
        let partitions = KeptTopics(draft.image).all.flatMap(\.partitions)
        var left = maxMoves - partitions.count { $0.assignment.isReassigning }
        for partition in partitions {
            let old = partition.assignment
            let rest = old.target.filter { draft.image.broker($0)?.isDraining != true }
            guard rest.count < old.target.count, left > 0 || old.isReassigning else { continue }
            let goal = min(old.target.count, Set(rest + open).count)
            if extend(rest, to: goal, of: partition, in: &draft), !old.isReassigning { left -= 1 }
        }
    }

    /// Reassigns the partition to `count` replicas; false if too few nodes are up.
    private static func extend(
        _ replicas: [NodeID],
        to count: Int,
        of partition: MetadataImage.Partition,
        in draft: inout MetadataDraft
    ) -> Bool {
        let group = partition.groupID
        var placement = draft.settings.usage.placement(
            in: draft.image,
            without: draft.image.balancer.emptied
        )
        let bytes = draft.settings.usage.sizes[group] ?? 0
        var target = placement.extend(replicas, to: count, bytes: bytes)
        // A replica that fits nowhere is assigned all the same: its receiver waits, and warns.
        let withoutSizes = ClusterUsage(failedDisks: draft.settings.usage.failedDisks)
        placement = withoutSizes.placement(in: draft.image)
        target = placement.extend(target, to: count, bytes: bytes)
        guard target.count >= max(count, 1) else { return false }
        draft.settings.usage.add(group: group, to: Array(target[replicas.count...]))
        draft.add([.assignment(groupID: group, partition.assignment.retargeted(target))])
        return true
    }
}
