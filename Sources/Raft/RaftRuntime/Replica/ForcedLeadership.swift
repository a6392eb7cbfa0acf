package import Raft

/// Lets a surviving replica lead a group that has lost its majority.
package enum ForcedLeadership {
    /// How far the term of a forced leadership lies above every known term of the group.
    ///
    /// The replicas that are left out may have held elections that no other node knows of.
    package static let termMargin: UInt64 = 1_000

    /// Whether ``begin(on:in:announcesLoss:)`` can work; a replica with an empty log cannot lead.
    package static func isPossible(on replica: PartitionReplica) -> Bool {
        replica.walStorage != nil && replica.isRunning && !replica.installer.isInstalling
            && replica.storage.base.index > .zero
            && possibleMemberships(of: replica.node, log: replica.walStorage).allSatisfy {
                $0.contains(replica.node.id)
            }
    }

    /// Whether the replica has every committed entry: it has lost none, and is in every majority.
    ///
    /// The incoming voters of a joint configuration may lack what the outgoing ones committed.
    package static func isLossless(on replica: PartitionReplica) -> Bool {
        !replica.node.isAbstaining && !replica.node.isCatchingUp
            && possibleMemberships(of: replica.node, log: replica.walStorage).allSatisfy {
                let voters = $0.isJoint ? $0.outgoingVoters : $0.voters
                return voters.count <= 2 && voters.contains(replica.node.id)
            }
    }

    /// See `RaftNode.forceLeadership(in:)`; false if that is impossible or unnecessary.
    ///
    /// With `announcesLoss` the term begins with the notice of ``PartitionReplica/announceLoss(with:)``.
    package static func begin(
        on replica: PartitionReplica,
        in term: Term,
        announcesLoss: Bool = false
    ) -> Bool {
        let isDone =
            replica.node.isForcingLeadership || (replica.isAlone && replica.node.role == .leader)
        guard isPossible(on: replica), !isDone else { return false }
        replica.node.forceLeadership(in: term)
        if announcesLoss { replica.node.voteForLongestLog() }
        replica.markDirty()
        return true
    }

    /// Whether the sender may be a replica that a forced leadership left out.
    ///
    /// Such a sender gets no response: with the new term, those replicas could elect one of themselves
    /// above the survivor. A member that is merely so far behind learns the term from its leader.
    static func predates(_ message: Message, term: Term, log: WALRaftStorage?) -> Bool {
        guard message.term != .zero, term > message.term, let log else { return false }
        let led = max(log.lastTerm, log.earlierEnd.term)
        return led > message.term && led.rawValue - message.term.rawValue > termMargin / 2
    }

    /// The current membership, and the one after each change that is not applied yet.
    private static func possibleMemberships(
        of node: borrowing RaftNode,
        log: WALRaftStorage?
    ) -> [Membership] {
        var state = SnapshotMetadata(index: .zero, term: .zero, membership: node.membership)
        var all = [state.membership]
        guard let log else { return all }
        for index in log.changes where index > node.applied {
            state.advance(over: log.entry(at: index))
            all.append(state.membership)
        }
        return all
    }
}
