import Raft

/// The campaign that a replica has deferred, and the leadership that it has reported to its delegate.
struct LeadershipState {
    enum Campaign {
        case withPreVote
        case withoutPreVote
    }

    /// Waits until the committed entries are applied, since one of them may change the membership.
    var dueCampaign: Campaign?
    /// The term that this replica was reported to lead.
    private(set) var ledTerm: Term?
    /// The leader that was reported last.
    private(set) var leader: ReplicaID?
    private var leaderTerm = Term.zero

    mutating func startDueCampaign(on node: inout RaftNode) {
        guard node.applied == node.commit, let campaign = dueCampaign.take() else { return }
        node.campaign(asksFirst: campaign == .withPreVote)
    }

    /// True if the leader must be reported: it has changed, or was elected again in a later term.
    mutating func noteLeader(_ current: ReplicaID?, in term: Term) -> Bool {
        guard current != leader || (current != nil && term != leaderTerm) else { return false }
        (leader, leaderTerm) = (current, term)
        return true
    }

    /// True if the core leads and has applied an entry of its own term, and so all earlier entries.
    mutating func beginLeading(_ node: borrowing RaftNode, log: any ReplicaStorage) -> Bool {
        guard node.role == .leader, !node.isForcingLeadership,
            (try? log.term(at: node.applied)) == node.term
        else { return false }
        ledTerm = node.term
        return true
    }

    /// The term whose end must be reported, if the replica was reported to lead.
    mutating func endLeading() -> Term? { ledTerm.take() }
}
