import KafkaWire

/// Starts the reassignments that no client asks for: after a recovery, and of kept topics.
package enum ReplicaMover {
    /// How many partitions each of the two tasks moves at a time.
    private static let maxMoves = 64

    /// Adds replicas to the partitions that a recovery has left with too few, as far as there are nodes.
    ///
    /// Marking a topic as done counts as a move, which bounds the size of the decision.
    package static func restoreReplicationFactors(in draft: inout MetadataDraft) {
        let nodes = draft.image.brokers.filter { $0.isUsable && !$0.isDraining }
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
                let target = extend(old.replicas, to: goal, from: nodes, in: draft.image)
                draft.add([.assignment(groupID: partition.groupID, old.retargeted(target))])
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
        let staying = draft.image.brokers.filter { !$0.isDraining }
        let partitions = draft.image.keptTopics.flatMap(\.partitions)
        var left = maxMoves - partitions.count { $0.assignment.isReassigning }
        for partition in partitions {
            let old = partition.assignment
            let rest = old.target.filter { draft.image.broker($0)?.isDraining != true }
            guard rest.count < old.target.count, left > 0 || old.isReassigning else { continue }
            let goal = min(old.target.count, staying.count)
            let target = extend(rest, to: goal, from: staying.filter(\.isUsable), in: draft.image)
            guard target.count >= max(goal, 1) else { continue }
            if !old.isReassigning { left -= 1 }
            draft.add([.assignment(groupID: partition.groupID, old.retargeted(target))])
        }
    }

    /// Prefers racks with few of the replicas, and then nodes with few replicas.
    private static func extend(
        _ replicas: [Int32],
        to count: Int,
        from nodes: [MetadataImage.Broker],
        in image: MetadataImage
    ) -> [Int32] {
        var replicas = replicas
        func cost(_ node: MetadataImage.Broker) -> (Int, Int) {
            let sameRack = replicas.count {
                node.rack != nil && image.broker($0)?.rack == node.rack
            }
            return (sameRack, image.loads[node.id]?.replicas ?? 0)
        }
        while replicas.count < count,
            let best = nodes.filter({ !replicas.contains($0.id) }).min(by: { cost($0) < cost($1) })
        {
            replicas.append(best.id)
        }
        return replicas
    }
}
