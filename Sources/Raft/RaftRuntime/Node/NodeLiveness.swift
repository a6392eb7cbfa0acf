import Raft

/// Tracks which other nodes are alive, from one node heartbeat per peer and tick.
///
/// The cost is independent of the number of groups.
///
/// | peer state | meaning |
/// |---|---|
/// | responsive | one of its heartbeats arrived within the last `timeout` ticks |
/// | linked | it is responsive, and has acknowledged one of our last `timeout` heartbeats |
/// | restarted | its heartbeats carry a new incarnation |
/// | returned | it is linked again, after it was unlinked or frames to it may have been lost |
///
/// A leader counts only on linked peers, because a peer that does not receive its heartbeats would
/// elect another leader. Followers need only a responsive leader.
struct NodeLiveness {
    private struct Peer {
        let id: ReplicaID
        var sequence: UInt64 = 0
        /// The sequence number of the last heartbeat received from the peer.
        var received: UInt64 = 0
        /// The sequence number of our last heartbeat that the peer has acknowledged.
        var acknowledged: UInt64 = 0
        var incarnation: UInt64?
        var lastContact: UInt64?
        /// Our heartbeats up to this sequence number, and any earlier frames, may have been lost.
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
    /// The peers that have restarted since this node started.
    private(set) var restartedPeers: Set<ReplicaID> = []

    init(incarnation: UInt64, timeout: Int) {
        self.incarnation = incarnation
        self.timeout = UInt64(timeout)
    }

    /// The incarnation of each responsive peer.
    var liveIncarnations: [ReplicaID: UInt64] {
        var livePeers: [ReplicaID: UInt64] = [:]
        for peer in peers where published.isResponsive(peer.id) {
            livePeers[peer.id] = peer.incarnation
        }
        return livePeers
    }

    /// Sets the nodes with which heartbeats are exchanged.
    mutating func follow(_ ids: [ReplicaID]) {
        peers = ids.map { id in peers.first { $0.id == id } ?? Peer(id: id) }
    }

    /// Advances by one tick, and returns the heartbeat to send to each peer.
    mutating func tick() -> [(peer: ReplicaID, heartbeat: NodeHeartbeat)] {
        ticks += 1
        var heartbeats: [(ReplicaID, NodeHeartbeat)] = []
        for position in peers.indices {
            peers[position].sequence += 1
            let heartbeat = NodeHeartbeat(
                sequence: peers[position].sequence,
                acknowledged: peers[position].received,
                incarnation: incarnation
            )
            heartbeats.append((peers[position].id, heartbeat))
        }
        return heartbeats
    }

    mutating func received(_ heartbeat: NodeHeartbeat, from id: ReplicaID) -> Change? {
        guard let position = peers.firstIndex(where: { $0.id == id }) else { return nil }
        let isRestart = peers[position].incarnation.map { $0 != heartbeat.incarnation } ?? false
        if isRestart {
            // Ignore a late heartbeat of an earlier incarnation. But if the later incarnation is no
            // longer responsive, this heartbeat is from the real node, and the other process is
            // gone.
            let isLater = heartbeat.incarnation > peers[position].incarnation ?? 0
            guard isLater || !published.isResponsive(id) else { return nil }
            peers[position].received = 0
            peers[position].acknowledged = 0
            restartedPeers.insert(id)
        }
        peers[position].incarnation = heartbeat.incarnation
        peers[position].lastContact = ticks
        peers[position].received = max(peers[position].received, heartbeat.sequence)
        // An acknowledgement above our sequence number was meant for our earlier incarnation.
        if heartbeat.acknowledged <= peers[position].sequence {
            peers[position].acknowledged = max(peers[position].acknowledged, heartbeat.acknowledged)
        }
        var returned: [ReplicaID] = []
        if let doubtful = peers[position].doubtful, peers[position].acknowledged > doubtful {
            peers[position].doubtful = nil
            returned = [id]
        }
        return change(returned: returned, restarted: isRestart ? [id] : [])
    }

    /// Records that frames sent to the peer may have been lost.
    mutating func isUnreachable(_ id: ReplicaID) {
        guard let position = peers.firstIndex(where: { $0.id == id }) else { return }
        peers[position].doubtful = peers[position].sequence
    }

    /// Returns the change since the last published view, or nil if there is none.
    mutating func change(
        returned: [ReplicaID] = [],
        restarted: [ReplicaID] = []
    ) -> Change? {
        // Lazy, because this runs for every heartbeat, and almost none changes anything.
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
