import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform

/// What the undo of a ``PositionAct`` would do.
package struct PositionPlan: Sendable, Equatable {
    package struct Change: Sendable, Equatable {
        /// The topic's current name.
        package let topic: String
        package let topicID: KafkaUUID
        package let partition: Int32
        /// `nil` without an offset, and for a share group, whose partitions know it.
        package let current: Offset?
        package let restored: Offset?
    }

    package let isOfShareGroup: Bool
    package var changes: [Change] = []
    /// Sentences that describe the positions that would not be restored.
    package var missing: [String] = []
}

/// Lists, undoes and purges the acts on the groups of a ``GroupCoordinatorShard``; must not outlive
/// the shard.
///
/// The reply to a request is ``GroupReply/undo(_:)``.
package struct GroupActUndo {
    /// The positions of an act that can return, under their topics' present names.
    private struct Restoration {
        let act: PositionAct
        var positions: [(partition: PositionAct.PartitionKey, position: PositionAct.Position)] = []
        var missing: [String] = []
        /// Some positions are in a topic that may return, so the act stays.
        var isPartial = false
    }

    unowned let shard: GroupCoordinatorShard

    private var context: GroupContext { shard.context }
    private var acts: PositionActs { shard.history.acts }

    /// Those of one group or of all, oldest first.
    package func list(of group: String? = nil) -> [PositionAct] {
        (group.map { [$0] } ?? Array(acts.groups.keys)).flatMap(acts.unexpired)
            .sorted { $0.number < $1.number }
    }

    /// Those of all groups, oldest first, without the rewinds that precede the latest `rewinds`.
    package func list(rewinds: Int) -> [PositionAct] {
        let all = list()
        let first = all.filter(\.isRewind).suffix(rewinds).first?.number ?? .max
        return all.filter { !$0.isRewind || $0.number >= first }
    }

    package func plan(_ number: Int64, of group: String) throws(MetadataError) -> PositionPlan {
        let restoration = try restoration(of: number, in: group)
        let changes = restoration.positions.map { partition, position in
            let restored: Offset? =
                switch position {
                case .offset(let offset): offset.offset
                case .delivery(let delivery): delivery.start
                case .absent, .awaited, .current: nil
                }
            return PositionPlan.Change(
                topic: partition.topic,
                topicID: partition.id.topic,
                partition: partition.id.index,
                current: shard.offsets.table.committedOffset(of: group, at: partition)?.offset,
                restored: restored
            )
        }
        return PositionPlan(
            isOfShareGroup: restoration.act.isOfShareGroup,
            changes: changes,
            missing: restoration.missing
        )
    }

    /// Ends the act, and makes one that saves the positions which the undo replaces.
    package func undo(
        _ number: Int64,
        of group: String,
        by principal: String?,
        token: ReplyToken,
        now: Uptime
    ) -> GroupEffects {
        var effects = GroupEffects()
        let caller = Caller(token: token, failure: GroupReply.undo(code:))
        context.decisions.submit(on: group, for: caller, now: now, &effects) { effects, now in
            do throws(MetadataError) {
                let restoration = try restoration(of: number, in: group)
                let requester = Requester(principal: principal)
                let ended = restoration.isPartial ? [] : [number]
                guard restoration.act.isOfShareGroup else {
                    return try commit(restoration, by: requester, ending: ended, token, &effects)
                }
                try ShareAdministration(token: token, groups: shard.shareGroups, by: requester)
                    .restore(restoration.positions, of: group, ending: ended, now: now, &effects)
            } catch {
                effects.replies.append((token, .undo(error)))
            }
        }
        return effects
    }

    /// Per partition, the first job that an undo could still give back to a share group.
    package func firstKeptJobs(of group: String) -> [PartitionID: Offset] {
        var starts: [(PartitionID, Offset)] = []
        for (partition, position) in acts.unexpired(of: group).flatMap(\.positions) {
            switch position {
            case .delivery(let state): starts.append((partition.id, state.start))
            case .awaited: starts.append((partition.id, 0))
            case .absent, .offset, .current: break
            }
        }
        // An undo ends its act before the partitions have the state back.
        for (id, topic) in shard.shareGroups[group]?.topics ?? [:] {
            for (index, partition) in topic.partitions {
                guard case .restoring(let state) = partition.stage else { continue }
                starts.append((PartitionID(topic: id, index: index), state.start))
            }
        }
        return Dictionary(starts, uniquingKeysWith: min)
    }

    /// Succeeds also if the act is gone.
    package func purge(_ number: Int64, of group: String, token: ReplyToken) -> GroupEffects {
        var effects = GroupEffects()
        context.write([PositionAct.tombstone(number, of: group)], &effects) { code, effects, _ in
            effects.replies.append((token, .undo(code: code)))
        }
        return effects
    }

    private func commit(
        _ restoration: Restoration,
        by requester: Requester,
        ending ended: [Int64],
        _ token: ReplyToken,
        _ effects: inout GroupEffects
    ) throws(MetadataError) {
        let (group, time) = (restoration.act.group, context.clusterTime())
        var own = acts.begin(.undo, of: group, by: requester)
        var records: [CoordinatorRecord] = []
        var growth = 0
        for (partition, position) in restoration.positions {
            own?.positions[partition] = .current
            var offset: CommittedOffset?
            if case .offset(let saved) = position {
                offset = saved.returning(to: partition.id.topic, at: time)
                if shard.offsets.table.committedOffset(of: group, at: partition) == nil {
                    growth += OffsetTable.byteCount(of: saved, in: partition.topic)
                }
            }
            let key = OffsetTable.Key(
                group: group,
                topic: partition.topic,
                partition: partition.id.index
            )
            records.append(OffsetStore.record(offset, at: key))
        }
        guard context.admits(group: group), context.settings.groupShare.admits(growth) else {
            throw MetadataError(
                .coordinatorNotAvailable,
                "the coordinator's memory for groups is full; delete unused ones, or raise memory.bytes"
            )
        }
        // The old act ends last: a large write is several batches, and may be cut short.
        let saved = shard.history.kept.keepRecords(of: group) + (own.map { acts.save($0) } ?? [])
        records = saved + records + ended.map { PositionAct.tombstone($0, of: group) }
        shard.offsets.write(records, of: [group], &effects) { code, effects, _ in
            effects.replies.append((token, .undo(code: code)))
        }
    }

    private func restoration(
        of number: Int64,
        in group: String
    ) throws(MetadataError) -> Restoration {
        guard let act = acts.unexpired(of: group).first(where: { $0.number == number }) else {
            throw MetadataError(.resourceNotFound, "the act is final; see chronik undo list")
        }
        try checkGroup(of: act)
        let image = context.image()
        var restoration = Restoration(act: act)
        var errors: Set<String> = []
        for (partition, position) in act.sortedPositions {
            let stored = image.storedTopic(partition.id.topic)
            guard let topic = stored, !topic.isKept else {
                guard position != .absent else { continue }
                if stored != nil { restoration.isPartial = true }
                errors.insert(
                    "The positions in topic '\(partition.topic)': it was deleted"
                        + (stored == nil ? " for good." : ". Undo its deletion first.")
                )
                continue
            }
            guard position != .awaited else {
                throw MetadataError(
                    .leaderNotAvailable,
                    "the act has not reached \(topic.name)-\(partition.id.index) yet;"
                        + " try again once that partition has a leader"
                )
            }
            if case .delivery(let delivery) = position, delivery.progress == nil {
                errors.insert(
                    "Which jobs of topic '\(topic.name)' were settled beyond the start offsets:"
                        + " that was too much to save, so they are delivered again."
                )
            }
            restoration.positions.append((.init(topic: topic.name, id: partition.id), position))
        }
        restoration.missing = errors.sorted()
        return restoration
    }

    private func checkGroup(of act: PositionAct) throws(MetadataError) {
        guard let summary = shard.summary(of: act.group) else { return }
        guard (summary.type == .share) == act.isOfShareGroup else {
            throw MetadataError(
                .inconsistentGroupProtocol,
                "a \(summary.type.rawValue) group has this id now; delete it first"
            )
        }
        guard summary.state == .empty else {
            throw MetadataError(.nonEmptyGroup, "the group has members; stop them first")
        }
    }
}

extension PositionAct {
    fileprivate var isRewind: Bool { principal == GroupRewind.principal }
}

extension GroupReply {
    static func undo(code: ErrorCode) -> GroupReply {
        let message = "the group's coordinator has not confirmed the change; see chronik undo list"
        return .undo(code == .none ? nil : MetadataError(code, message))
    }
}
