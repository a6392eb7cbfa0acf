import Bytes
import Platform
import Raft
import RaftRuntime
import Synchronization

/// Decides who is let in, and knows who is: at most one connection a peer and stream, and only of
/// one life of the peer.
///
/// Of several processes under one id:
///
/// | the caller's directory | of another life is there | the caller |
/// |---|---|---|
/// | is the one the cluster knows | one of another directory | is let in, the other put out |
/// | else | one that was heard a moment ago | is refused: who is first stays |
/// | else | one that is silent, as after a power cut | is let in, the other put out |
///
/// So a second process does not take the place of a node that is up, not even with a copy of its
/// directory, and has to give the place back that it took while the node was down. A node that is
/// started again is let in at once: its connections ended with the process before.
///
/// A directory that is not the one the cluster knows is no reason by itself: what this node has of
/// the metadata may be old, and the caller the one who brings it what is new.
final class InboundConnections: Sendable {
    enum Verdict {
        case admitted(replacing: [IncomingConnection])
        case refused(HandshakeRefusal.Reason, rival: PeerIncarnation?)
        /// The node is stopping and says nothing.
        case closed
    }

    private struct Guest {
        let connection: IncomingConnection
        let peer: ReplicaID
        let stream: UInt8
        let peerIncarnation: PeerIncarnation
    }

    private struct State {
        var peers: Set<ReplicaID> = []
        /// The data directories the cluster knows.
        var directories: [ReplicaID: String] = [:]
        /// In the order they came.
        var guests: [Guest] = []
        /// Those in their handshake, the oldest first.
        var unfinished: [IncomingConnection] = []
        var isClosed = false
    }

    private let maxUnfinished: Int
    /// Who is silent for so long may be followed by another life.
    private let timeout: Int64
    private let state = Mutex(State())
    /// Where connections go that speak HTTP/2, and what was read of them.
    let takesHTTP2: (@Sendable (AcceptedConnection, ByteSlice) -> Void)?
    /// Told of a peer that was let in.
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

    /// Returns the connection to close: at the limit the oldest, so that silent ones keep no peer out.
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
            guard state.peers.contains(peer) else { return .refused(.unknownPeer, rival: nil) }
            if let rival = rival(of: hello, in: state, now: now) {
                return .refused(.duplicateNode, rival: rival)
            }
            let isReplaced = { (guest: Guest) in
                guest.peer == peer
                    && (guest.stream == hello.stream || guest.peerIncarnation != peerIncarnation)
            }
            let replaced = state.guests.filter(isReplaced).map(\.connection)
            state.guests.removeAll(where: isReplaced)
            state.guests.append(
                Guest(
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

    /// True of all once the node is stopping, when nobody is told that it is unknown.
    func knows(_ peer: ReplicaID) -> Bool {
        state.withLock { $0.isClosed || $0.peers.contains(peer) }
    }

    /// Another life of the caller's node that keeps it out.
    private func rival(of hello: Hello, in state: State, now: Int64) -> PeerIncarnation? {
        let (peer, peerIncarnation) = (hello.caller.node, hello.caller.peerIncarnation)
        let isKnown =
            !peerIncarnation.directory.isEmpty
            && state.directories[peer] == peerIncarnation.directory
        return state.guests.first { guest in
            guest.peer == peer && guest.peerIncarnation != peerIncarnation
                && !(isKnown && guest.peerIncarnation.directory != peerIncarnation.directory)
                && now - guest.connection.lastContact.load(ordering: .relaxed) < timeout
        }?.peerIncarnation
    }

    /// Tells which data directory the cluster knows each node with.
    func setDirectories(_ directories: [ReplicaID: String]) {
        state.withLock { $0.directories = directories }
    }

    func left(_ connection: IncomingConnection, _ peer: ReplicaID) {
        state.withLock { $0.guests.removeAll { $0.connection === connection } }
    }

    /// Changes who may come in; the connections of those who may no longer.
    func setPeers(_ peers: Set<ReplicaID>) -> [IncomingConnection] {
        state.withLock { state in
            state.peers = peers
            let leaving = state.guests.filter { !peers.contains($0.peer) }
            state.guests.removeAll { !peers.contains($0.peer) }
            return leaving.map(\.connection)
        }
    }

    /// Lets nobody in any more; the connections there are.
    func close() -> [IncomingConnection] {
        state.withLock { state in
            state.isClosed = true
            state.peers = []
            defer { state.guests = [] }
            return state.guests.map(\.connection)
        }
    }
}
