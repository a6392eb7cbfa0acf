import Bytes
import Platform
import Raft
import RaftRuntime
import Synchronization

/// Carries frames between nodes over gRPC, with one `RaftService.Stream` call per kind of frame.
///
/// A connection is opened only when there is a frame to send. gRPC reconnects after a backoff of up
/// to one second, or at once when the peer calls. The next frame reopens a broken stream. Frames
/// that were in flight when a stream broke may or may not have arrived.
package final class GRPCTransport: RaftTransport {
    package struct Configuration: Sendable {
        /// The maximum bytes of frames queued for a peer; further frames are dropped.
        package var maxQueuedBytes = 32 << 20
        /// The maximum number of frames queued for a peer.
        package var maxQueuedFrames = 4096
        /// The size up to which queued frames of messages are merged into one.
        package var maxMergedBytes = 1 << 20
        package var maxMessageBytes = 66 << 20
        /// If set, peers must present a certificate.
        package var credentials: CredentialFiles?
        /// Sent with every call, for the peer's ``CallAuthenticator``.
        package var token: ByteSlice?
        /// Stamps each stream as it is opened.
        package var verifier: (any PeerVerifier)?
        /// The nanoseconds to wait before reopening a stream that the peer refused.
        package var refusalPause = Int64.milliseconds(500)
        /// Called on the completion thread for each heartbeat: with the error if the peer is
        /// unreachable, and without one once it is sent on a call that was open before.
        package var onHeartbeat: @Sendable (ReplicaID, RaftCallError?) -> Void = { _, _ in }
        /// Counts the messages that gRPC has accepted, without its own framing or that of HTTP/2.
        package var sentBytes = PeerByteCounters()

        package init() {}
    }

    private struct Peers: ~Copyable {
        var addresses: [ReplicaID: SocketAddress] = [:]
        /// The receiver of stream events, which is set at the start.
        var events: PeerEvents?
        var streams: [StreamKey: PeerStream] = [:]
        var completions: CompletionThread?
        var credentials: ChannelCredentials?
        /// The gates of the stopping streams to peers that were removed or have moved.
        var leaving: [ThreadGate] = []
        var isStopped = false
    }

    private struct StreamKey: Hashable {
        let peer: ReplicaID
        let stream: PeerFrame.Stream
    }

    private let identity: ServiceIdentity
    private let configuration: Configuration
    private let loop: EventLoop
    private let onFailure: @Sendable (ReplicaID, RaftCallError) -> Void
    private let peers = Mutex(Peers())
    private let dropped = Atomic(0)

    /// Creates a node's transport, which sends nothing before it is started.
    ///
    /// - Parameters:
    ///   - identity: The node's identity.
    ///   - loop: The loop on which unreachable peers are reported to the delegate.
    ///   - configuration: The limits and credentials.
    ///   - onFailure: Called on `loop`, for logging, when a peer refuses this node's stream or
    ///     cannot be reached.
    package init(
        identity: ServiceIdentity,
        loop: EventLoop,
        configuration: Configuration = Configuration(),
        onFailure: @escaping @Sendable (ReplicaID, RaftCallError) -> Void = { _, _ in }
    ) {
        self.identity = identity
        self.loop = loop
        self.configuration = configuration
        self.onFailure = onFailure
    }

    /// Starts sending, and reporting failures to `delegate`; frames arrive through the
    /// `RaftService`.
    package func start(delegate: any RaftTransportDelegate) {
        let events = PeerEvents(delegate: delegate, loop: loop, onFailure: onFailure)
        peers.withLock { peers in
            precondition(peers.events == nil, "a transport started twice")
            peers.events = events
        }
    }

    /// The number of frames dropped so far, because a queue was full or there was no connection.
    package var droppedFrames: Int {
        let events = peers.withLock { $0.events }
        return dropped.load(ordering: .relaxed) + (events?.dropped.load(ordering: .relaxed) ?? 0)
    }

    package func send(_ frame: PeerFrame, to peer: ReplicaID) {
        if let stream = stream(StreamKey(peer: peer, stream: frame.stream)) {
            stream.send(frame)
        } else {
            dropped.add(1, ordering: .relaxed)
        }
    }

    /// Sets the addresses of the other nodes; callable at any time, from any thread.
    package func setPeers(_ addresses: [ReplicaID: SocketAddress]) {
        let known = peers.withLock { Set($0.addresses.keys) }
        for peer in known.union(addresses.keys) { setAddress(addresses[peer], of: peer) }
    }

    /// Makes the failing streams to a peer reconnect at once, because the peer has just called.
    package func peerIsAlive(_ peer: ReplicaID) {
        let streams = peers.withLock { peers in
            PeerFrame.Stream.allCases.compactMap {
                peers.streams[StreamKey(peer: peer, stream: $0)]
            }
        }
        for stream in streams { stream.peerIsAlive() }
    }

    /// Sets a peer's address, or removes the peer if it is `nil`.
    private func setAddress(_ address: SocketAddress?, of peer: ReplicaID) {
        peers.withLock { peers in
            guard peers.addresses[peer] != address else { return }
            peers.addresses[peer] = address
            for kind in PeerFrame.Stream.allCases {
                let key = StreamKey(peer: peer, stream: kind)
                guard let stream = peers.streams.removeValue(forKey: key) else { continue }
                let gate = ThreadGate()
                peers.leaving.append(gate)
                stream.stop(gate)
            }
        }
    }

    /// Ends all streams; waits for gRPC's thread.
    package func stop() {
        let (gates, completions) = peers.withLock { peers in
            peers.isStopped = true
            for stream in peers.streams.values {
                let gate = ThreadGate()
                peers.leaving.append(gate)
                stream.stop(gate)
            }
            defer {
                peers.streams = [:]
                peers.leaving = []
                peers.completions = nil
            }
            return (peers.leaving, peers.completions)
        }
        for gate in gates { gate.wait() }
        completions?.stop()
    }

    private func stream(_ key: StreamKey) -> PeerStream? {
        peers.withLock { peers in
            if let open = peers.streams[key] { return open }
            guard !peers.isStopped, let events = peers.events,
                let address = peers.addresses[key.peer]
            else { return nil }
            let completions = peers.completions ?? CompletionThread(name: "grpc-client")
            peers.completions = completions
            let credentials =
                peers.credentials ?? ChannelCredentials(configuration.credentials)
            peers.credentials = credentials
            let (limit, token) = (configuration.maxMessageBytes, configuration.token)
            let stream = PeerStream(
                key.stream,
                header: identity.header(to: key.peer),
                makeChannel: {
                    GRPCChannel(
                        to: address,
                        maxMessageBytes: limit,
                        token: token,
                        credentials,
                        completions
                    )
                },
                configuration,
                events
            )
            peers.streams[key] = stream
            return stream
        }
    }
}

/// Receives the failures of streams, and reports them on the loop.
final class PeerEvents: Sendable {
    let dropped = Atomic(0)
    let clock: any Clock
    private let delegate: any RaftTransportDelegate
    private let loop: EventLoop
    private let onFailure: @Sendable (ReplicaID, RaftCallError) -> Void
    /// The peers with a scheduled report; one report covers all earlier failures.
    private let pending = Mutex<Set<ReplicaID>>([])

    init(
        delegate: any RaftTransportDelegate,
        loop: EventLoop,
        onFailure: @escaping @Sendable (ReplicaID, RaftCallError) -> Void
    ) {
        self.delegate = delegate
        self.loop = loop
        self.onFailure = onFailure
        clock = loop.clock
    }

    func peerIsUnreachable(_ peer: ReplicaID) {
        guard pending.withLock({ $0.insert(peer).inserted }) else { return }
        loop.execute { [self] in
            pending.withLock { _ = $0.remove(peer) }
            delegate.peerIsUnreachable(peer)
        }
    }

    func failed(_ peer: ReplicaID, _ error: RaftCallError) {
        loop.execute { [self] in onFailure(peer, error) }
    }
}
