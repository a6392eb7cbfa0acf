import Platform
import Raft
import RaftRuntime

/// Tracks a group's in-sync voters across the leader's periodic checks.
///
/// A replica has caught up when it responds and has everything that the leader had at the previous
/// check. It stays in sync for a grace period without catching up, so that load does not make it
/// flap. A replica gets no grace period if its node has been away since, or if it needs a snapshot:
/// it lags until it is seen to have caught up. If the transport holds appends back, the check that
/// counts is as much older as they may be delayed.
struct InSyncWatch {
    private static let timeout = Nanoseconds.seconds(2)

    /// The end of the leader's log at the last check that counts.
    private var mark: LogIndex
    /// The same for the checks since, oldest first.
    private var laterMarks: [(index: LogIndex, at: MonotonicTime)] = []
    /// The in-sync replicas, and when each last caught up.
    private var caughtUp: [(id: ReplicaID, at: MonotonicTime)] = []
    /// Whether every voter on a linked node had the whole log at the last check.
    ///
    /// Nothing can be learned about the other voters until their nodes are back.
    private var isComplete = false

    /// Starts with the previous leader's in-sync replicas, which get a grace period to catch up.
    init(mark: LogIndex, inSync: [ReplicaID], at now: MonotonicTime) {
        self.mark = mark
        caughtUp = inSync.map { ($0, now) }
    }

    /// Returns the in-sync voters, including the leader, sorted by id.
    ///
    /// `cameBack` returns when a replica's node last returned from an absence.
    mutating func update(
        _ status: RaftStatus,
        linked peers: PeerView,
        cameBack: (ReplicaID) -> MonotonicTime?,
        transportDelay: Nanoseconds = 0,
        at now: MonotonicTime
    ) -> [ReplicaID] {
        var current: [(id: ReplicaID, at: MonotonicTime)] = []
        var isComplete = true
        for peer in status.peers where status.membership.isVoter(peer.id) {
            let isOwn = peer.id == status.id
            guard isOwn || peers.isLinked(peer.id) else { continue }
            if !isOwn && (peer.state != .replicate || peer.match < status.lastIndex) {
                isComplete = false
            }
            if isOwn || hasCaughtUp(peer) {
                current.append((peer.id, now))
            } else if let before = caughtUp.first(where: { $0.id == peer.id }),
                !peer.isSentSnapshot, now - before.at < Self.timeout,
                before.at > cameBack(peer.id) ?? .min
            {
                current.append(before)
            }
        }
        caughtUp = current
        self.isComplete = isComplete
        laterMarks.append((status.lastIndex, now))
        while let oldest = laterMarks.first, now - oldest.at >= transportDelay {
            mark = laterMarks.removeFirst().index
        }
        return current.map(\.id).sorted()
    }

    /// Whether another check would find nothing new while the leader's log ends at `last`.
    func hasSeenAll(through last: LogIndex) -> Bool { isComplete && mark == last }

    /// Returns the members, including learners, that have all the leader had at the last check.
    func caughtUp(_ status: RaftStatus, linked peers: PeerView) -> [ReplicaID] {
        status.peers.filter {
            $0.id == status.id || peers.isLinked($0.id) && hasCaughtUp($0)
        }.map(\.id)
    }

    private func hasCaughtUp(_ peer: PeerStatus) -> Bool {
        peer.state == .replicate && peer.match >= mark
    }
}
