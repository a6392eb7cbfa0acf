import Raft

/// Which of the other nodes live, by the beats they exchange: one a peer and tick, whatever the
/// number of groups.
///
/// | a peer | means |
/// |---|---|
/// | is heard | a beat of it arrived within the last `timeout` ticks |
/// | is linked | it is heard, and answers beats of ours of the last `timeout` ticks |
/// | restarted | its beats carry another incarnation than before |
/// | returned | it is linked again, after it was not or what was sent to it may be lost |
///
/// A leader counts on peers that are linked: one that does not hear it would elect another.
/// Followers count on a leader that is heard.
struct NodeLiveness {
    private struct Peer {
        let id: ReplicaID
        var sequence: UInt64 = 0
        /// The last beat received.
        var received: UInt64 = 0
        /// The last of our beats it has answered.
        var acknowledged: UInt64 = 0
        var incarnation: UInt64?
        var lastContact: UInt64?
        /// Beats up to here may be lost, and what else was sent before.
        var doubtful: UInt64?
    }

    struct Change: Equatable {
        var view: PeerView
        var returned: [ReplicaID] = []
        var restarted: [ReplicaID] = []
    }

    private let incarnation: UInt64
    private let timeout: UInt64
    private var ticks: UInt64 = 0
    private var peers: [Peer] = []
    private var published = PeerView()
    /// The peers of which more than one life was heard in this life of the node.
    private(set) var restartedPeers: Set<ReplicaID> = []

    init(incarnation: UInt64, timeout: Int) {
        self.incarnation = incarnation
        self.timeout = UInt64(timeout)
    }

    /// The peers that are heard, each with its incarnation.
    var liveIncarnations: [ReplicaID: UInt64] {
        var livePeers: [ReplicaID: UInt64] = [:]
        for peer in peers where published.isResponsive(peer.id) {
            livePeers[peer.id] = peer.incarnation
        }
        return livePeers
    }

    /// The nodes to exchange beats with from now on.
    mutating func follow(_ ids: [ReplicaID]) {
        peers = ids.map { id in peers.first { $0.id == id } ?? Peer(id: id) }
    }

    /// A tick has passed: what is to be sent to whom.
    mutating func tick() -> [(peer: ReplicaID, heartbeat: NodeHeartbeat)] {
        ticks += 1
        var heartbeats: [(ReplicaID, NodeHeartbeat)] = []
        for place in peers.indices {
            peers[place].sequence += 1
            let heartbeat = NodeHeartbeat(
                sequence: peers[place].sequence,
                acknowledged: peers[place].received,
                incarnation: incarnation
            )
            heartbeats.append((peers[place].id, heartbeat))
        }
        return heartbeats
    }

    mutating func received(_ heartbeat: NodeHeartbeat, from id: ReplicaID) -> Change? {
        guard let place = peers.firstIndex(where: { $0.id == id }) else { return nil }
        let isRestart = peers[place].incarnation.map { $0 != heartbeat.incarnation } ?? false
        if isRestart {
            // A late beat of an earlier life says nothing. One that comes long after the later life
            // was last heard is of the node itself: the other was not, and is gone.
            let isLater = heartbeat.incarnation > peers[place].incarnation ?? 0
            guard isLater || !published.isResponsive(id) else { return nil }
            peers[place].received = 0
            peers[place].acknowledged = 0
            restartedPeers.insert(id)
        }
        peers[place].incarnation = heartbeat.incarnation
        peers[place].lastContact = ticks
        peers[place].received = max(peers[place].received, heartbeat.sequence)
        // Answers to an earlier life of this node are higher than anything sent in this one.
        if heartbeat.acknowledged <= peers[place].sequence {
            peers[place].acknowledged = max(peers[place].acknowledged, heartbeat.acknowledged)
        }
        var returned: [ReplicaID] = []
        if let doubtful = peers[place].doubtful, peers[place].acknowledged > doubtful {
            peers[place].doubtful = nil
            returned = [id]
        }
        return change(returned: returned, restarted: isRestart ? [id] : [])
    }

    /// What was sent to a peer may be lost.
    mutating func isUnreachable(_ id: ReplicaID) {
        guard let place = peers.firstIndex(where: { $0.id == id }) else { return }
        peers[place].doubtful = peers[place].sequence
    }

    /// What is different from what was told before.
    mutating func change(
        returned: [ReplicaID] = [],
        restarted: [ReplicaID] = []
    ) -> Change? {
        // Lazy: every beat comes by here, and nearly none changes anything.
        let (ticks, timeout) = (ticks, timeout)
        let livePeers = peers.lazy.filter { peer in
            peer.lastContact.map { ticks - $0 <= timeout } ?? false
        }
        let linked = livePeers.filter {
            $0.acknowledged > 0 && $0.sequence - $0.acknowledged <= timeout
        }
        let isAsReported =
            published.livePeers.elementsEqual(livePeers.map(\.id))
            && published.linked.elementsEqual(linked.map(\.id))
        guard !isAsReported || !returned.isEmpty || !restarted.isEmpty else { return nil }
        published = PeerView(livePeers: Array(livePeers.map(\.id)), linked: Array(linked.map(\.id)))
        return Change(view: published, returned: returned, restarted: restarted)
    }
}
