import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform

/// Saves the positions that a log start passes, and takes groups back to them; must not outlive the
/// shard.
///
/// A member keeps its position in memory, and fetches the committed one only after it has lost its
/// partitions. So a rewind fences the group's members (``RewindFences``), removes them, and then
/// commits before they can join again. Each request can be repeated, and its reply is
/// ``GroupReply/undo(_:)``.
package struct GroupRewind {
    /// A group's offsets in one topic.
    private struct Positions {
        let slots: [Int32: OffsetTable.Slot]
        /// The deletion under which ``KeptOffsets`` has them, if it does.
        var deletion: Int64?
    }

    private struct Change {
        var summary: RewindSummary
        var removesMembers = false
        var isConcerned = false
        var moved: [PositionAct.PartitionKey] = []
        var records: [CoordinatorRecord] = []
    }

    /// The author of a rewind in the list of acts.
    package static let principal = "undo:topic"
    /// Milliseconds for which a classic group waits for a topic that returns.
    private static let maxJoinDelay: Milliseconds = 15_000

    private unowned let shard: GroupCoordinatorShard

    package init(_ shard: GroupCoordinatorShard) { self.shard = shard }

    private var context: GroupContext { shard.context }
    private var overtaken: OvertakenOffsets { shard.history.overtaken }
    private var fences: RewindFences { shard.history.fences }

    // MARK: Requests

    /// Writes nothing unless a group is behind a new start.
    package func save(before moves: [StartMove], token: ReplyToken) -> GroupEffects {
        var records: [CoordinatorRecord] = []
        for move in moves {
            let (id, name) = (move.topicID, name(of: move.topicID))
            let live = shard.offsets.table.groups.compactMap { $1[name] == nil ? nil : $0 }
            for group in Set(live + shard.history.kept.groups(in: id)).sorted() {
                let slots = positions(of: group, in: id, named: name).slots
                for (index, start) in move.starts.sorted(by: { $0.key < $1.key }) {
                    guard let slot = slots[index] else { continue }
                    let offset = slot.committed?.offset ?? OvertakenOffsets.absent
                    guard offset.offset < start else { continue }
                    records += overtaken.save(
                        offset,
                        of: group,
                        in: PartitionID(topic: id, index: index),
                        for: move.act
                    )
                }
            }
        }
        var effects = GroupEffects()
        write(records, token: token, &effects)
        return effects
    }

    /// Sorted by group.
    package func plan(_ scope: RewindScope) -> [RewindSummary] {
        changes(in: scope).filter(\.isConcerned).map(\.summary)
    }

    /// The groups that are still to be rewound, sorted.
    package func pendingGroups(in scope: RewindScope) -> [RewindSummary] {
        changes(in: scope).filter {
            $0.removesMembers || !$0.records.isEmpty || lacksFences($0.summary.group)
        }.map(\.summary)
    }

    /// Nobody knows which topics a departed member has read, so every undo fences it.
    private func lacksFences(_ group: String) -> Bool {
        fences.hasUnlogged(in: group)
            || context.departed.hasAny(of: group)
                && fences.lacksDeparted(of: group, present: members(of: group))
    }

    private func changes(in scope: RewindScope) -> [Change] {
        guard let act = scope.acts.first, overtaken.closures[act] != .rewound else { return [] }
        let groups = Set(context.names.sorted + shard.history.kept.groups(in: scope.topicID))
        return groups.union(context.departed.table.active.keys).sorted().map {
            change(of: $0, in: scope)
        }
    }

    package func hasLostOffsets(in scope: RewindScope) -> Bool {
        scope.acts.contains { overtaken.closures[$0] == .lost }
    }

    /// Hidden records must be visible by now, or the group would jump again.
    ///
    /// The reply is ``GroupReply/commitsEnded`` if the members were only fenced, because they had
    /// commits in flight; the caller then asks again. A transaction's commit enters the log only once
    /// it is verified, so it could follow the rewind.
    package func rewind(
        _ group: String,
        in scope: RewindScope,
        token: ReplyToken,
        now: Uptime
    ) -> GroupEffects {
        var effects = GroupEffects()
        let caller = Caller(token: token, failure: GroupReply.undo(code:))
        let commit: DecisionQueue.Decision = { effects, _ in
            write(records(of: group, in: scope), of: [group], token: token, &effects)
        }
        context.decisions.submit(on: group, for: caller, now: now, &effects) { effects, now in
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .membersKeepPositions { return commit(&effects, now) }
            #endif
            let present = members(of: group)
            // Members that an earlier attempt has fenced notice that only by their removal.
            guard change(of: group, in: scope).removesMembers || fences.hasUnlogged(in: group)
            else {
                let records = fences.fenceDeparted(of: group, present: present, now: now)
                return write(records, of: group, for: caller, now: now, &effects, then: commit)
            }
            let records = fences.fence(present, of: group, now: now)
            guard !shard.offsets.hasCommitsUnderWay(of: group) else {
                return effects.replies += shard.awaitCommits(of: group, token: token).replies
            }
            write(records, of: group, for: caller, now: now, &effects) { effects, now in
                delayJoins(to: group, in: scope, now: now)
                removeMembers(of: group, for: caller, now: now, &effects, then: commit)
            }
        }
        return effects
    }

    /// Has a classic group wait for a topic that returns.
    private func delayJoins(to id: String, in scope: RewindScope, now: Uptime) {
        guard case .topic = scope.subject, let act = scope.acts.first,
            let group = shard.classicGroups[id]
        else { return }
        let unaware = Set(group.members.filter(\.isWatched).map(\.id))
        group.topicReturn = .init(act: act, deadline: now + Self.maxJoinDelay, unaware: unaware)
    }

    /// Whether the members that were removed for a topic's return have learned of that.
    package func haveMembersNoticed(_ rewind: RewindSummary) -> Bool {
        if let group = shard.classicGroups[rewind.group] {
            return group.topicReturn?.unaware.isEmpty ?? true
        }
        return shard.summary(of: rewind.group)?.members ?? .max >= rewind.members
    }

    /// Keeps an undo that waits for another coordinator from removing these members again.
    package func finish(_ scope: RewindScope, token: ReplyToken) -> GroupEffects {
        var effects = GroupEffects()
        write(
            scope.acts.map { OvertakenChange.record(.close(.rewound), for: $0) },
            token: token,
            &effects
        )
        return effects
    }

    // MARK: What changes

    /// The topic's name, or the one that it had when it was deleted.
    private func name(of id: KafkaUUID) -> String {
        let image = context.image()
        return image.topic(id)?.name ?? image.undo.deletion(of: id)?.topic ?? ""
    }

    private func positions(of group: String, in id: KafkaUUID, named name: String) -> Positions {
        let kept = shard.history.kept.slots(of: group, in: id)
        if !kept.isEmpty, let deletion = context.image().undo.deletion(of: id) {
            return Positions(slots: kept, deletion: deletion.id)
        }
        let live = shard.offsets.table.groups[group]?[name] ?? [:]
        return Positions(slots: live.filter { $1.entries.allSatisfy { $0.belongs(to: id) } })
    }

    private func change(of group: String, in scope: RewindScope) -> Change {
        var change = Change(summary: RewindSummary(group: group))
        switch scope.subject {
        case .topic(let name):
            let hasOffsets = !positions(of: group, in: scope.topicID, named: name).slots.isEmpty
            change.removesMembers = isRead(name, by: group, ifUnknown: hasOffsets)
            change.isConcerned = hasOffsets
        case .records(let ranges): addOffsets(in: scope, returning: ranges, to: &change)
        }
        guard change.removesMembers else { return change }
        change.isConcerned = true
        change.summary.members = shard.summary(of: group)?.members ?? 0
        return change
    }

    private func addOffsets(
        in scope: RewindScope,
        returning ranges: [Range<Offset>],
        to change: inout Change
    ) {
        let (group, id, name) = (change.summary.group, scope.topicID, name(of: scope.topicID))
        let current = positions(of: group, in: id, named: name)
        let saved = overtaken.offsets(of: group, for: scope.acts)
        for (partition, offset) in saved.sorted(by: { $0.key < $1.key }) {
            guard partition.topic == id, ranges.indices.contains(Int(partition.index)) else {
                continue
            }
            let range = ranges[Int(partition.index)]
            // The group returns further if an act that stays is undone too.
            if let other = lastAct(outside: scope),
                offset.offset < range.lowerBound || other > scope.acts[0]
            {
                change.records += overtaken.save(offset, of: group, in: partition, for: other)
            }
            guard offset.offset >= 0 || !range.isEmpty else { continue }
            if shard.shareGroups[group]?.topics[id]?.partitions[partition.index] != nil {
                (change.isConcerned, change.summary.isLateShareGroup) = (true, true)
            }
            guard let slot = current.slots[partition.index] else { continue }
            change.isConcerned = true
            var target = offset.returning(to: id, at: context.clusterTime())
            if target.offset < range.lowerBound {
                (target.offset, target.leaderEpoch, target.metadata) = (range.lowerBound, -1, "")
            }
            let key = PositionAct.PartitionKey(topic: name, id: partition)
            guard move(slot, at: key, to: target, keptBy: current.deletion, &change) else {
                continue
            }
            if offset.offset < 0 { change.summary.lackedPosition = true }
        }
        guard context.image().topic(id) != nil,
            isRead(name, by: group, ifUnknown: change.isConcerned)
        else { return }
        // Without an offset, a member that joins again follows its `auto.offset.reset`.
        change.removesMembers =
            change.isConcerned
            || ranges.indices.contains { !ranges[$0].isEmpty && current.slots[Int32($0)] == nil }
    }

    /// Never moves an offset forward; returns whether it has added a record.
    private func move(
        _ slot: OffsetTable.Slot,
        at key: PositionAct.PartitionKey,
        to target: CommittedOffset,
        keptBy deletion: Int64?,
        _ change: inout Change
    ) -> Bool {
        let (group, committed) = (change.summary.group, slot.committed?.offset ?? target)
        var target = target
        if committed.offset > target.offset {
            change.summary.distance += min(
                committed.offset - target.offset,
                .max - change.summary.distance
            )
            if deletion == nil { change.moved.append(key) }
        } else {
            // The later record overrides a jump that is in a transaction, or in flight.
            guard !slot.pending.isEmpty || shard.offsets.hasCommitsUnderWay(of: group) else {
                return false
            }
            target = committed
        }
        if let deletion {
            let action = KeptOffsetChange.Action.replacing(
                slot,
                of: key.id.index,
                with: target,
                act: deletion
            )
            change.records.append(
                KeptOffsetChange(group: group, topicID: key.id.topic, action: action).record
            )
        } else {
            change.records.append(
                OffsetStore.record(
                    target,
                    at: .init(group: group, topic: key.topic, partition: key.id.index)
                )
            )
        }
        return true
    }

    private func lastAct(outside scope: RewindScope) -> Int64? {
        context.image().undo.acts(of: scope.topicID).last {
            $0.movesStart && !$0.isPurging && !scope.acts.contains($0.id)
        }?.id
    }

    private func isRead(_ topic: String, by group: String, ifUnknown: Bool) -> Bool {
        switch shard.usage(of: group) {
        case .consuming(let topics?, _) where topics.contains(topic): true
        // A pattern stops matching a deleted topic before its members have given it up.
        case .consuming(.some, isSettled: true):
            ifUnknown && shard.summary(of: group)?.state != .stable
        case .consuming, .otherProtocol: ifUnknown
        // The next coordinator would load the members that the log still has, and one that has just
        // departed may still commit.
        case .idle:
            ifUnknown
                && (shard.classicGroups[group]?.committed?.members.isEmpty == false
                    || context.departed.hasAny(of: group))
        case nil: false
        }
    }

    // MARK: Writes

    /// The rewind is an act of the group, like any reset.
    private func records(of group: String, in scope: RewindScope) -> [CoordinatorRecord] {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .positionsNotRewound { return [] }
        #endif
        let (change, acts) = (change(of: group, in: scope), shard.history.acts)
        var records: [CoordinatorRecord] = []
        if !change.moved.isEmpty,
            var act = acts.begin(.undo, of: group, by: Requester(principal: Self.principal))
        {
            for key in change.moved { act.positions[key] = .current }
            records = acts.save(act)
        }
        return records + change.records + overtaken.tombstones(of: group, for: scope.acts)
    }

    private func members(of id: String) -> [RemovedMember] {
        if let groups = shard.reconciled.first(where: { $0.group(id) != nil }) {
            return groups.membersToRemove(of: id)
        }
        guard let group = shard.classicGroups[id] else { return [] }
        guard group.isEmpty else {
            return group.members.map { .init(classic: $0.id, sessionTimeoutMs: $0.sessionTimeout) }
        }
        return (group.committed?.members ?? []).map {
            .init(classic: $0.memberId, sessionTimeoutMs: Milliseconds($0.sessionTimeout))
        }
    }

    private func removeMembers(
        of id: String,
        for caller: Caller,
        now: Uptime,
        _ effects: inout GroupEffects,
        then next: @escaping DecisionQueue.Decision
    ) {
        if let groups = shard.reconciled.first(where: { $0.group(id) != nil }) {
            return groups.removeMembers(of: id, for: caller, now: now, &effects, then: next)
        }
        guard let group = shard.classicGroups[id] else { return next(&effects, now) }
        let record = ClassicRebalance(context: context).removeMembers(from: group, &effects)
        write([record], of: id, for: caller, now: now, &effects, then: next)
    }

    /// Goes on with `next` once the records are committed, and before any other decision on the group.
    private func write(
        _ records: [CoordinatorRecord],
        of id: String,
        for caller: Caller,
        now: Uptime,
        _ effects: inout GroupEffects,
        then next: @escaping DecisionQueue.Decision
    ) {
        guard !records.isEmpty else { return next(&effects, now) }
        context.decisions.write(records, of: id, &effects) { code, effects, now in
            if code == .none { next(&effects, now) } else { caller.fail(code, &effects) }
        }
    }

    private func write(
        _ records: [CoordinatorRecord],
        of groups: [String] = [],
        token: ReplyToken,
        _ effects: inout GroupEffects
    ) {
        guard !records.isEmpty else { return effects.replies.append((token, .undo(nil))) }
        shard.offsets.write(records, of: groups, &effects) { code, effects, _ in
            effects.replies.append((token, .undo(code: code)))
        }
    }
}
