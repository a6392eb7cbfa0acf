import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import ServerDefaults

/// The committed offsets of a shard's groups, of whatever kind; they change only by replay.
final class OffsetStore {
    /// The accepted offsets of one request.
    struct Commit {
        var records: [CoordinatorRecord] = []
        /// Filled only if the caller requests the moves.
        var moves: [OutsideCommits.Move] = []
        /// The names under which it overwrites offsets of another topic.
        var displacedTopics: [String] = []
        /// The partitions in which the group has no offset yet.
        var added: [PartitionID] = []
        var advances = GroupActivityCounter.Advances()
    }

    /// The limit for the records of one request, each of which repeats the group id.
    private static let maxCommitBytes = 16 << 20

    /// The limit for the group id times its offsets, since deleting the group writes a record per
    /// offset.
    private static let maxRepeatedNameBytes = 32 << 20

    /// An offset of this age whose topic is unknown belongs to a deleted topic.
    private static let unknownTopicTimeout: Milliseconds = 3_600_000

    private unowned let context: GroupContext
    private(set) var table = OffsetTable()
    private var commitsUnderWay = CommitsUnderWay()
    /// `nil` until activity is first requested from this leader.
    var activity: GroupActivityCounter?
    private let charge: MemoryCharge
    private(set) lazy var history = PositionHistory(context, self)

    init(_ context: GroupContext) {
        self.context = context
        charge = MemoryCharge(to: context.settings.groupShare)
    }

    // MARK: The log

    /// Applies `record`, which was decoded as `offset` at `key`.
    func replay(
        _ offset: CommittedOffset?,
        at key: OffsetTable.Key,
        in record: CoordinatorRecord,
        from origin: RecordOrigin
    ) {
        defer { offsetsChanged(of: key.group) }
        guard let offset else { return table.remove(key) }
        let entry = OffsetTable.Entry(
            offset: offset,
            position: record.originalPosition ?? origin.offset
        )
        if let producer = origin.transaction {
            table.stage(entry, at: key, by: producer.id)
        } else {
            table.commit(entry, at: key)
        }
    }

    func replay(_ marker: TransactionMarker) {
        for group in table.end(marker) { offsetsChanged(of: group) }
    }

    /// For the replay of a record that moves a group's offsets.
    func change<Result>(_ group: String, _ body: (inout OffsetTable) -> Result) -> Result {
        defer { offsetsChanged(of: group) }
        return body(&table)
    }

    private func offsetsChanged(of group: String) {
        charge.bytes = table.byteCount
        activity?.noteChange(of: group)
        if table.groups[group] == nil {
            context.names.remove(group, .offsets)
        } else {
            context.names.add(group, .offsets)
        }
    }

    func takeActivity() -> GroupActivity? {
        activity?.take { [commitsUnderWay] in commitsUnderWay.hasAny(of: $0) }
    }

    var recordCount: Int { table.slotCount }

    /// The partitions for which the group has a committed or a pending offset.
    func count(of group: String) -> Int { table.count(of: group) }

    var snapshot: OffsetsSnapshot { OffsetsSnapshot(table: table) }

    /// Pending offsets are left out: the log is not truncated beyond an open transaction's start.
    func records(of group: String) -> [CoordinatorRecord] {
        table.slots(of: group).compactMap { key, slot in
            guard let entry = slot.committed else { return nil }
            let record = Self.record(entry.offset, at: key)
            return slot.pending.isEmpty ? record : record.keeping(position: entry.position)
        }
    }

    static func record(
        _ offset: CommittedOffset?,
        at key: OffsetTable.Key
    ) -> CoordinatorRecord {
        GroupRecords.offset(group: key.group, topic: key.topic, partition: key.partition, offset)
    }

    // MARK: OffsetCommit

    /// Whether a commit could still land behind tombstones that are written now.
    func hasCommitsUnderWay(of group: String) -> Bool { commitsUnderWay.hasAny(of: group) }

    var groupsWithCommitsUnderWay: [String] { commitsUnderWay.sortedGroups }

    /// Writes records that give the groups offsets; their readers wait for it, as for any commit.
    func write(
        _ records: [CoordinatorRecord],
        of groups: [String],
        kind: CoordinatorWrite.Kind = .timed,
        _ effects: inout GroupEffects,
        then completion: @escaping GroupContext.Writes.Completion
    ) {
        let commits = groups.map { commitsUnderWay.begin(of: $0) }
        context.write(records, kind: kind, &effects) { [unowned self] code, effects, now in
            completion(code, &effects, now)
            for (group, commit) in zip(groups, commits) {
                for reader in commitsUnderWay.end(commit, of: group) {
                    effects.replies.append((reader, .commitsEnded))
                }
            }
            history.yieldMemory(&effects)
        }
    }

    /// Commits offsets, except those in `refused`, which fail with the given error.
    ///
    /// `failure` is why the committer may not commit at all; `requester` is set if the commit comes
    /// from outside an empty group.
    func commit(
        _ request: OffsetCommitRequest,
        as kind: CoordinatorWrite.Kind,
        failure: ErrorCode?,
        topicIDs: [String: KafkaUUID],
        refused: [TopicPartition: ErrorCode],
        by requester: Requester?,
        token: ReplyToken,
        now: Uptime
    ) -> GroupEffects {
        var effects = GroupEffects()
        guard failure == nil,
            let commit = accept(
                request,
                topicIDs,
                refused,
                listsMoves: requester != nil,
                isFromOutside: kind == .timed && request.generationIdOrMemberEpoch < 0
            )
        else {
            let code = failure ?? .invalidCommitOffsetSize
            effects.replies.append(
                (token, .offsetCommit(OffsetCommitResponse(request, refused, else: code)))
            )
            return effects
        }
        let respond = { [settings = context.settings] (code: ErrorCode) in
            GroupReply.offsetCommit(
                OffsetCommitResponse(request, refused) { partition in
                    settings.allows(metadata: partition.committedMetadata ?? "")
                        ? code : .offsetMetadataTooLarge
                }
            )
        }
        guard !commit.records.isEmpty else {
            effects.replies.append((token, respond(.none)))
            return effects
        }
        let group = request.groupId
        var saved = history.records(before: commit, of: group, by: requester, now: now)
        saved += history.overtaken.records(beforeFirstCommitsOf: group, in: commit.added)
        let records = saved.isEmpty ? commit.records : saved + commit.records
        write(records, of: [group], kind: kind, &effects) {
            [unowned self, advances = commit.advances] code, effects, _ in
            if code == .none { activity?.add(advances, to: group) }
            effects.replies.append((token, respond(code)))
        }
        return effects
    }

    /// `nil` when the offsets are beyond a limit.
    func accept(
        _ request: OffsetCommitRequest,
        _ topicIDs: [String: KafkaUUID],
        _ refused: [TopicPartition: ErrorCode],
        listsMoves: Bool,
        isFromOutside: Bool = true
    ) -> Commit? {
        let now = context.clusterTime()
        let (end, overflows) = now.rawValue.addingReportingOverflow(request.retentionTimeMs)
        let expiry: ClusterTime? =
            request.retentionTimeMs == -1 ? nil : overflows ? .max : ClusterTime(max(0, end))
        let stored = table.groups[request.groupId] ?? [:]
        let followsCommit = hasCommitsUnderWay(of: request.groupId)
        var commit = Commit()
        var (bytes, added, growth) = (0, 0, 0)
        for topic in request.topics {
            for partition in topic.partitions {
                let id = TopicPartition(topic: topic.name, partition: partition.partitionIndex)
                let metadata = partition.committedMetadata ?? ""
                guard refused[id] == nil, context.settings.allows(metadata: metadata) else {
                    continue
                }
                let offset = CommittedOffset(
                    offset: Offset(partition.committedOffset),
                    leaderEpoch: LeaderEpoch(partition.committedLeaderEpoch),
                    metadata: metadata,
                    commitTimestamp: now,
                    topicID: topicIDs[topic.name] ?? .zero,
                    expireTimestamp: expiry
                )
                let key = OffsetTable.Key(
                    group: request.groupId,
                    topic: id.topic,
                    partition: id.partition
                )
                let record = Self.record(offset, at: key)
                bytes += record.byteCount
                guard bytes <= Self.maxCommitBytes else { return nil }
                commit.records.append(record)
                let slot = stored[topic.name]?[partition.partitionIndex]
                commit.note(offset, in: id, replacing: slot, listsMove: listsMoves)
                if let advance = activity?.advance(
                    to: offset,
                    at: key,
                    from: slot,
                    isFromOutside: isFromOutside,
                    followsCommit: followsCommit
                ) {
                    commit.advances[offset.topicID, default: .init()].add(advance)
                }
                if slot == nil { added += 1 }
                let size = OffsetTable.byteCount(of: offset, in: topic.name)
                growth += max(0, size - (slot?.byteCount(in: topic.name) ?? 0))
            }
        }
        guard charge.share.admits(growth) else { return nil }
        guard added > 0 else { return commit }
        let count = stored.values.reduce(added) { $0 + $1.count }
        return count * request.groupId.wireByteCount <= Self.maxRepeatedNameBytes ? commit : nil
    }

    // MARK: OffsetFetch

    /// Replies once the group's earlier commits have finished, so that a later read sees them.
    func awaitCommits(of group: String, token: ReplyToken) -> GroupEffects {
        var effects = GroupEffects()
        if !commitsUnderWay.delay(token, of: group) {
            effects.replies.append((token, .commitsEnded))
        }
        return effects
    }

    /// A committed offset; `nil` when there is none.
    func committedOffset(group: String, topic: String, partition: Int32) -> CommittedOffset? {
        table[.init(group: group, topic: topic, partition: partition)]?.committed?.offset
    }

    /// All committed offsets of a group, sorted.
    func committedOffsets(
        group id: String,
        topic only: String? = nil
    ) -> [(topic: String, partitions: [(partition: Int32, offset: CommittedOffset)])] {
        let topics = (table.groups[id] ?? [:]).lazy.filter { only == nil || $0.key == only }
        return topics.sorted { $0.key < $1.key }.compactMap { topic, slots in
            let partitions = slots.sorted { $0.key < $1.key }.compactMap { partition, slot in
                slot.committed.map { (partition: partition, offset: $0.offset) }
            }
            return partitions.isEmpty ? nil : (topic, partitions)
        }
    }

    /// Per topic, the partitions whose offsets an open transaction may still change.
    func unstablePartitions(group: String) -> [String: Set<Int32>] {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .pendingOffsetsIgnored { return [:] }
        #endif
        return table.unstable[group] ?? [:]
    }

    // MARK: OffsetDelete

    /// `usage` is `nil` for a group that does not exist.
    func delete(
        _ request: OffsetDeleteRequest,
        usage: GroupUsage?,
        by requester: Requester?,
        token: ReplyToken,
        exists: (_ topic: String, _ partition: Int32) -> Bool
    ) -> GroupEffects {
        var effects = GroupEffects()
        var response = OffsetDeleteResponse()
        let subscribed: Set<String>?
        switch usage {
        case .idle: subscribed = []
        case .consuming(let topics, _): subscribed = topics
        case .otherProtocol, nil:
            let code: ErrorCode = usage == nil ? .groupIdNotFound : .nonEmptyGroup
            response.errorCode = code.rawValue
            effects.replies.append((token, .offsetDelete(response)))
            return effects
        }
        var records: [CoordinatorRecord] = []
        var deleted: Set<TopicPartition> = []
        for topic in request.topics {
            var reply = OffsetDeleteResponse.OffsetDeleteResponseTopic()
            reply.name = topic.name
            // Consumers whose subscriptions are not known may read any topic.
            let isSubscribed = subscribed?.contains(topic.name) ?? true
            for index in topic.partitions.map(\.partitionIndex) {
                let key = OffsetTable.Key(
                    group: request.groupId,
                    topic: topic.name,
                    partition: index
                )
                var entry = OffsetDeleteResponse.OffsetDeleteResponsePartition()
                entry.partitionIndex = index
                if !exists(topic.name, index) {
                    entry.errorCode = ErrorCode.unknownTopicOrPartition.rawValue
                } else if isSubscribed {
                    entry.errorCode = ErrorCode.groupSubscribedToTopic.rawValue
                } else if table[key] != nil,
                    deleted.insert(TopicPartition(topic: topic.name, partition: index)).inserted
                {
                    records.append(Self.record(nil, at: key))
                }
                reply.partitions.append(entry)
            }
            response.topics.append(reply)
        }
        guard !records.isEmpty else {
            effects.replies.append((token, .offsetDelete(response)))
            return effects
        }
        let success = response
        let saved = history.records(
            before: .offsetDeletion,
            of: request.groupId,
            in: Array(deleted),
            by: requester
        )
        context.write(saved + records, &effects) { code, effects, _ in
            var reply = success
            if code != .none {
                reply.errorCode = code.rawValue
                reply.topics = []
            }
            effects.replies.append((token, .offsetDelete(reply)))
        }
        return effects
    }

    // MARK: Removal

    /// A tombstone removes the partition's pending offsets as well.
    func tombstones(
        of group: String,
        where isGone: (_ topic: String, OffsetTable.Slot) -> Bool = { _, _ in true }
    ) -> [CoordinatorRecord] {
        table.slots(of: group).filter { isGone($0.key.topic, $0.slot) }
            .map { Self.record(nil, at: $0.key) }
    }

    /// Removes the offsets of a deleted topic, but not those of another topic of the same name.
    func topicDeleted(_ topic: String, id: KafkaUUID) -> GroupEffects {
        var effects = GroupEffects()
        for group in table.groups.filter({ $0.value[topic] != nil }).keys.sorted() {
            let records = tombstones(of: group, inDeleted: topic, id: id)
            guard !records.isEmpty else { continue }
            context.write(history.kept.keepRecords(of: group) + records, &effects)
        }
        return effects
    }

    func tombstones(
        of group: String,
        inDeleted topic: String,
        id: KafkaUUID
    ) -> [CoordinatorRecord] {
        // A commit under way may be for the next topic of the name; expiry finds what is skipped.
        guard !hasCommitsUnderWay(of: group) else { return [] }
        return tombstones(of: group) { name, slot in
            name == topic && slot.entries.allSatisfy { $0.belongs(to: id) }
        }
    }

    /// Tombstones for the offsets in deleted topics, and for those that outlived their retention.
    func expired(
        of group: String,
        usage: GroupUsage,
        retention: Milliseconds,
        isKnown: (_ topic: String, _ id: KafkaUUID) -> Bool
    ) -> [CoordinatorRecord] {
        let now = context.clusterTime()
        return tombstones(of: group) { topic, slot in
            guard slot.pending.isEmpty, let offset = slot.committed?.offset else { return false }
            if offset.commitTimestamp < now - Self.unknownTopicTimeout
                && offset.topicID != .zero && !isKnown(topic, offset.topicID)
            {
                return true
            }
            switch usage {
            case .idle(let since):
                return offset.isExpired(at: now, retention: retention, since: since)
            case .consuming(let topics?, isSettled: true):
                return !topics.contains(topic) && offset.isExpired(at: now, retention: retention)
            case .consuming, .otherProtocol: return false
            }
        }
    }
}

extension OffsetStore.Commit {
    fileprivate mutating func note(
        _ offset: CommittedOffset,
        in partition: TopicPartition,
        replacing slot: OffsetTable.Slot?,
        listsMove: Bool
    ) {
        let id = offset.topicID
        if slot?.committed?.belongs(to: id) != true {
            added.append(PartitionID(topic: id, index: partition.partition))
        }
        if let slot, displacedTopics.last != partition.topic,
            slot.committed?.offset.topicID ?? id != id
                || slot.pending.values.contains(where: { $0.offset.topicID != id })
        {
            displacedTopics.append(partition.topic)
        }
        guard listsMove else { return }
        let key = PositionAct.PartitionKey(
            topic: partition.topic,
            id: PartitionID(topic: id, index: partition.partition)
        )
        let old = slot?.committed.flatMap { $0.belongs(to: id) ? $0.offset : nil }
        moves.append(.init(partition: key, old: old, new: offset))
    }
}

extension GroupSettings {
    /// Kafka compares `offset.metadata.max.bytes` with the number of UTF-16 units, not of bytes.
    fileprivate func allows(metadata: String) -> Bool {
        metadata.wireByteCount <= GroupRecords.maxNameBytes
            && metadata.wireText.utf16.count <= options.offsetMetadataMaxBytes
    }
}
