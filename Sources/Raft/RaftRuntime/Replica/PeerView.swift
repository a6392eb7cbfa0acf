package import Raft

/// What a loop knows of the other nodes; changed by the ``RaftDispatcher`` alone.
package struct PeerView: Sendable, Equatable {
    /// Their beats arrive.
    package private(set) var livePeers: [ReplicaID] = []
    /// Their beats arrive and answer ours.
    package private(set) var linked: [ReplicaID] = []

    package init(livePeers: [ReplicaID] = [], linked: [ReplicaID] = []) {
        self.livePeers = livePeers
        self.linked = linked
    }

    package func isResponsive(_ peer: ReplicaID) -> Bool { livePeers.contains(peer) }
    package func isLinked(_ peer: ReplicaID) -> Bool { linked.contains(peer) }
}
