import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform

/// All that a shard saves for undo, and the records by which it does so.
///
/// Its memory is not charged to the groups' share, so it never causes a refusal. It may use what that
/// share leaves free, and yields the rest: the groups' oldest acts first, then the offsets in
/// hidden records, then those in deleted topics.
final class PositionHistory {
    let acts: PositionActs
    let kept: KeptOffsets
    let overtaken: OvertakenOffsets
    /// They never yield: each lasts for minutes, and is smaller than the member that it replaces.
    let fences: RewindFences
    private unowned let context: GroupContext
    private unowned let offsets: OffsetStore
    private var outsideCommits = OutsideCommits()
    private var isYielding = false

    init(_ context: GroupContext, _ offsets: OffsetStore) {
        self.context = context
        self.offsets = offsets
        acts = PositionActs(context)
        kept = KeptOffsets(context, live: offsets)
        overtaken = OvertakenOffsets(context)
        fences = RewindFences(context)
    }

    // MARK: The log

    func replay(_ act: PositionAct?, number: Int64, of group: String) {
        acts.replay(act, number: number, of: group, offsets: offsets.table)
    }

    func removedMembers(_ stage: RemovedMember.Stage) -> RemovedMemberTable {
        switch stage {
        case .fenced: fences.table
        case .departed: context.departed.table
        }
    }

    private var memberTables: [RemovedMemberTable] {
        RemovedMember.Stage.allCases.map(removedMembers)
    }

    var recordCount: Int {
        // Every request reads this, so it must not allocate `memberTables`.
        acts.recordCount + kept.recordCount + overtaken.recordCount + fences.table.recordCount
            + context.departed.table.recordCount
    }

    var snapshotKeys: [String] {
        Array(acts.groups.keys) + kept.snapshotKeys + overtaken.snapshotKeys
            + memberTables.flatMap(\.loggedGroups)
    }

    func records(of group: String) -> [CoordinatorRecord] {
        acts[group].flatMap(\.records) + kept.records(of: group) + overtaken.records(of: group)
            + memberTables.flatMap { $0.records(of: group) }
    }

    func lead(now: Uptime) {
        fences.lead(now: now)
        context.departed.table.lead(now: now)
    }

    func unload() {
        outsideCommits = OutsideCommits()
        for table in memberTables { table.unload() }
    }

    // MARK: Records that precede a change

    /// `requester` is `nil` for a member or a transaction.
    func records(
        before commit: OffsetStore.Commit,
        of group: String,
        by requester: Requester?,
        now: Uptime
    ) -> [CoordinatorRecord] {
        let displaced = commit.displacedTopics
        let records = displaced.isEmpty ? [] : kept.keepRecords(of: group, in: displaced)
        guard let requester else {
            outsideCommits.endRuns(of: group)
            return records
        }
        let isBusy = offsets.hasCommitsUnderWay(of: group)
        // The first commit of a group destroys nothing.
        guard isBusy || context.names.contains(group), UndoPolicy(context.image()).retention > 0
        else {
            return records
        }
        return records
            + outsideCommits.save(
                commit.moves,
                of: group,
                by: requester,
                isBusy: isBusy,
                in: acts,
                now: now
            )
    }

    /// For a write that deletes the group's offsets in `partitions`.
    func records(
        before kind: PositionAct.Kind,
        of group: String,
        in partitions: [TopicPartition],
        by requester: Requester?
    ) -> [CoordinatorRecord] {
        let records = kept.keepRecords(of: group)
        guard var act = acts.begin(kind, of: group, by: requester) else { return records }
        let image = context.image()
        for partition in partitions {
            let (name, index) = (partition.topic, partition.partition)
            guard let old = offsets.committedOffset(group: group, topic: name, partition: index),
                let id = old.topicID == .zero ? image.topic(name)?.id : old.topicID,
                image.storedTopic(id)?.isKept != true
            else { continue }
            act.positions[.init(topic: name, id: PartitionID(topic: id, index: index))] = .current
        }
        return records + acts.save(act)
    }

    func records(beforeDeletionOf group: String, by requester: Requester?) -> [CoordinatorRecord] {
        let partitions = offsets.table.slots(of: group).map {
            TopicPartition(topic: $0.key.topic, partition: $0.key.partition)
        }
        return records(before: .groupDeletion, of: group, in: partitions, by: requester)
    }

    /// The topic was deleted, and is kept or has returned since.
    func topicKept(_ name: String, id: KafkaUUID) -> GroupEffects {
        var effects = GroupEffects()
        let records = kept.keepAll(named: name) + kept.keepCommitsUnderWay(in: name, id: id)
        if !records.isEmpty { context.write(records, &effects) }
        return effects
    }

    // MARK: Limits

    /// Drops what has expired or is final; only while the clock can be trusted.
    func removeExpired(now: Uptime, _ effects: inout GroupEffects) {
        outsideCommits.removeIdleRuns(now: now)
        let members = memberTables.flatMap { $0.removeExpired(now: now) }
        if !members.isEmpty { context.write(members, &effects) }
        let records =
            kept.keepAll() + kept.finalRecords + overtaken.finalRecords + acts.expiredTombstones
        guard !records.isEmpty else { return yieldMemory(&effects) }
        context.write(records, &effects) { [unowned self] _, effects, _ in yieldMemory(&effects) }
    }

    /// Frees this shard's part of what the node has saved beyond the groups' share.
    func yieldMemory(_ effects: inout GroupEffects) {
        let own = acts.byteCount + kept.byteCount + overtaken.byteCount
        guard own > 0, !isYielding, !context.isUnloading else { return }
        let settings = context.settings
        let (saved, excess) = (settings.savedShare.bytes, -settings.capacityForSavedPositions)
        guard excess > 0 else { return }
        var bytes = Int((Double(own) * Double(excess) / Double(saved)).rounded(.up))
        var records = acts.tombstones(freeing: &bytes)
        records += overtaken.lossRecords(freeing: &bytes)
        records += kept.lossRecords(freeing: bytes)
        guard !records.isEmpty else { return }
        isYielding = true
        settings.droppedPositions.note(at: context.clusterTime())
        context.write(records, &effects) { [unowned self, records] code, _, _ in
            isYielding = false
            if code == .none { context.observer?.observe(.yielded(acts: records.count), of: "") }
        }
    }
}
