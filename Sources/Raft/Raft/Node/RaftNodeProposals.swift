/// The indexes and term at which proposals were appended.
///
/// The proposals are committed if the entry applied at `last` has this term. If that entry has
/// another term, they are lost.
public struct ProposalReceipt: Sendable, Equatable {
    public var first: LogIndex
    public var last: LogIndex
    public var term: Term

    public init(first: LogIndex, last: LogIndex, term: Term) {
        self.first = first
        self.last = last
        self.term = term
    }
}

extension RaftNode {
    /// Appends entries to the leader's log, either all or none.
    ///
    /// - Parameter payloads: One payload per entry; must not be empty.
    /// - Returns: The position of the entries in the log.
    /// - Throws: `RaftProposalError`, in which case no entry was appended.
    @discardableResult
    public mutating func propose(
        _ payloads: [RaftPayload]
    ) throws(RaftProposalError) -> ProposalReceipt {
        precondition(!payloads.isEmpty, "a proposal without payloads")
        var bytes = 0
        for payload in payloads { bytes += payload.count }
        try admit(bytes: bytes)
        let first = log.lastIndex + 1
        var index = first
        for payload in payloads {
            log.append(RaftEntry(index: index, term: term, payload: payload))
            index = index + 1
        }
        broadcastAppends()
        return ProposalReceipt(first: first, last: log.lastIndex, term: term)
    }

    /// Appends one entry to the log of the leader.
    @discardableResult
    public mutating func propose(
        _ payload: RaftPayload
    ) throws(RaftProposalError) -> ProposalReceipt {
        try admit(bytes: payload.count)
        let index = log.lastIndex + 1
        log.append(RaftEntry(index: index, term: term, payload: payload))
        broadcastAppends()
        return ProposalReceipt(first: index, last: index, term: term)
    }

    /// Appends a membership change to the leader's log.
    ///
    /// The change takes effect on each replica when that replica applies it (`onApplied`). Only one
    /// change is in progress at a time (4.1): others are refused until the leader has applied it.
    @discardableResult
    public mutating func propose(
        _ change: ConfigurationChange
    ) throws(RaftProposalError) -> ProposalReceipt {
        try admit(bytes: 0)
        try check(change)
        return append(change.encoded())
    }

    mutating func append(_ payload: RaftPayload) -> ProposalReceipt {
        let index = log.lastIndex + 1
        uncommittedBytes += payload.count
        log.append(RaftEntry(index: index, term: term, kind: .configuration, payload: payload))
        pendingChangeIndex = index
        broadcastAppends()
        return ProposalReceipt(first: index, last: index, term: term)
    }

    /// Returns whether the replica leads in `term` and accepts proposals, byte limits aside.
    ///
    /// The method is `mutating` only to run in place. It is called per batch, and a copy of the
    /// node would retain and release each of its parts.
    public mutating func takesProposals(in term: Term) -> Bool {
        self.term == term && role == .leader && transferee == nil && progress.slot(of: id) != nil
    }

    /// Throws unless this replica may append `bytes` now, and counts them as uncommitted.
    private mutating func admit(bytes: Int) throws(RaftProposalError) {
        guard role == .leader else { throw .notLeader(leader: leader) }
        guard progress.slot(of: id) != nil else { throw .removed }
        if let transferee { throw .transferInProgress(to: transferee) }
        // A proposal larger than the limit is admitted when nothing else is uncommitted.
        if bytes > 0 && uncommittedBytes > 0
            && uncommittedBytes + bytes > configuration.maxUncommittedBytes
        {
            throw .tooManyUncommittedBytes(uncommittedBytes)
        }
        wake()
        uncommittedBytes += bytes
    }

    /// Forwards proposals to the leader, which returns no receipt.
    public mutating func forwardProposal(
        _ payloads: [RaftPayload]
    ) throws(RaftProposalError) {
        try forward(payloads.map { Message.Proposal(payload: $0) })
    }

    /// Forwards a membership change to the leader, which returns no receipt.
    ///
    /// The leader validates it like a local change. The message may be lost, delayed or duplicated,
    /// so watch `membership` for the outcome.
    public mutating func forwardProposal(_ change: ConfigurationChange) throws(RaftProposalError) {
        try forward([Message.Proposal(kind: .configuration, payload: change.encoded())])
    }

    private mutating func forward(_ proposals: [Message.Proposal]) throws(RaftProposalError) {
        guard let leader, leader != id, !configuration.disableProposalForwarding else {
            throw .notLeader(leader: leader)
        }
        wake()
        send(.propose(proposals), to: leader, term: .zero)
    }

    /// Appends proposals that a follower forwarded, or forwards them again.
    mutating func take(_ proposals: [Message.Proposal]) throws(RaftProposalError) {
        guard role == .leader else {
            guard let leader, !configuration.disableProposalForwarding else {
                throw .notLeader(leader: leader)
            }
            send(.propose(proposals), to: leader, term: .zero)
            return
        }
        for proposal in proposals {
            switch proposal.kind {
            case .normal:
                try propose(proposal.payload)
            case .configuration:
                // An undecodable change would have no effect, so it is not appended.
                guard let change = try? ConfigurationChange(decoding: proposal.payload) else {
                    break
                }
                try propose(change)
            }
        }
    }

    // MARK: - Membership (4)

    private func check(_ change: ConfigurationChange) throws(RaftProposalError) {
        if configuration.disableChangeValidation { return }
        if pendingChangeIndex > log.applied { throw .changePending(through: pendingChangeIndex) }
        if membership.isJoint && !change.leavesJoint { throw .mustLeaveJoint }
        if !membership.isJoint && change.leavesJoint { throw .notJoint }
        do throws(MembershipError) {
            _ = try membership.applying(change)
        } catch {
            throw .invalidChange(error)
        }
    }

    mutating func carryOutChanges(through index: LogIndex) {
        while let (changeIndex, change) = handedChanges.first, changeIndex <= index {
            handedChanges.removeFirst()
            // Every replica ignores an invalid change in the same way.
            guard let next = try? membership.applying(change) else { continue }
            adopt(next)
        }
    }

    private mutating func adopt(_ next: Membership) {
        membership = next
        followMembership()
        guard role == .leader else { return }
        if !next.isVoter(id) && configuration.stepDownOnRemoval && !isForcingLeadership {
            becomeFollower(term: term, leader: nil)
            return
        }
        // The remaining voters may form a majority that has already responded.
        confirmReads()
        if advanceCommit() {
            broadcastAppends()
        } else {
            // Probe new replicas immediately.
            for slot in progress.replicas.indices where progress[slot].id != id {
                sendAppend(to: slot, evenIfEmpty: false)
            }
        }
        if let transferee, !next.isVoter(transferee) { self.transferee = nil }
    }

    /// Leaves a joint configuration with `autoLeave`, once no other change is pending (4.3).
    mutating func leaveJointIfDue() {
        guard role == .leader, membership.autoLeave, log.applied >= pendingChangeIndex,
            progress.slot(of: id) != nil
        else { return }
        _ = append(RaftPayload.empty)
    }
}
