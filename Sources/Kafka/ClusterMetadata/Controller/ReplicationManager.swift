import KafkaProtocol
import KafkaWire
import Platform

/// Decides where a partition's replicas are, and records what its leader reports.
///
/// The leader of the partition's group carries out a reassignment:
///
///     requested              `adding` and `removing` are set; both count as replicas
///     learners catch up      no change in the metadata
///     joint change           no change in the metadata
///     the leader reports     `adding` and `removing` are empty; removed replicas delete their files
///
/// A new target may replace the current one at any time. A cancellation restores the original one.
package enum ReplicationManager {
    // MARK: Reassignments

    /// Replicas of `nil` cancel a reassignment (KIP-455).
    package static func reassign(
        _ asked: MetadataCommand.PartitionReassignment,
        isRetry: Bool = false,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        let (name, index) = (asked.topic, asked.partition)
        guard let topic = draft.image.topic(name), index >= 0, index < topic.partitions.count else {
            throw .init(
                .unknownTopicOrPartition,
                "there is no partition \(index) of topic \(name.quotedInput)"
            )
        }
        let partition = topic.partitions[Int(index)]
        let old = partition.assignment
        if let target = asked.replicas {
            try draft.image.registry.checkReplicas(target, nodeID: draft.settings.nodeID)
            let added = target.filter { !old.replicas.contains($0) }
            try PlacementRules(draft.image).checkTakeReplicas(added)
            if let failed = added.first(where: draft.settings.usage.failedDisks.contains) {
                throw .init(
                    .invalidReplicaAssignment,
                    "the disk of broker \(failed) has failed; name another broker, or repair it"
                )
            }
        } else if !old.isReassigning {
            if isRetry { return }
            throw .init(
                .noReassignmentInProgress,
                "partition \(name)-\(index) is not being reassigned"
            )
        }
        let new = old.retargeted(asked.replicas ?? old.original)
        if new != old { draft.add([.assignment(groupID: partition.groupID, new)]) }
    }

    /// Carries out an operator's reassignments, and keeps the balancer from undoing them.
    ///
    /// They pin every topic that they name, changed or not, and mark the nodes that they empty. A
    /// request that only adds replicas does neither, since the health advises such requests.
    static func reassignByHand(
        _ all: [MetadataCommand.PartitionReassignment],
        isRetry: Bool,
        in draft: inout MetadataDraft
    ) -> MetadataResult {
        let pins = !onlyAddReplicas(all, in: draft.image)
        var sources: Set<NodeID> = []
        let result = MetadataResult.each(all) { (asked) throws(MetadataError) in
            try reassign(asked, isRetry: isRetry, in: &draft)
            guard pins, asked.replicas != nil, let topic = draft.image.topic(asked.topic) else {
                return
            }
            setPinned(true, topic.id, in: &draft)
            sources.formUnion(topic.partitions[Int(asked.partition)].assignment.sources)
        }
        guard draft.image.featureLevel >= .level6, !sources.isEmpty else { return result }
        let topics = draft.image.allTopics
        for node in sources.sorted() where !draft.image.balancer.emptied.contains(node) {
            let keepsReplica = topics.contains { topic in
                topic.partitions.contains { $0.assignment.target.contains(node) }
            }
            if !keepsReplica { draft.add([.balancer(.emptied(node))]) }
        }
        return result
    }

    /// A request that repeats additions under way counts too, so that a retry has the same result.
    private static func onlyAddReplicas(
        _ all: [MetadataCommand.PartitionReassignment],
        in image: MetadataImage
    ) -> Bool {
        var addsSome = false
        for asked in all {
            guard let target = asked.replicas,
                let partitions = image.topic(asked.topic)?.partitions,
                partitions.indices.contains(Int(asked.partition))
            else { continue }
            let old = partitions[Int(asked.partition)].assignment
            let adds = target.count > old.target.count && old.target.allSatisfy(target.contains)
            guard adds || target == old.target else { return false }
            addsSome = addsSome || adds || !old.adding.isEmpty && old.removing.isEmpty
        }
        return addsSome
    }

    /// Takes back the reassignments of a deleted topic, if it is kept.
    ///
    /// No client could list or cancel them. Healing goes on, since an undo needs the data.
    static func cancelReassignments(ofDeleted id: KafkaUUID, in draft: inout MetadataDraft) {
        guard let topic = draft.image.storedTopic(id) else { return }
        for partition in topic.partitions where partition.assignment.isReassigning {
            let (group, old) = (partition.groupID, partition.assignment)
            guard draft.image.balancer.moves[group]?.reason != .heal else { continue }
            draft.add([.assignment(groupID: group, old.retargeted(old.original))])
        }
    }

    static func pin(
        _ name: String,
        _ isPinned: Bool,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        try draft.image.require(.level5, for: "the balancer")
        guard let topic = draft.image.topic(name) else {
            throw .init(.unknownTopicOrPartition, "topic \(name.quotedInput) does not exist")
        }
        setPinned(isPinned, topic.id, in: &draft)
    }

    static func setPinned(_ isPinned: Bool, _ topicID: KafkaUUID, in draft: inout MetadataDraft) {
        guard draft.image.featureLevel >= .level5,
            draft.image.balancer.isPinned(topicID) != isPinned
        else { return }
        draft.add([.balancer(.pin(topicID: topicID, isPinned))])
    }

    /// Throws if an otherwise valid reassignment changes the number of replicas (KIP-860).
    package static func checkKeepsReplicationFactor(
        _ asked: MetadataCommand.PartitionReassignment,
        in image: MetadataImage,
        nodeID: NodeID
    ) throws(MetadataError) {
        guard let target = asked.replicas, let topic = image.topic(asked.topic),
            topic.partitions.indices.contains(Int(asked.partition))
        else { return }
        try image.registry.checkReplicas(target, nodeID: nodeID)
        let current = topic.partitions[Int(asked.partition)].assignment.target.count
        guard target.count != current else { return }
        throw .init(
            .invalidReplicationFactor,
            "the replication factor would change from \(current) to \(target.count), which the"
                + " request does not allow"
        )
    }

    // MARK: Reports of leaders

    /// Records the members that a group's leader reports after they have changed.
    static func record(
        _ report: GroupMembersReport,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        let partition = try partition(ofGroup: report.groupID, in: draft.image)
        guard report.epoch >= partition.leadership.epoch else {
            throw .init(
                .fencedLeaderEpoch,
                "group \(report.groupID) had a leader of epoch \(partition.leadership.epoch),"
                    + " after \(report.epoch)"
            )
        }
        // The leader reports again if the assignment has changed since, or its epoch is not recorded
        // yet. An added replica relies on the metadata having the leader's epoch.
        guard report.revision == partition.assignment.revision,
            report.epoch == partition.leadership.epoch
        else { return }
        let new = partition.assignment.after(report.members, at: report.commit)
        if new != partition.assignment { draft.add([.assignment(groupID: report.groupID, new)]) }
    }

    /// Records the leaderships that a broker reports; an outdated report changes nothing.
    ///
    /// A broker reports all changes since the response to its last report. So however many partitions
    /// fail over at once, it has one report in flight, and the log gets one record per thousand groups.
    static func record(
        _ reports: [GroupLeadership],
        by broker: NodeID,
        epoch: BrokerEpoch,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        _ = try draft.image.registry.registeredBroker(broker, epoch: epoch)
        let changes = reports.compactMap { report -> GroupLeadership? in
            guard report.leadership.leader == broker,
                let partition = draft.image.partition(ofGroup: report.groupID)
            else { return nil }
            var report = report
            // In the order of the replicas, so that equal sets compare as equal.
            report.leadership.inSync = partition.replicas.filter {
                report.leadership.inSync.contains($0)
            }
            return report.leadership.supersedes(partition.leadership) ? report : nil
        }
        for first in stride(from: 0, to: changes.count, by: GroupLeadership.perRecord) {
            draft.add([.leaderships(Array(changes[first...].prefix(GroupLeadership.perRecord)))])
        }
    }

    // MARK: Elections of a survivor

    static func handle(
        _ command: SurvivorCommand,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        try SurvivorElection.checkCanElectSurvivors(in: draft.image)
        switch command {
        case .elect(let groupID, let node, let epoch, let revision, let isUnclean):
            var next = try partition(ofGroup: groupID, in: draft.image).assignment
            if next.election?.survivor == node, next.election?.epoch == epoch { return }
            guard next.revision == revision, next.isHosted(on: node),
                draft.image.broker(node)?.isFenced == false, epoch > next.election?.epoch ?? 0
            else {
                throw .init(
                    .invalidRequest,
                    "the replicas have changed since node \(node) was chosen; try again"
                )
            }
            (next.renewing, next.rejoining) = (next.replicas.filter { $0 != node }, [])
            next.election = SurvivorElection(
                survivor: node,
                epoch: epoch,
                stage: isUnclean ? .pendingUnclean : .pending,
                stale: Set(next.renewing + (next.election?.stale ?? [])).sorted()
            )
            next.revision &+= 1
            if isUnclean, draft.image.featureLevel >= .level4,
                draft.image.topic(SchemasTopic.name)?.partitions.first?.groupID == groupID
            {
                draft.add([.recovery(.schemasElection(epoch: epoch))])
            }
            draft.add([.assignment(groupID: groupID, next)])
        case .discarded(let groupID, let node, let epoch):
            var next = try partition(ofGroup: groupID, in: draft.image).assignment
            guard var election = next.election, !election.isPending, election.epoch == epoch,
                election.stale.contains(node)
            else { return }
            election.stale.removeAll { $0 == node }
            next.election = election.stale.isEmpty ? nil : election
            next.revision &+= 1
            draft.add([.assignment(groupID: groupID, next)])
        }
    }

    private static func partition(
        ofGroup groupID: UInt64,
        in image: MetadataImage
    ) throws(MetadataError) -> MetadataImage.Partition {
        guard let partition = image.partition(ofGroup: groupID) else {
            throw .init(.unknownTopicOrPartition, "no partition has group \(groupID)")
        }
        return partition
    }
}
