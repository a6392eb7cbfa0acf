package import Raft

/// What a replica can do for a group that has lost its majority.
extension PartitionReplica {
    /// How far a forced leadership lies above every term that is known of the group.
    ///
    /// The replicas that it leaves out may have held elections of which nobody else knows.
    package static let forcedTermMargin: UInt64 = 1_000

    /// The membership in force, and the one after each change that is not applied yet.
    private var possibleMemberships: [Membership] {
        var state = SnapshotMetadata(index: .zero, term: .zero, membership: node.membership)
        var all = [state.membership]
        guard let walStorage else { return all }
        for index in walStorage.changes where index > node.applied {
            state.advance(over: walStorage.entry(at: index))
            all.append(state.membership)
        }
        return all
    }

    /// Whether ``forceLeadership(in:)`` can work; a replica that has received nothing cannot lead.
    package var canForceLeadership: Bool {
        walStorage != nil && !isStopped && !hasFailed && installing == nil
            && storage.base.index > .zero && possibleMemberships.allSatisfy { $0.contains(id) }
    }

    /// Whether it has every committed entry: it has lost none, and is part of every majority.
    ///
    /// The incoming voters of a joint configuration may lack what the outgoing ones committed.
    package var hasEveryCommittedEntry: Bool {
        !node.isAbstaining && !node.isCatchingUp
            && possibleMemberships.allSatisfy {
                let voters = $0.isJoint ? $0.outgoingVoters : $0.voters
                return voters.count <= 2 && voters.contains(id)
            }
    }

    /// See `RaftNode.forceLeadership(in:)`; false if it cannot, or need not.
    ///
    /// With `announcesLoss` the term begins with the notice of ``announceLoss(with:)``.
    package func forceLeadership(in term: Term, announcesLoss: Bool = false) -> Bool {
        let isDone = node.isForcingLeadership || (isAlone && node.role == .leader)
        guard canForceLeadership, !isDone else { return false }
        node.forceLeadership(in: term)
        if announcesLoss { node.voteForLongestLog() }
        markDirty()
        return true
    }

    /// Whether the sender is known to be one that a forced leadership left out.
    ///
    /// No margin bounds its term: after damage or a rollback, that exceeds the terms of all groups.
    /// The members of a steady group cost no lookup.
    func isFromStaleReplica(_ message: Message) -> Bool {
        (message.term != node.term || !node.membership.contains(message.from))
            && delegate?.replica(self, isStale: message.from) == true
    }

    /// Whether the sender may be one that a forced leadership left out.
    ///
    /// It gets no response: with the new term, such replicas could elect one of themselves above the
    /// survivor. A member that is merely so far behind learns the term from its leader.
    func predatesForcedLeadership(_ message: Message) -> Bool {
        guard message.term != .zero, node.term > message.term, let walStorage else { return false }
        let led = max(walStorage.lastTerm, walStorage.earlierEnd.term)
        return led > message.term
            && led.rawValue - message.term.rawValue > Self.forcedTermMargin / 2
    }
}
