import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import ServerDefaults

/// The state transitions of a classic group; see ``ClassicGroup/State``.
struct ClassicRebalance {
    unowned let context: GroupContext

    /// Commits the new ids of static members before any member receives them.
    ///
    /// The rebalance may end at another coordinator, which would otherwise not recognize these
    /// members.
    func writeReplacements(in group: ClassicGroup, _ effects: inout GroupEffects) {
        // A whole group may restart, so one write is in flight at a time and batches the waiting
        // changes.
        guard group.replacementWrite == .idle else {
            group.replacementWrite = .outdated
            return
        }
        guard group.state != .dead, var value = group.committed else { return }
        let ids = Dictionary(
            group.members.compactMap { member in member.instanceID.map { ($0, member.id) } },
            uniquingKeysWith: { first, _ in first }
        )
        var hasChanged = false
        for index in value.members.indices {
            guard let instance = value.members[index].groupInstanceId, let id = ids[instance],
                id != value.members[index].memberId
            else { continue }
            if value.leader == value.members[index].memberId { value.leader = id }
            value.members[index].memberId = id
            hasChanged = true
        }
        guard hasChanged else { return }
        group.replacementWrite = .inFlight
        let record = GroupRecords.group(group.id, value, level: context.featureLevel)
        context.write([record], &effects) { code, effects, now in
            let isOutdated = group.replacementWrite == .outdated
            group.replacementWrite = .idle
            if code != .none {
                refuseUnwritten(in: group, code, now, &effects)
            } else if isOutdated && !group.isWritingAssignment {
                // An assignment write in flight includes all members anyway.
                writeReplacements(in: group, &effects)
            }
            tryCompleteJoin(group, now, &effects)
        }
    }

    /// Fails the joins of members whose ids could not be written; they retry without an id.
    private func refuseUnwritten(
        in group: ClassicGroup,
        _ code: ErrorCode,
        _ now: Uptime,
        _ effects: inout GroupEffects
    ) {
        var logged: [String: String] = [:]
        for entry in group.committed?.members ?? [] {
            if let instance = entry.groupInstanceId { logged[instance] = entry.memberId }
        }
        group.updateAll { member in
            guard let token = member.awaitingJoin, let instance = member.instanceID,
                let id = logged[instance], id != member.id
            else { return }
            member.awaitingJoin = nil
            member.sessionDeadline = now + member.sessionTimeout
            effects.replies.append((token, .joinFailure(code, memberID: "")))
        }
    }

    /// Sends a member the JoinGroup response for the current generation.
    func reply(
        _ token: ReplyToken,
        with group: ClassicGroup,
        member id: String,
        _ effects: inout GroupEffects,
        formerLeader: String? = nil,
        skipsAssignment: Bool = false
    ) {
        var response = JoinGroupResponse()
        response.generationId = group.generation.rawValue
        response.protocolType = group.protocolType
        response.protocolName = group.protocolName ?? ""
        response.leader = group.leader ?? ""
        response.memberId = id
        response.skipAssignment = skipsAssignment
        if let formerLeader {
            // Before version 9 a restarted static leader would compute a new assignment. So the
            // response names its old id as the leader, and it fetches its old assignment.
            response.leader = formerLeader
        } else if group.leader == id {
            response.members = group.members.map { member in
                var entry = JoinGroupResponse.JoinGroupResponseMember()
                entry.memberId = member.id
                entry.groupInstanceId = member.instanceID
                entry.metadata = member.metadata(of: group.protocolName ?? "")
                return entry
            }
        }
        effects.replies.append((token, .join(response)))
    }

    // MARK: The rebalance

    func prepareRebalance(_ group: ClassicGroup, _ now: Uptime, _ effects: inout GroupEffects) {
        guard group.state != .preparingRebalance, group.state != .dead else { return }
        failSyncs(of: group, .rebalanceInProgress, now, &effects)
        if group.state == .completingRebalance { group.updateAll { $0.assignment = ByteSlice() } }
        group.isWritingAssignment = false
        group.syncDeadline = nil
        let wasEmpty = group.state == .empty
        group.transition(to: .preparingRebalance)
        if wasEmpty && context.settings.options.initialRebalanceDelay > 0 {
            let delay = context.settings.options.initialRebalanceDelay
            group.initialDelay = .init(remaining: max(0, group.longestRebalanceTimeout - delay))
            group.joinDeadline = now + delay
        } else {
            group.initialDelay = nil
            group.joinDeadline = now + group.longestRebalanceTimeout
        }
        tryCompleteJoin(group, now, &effects)
    }

    func removeMember(
        _ id: String,
        from group: ClassicGroup,
        _ now: Uptime,
        _ effects: inout GroupEffects
    ) {
        guard let member = group.remove(id) else { return }
        failRequests(of: member, &effects)
        switch group.state {
        case .stable, .completingRebalance: prepareRebalance(group, now, &effects)
        case .preparingRebalance: tryCompleteJoin(group, now, &effects)
        case .empty, .dead: break
        }
    }

    /// Empties the group in one step, and returns the record that the caller must write.
    func removeMembers(from group: ClassicGroup, _ effects: inout GroupEffects) -> CoordinatorRecord
    {
        for member in group.members {
            group.remove(member.id)
            failRequests(of: member, &effects)
        }
        _ = group.removePending(dueAt: .max)
        group.isWritingAssignment = false
        group.syncDeadline = nil
        let name = group.protocolName
        beginGeneration(of: group)
        // See `expectsRemovedMembers`.
        if context.featureLevel < .level6 { group.protocolName = name }
        return GroupRecords.group(group, assignments: [:], level: context.featureLevel)
    }

    private func failRequests(of member: ClassicMember, _ effects: inout GroupEffects) {
        if let token = member.awaitingJoin {
            effects.replies.append((token, .joinFailure(.unknownMemberId, memberID: member.id)))
        }
        if let token = member.awaitingSync {
            effects.replies.append((token, .syncFailure(.unknownMemberId)))
        }
    }

    private func beginGeneration(of group: ClassicGroup) {
        group.joinDeadline = nil
        group.initialDelay = nil
        group.generation = group.generation == .max ? 1 : GroupEpoch(group.generation.rawValue + 1)
        guard group.isEmpty else { return }
        group.protocolName = nil
        group.leader = nil
        group.transition(to: .empty)
    }

    func failSyncs(
        of group: ClassicGroup,
        _ code: ErrorCode,
        _ now: Uptime,
        _ effects: inout GroupEffects
    ) {
        group.updateAll { member in
            if let token = member.awaitingSync {
                effects.replies.append((token, .syncFailure(code)))
                // The member's session may have expired while it waited for the response.
                member.sessionDeadline = now + member.sessionTimeout
            }
            member.awaitingSync = nil
            member.hasSynced = false
        }
    }

    func tryCompleteJoin(_ group: ClassicGroup, _ now: Uptime, _ effects: inout GroupEffects) {
        guard group.state == .preparingRebalance, group.initialDelay == nil, group.hasAllJoined,
            group.replacementWrite == .idle
        else { return }
        completeJoin(group, now, &effects)
    }

    /// Milliseconds between checks of a write that the group waits for.
    private static let writePause: Milliseconds = 100

    /// Ends or extends the join phase at its deadline.
    func joinDeadlinePassed(_ group: ClassicGroup, _ now: Uptime, _ effects: inout GroupEffects) {
        if group.replacementWrite != .idle {
            group.joinDeadline = now + Self.writePause
            return
        }
        // A member joined during the delay, so wait for more.
        if let delay = group.initialDelay.take(), delay.hasNewMember, delay.remaining > 0 {
            let extra = min(context.settings.options.initialRebalanceDelay, delay.remaining)
            group.initialDelay = .init(remaining: delay.remaining - extra)
            group.joinDeadline = now + extra
            return
        }
        completeJoin(group, now, &effects)
    }

    private func completeJoin(_ group: ClassicGroup, _ now: Uptime, _ effects: inout GroupEffects) {
        precondition(
            group.state == .preparingRebalance && group.replacementWrite == .idle,
            "the joins of \(group.id) end in \(group.state), with new ids \(group.replacementWrite)"
        )
        for member in group.members where member.awaitingJoin == nil && member.instanceID == nil {
            context.noteTimeouts(of: [member.id], in: group.id)
            group.remove(member.id)
        }
        if !group.isEmpty, !group.members.contains(where: { $0.awaitingJoin != nil }) {
            // All members are static and none has rejoined yet; wait until their sessions expire.
            group.joinDeadline = now + group.longestRebalanceTimeout
            return
        }
        if let leader = group.leader, group.member(leader)?.awaitingJoin == nil {
            group.leader = group.members.first { $0.awaitingJoin != nil }?.id
        }
        beginGeneration(of: group)
        guard !group.isEmpty else {
            let record = GroupRecords.group(group, assignments: [:], level: context.featureLevel)
            context.write([record], &effects)
            return
        }
        group.protocolName = group.selectProtocol()
        group.transition(to: .completingRebalance)
        group.syncDeadline = now + group.longestRebalanceTimeout
        var joined: [(token: ReplyToken, id: String)] = []
        group.updateAll { member in
            guard let token = member.awaitingJoin else { return }
            member.awaitingJoin = nil
            member.hasSynced = false
            member.sessionDeadline = now + member.sessionTimeout
            joined.append((token, member.id))
        }
        for (token, id) in joined { reply(token, with: group, member: id, &effects) }
    }
}
