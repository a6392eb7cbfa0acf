import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import ServerDefaults

/// JoinGroup in a classic group.
struct ClassicJoin {
    private unowned let context: GroupContext
    private let groups: ClassicGroups
    private let rebalance: ClassicRebalance

    init(_ context: GroupContext, _ groups: ClassicGroups) {
        self.context = context
        self.groups = groups
        rebalance = ClassicRebalance(context: context)
    }

    /// Returns why the member may not join; `nil` if the reply was or will be sent.
    func join(_ joining: Joining, _ effects: inout GroupEffects) -> ErrorCode? {
        let request = joining.request
        let replaced = request.groupInstanceId.flatMap {
            groups[request.groupId]?.member(instance: $0)
        }
        let known = groups[request.groupId]?.member(request.memberId) ?? replaced
        let growth = joining.byteCount - (known?.byteCount ?? 0)
        guard context.hasCapacity(for: growth) else { return .coordinatorNotAvailable }
        guard let group = groups[request.groupId] else {
            guard request.memberId.isEmpty else { return .unknownMemberId }
            guard context.admits(group: request.groupId) else { return .coordinatorNotAvailable }
            guard !request.protocolType.isEmpty, !joining.protocols.isEmpty else {
                return .inconsistentGroupProtocol
            }
            return joinUnknown(joining, groups.makeGroup(request.groupId), &effects)
        }
        // A member that joined without the topic would notice it only with its next metadata.
        if let awaited = group.topicReturn, request.memberId.isEmpty {
            guard joining.now >= awaited.deadline || context.image().undo[awaited.act] == nil
            else { return .coordinatorLoadInProgress }
            group.topicReturn = nil
        }
        guard group.supports(type: request.protocolType, protocols: joining.protocols) else {
            return .inconsistentGroupProtocol
        }
        return request.memberId.isEmpty
            ? joinUnknown(joining, group, &effects) : joinKnown(joining, group, &effects)
    }

    private func isFull(_ group: ClassicGroup) -> Bool {
        group.members.count >= context.settings.options.maxGroupSize
    }

    /// A member without an id: a new one, or a static one that has restarted.
    private func joinUnknown(
        _ joining: Joining,
        _ group: ClassicGroup,
        _ effects: inout GroupEffects
    ) -> ErrorCode? {
        let request = joining.request
        if let instance = request.groupInstanceId {
            let id = context.memberID(prefix: instance)
            if let old = group.member(instance: instance) {
                rejoinStatic(joining, group, old: old, id: id, &effects)
                return nil
            }
            guard !isFull(group) else { return .groupMaxSizeReached }
            addMember(joining, group, id: id, &effects)
            return nil
        }
        guard !isFull(group) else { return .groupMaxSizeReached }
        let id = context.memberID(prefix: joining.client.clientID)
        guard joining.client.version >= 4 else {
            addMember(joining, group, id: id, &effects)
            return nil
        }
        group.addPending(id, until: joining.now + Milliseconds(request.sessionTimeoutMs))
        effects.replies.append(
            (joining.token, .joinFailure(.memberIdRequired, memberID: id))
        )
        return nil
    }

    /// A member with an id.
    private func joinKnown(
        _ joining: Joining,
        _ group: ClassicGroup,
        _ effects: inout GroupEffects
    ) -> ErrorCode? {
        let request = joining.request
        let id = request.memberId
        if group.isPending(id) {
            guard request.groupInstanceId == nil else { return .unknownMemberId }
            group.removePending(id)
            // More ids may have been assigned than the group can take; the first members to rejoin
            // get in.
            guard !isFull(group) else {
                rebalance.tryCompleteJoin(group, joining.now, &effects)
                return .groupMaxSizeReached
            }
            addMember(joining, group, id: id, &effects)
            return nil
        }
        if let code = group.fence(memberID: id, instance: request.groupInstanceId) { return code }
        guard let member = group.member(id) else { return .unknownMemberId }
        switch group.state {
        case .preparingRebalance:
            updateMember(joining, group, &effects)
            rebalance.tryCompleteJoin(group, joining.now, &effects)
        case .completingRebalance:
            if member.hasSameProtocols(as: joining.protocols) {
                // The member's earlier response was lost.
                rebalance.reply(joining.token, with: group, member: id, &effects)
            } else {
                updateMember(joining, group, &effects)
                rebalance.prepareRebalance(group, joining.now, &effects)
            }
        case .stable:
            if group.leader == id || !member.hasSameProtocols(as: joining.protocols) {
                updateMember(joining, group, &effects)
                rebalance.prepareRebalance(group, joining.now, &effects)
            } else {
                rebalance.reply(joining.token, with: group, member: id, &effects)
            }
        case .empty, .dead: return .unknownMemberId
        }
        return nil
    }

    private func addMember(
        _ joining: Joining,
        _ group: ClassicGroup,
        id: String,
        _ effects: inout GroupEffects
    ) {
        if group.isEmpty { group.protocolType = joining.request.protocolType }
        group.add(joining.member(id))
        group.initialDelay?.hasNewMember = true
        if group.state == .preparingRebalance {
            rebalance.tryCompleteJoin(group, joining.now, &effects)
        } else {
            rebalance.prepareRebalance(group, joining.now, &effects)
        }
    }

    private func updateMember(
        _ joining: Joining,
        _ group: ClassicGroup,
        _ effects: inout GroupEffects
    ) {
        group.update(joining.request.memberId) { member in
            if let old = member.awaitingJoin, old != joining.token {
                effects.replies.append(
                    (old, .joinFailure(.rebalanceInProgress, memberID: member.id))
                )
            }
            member.protocols = joining.ownProtocols
            member.sessionTimeout = Milliseconds(joining.request.sessionTimeoutMs)
            member.rebalanceTimeout = joining.rebalanceTimeout
            member.clientID = joining.client.clientID
            member.clientHost = joining.client.host
            member.awaitingJoin = joining.token
            member.sessionDeadline = joining.now + member.sessionTimeout
        }
    }

    /// A static member has restarted: it takes its old place, and a stable group is not disturbed.
    private func rejoinStatic(
        _ joining: Joining,
        _ group: ClassicGroup,
        old: ClassicMember,
        id: String,
        _ effects: inout GroupEffects
    ) {
        if let token = old.awaitingJoin {
            effects.replies.append((token, .joinFailure(.fencedInstanceId, memberID: old.id)))
        }
        if let token = old.awaitingSync {
            effects.replies.append((token, .syncFailure(.fencedInstanceId)))
        }
        var member = joining.member(id)
        member.assignment = old.assignment
        let wasLeader = group.leader == old.id
        group.replace(old.id, with: member)
        let isUnchanged =
            group.protocolName.map { name in
                group.selectProtocol() == name && member.subscribes(like: old, by: name)
            } ?? false
        guard group.state == .stable && isUnchanged else {
            rebalance.writeReplacements(in: group, &effects)
            if group.state == .preparingRebalance {
                rebalance.tryCompleteJoin(group, joining.now, &effects)
            } else {
                rebalance.prepareRebalance(group, joining.now, &effects)
            }
            return
        }
        group.update(id) {
            $0.awaitingJoin = nil
            $0.hasSynced = true
        }
        // The new id must be committed before the member receives it, so that it survives a
        // restart.
        let assignments = Dictionary(
            uniqueKeysWithValues: group.members.map { ($0.id, $0.assignment) }
        )
        let record = GroupRecords.group(
            group,
            assignments: assignments,
            level: context.featureLevel
        )
        let token = joining.token
        let knowsSkip = joining.client.version >= 9
        context.write([record], &effects) { code, effects, _ in
            guard code == .none else {
                effects.replies.append((token, .joinFailure(code, memberID: "")))
                return
            }
            rebalance.reply(
                token,
                with: group,
                member: id,
                &effects,
                formerLeader: wasLeader && !knowsSkip ? old.id : nil,
                skipsAssignment: wasLeader && knowsSkip
            )
        }
    }
}
