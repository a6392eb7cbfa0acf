package import Bytes
package import Platform
package import Raft
package import RaftRuntime
import Synchronization

/// The transport between Chronik nodes: length-prefixed frames over TCP.
///
/// Each node dials its own connections, one per peer and stream, and only sends frames on them. The
/// peer's frames arrive on the connections that the peer dialed. So two nodes that dial each other
/// at once need not agree on which connection to keep, a half-open connection is harmless, and bulk
/// data on one stream never delays the frames of another.
///
/// | call | allowed |
/// |---|---|
/// | ``setPeers(_:)``, ``setDirectories(_:)`` | at any time, from any thread |
/// | ``start(_:delegate:http2:)`` | once |
/// | ``send(_:to:)`` | from any thread; nothing is sent before the start or after the stop |
/// | ``stop()`` | once, after the start |
package final class FramedTransport: RaftTransport {
    private struct PeerStreams {
        /// Indexed by the stream's raw value.
        let streams: [OutgoingStream]
    }

    private struct Running {
        let context: TransportContext
        let inbound: InboundConnections
        let listener: Listener
    }

    private struct State {
        var addresses: [ReplicaID: SocketAddress] = [:]
        var directories: [ReplicaID: String] = [:]
        var peers: [ReplicaID: PeerStreams] = [:]
        var generator: SeededGenerator
        var running: Running?
        /// The number of peers that have been assigned to loops.
        var placed = 0
    }

    private let configuration: FramedTransportConfiguration
    private let loops: [EventLoop]
    private let metrics: TransportMetrics
    private let log: Logger
    private let state: Mutex<State>
    /// Mirrors `state.peers`, and changes under that lock.
    private let table = StreamTable()

    /// - Parameters:
    ///   - configuration: The node's identity and the transport's limits.
    ///   - loops: The loops over which connections are spread evenly; the listener is on the first.
    ///   - generator: Randomizes the backoff between connection attempts.
    ///   - metrics: The registry for the counters, which only one transport may use.
    package init(
        _ configuration: FramedTransportConfiguration,
        loops: [EventLoop],
        generator: SeededGenerator,
        metrics: MetricsRegistry
    ) {
        precondition(!loops.isEmpty, "a transport without an event loop")
        self.configuration = configuration
        self.loops = loops
        self.metrics = TransportMetrics(metrics)
        log = Logger("raft-transport")
        state = Mutex(State(generator: generator))
    }

    // MARK: Sending

    package func send(_ frame: PeerFrame, to peer: ReplicaID) {
        guard let stream = table.stream(frame.stream, to: peer) else {
            metrics[frame.stream].framesDropped.increment()
            return
        }
        stream.send(frame)
    }

    // MARK: Lifecycle

    /// Starts listening, and connects to the peers.
    ///
    /// Must run on the first of the loops.
    ///
    /// - Parameters:
    ///   - delegate: Retained until ``stop()``.
    ///   - http2: Takes over HTTP/2 connections, with the bytes already read (none in plaintext).
    ///     With a stage, it gets the connections whose TLS hello offers HTTP/2, and must perform
    ///     their TLS handshake itself.
    /// - Returns: The listening address, with the port that the system chose if 0 was requested.
    /// - Throws: An error if the transport cannot listen on its address.
    package func start(
        delegate: any RaftTransportDelegate,
        http2: (@Sendable (AcceptedConnection, ByteSlice) -> Void)? = nil
    ) throws(NetworkError) -> SocketAddress {
        precondition(loops[0].isCurrent, "a transport started outside its first loop")
        let listener = try loops[0].listen(configuration.listenAddress)
        let context = TransportContext(
            configuration,
            metrics: metrics,
            log: log,
            delegate: delegate,
            clock: loops[0].clock
        )
        let inbound = InboundConnections(
            maxUnfinished: configuration.maxUnfinishedHandshakes,
            timeout: 3 * configuration.keepAliveNanoseconds,
            takesHTTP2: http2,
            onArrival: { [weak self] in self?.peerIsAlive($0) }
        )
        let running = Running(context: context, inbound: inbound, listener: listener)
        state.withLock { state in
            precondition(state.running == nil, "a transport started twice")
            state.running = running
        }
        setPeers(state.withLock { $0.addresses })
        setDirectories(state.withLock { $0.directories })
        let acceptor = Acceptor(loops: loops, context: context, inbound: inbound)
        Task.immediate(executorPreference: loops[0]) { await acceptor.run(listener) }
        return listener.address
    }

    /// Closes every connection; the delegate is not called after this returns.
    package func stop() async {
        let (running, peers) = state.withLock { state in
            defer {
                state.running = nil
                for peer in state.peers.keys { table.set(nil, to: peer) }
                state.peers = [:]
                state.addresses = [:]
            }
            return (state.running, Self.sorted(state.peers))
        }
        guard let running else { return }
        let listener = running.listener
        loops[0].execute { listener.close() }
        for peer in peers { for stream in peer.streams { await stream.stop() } }
        for connection in running.inbound.close() { await connection.end() }
    }

    /// Sets the other nodes and their addresses.
    ///
    /// Connections to and from nodes that are not listed are closed, and a new address is dialed at
    /// once.
    package func setPeers(_ addresses: [ReplicaID: SocketAddress]) {
        var addresses = addresses
        addresses[configuration.identity.node] = nil
        let (running, gone, moved) = state.withLock { state in
            state.addresses = addresses
            guard let running = state.running else {
                return (nil as Running?, [PeerStreams](), [(PeerStreams, SocketAddress)]())
            }
            let gone = Self.sorted(state.peers.filter { addresses[$0.key] == nil })
            for peer in state.peers.keys where addresses[peer] == nil { table.set(nil, to: peer) }
            state.peers = state.peers.filter { addresses[$0.key] != nil }
            var moved: [(PeerStreams, SocketAddress)] = []
            for (peer, address) in addresses.sorted(by: { $0.key < $1.key }) {
                if let known = state.peers[peer] {
                    moved.append((known, address))
                } else {
                    state.peers[peer] = make(peer, address, running.context, &state)
                }
            }
            return (running, gone, moved)
        }
        guard let running else { return }
        for peer in gone { Self.each(peer) { $0.stop() } }
        for (peer, address) in moved { Self.each(peer) { $0.move(to: address) } }
        for connection in running.inbound.setPeers(Set(addresses.keys)) {
            Task(executorPreference: connection.loop) { await connection.end() }
        }
    }

    /// Sets the data directory id that the cluster has recorded for each other node.
    ///
    /// A caller with the recorded directory is the real node, and replaces any other that used its
    /// id.
    package func setDirectories(_ directories: [ReplicaID: String]) {
        let inbound = state.withLock { state in
            state.directories = directories
            return state.running?.inbound
        }
        inbound?.setDirectories(directories)
    }

    /// Creates and starts the streams to a peer, shifted by one loop from the previous peer's.
    private func make(
        _ peer: ReplicaID,
        _ address: SocketAddress,
        _ context: TransportContext,
        _ state: inout State
    ) -> PeerStreams {
        let first = state.placed
        state.placed += 1
        let streams = PeerFrame.Stream.allCases.map { stream in
            OutgoingStream(
                to: peer,
                at: address,
                stream,
                on: loops[(first + Int(stream.rawValue)) % loops.count],
                generator: state.generator.fork(),
                context: context
            )
        }
        table.set(streams, to: peer)
        for stream in streams { Task(executorPreference: stream.loop) { await stream.run() } }
        return PeerStreams(streams: streams)
    }

    private func peerIsAlive(_ peer: ReplicaID) {
        guard let streams = state.withLock({ $0.peers[peer] }) else { return }
        Self.each(streams) { $0.peerIsAlive() }
    }

    private static func each(
        _ peer: PeerStreams,
        _ body: @escaping @Sendable (isolated OutgoingStream) -> Void
    ) {
        for stream in peer.streams {
            stream.loop.execute { stream.onLoop { body($0) } }
        }
    }

    private static func sorted(_ peers: [ReplicaID: PeerStreams]) -> [PeerStreams] {
        peers.sorted { $0.key < $1.key }.map(\.value)
    }
}

/// Accepts connections and assigns each to a loop.
private actor Acceptor: LoopActor {
    nonisolated let loop: EventLoop

    private let loops: [EventLoop]
    private let context: TransportContext
    private let inbound: InboundConnections
    private var next = 0

    init(loops: [EventLoop], context: TransportContext, inbound: InboundConnections) {
        loop = loops[0]
        self.loops = loops
        self.context = context
        self.inbound = inbound
    }

    func run(_ listener: Listener) async {
        await listener.acceptAll(on: loop, log: context.log, context.connectionLogLimiter) {
            place($0)
        }
    }

    private func place(_ accepted: AcceptedConnection) {
        let target = loops[next % loops.count]
        next += 1
        let (context, inbound) = (context, inbound)
        target.execute {
            guard let socket = try? target.adopt(accepted) else { return }
            let connection = IncomingConnection(
                socket,
                on: target,
                context: context,
                inbound: inbound
            )
            if let evicted = inbound.beginHandshake(of: connection) {
                context.metrics.evictedHandshake()
                Task.immediate(executorPreference: evicted.loop) { await evicted.end() }
            }
            Task.immediate(executorPreference: target) { await connection.serve() }
        }
    }
}
