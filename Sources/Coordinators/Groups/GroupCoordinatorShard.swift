package import ClusterMetadata
package import KafkaMessages
package import KafkaProtocol

/// The groups of one partition of `__consumer_offsets`: routes each request and record to the
/// ``OffsetStore`` or to the group's membership protocol.
///
/// Deadlines are milliseconds of a monotonic clock, and times in the log milliseconds since 1970. A
/// reply that promises something is given only after the write that it depends on.
package final class GroupCoordinatorShard: CoordinatorShard {
    package typealias Reply = GroupReply
    package typealias Action = Never

    private let context: GroupContext
    let offsets: OffsetStore
    private let classicGroups: ClassicGroups
    private let classic: ClassicMembership
    package private(set) var unknownRecords = 0

    /// Makes a coordinator without groups.
    ///
    /// - Parameters:
    ///   - settings: limits and times.
    ///   - wallMilliseconds: the time of day, in milliseconds since 1970.
    ///   - memberSuffix: gives a new random text each time, for member ids.
    package init(
        settings: GroupSettings,
        wallMilliseconds: @escaping () -> Int64,
        memberSuffix: @escaping () -> String
    ) {
        context = GroupContext(
            settings: settings,
            wallMilliseconds: wallMilliseconds,
            memberSuffix: memberSuffix
        )
        offsets = OffsetStore(context)
        classicGroups = ClassicGroups(context)
        classic = ClassicMembership(context, classicGroups)
    }

    // MARK: The log

    package func replay(_ record: CoordinatorRecord, from origin: RecordOrigin, isLoading: Bool) {
        switch try? GroupRecords.decode(record) {
        case .offset(let group, let topic, let partition, let offset):
            offsets.replay(group: group, topic: topic, partition: partition, offset)
        case .group(let id, let value): classicGroups.replay(id, value, isLoading: isLoading)
        case .unknown, nil: unknownRecords += 1
        }
    }

    package func replay(_ marker: TransactionMarker) {}

    package func appendFinished(_ id: UInt64, _ code: ErrorCode, now: Int64) -> GroupEffects {
        context.writes.finish(id, Self.translated(code), now: now)
    }

    /// What a client of the coordinator makes of a failure to append.
    private static func translated(_ code: ErrorCode) -> ErrorCode {
        switch code {
        case .none: .none
        case .notLeaderOrFollower, .kafkaStorageError: .notCoordinator
        case .messageTooLarge: .invalidCommitOffsetSize
        default: .coordinatorNotAvailable
        }
    }

    package var recordCount: Int { offsets.recordCount + classicGroups.recordCount }

    package var newestTimestamp: Int64? { offsets.newestCommit }

    package var snapshotKeys: [String] { context.names.sorted }

    package func records(of id: String) -> [CoordinatorRecord] {
        classicGroups.records(of: id) + offsets.records(of: id)
    }

    // MARK: Leadership and time

    package func lead(epoch: Int32, now: Int64) -> GroupEffects {
        classicGroups.lead(now: now)
        return GroupEffects()
    }

    package func unload() -> GroupEffects {
        var effects = GroupEffects()
        classicGroups.unload(&effects)
        context.writes.failAll(with: .notCoordinator, into: &effects)
        context.earliest.reset()
        return effects
    }

    package var nextDeadline: Int64 { context.earliest.time }

    package func expire(now: Int64) -> GroupEffects {
        var effects = GroupEffects()
        guard context.earliest.time <= now else { return effects }
        context.earliest.reset()
        classic.expire(now: now, &effects)
        return effects
    }

    // MARK: The classic protocol

    package func join(
        _ request: JoinGroupRequest,
        _ client: GroupClient,
        token: ReplyToken,
        now: Int64
    ) -> GroupEffects {
        var effects = GroupEffects()
        let joining = Joining(request, client, token: token, now: now)
        let code =
            joining.refusal(by: context.settings)
            ?? ClassicJoin(context, classicGroups).join(joining, &effects)
        if let code { effects.replies.append(joining.failure(code)) }
        return effects
    }

    package func sync(_ request: SyncGroupRequest, token: ReplyToken, now: Int64) -> GroupEffects {
        var effects = GroupEffects()
        if let code = classic.sync(request, token, now, &effects) {
            effects.replies.append((token, .syncFailure(code)))
        }
        return effects
    }

    package func heartbeat(
        _ request: HeartbeatRequest,
        token: ReplyToken,
        now: Int64
    ) -> GroupEffects {
        var effects = GroupEffects()
        var response = HeartbeatResponse()
        response.errorCode = classic.heartbeat(request, now).rawValue
        effects.replies.append((token, .heartbeat(response)))
        return effects
    }

    package func leave(
        _ request: LeaveGroupRequest,
        version: Int16,
        token: ReplyToken,
        now: Int64
    ) -> GroupEffects {
        var effects = GroupEffects()
        let response = LeaveGroupResponse(request, version: version) { member, instance in
            classic.leave(request.groupId, member, instance, now, &effects)
        }
        effects.replies.append((token, .leave(response)))
        return effects
    }

    /// The connection of a waiting JoinGroup or SyncGroup has closed.
    package func clientIsGone(_ token: ReplyToken, group id: String, now: Int64) -> GroupEffects {
        classic.clientIsGone(token, group: id, now: now)
    }

    // MARK: Offsets

    /// Why the committer may not commit to its group.
    func checkCommit(of committer: Committer, now: Int64) -> ErrorCode? {
        if let group = classicGroups[committer.group] {
            return classic.checkCommit(of: committer, in: group, now: now)
        }
        guard committer.epoch < 0 else {
            if context.names.contains(committer.group) { return .unknownMemberId }
            guard case .offsetCommit(9...) = committer.source else { return .illegalGeneration }
            return .groupIdNotFound
        }
        // The empty id is allowed here, for consumers that assign their own partitions.
        guard committer.group.wireByteCount <= GroupRecords.maxNameBytes else {
            return .invalidGroupId
        }
        return context.admits(group: committer.group) ? nil : .coordinatorNotAvailable
    }

    /// `nil` if the group does not exist.
    private func usage(of id: String) -> GroupUsage? {
        classicGroups[id]?.usage ?? (context.names.contains(id) ? .idle(since: .min) : nil)
    }

    /// Commits offsets, but for those in `refused`, for the reason given there.
    package func commitOffsets(
        _ request: OffsetCommitRequest,
        version: Int16 = 8,
        topicIDs: [String: KafkaUUID] = [:],
        refused: [TopicPartition: ErrorCode] = [:],
        token: ReplyToken,
        now: Int64
    ) -> GroupEffects {
        let committer = Committer(
            group: request.groupId,
            memberID: request.memberId,
            instanceID: request.groupInstanceId,
            epoch: request.generationIdOrMemberEpoch,
            source: .offsetCommit(version: version)
        ) {
            request.topics.flatMap { topic in
                topic.partitions.map(\.partitionIndex)
                    .filter { refused[TopicPartition(topic: topic.name, partition: $0)] == nil }
                    .map { (topic: topicIDs[topic.name] ?? .zero, partition: $0) }
            }
        }
        return offsets.commit(
            request,
            failure: checkCommit(of: committer, now: now),
            topicIDs: topicIDs,
            refused: refused,
            token: token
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

    /// All committed offsets of a group, sorted.
    package func committedOffsets(
        group: String
    ) -> [(topic: String, partitions: [(partition: Int32, offset: CommittedOffset)])] {
        offsets.committedOffsets(group: group)
    }

    package func deleteOffsets(
        _ request: OffsetDeleteRequest,
        token: ReplyToken,
        now: Int64,
        exists: (_ topic: String, _ partition: Int32) -> Bool = { _, _ in true }
    ) -> GroupEffects {
        offsets.delete(request, usage: usage(of: request.groupId), token: token, exists: exists)
    }

    package func topicDeleted(_ topic: String, id: KafkaUUID, now: Int64) -> GroupEffects {
        offsets.topicDeleted(topic, id: id)
    }

    // MARK: Removal of groups

    /// Deletes an empty group with its offsets.
    package func delete(_ id: String, token: ReplyToken, now: Int64) -> GroupEffects {
        var effects = GroupEffects()
        let usage = usage(of: id)
        guard case .idle = usage, !offsets.hasCommitsUnderWay(of: id) else {
            let code: ErrorCode = usage == nil ? .groupIdNotFound : .nonEmptyGroup
            effects.replies.append((token, .delete(code.rawValue)))
            return effects
        }
        context.write(offsets.tombstones(of: id) + [GroupRecords.groupRemoved(id)], &effects) {
            code,
            effects,
            _ in
            effects.replies.append((token, .delete(code.rawValue)))
        }
        return effects
    }

    package func removeExpired(image: MetadataImage, now: Int64) -> GroupEffects {
        expireOffsets { topic, id in image.topic(topic)?.id == id }
    }

    /// Removes expired offsets, and the empty groups that have none left.
    package func expireOffsets(
        isKnown: (_ topic: String, _ id: KafkaUUID) -> Bool = { _, _ in true }
    ) -> GroupEffects {
        var effects = GroupEffects()
        for id in context.names.sorted where !offsets.hasCommitsUnderWay(of: id) {
            guard let usage = usage(of: id) else { continue }
            var records = offsets.expired(of: id, usage: usage, isKnown: isKnown)
            if case .idle = usage, records.count == offsets.count(of: id) {
                records.append(GroupRecords.groupRemoved(id))
            }
            if !records.isEmpty { context.write(records, &effects) }
        }
        return effects
    }

    // MARK: Descriptions

    package func list() -> [(id: String, protocolType: String, state: GroupState)] {
        context.names.sorted.map { id in
            (id, classicGroups[id]?.protocolType ?? "", classicGroups[id]?.state ?? .empty)
        }
    }

    package func describe(_ id: String) -> DescribeGroupsResponse.DescribedGroup {
        if let group = classicGroups[id] { return group.description }
        var description = DescribeGroupsResponse.DescribedGroup()
        description.groupId = id
        description.groupState = (context.names.contains(id) ? GroupState.empty : .dead).rawValue
        return description
    }
}
