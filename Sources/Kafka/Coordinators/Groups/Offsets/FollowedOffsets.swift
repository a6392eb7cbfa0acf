import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform

/// A committed offset as a link copies it: a source's leader epochs mean nothing in these logs.
package struct GroupOffset: Sendable, Equatable {
    package let offset: Offset
    package let metadata: String

    package init(_ offset: Offset, metadata: String = "") {
        self.offset = offset
        self.metadata = metadata
    }
}

/// A group's local state on some mirrored topics.
package struct LocalGroup: Sendable, Equatable {
    /// The numbers are on the wire.
    package enum Use: UInt8, Sendable {
        /// Also a group that does not exist.
        case neverJoined = 1
        case hadMembers = 2
        case hasMembers = 3
        case shareGroup = 4
    }

    package var use: Use
    package var positions: [PartitionID: GroupOffset]
    /// The positions to write again, so that they do not expire.
    package var aged: Set<PartitionID> = []

    package init(_ use: Use = .neverJoined, positions: [PartitionID: GroupOffset] = [:]) {
        self.use = use
        self.positions = positions
    }
}

/// A link's changes of one group, which hold only for the state that the link has read.
package struct GroupUpdate: Sendable, Equatable {
    package struct Change: Sendable, Equatable {
        package let partition: PartitionID
        package let old: Offset?
        /// `nil` deletes the position.
        package let new: GroupOffset?

        package init(_ partition: PartitionID, from old: Offset?, to new: GroupOffset?) {
            self.partition = partition
            self.old = old
            self.new = new
        }

        package var isBackward: Bool { old.map { $0 > new?.offset ?? .min } ?? false }
    }

    package let group: String
    package let use: LocalGroup.Use
    package let changes: [Change]

    package init(of group: String, use: LocalGroup.Use, _ changes: [Change]) {
        self.group = group
        self.use = use
        self.changes = changes
    }
}

/// Reads and changes a shard's offsets for a link.
package struct FollowedOffsets {
    static let refreshInterval: Milliseconds = 3_600_000
    /// So that a job that keeps committing here does not make an act in each round.
    private static let millisecondsBetweenActs: Milliseconds = 900_000

    private let shard: GroupCoordinatorShard

    package init(_ shard: GroupCoordinatorShard) { self.shard = shard }

    /// Their offsets may still change; see ``GroupCoordinatorShard/awaitCommits(of:token:)``.
    package var busyGroups: [String] { shard.offsets.groupsWithCommitsUnderWay }

    /// Without the groups that have neither a position on the topics nor ever had a member.
    package func groups(
        on topics: Set<KafkaUUID>,
        where isSelected: (String) -> Bool
    ) -> [String: LocalGroup] {
        let image = shard.context.image()
        let threshold = shard.context.clusterTime() - Self.refreshInterval
        var found: [String: LocalGroup] = [:]
        for id in shard.context.names.sorted where isSelected(id) {
            var group = LocalGroup(use(of: id))
            for (name, slots) in shard.offsets.table.groups[id] ?? [:] {
                guard let topic = image.topic(name)?.id, topics.contains(topic) else { continue }
                for (index, slot) in slots {
                    guard let entry = slot.committed, entry.belongs(to: topic) else { continue }
                    let (partition, stored) = (
                        PartitionID(topic: topic, index: index), entry.offset
                    )
                    group.positions[partition] = GroupOffset(
                        stored.offset,
                        metadata: stored.metadata
                    )
                    if stored.commitTimestamp < threshold { group.aged.insert(partition) }
                }
            }
            if group != LocalGroup() { found[id] = group }
        }
        return found
    }

    func use(of id: String) -> LocalGroup.Use {
        guard let known = shard.summary(of: id) else { return .neverJoined }
        if known.type == .share { return .shareGroup }
        if known.members > 0 { return .hasMembers }
        return known.type == .classic && known.protocolType.isEmpty ? .neverJoined : .hadMembers
    }

    /// Writes all of the update, or none; what goes back or is deleted is saved for undo.
    ///
    /// `INVALID_UPDATE_VERSION` says that the group is no longer what the link has read.
    package func apply(
        _ update: GroupUpdate,
        by requester: Requester,
        token: ReplyToken,
        now: Uptime
    ) -> GroupEffects {
        var effects = GroupEffects()
        do {
            let records = try records(of: update, by: requester, now: now)
            shard.offsets.write(records, of: [update.group], &effects) { code, effects, _ in
                effects.replies.append((token, .followed(code)))
            }
        } catch {
            effects.replies.append((token, .followed(error.code)))
        }
        return effects
    }

    private func records(
        of update: GroupUpdate,
        by requester: Requester,
        now: Uptime
    ) throws(GroupRefusal) -> [CoordinatorRecord] {
        let (group, image) = (update.group, shard.context.image())
        try checkAdmission(of: update)
        var request = OffsetCommitRequest()
        request.groupId = group
        var topicIDs: [String: KafkaUUID] = [:]
        var (tombstones, undone): ([CoordinatorRecord], [TopicPartition]) = ([], [])
        for change in update.changes {
            let index = change.partition.index
            guard let topic = image.topic(change.partition.topic),
                topic.partitions.indices.contains(Int(index))
            else { throw GroupRefusal(.unknownTopicOrPartition) }
            let id = PositionAct.PartitionKey(topic: topic.name, id: change.partition)
            guard shard.offsets.table.committedOffset(of: group, at: id)?.offset == change.old
            else {
                throw GroupRefusal(.invalidUpdateVersion)
            }
            if change.isBackward { undone.append(.init(topic: topic.name, partition: index)) }
            topicIDs[topic.name] = topic.id
            if let new = change.new {
                request.add(new, to: TopicPartition(topic: topic.name, partition: index))
            } else {
                let key = OffsetTable.Key(group: group, topic: topic.name, partition: index)
                tombstones.append(OffsetStore.record(nil, at: key))
            }
        }
        guard let commit = shard.offsets.accept(request, topicIDs, [:], listsMoves: false) else {
            throw GroupRefusal(.invalidCommitOffsetSize)
        }
        guard commit.records.count + tombstones.count == update.changes.count else {
            throw GroupRefusal(.offsetMetadataTooLarge)
        }
        let kind: PositionAct.Kind = undone.count == tombstones.count ? .offsetDeletion : .reset
        let author = hasRecentAct(kind, of: group, by: requester) ? nil : requester
        let saved =
            undone.isEmpty
            ? shard.history.records(before: commit, of: group, by: nil, now: now)
            : shard.history.records(before: kind, of: group, in: undone, by: author)
        return saved + tombstones + commit.records
    }

    private func checkAdmission(of update: GroupUpdate) throws(GroupRefusal) {
        let (group, context) = (update.group, shard.context)
        guard !update.changes.isEmpty, update.use != .shareGroup,
            group.wireByteCount <= GroupRecords.maxNameBytes
        else { throw GroupRefusal(.invalidGroupId) }
        guard !shard.offsets.hasCommitsUnderWay(of: group), !context.decisions.isWriting(group),
            use(of: group) == update.use
        else { throw GroupRefusal(.invalidUpdateVersion) }
        guard context.admits(group: group) else { throw GroupRefusal(.coordinatorNotAvailable) }
    }

    private func hasRecentAct(
        _ kind: PositionAct.Kind,
        of group: String,
        by requester: Requester
    ) -> Bool {
        let since = shard.context.clusterTime() - Self.millisecondsBetweenActs
        return shard.history.acts.unexpired(of: group).contains {
            $0.kind == kind && $0.principal == requester.principal && $0.time > since
        }
    }
}

extension OffsetCommitRequest {
    mutating func add(_ position: GroupOffset, to id: TopicPartition) {
        if topics.last?.name != id.topic {
            topics.append(.init())
            topics[topics.count - 1].name = id.topic
        }
        var partition = OffsetCommitRequestPartition()
        partition.partitionIndex = id.partition
        partition.committedOffset = position.offset.rawValue
        partition.committedMetadata = position.metadata
        topics[topics.count - 1].partitions.append(partition)
    }
}
