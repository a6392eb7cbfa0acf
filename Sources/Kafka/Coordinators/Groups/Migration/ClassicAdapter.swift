import Bytes
import KafkaMessages
import KafkaProtocol
import Platform

/// Serves JoinGroup, SyncGroup and Heartbeat for the classic members of a consumer group.
///
/// No member waits for another. The generation is the member's own epoch, a join is one step of
/// reconciliation, a sync fetches its result, and a heartbeat says when the next step is due.
struct ClassicAdapter {
    unowned let groups: ConsumerGroups
    let caller: Caller

    // MARK: JoinGroup

    func join(_ joining: Joining, _ effects: inout GroupEffects) throws(GroupRefusal) {
        let (request, now) = (joining.request, joining.now)
        var draft = groups.draft(of: request.groupId)
        let embedded = try validate(joining, draft)
        let isNew = request.memberId.isEmpty
        let member =
            isNew
            ? groups.context.memberID(prefix: request.groupInstanceId ?? joining.client.clientID)
            : request.memberId
        try draft.checkSize(admitting: member, instance: request.groupInstanceId)
        if let instance = request.groupInstanceId {
            if !isNew {
                _ = try draft.group.identify(member, instance: instance)
            } else if let old = draft.group.instances[instance] {
                try draft.replace(old, with: member)
            }
        } else if isNew && joining.client.version >= 4 {
            // The id is not stored, because any id may join a consumer group.
            effects.replies.append(
                (caller.token, .joinFailure(.memberIdRequired, memberID: member))
            )
            return
        }
        let resubscribed = draft.subscribe(
            member,
            as: MemberSubscription(joining.member(member), embedded)
        )
        try groups.checkMemory(for: draft)
        groups.updateTarget(&draft, now: now)
        draft.reconcile(
            member,
            reported: embedded.owned(in: draft.image),
            resubscribed: resubscribed
        )

        var response = JoinGroupResponse()
        response.memberId = member
        response.generationId = draft.group.assignment(of: member).epoch.rawValue
        response.protocolType = ConsumerProtocol.type
        response.protocolName = joining.protocols.first?.name
        groups.commit(draft, for: caller, now: now, &effects) { [response] effects, now in
            groups.renewSession(of: member, in: request.groupId, now: now)
            groups.startRebalanceTimer(of: member, in: request.groupId, restarts: true, now: now)
            effects.replies.append((caller.token, .join(response)))
        }
    }

    private func validate(
        _ joining: Joining,
        _ draft: ConsumerDraft
    ) throws(GroupRefusal) -> ConsumerProtocolSubscription {
        guard joining.request.memberId.wireByteCount <= GroupRecords.maxNameBytes else {
            throw GroupRefusal(.unknownMemberId)
        }
        guard draft.settings.migrationPolicy != .disabled,
            joining.request.protocolType == ConsumerProtocol.type,
            joining.protocols.contains(where: { draft.group.allClassicMembersSupport($0.name) }),
            let first = joining.protocols.first,
            let embedded = ConsumerProtocol.subscription(first.metadata)
        else { throw GroupRefusal(.inconsistentGroupProtocol) }
        return embedded
    }

    // MARK: SyncGroup and Heartbeat

    private func identify(
        _ member: String,
        instance: String?,
        generation: GroupEpoch,
        in draft: ConsumerDraft
    ) throws(GroupRefusal) -> MemberSubscription {
        let id = try draft.group.identify(member, instance: instance)
        guard let subscription = draft.group.members[id], subscription.isClassic else {
            throw GroupRefusal(.unknownMemberId)
        }
        guard draft.group.assignment(of: id).epoch == generation else {
            throw GroupRefusal(.illegalGeneration)
        }
        return subscription
    }

    func sync(
        _ request: SyncGroupRequest,
        now: Uptime,
        _ effects: inout GroupEffects
    ) throws(GroupRefusal) {
        let (id, member) = (request.groupId, request.memberId)
        let draft = groups.draft(of: id)
        let protocols = try identify(
            member,
            instance: request.groupInstanceId,
            generation: GroupEpoch(request.generationId),
            in: draft
        ).classicProtocols
        // Any of its protocols: the member may have joined before the group was converted.
        guard request.protocolType ?? ConsumerProtocol.type == ConsumerProtocol.type,
            let chosen = protocols.first(where: { $0.name == request.protocolName ?? $0.name })
        else { throw GroupRefusal(.inconsistentGroupProtocol) }
        groups.renewSession(of: member, in: id, now: now)
        let assignment = draft.group.assignment(of: member)
        guard assignment.epoch == draft.group.targetEpoch || assignment.state == .unrevoked else {
            groups.startRebalanceTimer(of: member, in: id, restarts: false, now: now)
            throw GroupRefusal(.rebalanceInProgress)
        }
        groups.stopRebalanceTimer(of: member, in: id)
        var response = SyncGroupResponse()
        (response.protocolType, response.protocolName) = (ConsumerProtocol.type, chosen.name)
        response.assignment = ConsumerProtocol.assignment(
            of: assignment.assigned.keys,
            matching: chosen.metadata,
            in: draft.image
        )
        effects.replies.append((caller.token, .sync(response)))
    }

    func heartbeat(
        _ request: HeartbeatRequest,
        now: Uptime,
        _ effects: inout GroupEffects
    ) throws(GroupRefusal) {
        let (id, member) = (request.groupId, request.memberId)
        var draft = groups.draft(of: id)
        _ = try identify(
            member,
            instance: request.groupInstanceId,
            generation: GroupEpoch(request.generationId),
            in: draft
        )
        groups.renewSession(of: member, in: id, now: now)
        // The group may have no other kind of member to bring its target up to date.
        groups.updateTarget(&draft, now: now)
        let mustJoin = Self.canAdvance(member, in: draft.group)
        groups.commit(draft, for: caller, now: now, &effects) { effects, now in
            if mustJoin {
                groups.startRebalanceTimer(of: member, in: id, restarts: false, now: now)
            }
            effects.replies.append(
                (caller.token, .heartbeatResult(mustJoin ? .rebalanceInProgress : .none))
            )
        }
    }

    /// Whether a join would change the member's assignment or epoch.
    private static func canAdvance(_ member: String, in group: ConsumerGroup) -> Bool {
        let assignment = group.assignment(of: member)
        guard assignment.epoch == group.targetEpoch else { return true }
        switch assignment.state {
        case .stable: return false
        case .unrevoked: return true
        case .unreleased:
            // An eager member revokes everything to join, so it joins once, for all that it lacks.
            return !PartitionID.all(in: group.targets[member] ?? [:]).contains {
                group.isOwned($0, byOthersThan: assignment)
            }
        }
    }
}
