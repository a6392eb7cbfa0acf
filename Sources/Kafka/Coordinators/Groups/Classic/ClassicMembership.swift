import Bytes
import KafkaMessages
import KafkaProtocol
import Platform

/// SyncGroup, Heartbeat, LeaveGroup and timeouts in a classic group.
struct ClassicMembership {
    private unowned let context: GroupContext
    private let groups: ClassicGroups
    private let rebalance: ClassicRebalance

    init(_ context: GroupContext, _ groups: ClassicGroups) {
        self.context = context
        self.groups = groups
        rebalance = ClassicRebalance(context: context)
    }

    // MARK: SyncGroup

    /// Returns the error; `nil` if the reply was or will be sent.
    func sync(
        _ request: SyncGroupRequest,
        _ token: ReplyToken,
        _ now: Uptime,
        _ effects: inout GroupEffects
    ) -> ErrorCode? {
        guard !request.groupId.isEmpty else { return .invalidGroupId }
        guard let group = groups[request.groupId] else { return .unknownMemberId }
        let id = request.memberId
        if let code = group.fence(memberID: id, instance: request.groupInstanceId) { return code }
        guard group.member(id) != nil else { return .unknownMemberId }
        guard GroupEpoch(request.generationId) == group.generation else {
            return .illegalGeneration
        }
        if let type = request.protocolType, type != group.protocolType {
            return .inconsistentGroupProtocol
        }
        // A member that joined just before a downgrade names its own first protocol. The
        // rebalance that follows chooses one for all.
        if let name = request.protocolName, let chosen = group.protocolName, name != chosen,
            group.state != .preparingRebalance
        {
            return .inconsistentGroupProtocol
        }
        group.update(id) { $0.sessionDeadline = now + $0.sessionTimeout }
        let given = request.assignments.reduce(0) { $0 + $1.assignment.count }
        let replaced = given == 0 ? 0 : group.members.reduce(0) { $0 + $1.assignment.count }
        guard context.hasCapacity(for: given - replaced) else { return .coordinatorNotAvailable }
        switch group.state {
        case .empty, .dead: return .unknownMemberId
        case .preparingRebalance: return .rebalanceInProgress
        case .stable:
            effects.replies.append((token, .sync(assignment(of: id, in: group))))
        case .completingRebalance:
            group.update(id) { member in
                if let old = member.awaitingSync {
                    effects.replies.append((old, .syncFailure(.rebalanceInProgress)))
                }
                member.awaitingSync = token
                member.hasSynced = true
            }
            if group.leader == id && !group.isWritingAssignment {
                writeAssignment(request.assignments, group, &effects)
            }
        }
        return nil
    }

    private func writeAssignment(
        _ given: [SyncGroupRequest.SyncGroupRequestAssignment],
        _ group: ClassicGroup,
        _ effects: inout GroupEffects
    ) {
        var assignments: [String: ByteSlice] = [:]
        let members = Set(group.members.map(\.id))
        for entry in given where members.contains(entry.memberId) {
            assignments[entry.memberId] = entry.assignment.copied()
        }
        let generation = group.generation
        let record = GroupRecords.group(
            group,
            assignments: assignments,
            level: context.featureLevel
        )
        group.isWritingAssignment = true
        context.write([record], &effects) { code, effects, now in
            guard group.state == .completingRebalance, group.generation == generation else {
                // Static members may have restarted since.
                if code == .none && !group.isWritingAssignment {
                    rebalance.writeReplacements(in: group, &effects)
                }
                return
            }
            group.isWritingAssignment = false
            guard code == .none else {
                rebalance.failSyncs(of: group, code, now, &effects)
                rebalance.prepareRebalance(group, now, &effects)
                return
            }
            group.transition(to: .stable)
            var waiting: [(token: ReplyToken, assignment: ByteSlice)] = []
            group.updateAll { member in
                member.assignment = assignments[member.id] ?? ByteSlice()
                member.sessionDeadline = now + member.sessionTimeout
                guard let token = member.awaitingSync else { return }
                member.awaitingSync = nil
                waiting.append((token, member.assignment))
            }
            if group.members.haveAllSynced { group.syncDeadline = nil }
            for (token, assignment) in waiting {
                effects.replies.append((token, .sync(Self.synced(group, assignment))))
            }
        }
    }

    private func assignment(of id: String, in group: ClassicGroup) -> SyncGroupResponse {
        group.update(id) { $0.hasSynced = true }
        if group.members.haveAllSynced { group.syncDeadline = nil }
        return Self.synced(group, group.member(id)?.assignment ?? ByteSlice())
    }

    private static func synced(_ group: ClassicGroup, _ assignment: ByteSlice) -> SyncGroupResponse
    {
        var response = SyncGroupResponse()
        response.protocolType = group.protocolType
        response.protocolName = group.protocolName
        response.assignment = assignment
        return response
    }

    // MARK: Heartbeat

    func heartbeat(_ request: HeartbeatRequest, _ now: Uptime) -> ErrorCode {
        guard !request.groupId.isEmpty else { return .invalidGroupId }
        guard let group = groups[request.groupId] else { return .unknownMemberId }
        group.topicReturn?.unaware.remove(request.memberId)
        if let code = group.fence(memberID: request.memberId, instance: request.groupInstanceId) {
            return code
        }
        guard group.member(request.memberId) != nil else { return .unknownMemberId }
        guard GroupEpoch(request.generationId) == group.generation else {
            return .illegalGeneration
        }
        group.update(request.memberId) { $0.sessionDeadline = now + $0.sessionTimeout }
        switch group.state {
        case .preparingRebalance: return .rebalanceInProgress
        case .completingRebalance, .stable: return .none
        case .empty, .dead: return .unknownMemberId
        }
    }

    // MARK: LeaveGroup

    func leave(
        _ groupID: String,
        _ memberID: String,
        _ instance: String?,
        _ now: Uptime,
        _ effects: inout GroupEffects
    ) -> ErrorCode {
        guard let group = groups[groupID] else { return .unknownMemberId }
        if group.isPending(memberID) {
            group.removePending(memberID)
            rebalance.tryCompleteJoin(group, now, &effects)
            groups.removeIfVoid(group)
            return .none
        }
        var id = memberID
        if let instance {
            guard let member = group.member(instance: instance) else { return .unknownMemberId }
            // An administrator gives only the instance id.
            guard memberID.isEmpty || memberID == member.id else { return .fencedInstanceId }
            id = member.id
        }
        guard group.member(id) != nil else { return .unknownMemberId }
        rebalance.removeMember(id, from: group, now, &effects)
        return .none
    }

    /// Drops a waiting request whose connection has closed; the member has a session timeout to
    /// rejoin.
    func clientIsGone(
        _ token: ReplyToken,
        group id: String,
        now: Uptime
    ) -> GroupEffects {
        var effects = GroupEffects()
        guard let group = groups[id], let member = group.members[awaiting: token] else {
            return effects
        }
        group.update(member.id) {
            ($0.awaitingJoin, $0.awaitingSync) = (nil, nil)
            $0.sessionDeadline = now + $0.sessionTimeout
        }
        effects.replies.append((token, .clientIsGone))
        return effects
    }

    // MARK: OffsetCommit

    /// Why the member may not commit; a commit counts as a heartbeat.
    func checkCommit(of committer: Committer, in group: ClassicGroup, now: Uptime) -> ErrorCode? {
        // A consumer that assigns its own partitions commits to a group without members.
        if committer.epoch < 0 && group.state == .empty && !group.expectsRemovedMembers {
            return nil
        }
        if committer.isAnonymousProducer { return nil }
        let id = committer.memberID
        if committer.source != .transaction { group.topicReturn?.unaware.remove(id) }
        if let code = group.fence(memberID: id, instance: committer.instanceID) { return code }
        guard group.member(id) != nil else { return .unknownMemberId }
        guard committer.epoch == group.generation else { return .illegalGeneration }
        guard committer.source != .transaction else { return nil }
        group.update(id) { $0.sessionDeadline = now + $0.sessionTimeout }
        return group.state == .completingRebalance ? .rebalanceInProgress : nil
    }

    // MARK: Time

    /// Handles the expired deadlines, and notes those that remain.
    func expire(now: Uptime, _ effects: inout GroupEffects) {
        // A group that is being converted must write nothing; its sessions restart if that fails.
        for group in groups.active where !context.decisions.isWriting(group.id) {
            defer { group.noteDeadlines() }
            if group.removePending(dueAt: now) {
                rebalance.tryCompleteJoin(group, now, &effects)
                groups.removeIfVoid(group)
            }
            for member in group.members where member.isWatched && member.sessionDeadline <= now {
                context.noteTimeouts(of: [member.id], in: group.id)
                rebalance.removeMember(member.id, from: group, now, &effects)
            }
            if let deadline = group.joinDeadline, deadline <= now {
                rebalance.joinDeadlinePassed(group, now, &effects)
            }
            if let deadline = group.syncDeadline, deadline <= now {
                group.syncDeadline = nil
                for member in group.members where !member.hasSynced {
                    context.noteTimeouts(of: [member.id], in: group.id)
                    rebalance.removeMember(member.id, from: group, now, &effects)
                }
            }
        }
    }
}
