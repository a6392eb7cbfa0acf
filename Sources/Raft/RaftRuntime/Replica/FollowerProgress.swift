package import Raft

extension RaftStatus {
    /// The other voters that are responsive and replicating, in the leader's view.
    package var followersThatKeepUp: [PeerStatus] {
        peers.filter { peer in
            peer.id != id && !peer.isLearner && peer.isResponsive && peer.state == .replicate
        }
    }
}

extension PeerStatus {
    /// Whether the peer needs a snapshot, because the leader has compacted the entries it lacks.
    package var isSentSnapshot: Bool {
        if case .snapshot = state { return true }
        return false
    }
}
