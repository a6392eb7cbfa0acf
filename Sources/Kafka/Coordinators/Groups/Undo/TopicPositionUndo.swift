import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform

/// Restores the positions of a shard's groups in a topic that an undo is about to show; must not
/// outlive the shard.
///
/// The shard's image must show the act as being undone. Each request can be repeated, and its reply
/// is ``GroupReply/undo(_:)``.
package struct TopicPositionUndo {
    unowned let shard: GroupCoordinatorShard

    private var kept: KeptOffsets { shard.history.kept }

    /// The groups that have positions in the act's topic, sorted, and sentences for those that were lost.
    package func groups(of act: UndoAct) -> (groups: [String], missing: [String]) {
        let id = act.topicID
        var groups = Set(kept.groups(in: id) + liveGroups(of: act).map(\.group))
        var missing: [String] = []
        if kept.hasLost(id) {
            missing.append("The positions of some groups: they were dropped to free memory.")
        }
        for group in groups.sorted() where shard.shareGroups[group] != nil {
            groups.remove(group)
            missing.append("The offsets of group '\(group)': a share group has its id now.")
        }
        // Hidden jobs stay unsettled, so a share group needs nothing saved for them.
        guard !act.movesStart else { return (groups.sorted(), missing) }
        groups.formUnion(shard.shareGroups.entries.filter { $1.group.topics[id] != nil }.keys)
        for deletion in shard.groupActs.list()
        where deletion.isOfShareGroup && deletion.time >= act.time && act.kind == .topicDeletion
            && !groups.contains(deletion.group)
            && deletion.positions.keys.contains(where: { $0.id.topic == id })
        {
            missing.append(
                "The delivery state of share group '\(deletion.group)': the group was deleted."
                    + " Undo that after the topic is back."
            )
        }
        return (groups.sorted(), missing)
    }

    /// Returns a deleted topic's offsets; share groups never lost their state in it.
    package func restore(_ act: UndoAct, as name: String, token: ReplyToken) -> GroupEffects {
        var effects = GroupEffects()
        // Offsets may still be under the old name, if no leader has seen the deletion.
        write(kept.keepAll(), token: token, &effects) { effects in
            let records = kept.restoreRecords(of: act.topicID, act: act.id, as: name)
            write(records, of: kept.returningGroups(in: act.topicID), token: token, &effects)
        }
        return effects
    }

    /// Gives a compaction's copy the offsets that the groups have in its source.
    package func copy(_ act: UndoAct, as name: String, token: ReplyToken) -> GroupEffects {
        var effects = GroupEffects()
        let copy = act.keptTopicID.flatMap { shard.context.image().storedTopic($0) }
        var sources: [String: [(Int32, OffsetTable.Entry)]] = [:]
        for group in kept.groups(in: act.topicID) {
            sources[group] = kept.entries(of: group, in: act.topicID)
        }
        for (group, entries) in liveGroups(of: act) { sources[group, default: []] += entries }
        let groups = sources.keys.filter { shard.shareGroups[$0] == nil }.sorted()
        let time = shard.context.clusterTime()
        let records = groups.flatMap { group -> [CoordinatorRecord] in
            guard let copy else { return [] }
            let copied = (sources[group] ?? []).compactMap { index, entry -> CoordinatorRecord? in
                let key = OffsetTable.Key(group: group, topic: name, partition: index)
                guard copy.partitions.indices.contains(Int(index)),
                    shard.offsets.table[key]?.committed?.offset.topicID != copy.id
                else { return nil }
                var offset = entry.offset.returning(to: copy.id, at: time)
                // The copy has leader epochs of its own.
                offset.leaderEpoch = -1
                return OffsetStore.record(offset, at: key)
            }
            return copied.isEmpty ? [] : kept.keepRecords(of: group, in: [name]) + copied
        }
        write(records, of: groups, token: token, &effects)
        return effects
    }

    /// The share groups that have state in a compaction's source and none in its copy, with the partitions.
    package func sharesToCopy(for act: UndoAct) -> [(group: String, partitions: [Int32])] {
        guard let copy = act.keptTopicID else { return [] }
        return shard.shareGroups.entries.sorted { $0.key < $1.key }.compactMap { id, entry in
            guard let source = entry.group.topics[act.topicID], entry.group.topics[copy] == nil
            else { return nil }
            return (id, source.partitions.keys.sorted())
        }
    }

    /// Starts a share group in a compaction's copy with the states that it has in the source.
    package func copyShares(
        _ states: [Int32: SavedDelivery],
        of id: String,
        for act: UndoAct,
        token: ReplyToken,
        now: Uptime
    ) -> GroupEffects {
        var effects = GroupEffects()
        let (groups, caller) = (shard.shareGroups, Caller(token: token) { .undo(code: $0) })
        shard.context.decisions.submit(on: id, for: caller, now: now, &effects) {
            [unowned groups] effects, now in
            guard let copy = act.keptTopicID.flatMap({ groups.context.image().storedTopic($0) }),
                let group = groups[id], group.topics[copy.id] == nil
            else { return effects.replies.append((token, .undo(nil))) }
            var topic = ShareTopic(copy)
            let epoch = groups.nextStateEpoch()
            for (index, state) in states where copy.partitions.indices.contains(Int(index)) {
                topic.partitions[index] = .init(stateEpoch: epoch, stage: .restoring(state))
            }
            let changes: [ShareChange] =
                topic.partitions.isEmpty ? [] : [.topic(copy.id, topic), .epoch(group.nextEpoch)]
            groups.commit(changes, of: id, now: now, &effects) { code, effects, _ in
                effects.replies.append((token, .undo(code: code)))
            }
        }
        return effects
    }

    /// The committed offsets in the act's topic that clients can see, per group that has any entry there.
    private func liveGroups(
        of act: UndoAct
    ) -> [(group: String, entries: [(Int32, OffsetTable.Entry)])] {
        let present = shard.context.image().topic(act.topicID)?.name
        let names = Set([act.topic, present ?? act.topic]).sorted()
        return shard.offsets.table.groups.compactMap { group, topics in
            let slots = names.flatMap { (topics[$0] ?? [:]).sorted { $0.key < $1.key } }
                .filter { $1.entries.contains { $0.belongs(to: act.topicID) } }
            let entries = slots.compactMap { index, slot in
                slot.committed.flatMap { $0.belongs(to: act.topicID) ? (index, $0) : nil }
            }
            return slots.isEmpty ? nil : (group, entries)
        }
    }

    /// Goes on with `next` once the records are committed, or else replies.
    private func write(
        _ records: [CoordinatorRecord],
        of groups: [String] = [],
        token: ReplyToken,
        _ effects: inout GroupEffects,
        then next: ((inout GroupEffects) -> Void)? = nil
    ) {
        let finish: GroupContext.Writes.Completion = { code, effects, _ in
            guard code == .none, let next else {
                return effects.replies.append((token, .undo(code: code)))
            }
            next(&effects)
        }
        guard !records.isEmpty else { return finish(.none, &effects, 0) }
        shard.offsets.write(records, of: groups, &effects, then: finish)
    }
}

extension GroupCoordinatorShard {
    package var groupActs: GroupActUndo { GroupActUndo(shard: self) }
    package var topicPositions: TopicPositionUndo { TopicPositionUndo(shard: self) }
}
