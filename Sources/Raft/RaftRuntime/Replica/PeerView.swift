package import Raft

/// A loop's view of the other nodes, which only the ``RaftDispatcher`` changes.
package struct PeerView: Sendable, Equatable {
    /// The peers whose heartbeats arrive.
    package private(set) var livePeers: [ReplicaID] = []
    /// The peers whose heartbeats arrive and acknowledge ours.
    package private(set) var linked: [ReplicaID] = []

    package init(livePeers: [ReplicaID] = [], linked: [ReplicaID] = []) {
        self.livePeers = livePeers
        self.linked = linked
    }

    package func isResponsive(_ peer: ReplicaID) -> Bool { livePeers.contains(peer) }
    package func isLinked(_ peer: ReplicaID) -> Bool { linked.contains(peer) }
}
