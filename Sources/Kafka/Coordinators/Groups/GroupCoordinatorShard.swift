import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import ServerDefaults

/// The groups of one partition of `__consumer_offsets`: routes each request and record to the
/// ``OffsetStore`` or to the group's membership protocol.
///
/// A reply that acknowledges a change is sent only after that change is committed.
package final class GroupCoordinatorShard: CoordinatorShard {
    package typealias Reply = GroupReply
    package typealias Action = GroupAction

    let context: GroupContext
    let offsets: OffsetStore
    let history: PositionHistory
    let classicGroups: ClassicGroups
    private let classic: ClassicMembership
    private let consumerGroups: ConsumerGroups
    private let streamsGroups: StreamsGroups
    /// The groups of every kind that revokes before it assigns; an id belongs to at most one.
    let reconciled: [any ReconciledGroups]
    let shareGroups: ShareGroups
    package private(set) var unknownRecords = 0

    package var groupUsage: (used: Int, max: Int) {
        (context.names.count, context.settings.maxGroups)
    }
    package var memberByteUsage: (used: Int, max: Int) {
        (context.memory.bytes, context.settings.memberBytes)
    }

    /// Makes a coordinator without groups; ``GroupContext`` describes the parameters.
    package init(
        settings: GroupSettings,
        clusterTime: @escaping () -> ClusterTime,
        mayExpire: @escaping (_ age: Milliseconds) -> Bool = { _ in true },
        image: @escaping () -> MetadataImage = { MetadataImage() },
        observer: (any GroupObserver)? = nil,
        memberSuffix: @escaping () -> String
    ) {
        context = GroupContext(
            settings: settings,
            clusterTime: clusterTime,
            mayExpire: mayExpire,
            memberSuffix: memberSuffix,
            image: image,
            observer: observer
        )
        offsets = OffsetStore(context)
        history = offsets.history
        classicGroups = ClassicGroups(context)
        classic = ClassicMembership(context, classicGroups)
        consumerGroups = ConsumerGroups(context, classicGroups: classicGroups)
        shareGroups = ShareGroups(context, history: history)
        streamsGroups = StreamsGroups(context, classicGroups: classicGroups)
        reconciled = [consumerGroups, streamsGroups]
    }

    package var shares: ShareCoordinator { ShareCoordinator(groups: shareGroups) }

    func reconciledGroup(_ id: String) -> (any ReconciledGroup)? {
        for groups in reconciled {
            if let group = groups.group(id) { return group }
        }
        return nil
    }

    // MARK: The log

    package func replay(_ record: CoordinatorRecord, from origin: RecordOrigin, isLoading: Bool) {
        let decoded = try? GroupRecords.decode(record)
        let observed: String? =
            switch decoded {
            case _ where isLoading: nil
            case .offset(let id, _, _, let offset): offset == nil ? id : nil
            case .group(let id, _), .consumer(let id, _), .share(let id, _), .streams(let id, _): id
            case .kept(let change): change.group
            case .act, .overtaken, .removedMember, .unknown, nil: nil
            }
        history.acts.noteReplay(of: origin.offset)
        if let observed { offsets.activity?.noteChange(of: observed) }
        let before = observed.flatMap(epoch)
        defer { if let observed { reportChange(of: observed, since: before) } }
        switch decoded {
        case .offset(let group, let topic, let partition, let offset):
            let key = OffsetTable.Key(group: group, topic: topic, partition: partition)
            offsets.replay(offset, at: key, in: record, from: origin)
        case .group(let id, let value): classicGroups.replay(id, value, isLoading: isLoading)
        case .consumer(let id, let change): consumerGroups.table.replay(change, of: id)
        case .share(let id, let change): shareGroups.replay(change, of: id)
        case .streams(let id, let change): streamsGroups.table.replay(change, of: id)
        case .act(let id, let number, let act): history.replay(act, number: number, of: id)
        case .kept(let change): history.kept.replay(change)
        case .overtaken(let change): history.overtaken.replay(change)
        case .removedMember(let stage, let group, let id, let member):
            history.removedMembers(stage).replay(member, id: id, of: group)
        case .unknown, nil: unknownRecords += 1
        }
    }

    /// The epoch or generation in the log: 0 before the first, and `nil` without the group.
    private func epoch(of id: String) -> GroupEpoch? {
        guard context.names.contains(id) else { return nil }
        return reconciledGroup(id)?.epoch ?? shareGroups[id]?.epoch
            ?? GroupEpoch(classicGroups[id]?.committed?.generation ?? 0)
    }

    private func reportChange(of id: String, since before: GroupEpoch?) {
        guard let observer = context.observer else { return }
        let epoch = epoch(of: id)
        if epoch == nil, before != nil { observer.observe(.removed, of: id) }
        guard let epoch, epoch > 0, epoch != before, let group = summary(of: id) else { return }
        observer.observe(.rebalanced(group.type, epoch: epoch, members: group.members), of: id)
    }

    package func replay(_ marker: TransactionMarker) {
        offsets.replay(marker)
        history.kept.replay(marker)
    }

    package func appendFinished(_ id: UInt64, _ code: ErrorCode, now: Uptime) -> GroupEffects {
        context.writes.finish(id, Self.translated(code), now: now)
    }

    /// Maps an append's error to the error that the coordinator's client gets.
    private static func translated(_ code: ErrorCode) -> ErrorCode {
        switch code {
        case .none: .none
        case .notLeaderOrFollower, .kafkaStorageError: .notCoordinator
        case .messageTooLarge: .invalidCommitOffsetSize
        case .invalidProducerEpoch, .invalidProducerIdMapping, .invalidTxnState,
            .transactionAbortable, .concurrentTransactions:
            code
        default: .coordinatorNotAvailable
        }
    }

    package var recordCount: Int {
        offsets.recordCount + classicGroups.recordCount + shareGroups.recordCount
            + reconciled.reduce(history.recordCount) { $0 + $1.recordCount }
    }

    package var snapshotKeys: [String] {
        Set(history.snapshotKeys).union(context.names.sorted).sorted()
    }

    package func records(of id: String) -> [CoordinatorRecord] {
        let membership =
            reconciledGroup(id)?.records ?? shareGroups[id]?.snapshot.map { $0.record(group: id) }
            ?? []
        return classicGroups.records(of: id) + membership + offsets.records(of: id)
            + history.records(of: id)
    }

    // MARK: Leadership and time

    package func lead(epoch: LeaderEpoch, now: Uptime) -> GroupEffects {
        var effects = GroupEffects()
        classicGroups.lead(now: now, &effects)
        for groups in reconciled { groups.lead(now: now, &effects) }
        shareGroups.lead(epoch: epoch, now: now, &effects)
        history.lead(now: now)
        // Topics may have been deleted while nobody led.
        let kept = history.kept.keepAll()
        if !kept.isEmpty { context.write(kept, &effects) }
        return effects
    }

    package func unload() -> GroupEffects {
        var effects = GroupEffects()
        context.isUnloading = true
        defer { context.isUnloading = false }
        context.decisions.failWaiting(with: .notCoordinator, &effects)
        classicGroups.unload(&effects)
        context.writes.failAll(with: .notCoordinator, into: &effects)
        for groups in reconciled { groups.unload() }
        shareGroups.unload(&effects)
        history.unload()
        offsets.activity = nil
        context.earliest.reset()
        return effects
    }

    package var nextDeadline: Uptime { context.earliest.time }

    package func expire(now: Uptime) -> GroupEffects {
        var effects = GroupEffects()
        guard context.earliest.time <= now else { return effects }
        context.earliest.reset()
        classic.expire(now: now, &effects)
        for groups in reconciled { groups.expire(now: now, &effects) }
        shareGroups.expire(now: now, &effects)
        history.fences.expire(now: now, &effects)
        return effects
    }

    /// Queues a decision on a group; a refusal becomes the caller's response.
    private func decide(
        on id: String,
        for caller: Caller?,
        now: Uptime,
        _ decision: @escaping (inout GroupEffects, _ now: Uptime) throws(GroupRefusal) -> Void
    ) -> GroupEffects {
        var effects = GroupEffects()
        context.decisions.submit(on: id, for: caller, now: now, &effects) { effects, now in
            do throws(GroupRefusal) {
                try decision(&effects, now)
            } catch {
                caller?.fail(error.code, &effects)
            }
        }
        return effects
    }

    // MARK: The consumer protocol

    package func consumerHeartbeat(
        _ request: ConsumerGroupHeartbeatRequest,
        _ client: GroupClient,
        token: ReplyToken,
        now: Uptime
    ) -> GroupEffects {
        let caller = Caller(token: token) { .consumerHeartbeat(.init($0)) }
        let heartbeat = ConsumerHeartbeat(
            request: request,
            client: client,
            caller: caller,
            groups: consumerGroups
        )
        return decide(on: request.groupId, for: caller, now: now) { effects, now in
            heartbeat.run(&effects, now: now)
        }
    }

    /// The result of a ``PatternQuery``: per pattern the sorted names that it matches.
    package func patternsResolved(
        _ matches: [String: [String]],
        of id: String,
        now: Uptime
    ) -> GroupEffects {
        decide(on: id, for: nil, now: now) { [unowned self] effects, now in
            consumerGroups.resolved(matches, of: id, now: now, &effects)
        }
    }

    // MARK: Streams groups

    package func streamsHeartbeat(
        _ request: StreamsGroupHeartbeatRequest,
        _ client: GroupClient,
        token: ReplyToken,
        now: Uptime
    ) -> GroupEffects {
        let caller = Caller(token: token) { .streamsHeartbeat(.init($0), missingTopics: []) }
        return decide(on: request.groupId, for: caller, now: now) { [unowned self] effects, now in
            StreamsHeartbeat(
                request: request,
                client: client,
                caller: caller,
                groups: streamsGroups
            )
            .run(&effects, now: now)
        }
    }

    /// `nil` if no streams group has the id.
    package func describeStreamsGroup(_ id: String) -> StreamsGroupDescribeResponse.DescribedGroup?
    {
        streamsGroups.description(of: id)
    }

    // MARK: The classic protocol

    /// Serves a classic request, if its group is a consumer group.
    private func adapter(for id: String, _ caller: Caller) -> ClassicAdapter? {
        consumerGroups[id] == nil ? nil : ClassicAdapter(groups: consumerGroups, caller: caller)
    }

    package func join(
        _ request: JoinGroupRequest,
        _ client: GroupClient,
        token: ReplyToken,
        now: Uptime
    ) -> GroupEffects {
        let id = request.groupId
        let caller = Caller(token: token) { code in
            // The id that a full group had assigned is invalid.
            .joinFailure(code, memberID: code == .groupMaxSizeReached ? "" : request.memberId)
        }
        let joinClassicGroup: DecisionQueue.Decision = { [unowned self] effects, now in
            let joining = Joining(request, client, token: token, now: now)
            if let code = ClassicJoin(context, classicGroups).join(joining, &effects) {
                caller.fail(code, &effects)
            }
        }
        return decide(on: id, for: caller, now: now) {
            [unowned self] (effects, now) throws(GroupRefusal) in
            let joining = Joining(request, client, token: token, now: now)
            if let code = joining.refusal(by: context.settings) { throw GroupRefusal(code) }
            guard shareGroups[id] == nil else { throw GroupRefusal(.inconsistentGroupProtocol) }
            guard let group = reconciledGroup(id) else { return joinClassicGroup(&effects, now) }
            guard group.isEmpty else {
                guard let adapter = adapter(for: id, caller) else {
                    throw GroupRefusal(.inconsistentGroupProtocol)
                }
                return try adapter.join(joining, &effects)
            }
            guard request.memberId.isEmpty else { throw GroupRefusal(.unknownMemberId) }
            consumerGroups.migration.removeEmpty(
                group,
                for: caller,
                &effects,
                then: joinClassicGroup
            )
        }
    }

    package func sync(_ request: SyncGroupRequest, token: ReplyToken, now: Uptime) -> GroupEffects {
        let caller = Caller(token: token, failure: GroupReply.syncFailure)
        return decide(on: request.groupId, for: caller, now: now) {
            [unowned self] (effects, now) throws(GroupRefusal) in
            if let adapter = adapter(for: request.groupId, caller) {
                try adapter.sync(request, now: now, &effects)
            } else if let code = classic.sync(request, token, now, &effects) {
                throw GroupRefusal(code)
            }
        }
    }

    package func heartbeat(
        _ request: HeartbeatRequest,
        token: ReplyToken,
        now: Uptime
    ) -> GroupEffects {
        let caller = Caller(token: token, failure: GroupReply.heartbeatResult)
        return decide(on: request.groupId, for: caller, now: now) {
            [unowned self] (effects, now) throws(GroupRefusal) in
            if let adapter = adapter(for: request.groupId, caller) {
                try adapter.heartbeat(request, now: now, &effects)
            } else {
                effects.replies.append((token, .heartbeatResult(classic.heartbeat(request, now))))
            }
        }
    }

    package func leave(
        _ request: LeaveGroupRequest,
        version: Int16,
        token: ReplyToken,
        now: Uptime
    ) -> GroupEffects {
        let caller = Caller(token: token, failure: GroupReply.leaveFailure)
        return decide(on: request.groupId, for: caller, now: now) { [unowned self] effects, now in
            if let groups = reconciled.first(where: { $0.group(request.groupId) != nil }) {
                return groups.leave(request, version: version, for: caller, now: now, &effects)
            }
            let response = LeaveGroupResponse(request, version: version) { member, instance in
                classic.leave(request.groupId, member, instance, now, &effects)
            }
            effects.replies.append((token, .leave(response)))
        }
    }

    /// The connection of a waiting JoinGroup or SyncGroup has closed.
    package func clientIsGone(_ token: ReplyToken, group id: String, now: Uptime) -> GroupEffects {
        classic.clientIsGone(token, group: id, now: now)
    }

    // MARK: Offsets

    /// Why the committer may not commit to its group.
    private func checkCommit(of committer: Committer, now: Uptime) -> ErrorCode? {
        guard shareGroups[committer.group] == nil else { return .groupIdNotFound }
        if let group = reconciledGroup(committer.group) { return group.checkCommit(of: committer) }
        if let group = classicGroups[committer.group] {
            return classic.checkCommit(of: committer, in: group, now: now)
        }
        guard committer.epoch < 0 else {
            if context.names.contains(committer.group) { return .unknownMemberId }
            guard case .offsetCommit(9...) = committer.source else { return .illegalGeneration }
            return context.missingGroupError
        }
        // The empty id is allowed here, for consumers that assign their own partitions.
        guard committer.group.wireByteCount <= GroupRecords.maxNameBytes else {
            return .invalidGroupId
        }
        return context.admits(group: committer.group) ? nil : .coordinatorNotAvailable
    }

    /// `nil` if the group does not exist, or is a share group, which commits no offsets and never expires.
    func usage(of id: String) -> GroupUsage? {
        guard shareGroups[id] == nil else { return nil }
        return reconciledGroup(id)?.usage ?? classicGroups[id]?.usage
            ?? (context.names.contains(id) ? .idle(since: .min) : nil)
    }

    /// Commits offsets, except those in `refused`, which fail with the given error.
    package func commitOffsets(
        _ request: OffsetCommitRequest,
        version: Int16 = 8,
        as kind: CoordinatorWrite.Kind = .timed,
        topicIDs: [String: KafkaUUID] = [:],
        refused: [TopicPartition: ErrorCode] = [:],
        by requester: Requester? = nil,
        token: ReplyToken,
        now: Uptime
    ) -> GroupEffects {
        let committer = Committer(
            group: request.groupId,
            memberID: request.memberId,
            instanceID: request.groupInstanceId,
            epoch: GroupEpoch(request.generationIdOrMemberEpoch),
            source: kind == .timed ? .offsetCommit(version: version) : .transaction
        ) {
            request.topics.flatMap { topic in
                let id = topicIDs[topic.name] ?? .zero
                return topic.partitions.map(\.partitionIndex)
                    .filter { refused[TopicPartition(topic: topic.name, partition: $0)] == nil }
                    .map { Committer.Partition(topic: topic.name, topicID: id, index: $0) }
            }
        }
        return offsets.commit(
            request,
            as: kind,
            failure: checkCommit(of: committer, now: now)
                ?? (history.fences.refuses(committer) ? .unknownMemberId : nil),
            topicIDs: topicIDs,
            refused: refused,
            by: kind == .timed && committer.epoch < 0 ? requester : nil,
            token: token,
            now: now
        )
    }

    /// Replies once the group's earlier commits have their outcome.
    package func awaitCommits(of group: String, token: ReplyToken) -> GroupEffects {
        offsets.awaitCommits(of: group, token: token)
    }

    package func committedOffset(
        group: String,
        topic: String,
        partition: Int32
    ) -> CommittedOffset? {
        offsets.committedOffset(group: group, topic: topic, partition: partition)
    }

    /// Per topic, the partitions whose offsets an open transaction may still change.
    package func unstablePartitions(group: String) -> [String: Set<Int32>] {
        offsets.unstablePartitions(group: group)
    }

    /// All committed offsets of a group, sorted.
    package func committedOffsets(
        group: String,
        topic: String? = nil
    ) -> [(topic: String, partitions: [(partition: Int32, offset: CommittedOffset)])] {
        offsets.committedOffsets(group: group, topic: topic)
    }

    package func deleteOffsets(
        _ request: OffsetDeleteRequest,
        by requester: Requester? = nil,
        token: ReplyToken,
        now: Uptime,
        exists: (_ topic: String, _ partition: Int32) -> Bool = { _, _ in true }
    ) -> GroupEffects {
        let usage = usage(of: request.groupId)
        return offsets.delete(request, usage: usage, by: requester, token: token, exists: exists)
    }

    package func topicDeleted(_ topic: String, id: KafkaUUID, now: Uptime) -> GroupEffects {
        guard context.image().storedTopic(id) == nil else {
            return history.topicKept(topic, id: id)
        }
        var effects = offsets.topicDeleted(topic, id: id)
        shareGroups.forgetDeletedTopics(now: now, &effects)
        return effects
    }

    // MARK: Removal of groups

    /// Deletes an empty group with its offsets.
    package func delete(
        _ id: String,
        by requester: Requester? = nil,
        token: ReplyToken,
        now: Uptime
    ) -> GroupEffects {
        let caller = Caller(token: token) { .delete($0.rawValue) }
        return decide(on: id, for: caller, now: now) {
            [unowned self] (effects, now) throws(GroupRefusal) in
            if shareGroups[id] != nil {
                return try ShareAdministration(token: token, groups: shareGroups, by: requester)
                    .deleteGroup(id, now: now, &effects)
            }
            guard let usage = usage(of: id) else { throw GroupRefusal(.groupIdNotFound) }
            guard case .idle = usage, !offsets.hasCommitsUnderWay(of: id) else {
                throw GroupRefusal(.nonEmptyGroup)
            }
            let saved = history.records(beforeDeletionOf: id, by: requester)
            remove(id, with: saved + offsets.tombstones(of: id), &effects) { code, effects, _ in
                effects.replies.append((token, .delete(code.rawValue)))
            }
        }
    }

    private func remove(
        _ id: String,
        with offsets: [CoordinatorRecord],
        _ effects: inout GroupEffects,
        then completion: @escaping GroupContext.Writes.Completion = { _, _, _ in }
    ) {
        if let group = reconciledGroup(id) {
            context.decisions.write(offsets + group.tombstones, of: id, &effects, then: completion)
        } else {
            context.write(offsets + [GroupRecords.groupRemoved(id)], &effects, then: completion)
        }
    }

    package func removeExpired(image: MetadataImage, now: Uptime) -> GroupEffects {
        var effects = expireOffsets { topic, id in
            // Offsets return to a kept topic before its name does.
            image.storedTopic(id).map { $0.isKept || $0.name == topic } ?? false
        }
        history.removeExpired(now: now, &effects)
        shareGroups.forgetDeletedTopics(now: now, &effects)
        // A group's `share.auto.offset.reset` may have changed.
        shareGroups.startUnattended(now: now, &effects)
        return effects
    }

    /// Removes expired offsets, and the empty groups that have none left.
    package func expireOffsets(
        isKnown: (_ topic: String, _ id: KafkaUUID) -> Bool = { _, _ in true }
    ) -> GroupEffects {
        var effects = GroupEffects()
        let retention =
            GroupConfigurationResolver(context.image()).offsetsRetention
            ?? context.settings.options.offsetsRetention
        for id in context.names.sorted where !offsets.hasCommitsUnderWay(of: id) {
            guard !context.decisions.isWriting(id), let usage = usage(of: id) else { continue }
            let records = offsets.expired(
                of: id,
                usage: usage,
                retention: retention,
                isKnown: isKnown
            )
            let kept = records.isEmpty ? [] : history.kept.keepRecords(of: id)
            if case .idle = usage, records.count == offsets.count(of: id) {
                remove(id, with: kept + records, &effects)
            } else if !records.isEmpty {
                context.write(kept + records, &effects)
            }
        }
        return effects
    }

    // MARK: Descriptions

    package func list() -> [GroupSummary] { context.names.sorted.compactMap(summary) }

    package func summary(of id: String) -> GroupSummary? {
        guard context.names.contains(id) else { return nil }
        if let group = reconciledGroup(id) { return group.summary }
        if let group = shareGroups[id] { return group.summary }
        let group = classicGroups[id]
        return GroupSummary(
            id: id,
            type: .classic,
            protocolType: group?.protocolType ?? "",
            state: GroupState(group?.state ?? .empty),
            members: group?.members.count ?? 0
        )
    }

    /// Describes a classic group; as in Kafka, a group of another type is reported as dead.
    package func describe(_ id: String) -> DescribeGroupsResponse.DescribedGroup {
        if let group = classicGroups[id] { return group.description }
        let hasOnlyOffsets =
            context.names.contains(id) && context.names.isHeld(id, onlyBy: [.offsets])
        var description = DescribeGroupsResponse.DescribedGroup()
        description.groupId = id
        description.groupState = (hasOnlyOffsets ? GroupState.empty : .dead).rawValue
        return description
    }

    /// `nil` if no consumer group has the id.
    package func describeConsumerGroup(
        _ id: String
    ) -> ConsumerGroupDescribeResponse.DescribedGroup? {
        consumerGroups[id].map(ConsumerGroupQueries.init)?
            .description(image: context.image(), assignors: context.settings.consumer.assignors)
    }
}
