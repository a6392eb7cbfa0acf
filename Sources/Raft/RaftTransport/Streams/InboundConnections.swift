import Bytes
import Platform
import Raft
import RaftRuntime
import Synchronization

/// Admits and tracks inbound connections: one per peer and stream, all of one incarnation.
///
/// If several processes use one node id:
///
/// | the caller's directory | the connected incarnation | result |
/// |---|---|---|
/// | the one that the cluster has recorded | has another directory | the caller replaces it |
/// | otherwise | was responsive just now | the caller is refused: the first one stays |
/// | otherwise | is unresponsive, as after a power cut | the caller replaces it |
///
/// So a second process cannot replace a running node, even with a copy of its directory. If it took
/// the id while the node was down, it loses the id when the node returns. A restarted node is
/// admitted at once, because its old connections ended with its previous process.
///
/// A directory other than the recorded one is not by itself a reason to refuse: this node's
/// metadata may be stale, and the caller may be the node that brings the update.
final class InboundConnections: Sendable {
    enum Verdict {
        case admitted(replacing: [IncomingConnection])
        case refused(HandshakeRefusal.Reason, conflicting: PeerIncarnation?)
        /// The node is stopping and sends no response.
        case closed
    }

    private struct AdmittedConnection {
        let connection: IncomingConnection
        let peer: ReplicaID
        let stream: UInt8
        let peerIncarnation: PeerIncarnation
    }

    private struct State {
        var peers: Set<ReplicaID> = []
        /// The data directory ids that the cluster has recorded.
        var directories: [ReplicaID: String] = [:]
        /// The admitted connections, in order of arrival.
        var admitted: [AdmittedConnection] = []
        /// The connections in their handshake, oldest first.
        var unfinished: [IncomingConnection] = []
        var isClosed = false
    }

    private let maxUnfinished: Int
    /// The time without contact after which another incarnation may replace a peer.
    private let timeout: Int64
    private let state = Mutex(State())
    /// Takes over HTTP/2 connections, with the bytes already read from them.
    let takesHTTP2: (@Sendable (AcceptedConnection, ByteSlice) -> Void)?
    /// Called when a peer has been admitted.
    private let onArrival: @Sendable (ReplicaID) -> Void

    init(
        maxUnfinished: Int,
        timeout: Int64,
        takesHTTP2: (@Sendable (AcceptedConnection, ByteSlice) -> Void)?,
        onArrival: @escaping @Sendable (ReplicaID) -> Void
    ) {
        self.maxUnfinished = maxUnfinished
        self.timeout = timeout
        self.takesHTTP2 = takesHTTP2
        self.onArrival = onArrival
    }

    /// Returns the connection to close, which at the limit is the oldest, so idle ones cannot block
    /// peers.
    func beginHandshake(of connection: IncomingConnection) -> IncomingConnection? {
        state.withLock { state in
            guard !state.isClosed else { return connection }
            state.unfinished.append(connection)
            return state.unfinished.count > maxUnfinished ? state.unfinished.removeFirst() : nil
        }
    }

    func endHandshake(of connection: IncomingConnection) {
        state.withLock { $0.unfinished.removeAll { $0 === connection } }
    }

    func admit(_ connection: IncomingConnection, _ hello: Hello, now: Int64) -> Verdict {
        let peer = hello.caller.node
        let peerIncarnation = hello.caller.peerIncarnation
        let verdict = state.withLock { state -> Verdict in
            if state.isClosed { return .closed }
            guard state.peers.contains(peer) else {
                return .refused(.unknownPeer, conflicting: nil)
            }
            if let conflicting = conflictingIncarnation(of: hello, in: state, now: now) {
                return .refused(.duplicateNode, conflicting: conflicting)
            }
            let isReplaced = { (entry: AdmittedConnection) in
                entry.peer == peer
                    && (entry.stream == hello.stream || entry.peerIncarnation != peerIncarnation)
            }
            let replaced = state.admitted.filter(isReplaced).map(\.connection)
            state.admitted.removeAll(where: isReplaced)
            state.admitted.append(
                AdmittedConnection(
                    connection: connection,
                    peer: peer,
                    stream: hello.stream,
                    peerIncarnation: peerIncarnation
                )
            )
            return .admitted(replacing: replaced)
        }
        if case .admitted = verdict { onArrival(peer) }
        return verdict
    }

    /// Returns whether `peer` is known; true while stopping, so that no peer is refused as unknown.
    func knows(_ peer: ReplicaID) -> Bool {
        state.withLock { $0.isClosed || $0.peers.contains(peer) }
    }

    /// Returns another incarnation of the caller's node that prevents its admission.
    private func conflictingIncarnation(
        of hello: Hello,
        in state: State,
        now: Int64
    ) -> PeerIncarnation? {
        let (peer, peerIncarnation) = (hello.caller.node, hello.caller.peerIncarnation)
        let isKnown =
            !peerIncarnation.directory.isEmpty
            && state.directories[peer] == peerIncarnation.directory
        return state.admitted.first { entry in
            entry.peer == peer && entry.peerIncarnation != peerIncarnation
                && !(isKnown && entry.peerIncarnation.directory != peerIncarnation.directory)
                && now - entry.connection.lastContact.load(ordering: .relaxed) < timeout
        }?.peerIncarnation
    }

    /// Sets the data directory id that the cluster has recorded for each node.
    func setDirectories(_ directories: [ReplicaID: String]) {
        state.withLock { $0.directories = directories }
    }

    func left(_ connection: IncomingConnection, _ peer: ReplicaID) {
        state.withLock { $0.admitted.removeAll { $0.connection === connection } }
    }

    /// Sets the peers that may connect, and returns the connections of all others.
    func setPeers(_ peers: Set<ReplicaID>) -> [IncomingConnection] {
        state.withLock { state in
            state.peers = peers
            let leaving = state.admitted.filter { !peers.contains($0.peer) }
            state.admitted.removeAll { !peers.contains($0.peer) }
            return leaving.map(\.connection)
        }
    }

    /// Stops admitting connections, and returns the existing ones.
    func close() -> [IncomingConnection] {
        state.withLock { state in
            state.isClosed = true
            state.peers = []
            defer { state.admitted = [] }
            return state.admitted.map(\.connection)
        }
    }
}
