import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform

/// A shard's groups of one kind: commits the decisions on them, and keeps their members' deadlines.
protocol ReconciledGroups: AnyObject {
    associatedtype Draft: GroupDraft
    associatedtype State: LeaderState

    var context: GroupContext { get }
    var table: GroupTable<Draft.Group, State> { get }

    /// A draft of the group, or of a new one.
    func draft(of id: String) -> Draft
    /// In milliseconds.
    func sessionTimeout(of member: Draft.Group.Member, in id: String) -> Int32
    /// Starts any work that the group's state requires, after each decision and on becoming the
    /// leader.
    func followUp(_ id: String, now: Uptime, _ effects: inout GroupEffects)
    /// A write of the group has failed; it may have been replayed anyway.
    func writeFailed(of id: String)
}

extension ReconciledGroups {
    /// Milliseconds until a removal whose write failed is tried again.
    private static var retryDelay: Milliseconds { 1_000 }

    subscript(id: String) -> Draft.Group? { table[id]?.group }

    /// For callers that do not know the kind.
    func group(_ id: String) -> (any ReconciledGroup)? { self[id] }

    var recordCount: Int { table.recordCount }

    func followUp(_ id: String, now: Uptime, _ effects: inout GroupEffects) {}

    func writeFailed(of id: String) {}

    // MARK: Decisions

    /// Checks that a new group of this kind may have the id; the caller handles a classic group.
    func checkNew(_ id: String) throws(GroupRefusal) {
        guard context.names.isHeld(id, onlyBy: [.offsets, .classic]) else {
            throw GroupRefusal(
                .groupIdNotFound,
                "the id belongs to a group that is no \(Draft.Group.type) group; "
                    + "delete that group, or use another id"
            )
        }
        guard context.admits(group: id) else {
            throw GroupRefusal(
                .coordinatorNotAvailable,
                "the coordinator has too many groups; delete unused ones, or raise memory.bytes"
            )
        }
    }

    /// Checks that the shard has memory for what the draft has added so far.
    func checkMemory(for draft: Draft) throws(GroupRefusal) {
        let growth = draft.group.byteCount - (self[draft.group.id]?.byteCount ?? 0)
        guard context.hasCapacity(for: growth) else {
            throw GroupRefusal(
                .coordinatorNotAvailable,
                "the coordinator's memory for group members is full; remove members or subscriptions"
            )
        }
    }

    /// Brings the group epoch up to date, and the target assignment if its time has come.
    ///
    /// - Returns: The milliseconds until a postponed target assignment is due.
    @discardableResult
    func updateTarget(_ draft: inout Draft, notBefore: Uptime = .min, now: Uptime) -> Milliseconds?
    {
        let entry = table[draft.group.id]
        let topics = TopicsVersion(draft.image)
        draft.updateEpoch(checksTopics: entry?.timers.checkedTopics != topics)
        // After a change the next heartbeat checks again, because this write may fail.
        if draft.changes.isEmpty { entry?.timers.checkedTopics = topics }
        guard draft.group.epoch != draft.group.targetEpoch else { return nil }
        var due = notBefore
        if let last = entry?.timers.lastAssignment, !draft.group.targets.isEmpty {
            due = max(due, last + Milliseconds(draft.assignmentInterval))
        }
        if due > now { return due - now }
        draft.computeTarget(clusterTime: context.clusterTime())
        return nil
    }

    /// Writes the draft's changes, and calls `completion` once the group has them.
    func commit(
        _ draft: Draft,
        for caller: Caller?,
        now: Uptime,
        _ effects: inout GroupEffects,
        then completion: @escaping DecisionQueue.Decision = { _, _ in }
    ) {
        let (id, changes) = (draft.group.id, draft.changes)
        guard !changes.isEmpty else {
            completion(&effects, now)
            return followUp(id, now: now, &effects)
        }
        let subjects = changes.map(\.subject)
        var departing: [String: RemovedMember] = [:]
        for case .member(let member) in subjects where draft.group.members[member] == nil {
            departing[member] = asRemoved(member, of: id)
        }
        // The fence of a classic member would also refuse tools, after every orderly stop.
        let departed = departing.values.filter { !$0.isClassic }.sorted { $0.id < $1.id }
        let records =
            context.departed.note(departed, of: id, now: now) + changes.map { $0.record(group: id) }
        context.decisions.write(records, of: id, &effects) {
            [unowned self] code, effects, now in
            // A write that timed out may have been replayed anyway.
            for subject in subjects { updateTimers(of: subject, in: id, code == .none, now: now) }
            guard code == .none else {
                caller?.fail(code, &effects)
                writeFailed(of: id)
                // The write may have been the removal of members.
                return context.earliest.note(now + Self.retryDelay)
            }
            completion(&effects, now)
            followUp(id, now: now, &effects)
        }
    }

    /// Serves LeaveGroup, which removes members of any protocol; administrators use it too.
    func leave(
        _ request: LeaveGroupRequest,
        version: Int16,
        for caller: Caller,
        now: Uptime,
        _ effects: inout GroupEffects
    ) {
        var draft = draft(of: request.groupId)
        var leaving: Set<String> = []
        let response = LeaveGroupResponse(request, version: version) { member, instance in
            // An administrator gives only the instance id.
            let named = member.isEmpty ? instance.flatMap { draft.group.instances[$0] } : nil
            do throws(GroupRefusal) {
                leaving.insert(try draft.group.identify(named ?? member, instance: instance))
                return .none
            } catch {
                return error.code
            }
        }
        draft.remove(leaving.sorted(), clusterTime: context.clusterTime())
        commit(draft, for: caller, now: now, &effects) { effects, _ in
            effects.replies.append((caller.token, .leave(response)))
        }
    }

    /// The members that ``removeMembers(of:for:now:_:then:)`` would remove, sorted.
    func membersToRemove(of id: String) -> [RemovedMember] {
        (self[id]?.members.all.keys.sorted() ?? []).compactMap { asRemoved($0, of: id) }
    }

    private func asRemoved(_ member: String, of id: String) -> RemovedMember? {
        guard let group = self[id], let metadata = group.members[member] else { return nil }
        return RemovedMember(
            id: member,
            metadata,
            ownsPartitions: !group.assignment(of: member).owned.isEmpty,
            sessionTimeoutMs: sessionTimeout(of: metadata, in: id)
        )
    }

    func removeMembers(
        of id: String,
        for caller: Caller,
        now: Uptime,
        _ effects: inout GroupEffects,
        then completion: @escaping DecisionQueue.Decision
    ) {
        var draft = draft(of: id)
        draft.remove(draft.group.members.all.keys.sorted(), clusterTime: context.clusterTime())
        commit(draft, for: caller, now: now, &effects, then: completion)
    }

    private func updateTimers(
        of subject: ChangeSubject,
        in id: String,
        _ isCommitted: Bool,
        now: Uptime
    ) {
        guard let entry = table[id] else { return }
        switch subject {
        case .member(let member):
            guard entry.group.members[member] != nil else {
                entry.timers.deadlines[member] = nil
                return
            }
            if entry.timers.deadlines[member] == nil { renewSession(of: member, in: id, now: now) }
            watchRevocation(of: member, in: id, restarts: isCommitted, now: now)
        case .targetEpoch: entry.timers.lastAssignment = now
        case .other: break
        }
    }

    // MARK: Deadlines

    func renewSession(of member: String, in id: String, now: Uptime) {
        guard let entry = table[id], let metadata = entry.group.members[member] else { return }
        let deadline = now + Milliseconds(sessionTimeout(of: metadata, in: id))
        entry.timers.deadlines[member, default: .init(session: deadline)].session = deadline
        context.earliest.note(deadline)
    }

    /// Gives a member its rebalance timeout from now; an earlier deadline stays unless `restarts`.
    func startRebalanceTimer(of member: String, in id: String, restarts: Bool, now: Uptime) {
        guard let entry = table[id], let metadata = entry.group.members[member] else { return }
        guard restarts || entry.timers.deadlines[member]?.rebalance == .max else { return }
        let deadline = now + Milliseconds(max(0, metadata.rebalanceTimeoutMs))
        entry.timers.deadlines[member]?.rebalance = deadline
        context.earliest.note(deadline)
    }

    func stopRebalanceTimer(of member: String, in id: String) {
        table[id]?.timers.deadlines[member]?.rebalance = .max
    }

    /// Lets the rebalance timer run while the member has something to revoke.
    func watchRevocation(of member: String, in id: String, restarts: Bool, now: Uptime) {
        guard let group = self[id], group.members[member]?.isClassic == false else { return }
        if group.assignment(of: member).revoking.isEmpty {
            stopRebalanceTimer(of: member, in: id)
        } else {
            startRebalanceTimer(of: member, in: id, restarts: restarts, now: now)
        }
    }

    /// Gives every member of the group a full session timeout.
    func startSessions(of id: String, now: Uptime) {
        guard let group = self[id] else { return }
        for member in group.members.all.keys {
            renewSession(of: member, in: id, now: now)
            watchRevocation(of: member, in: id, restarts: true, now: now)
        }
    }

    /// Removes the members whose time is up, and notes the deadlines that remain.
    func expire(now: Uptime, _ effects: inout GroupEffects) {
        let due = table.entries.filter { !overdueMembers(of: $0.value, now: now).isEmpty }
        for (id, entry) in due.sorted(by: { $0.key < $1.key }) where !entry.timers.isExpiryQueued {
            entry.timers.isExpiryQueued = true
            context.decisions.submit(on: id, for: nil, now: now, &effects) {
                [unowned self] effects, now in
                entry.timers.isExpiryQueued = false
                guard table[id] === entry else { return }
                // Heartbeats that waited in front of this decision have renewed their sessions.
                let members = overdueMembers(of: entry, now: now)
                guard !members.isEmpty else { return }
                CoverageMark.consumerMemberTimedOut.hit()
                context.noteTimeouts(of: members, in: id)
                var draft = draft(of: id)
                draft.remove(members, clusterTime: context.clusterTime())
                commit(draft, for: nil, now: now, &effects)
            }
        }
    }

    /// Also notes the deadlines of the other members.
    private func overdueMembers(
        of entry: GroupTable<Draft.Group, State>.Entry,
        now: Uptime
    ) -> [String] {
        GroupScans.record(entry.timers.deadlines.count)
        var overdue: [String] = []
        for (member, deadlines) in entry.timers.deadlines {
            if deadlines.earliest <= now {
                overdue.append(member)
            } else {
                context.earliest.note(deadlines.earliest)
            }
        }
        return overdue.sorted()
    }

    // MARK: Leadership

    func lead(now: Uptime, _ effects: inout GroupEffects) {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .sessionsNotStarted { return }
        #endif
        for id in table.entries.keys.sorted() {
            startSessions(of: id, now: now)
            followUp(id, now: now, &effects)
        }
    }

    func unload() {
        for entry in table.entries.values { (entry.timers, entry.state) = (.init(), State()) }
    }
}
