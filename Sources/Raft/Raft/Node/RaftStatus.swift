/// A leader's view of one replica's replication progress.
public struct PeerStatus: Sendable, Equatable {
    public enum State: Sendable, Equatable {
        case probe
        case replicate
        case snapshot(LogIndex)
    }

    public var id: ReplicaID
    public var match: LogIndex
    public var next: LogIndex
    public var state: State
    public var inflightMessages: Int
    public var inflightBytes: Int
    public var isPaused: Bool
    /// Whether the leader has received a message from the replica since the last quorum check.
    public var isRecentlyActive: Bool
    /// Whether the leader received a message from the replica between the last two quorum checks.
    public var wasRecentlyActive: Bool
    public var isLearner: Bool

    /// Whether the replica has responded within the last one or two election timeouts.
    ///
    /// Prefer this to `isRecentlyActive`, which is false for all peers right after a quorum check.
    public var isResponsive: Bool { isRecentlyActive || wasRecentlyActive }

    /// The released name of ``isResponsive``.
    public var isHeard: Bool { isResponsive }
}

/// A summary of a replica's state.
public struct RaftStatus: Sendable, Equatable {
    public var id: ReplicaID
    public var role: RaftRole
    public var term: Term
    public var vote: ReplicaID?
    public var leader: ReplicaID?
    public var commit: LogIndex
    public var applied: LogIndex
    public var firstIndex: LogIndex
    public var lastIndex: LogIndex
    /// The index of the last entry known to be durable on this replica.
    public var stableIndex: LogIndex
    public var membership: Membership
    public var transferee: ReplicaID?
    public var isQuiescent: Bool
    public var uncommittedBytes: Int
    /// The progress of each replica, sorted by id; empty unless this replica is the leader.
    public var peers: [PeerStatus]

    /// Returns the learners that lag by at most `maxLag` entries and are ready to become voters.
    public func promotableLearners(maxLag: Int) -> [ReplicaID] {
        peers.filter { peer in
            peer.isLearner && peer.isResponsive && peer.state == .replicate
                && peer.match.distance(to: lastIndex) <= maxLag
        }.map(\.id)
    }
}

extension RaftNode {
    public var status: RaftStatus {
        RaftStatus(
            id: id,
            role: role,
            term: term,
            vote: vote,
            leader: leader,
            commit: log.commit,
            applied: log.applied,
            firstIndex: log.firstIndex,
            lastIndex: log.lastIndex,
            stableIndex: log.stable,
            membership: membership,
            transferee: transferee,
            isQuiescent: isQuiescent,
            uncommittedBytes: uncommittedBytes,
            peers: role == .leader ? progress.replicas.map(PeerStatus.init) : []
        )
    }
}

extension PeerStatus {
    init(_ progress: Progress) {
        self.init(
            id: progress.id,
            match: progress.match,
            next: progress.next,
            state: State(progress.state),
            inflightMessages: progress.inflight.count,
            inflightBytes: progress.inflight.bytes,
            isPaused: progress.isPaused,
            isRecentlyActive: progress.isRecentlyActive,
            wasRecentlyActive: progress.wasRecentlyActive,
            isLearner: progress.isLearner
        )
    }
}

extension PeerStatus.State {
    init(_ state: Progress.State) {
        switch state {
        case .probe: self = .probe
        case .replicate: self = .replicate
        case .snapshot(let index): self = .snapshot(index)
        }
    }
}
