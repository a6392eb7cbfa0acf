import KafkaProtocol

/// The members of a group as its leader has committed them.
package struct GroupMembers: Sendable, Equatable {
    package var voters: [NodeID]
    /// The outgoing voters during a joint change; otherwise empty.
    package var outgoing: [NodeID]
    package var learners: [NodeID]

    package init(voters: [NodeID], outgoing: [NodeID] = [], learners: [NodeID] = []) {
        self.voters = voters
        self.outgoing = outgoing
        self.learners = learners
    }

    /// Whether one of the brokers does not vote.
    package func lack(_ brokers: [NodeID]) -> Bool { !brokers.allSatisfy(voters.contains) }

    package func contains(_ broker: NodeID) -> Bool {
        voters.contains(broker) || outgoing.contains(broker) || learners.contains(broker)
    }
}

package struct GroupMembersReport: Sendable, Equatable {
    package var groupID: UInt64
    /// The leader's term.
    package var epoch: LeaderEpoch
    /// The revision of the assignment that the leader acted on.
    package var revision: Int32
    package var members: GroupMembers
    /// The leader's commit index.
    package var commit: UInt64

    package init(
        groupID: UInt64,
        epoch: LeaderEpoch,
        revision: Int32,
        members: GroupMembers,
        commit: UInt64
    ) {
        self.groupID = groupID
        self.epoch = epoch
        self.revision = revision
        self.members = members
        self.commit = commit
    }
}

extension ReplicaAssignment {
    /// The assignment that moves to a new target, replacing any reassignment in progress.
    package func retargeted(_ target: [NodeID]) -> ReplicaAssignment {
        let base = isReassigning ? original : replicas
        var next = ReplicaAssignment(
            replicas: target + replicas.filter { !target.contains($0) },
            adding: target.filter { !base.contains($0) },
            removing: replicas.filter { !target.contains($0) },
            renewing: renewing,
            rejoining: rejoining.filter { target.contains($0) },
            revision: revision,
            settledIndex: settledIndex
        )
        next.election = election
        if next.isReassigning { next.original = base }
        return next.revised(from: self)
    }

    /// The assignment once the group has these members and this commit index.
    func after(_ members: GroupMembers, at commit: UInt64) -> ReplicaAssignment {
        var next = self
        let left = renewing.filter { !members.contains($0) }
        next.renewing.removeAll { left.contains($0) }
        next.rejoining += left.filter(target.contains)
        let isSettled =
            members.outgoing.isEmpty && members.learners.isEmpty && next.renewing.isEmpty
            && members.voters.sorted() == target.sorted()
        if isSettled { next = ReplicaAssignment(replicas: target, revision: revision) }
        next.settledIndex = settledIndex
        next.election = election
        if let election, members == GroupMembers(voters: [election.survivor]) {
            next.election?.stage = .concluded
            if election.stale.isEmpty { next.election = nil }
        }
        if next != self { next.settledIndex = max(settledIndex, commit) }
        return next.revised(from: self)
    }

    private consuming func revised(from old: ReplicaAssignment) -> ReplicaAssignment {
        if self != old { revision &+= 1 }
        return self
    }
}

/// The next step that a group's leader takes to make its members match the assignment.
package enum MembershipStep: Sendable, Equatable {
    /// One membership change that adds learners, removes members, or promotes learners while others
    /// leave; it is a joint change if it has several steps.
    case change(addLearners: [NodeID], addVoters: [NodeID], remove: [NodeID])
    /// These replicas have not caught up yet: they are learners, or so many that the group would
    /// have no majority without the replicas being removed, or they may lack records of those.
    case awaitCatchUp([NodeID])
    /// The leader is being removed, so it first transfers leadership to the first of these that can
    /// lead.
    case transferLeadership([NodeID])
    /// The leader reports the members, which the metadata does not have yet.
    case report

    /// The next step; `nil` if there is nothing to do or a change is in progress.
    ///
    /// `caughtUp` are the members whose logs are near the leader's end; `leader` is the calling
    /// broker. `needed` returns those of the given leaving voters that must stay for now.
    package static func next(
        for assignment: ReplicaAssignment,
        members: GroupMembers,
        caughtUp: [NodeID],
        leader: NodeID,
        needed: ([NodeID]) -> [NodeID] = { _ in [] }
    ) -> MembershipStep? {
        guard members.outgoing.isEmpty else { return nil }
        if let election = assignment.election, election.isPending {
            return members == GroupMembers(voters: [election.survivor]) ? .report : nil
        }
        if let lost = assignment.renewing.first(where: { members.contains($0) }) {
            return .change(addLearners: [], addVoters: [], remove: [lost])
        }
        if !assignment.renewing.isEmpty { return .report }
        let target = assignment.target
        let strays = members.learners.filter { !target.contains($0) }
        if !strays.isEmpty { return .change(addLearners: [], addVoters: [], remove: strays) }
        let stale = target.filter(assignment.isStale)
        let missing = target.filter { !members.contains($0) && !stale.contains($0) }
        if !missing.isEmpty { return .change(addLearners: missing, addVoters: [], remove: []) }
        let behind = stale + members.learners.filter { !caughtUp.contains($0) }
        let refilled = members.learners.filter { !assignment.adding.contains($0) }
        if !behind.isEmpty {
            // A move may wait long for disk space, and must not keep a refilled replica from voting.
            return !refilled.isEmpty && behind.allSatisfy(assignment.adding.contains)
                ? .change(addLearners: [], addVoters: refilled, remove: []) : .awaitCatchUp(behind)
        }
        let leaving = members.voters.filter { !target.contains($0) }
        if case let staying = needed(leaving), !staying.isEmpty {
            // Learners that replace a lost replica vote at once; those of a move wait as learners.
            let promoted = staying.count < leaving.count ? members.learners : refilled
            return promoted.isEmpty
                ? .awaitCatchUp(target) : .change(addLearners: [], addVoters: promoted, remove: [])
        }
        guard leaving.contains(leader) else {
            guard !members.learners.isEmpty || !leaving.isEmpty else {
                return assignment.isMoving ? .report : nil
            }
            let late = target.filter { $0 != leader && !caughtUp.contains($0) }
            if !leaving.isEmpty && 2 * late.count >= target.count { return .awaitCatchUp(late) }
            return .change(addLearners: [], addVoters: members.learners, remove: leaving)
        }
        // A leader does not remove itself: it promotes its successors, and one of them takes over.
        if !members.learners.isEmpty {
            return .change(addLearners: [], addVoters: members.learners, remove: [])
        }
        return .transferLeadership(target.filter { caughtUp.contains($0) })
    }
}
