import Bytes
import Platform
import Raft
import RaftRuntime
import Synchronization

/// A connection that a peer dialed, from which this node receives frames.
///
/// | state | ends when |
/// |---|---|
/// | unknown | the first byte shows frames, or another protocol that takes the connection over |
/// | greeting | the hello is read, any secret is proved, and the acceptance or refusal is sent |
/// | receiving | the peer closes, sends invalid data, or sends nothing for too long |
actor IncomingConnection: LoopActor {
    nonisolated let loop: EventLoop
    /// The time of the last input, accurate to the keep-alive interval; for ``InboundConnections``.
    nonisolated let lastContact = Atomic<Int64>(0)

    private let context: TransportContext
    private let inbound: InboundConnections
    private let reader: FrameReader
    private let address: String
    private var socket: Socket
    private var isEnding = false
    /// The connections that this one replaces, which must stop delivering before this one starts.
    private var predecessors: [IncomingConnection] = []
    private var lastArrived: UInt64 = 0
    private var lastReceipt: UInt64 = 0
    private var idleSince: Int64
    private var isResponding = false

    init(
        _ socket: Socket,
        on loop: EventLoop,
        context: TransportContext,
        inbound: InboundConnections
    ) {
        self.socket = socket
        self.loop = loop
        self.context = context
        self.inbound = inbound
        address = socket.peer
        reader = FrameReader(
            limit: context.configuration.maxFrameBytes,
            bufferBytes: FrameReader.greetingBufferBytes
        )
        idleSince = loop.clock.monotonicNanoseconds
    }

    private static let bufferBytes = 32 << 10

    /// Ends the connection; afterwards neither it nor any connection it replaced delivers frames.
    func end() async {
        isEnding = true
        socket.close()
        let before = predecessors
        predecessors = []
        for connection in before { await connection.end() }
    }

    /// Serves the connection to its end.
    func serve() async {
        var hello: Hello?
        do {
            hello = try await greet()
            if let hello { try await receive(hello) }
        } catch {
            if !isEnding {
                context.badInput(error, from: address, peer: hello?.caller.node)
            }
        }
        await end()
        if let hello { inbound.left(self, hello.caller.node) }
    }

    // MARK: Greeting

    /// Performs the handshake, and returns the hello of an admitted peer, or else `nil`.
    private func greet() async throws -> Hello? {
        var hasTimedOut = false
        let timer = loop.schedule(after: context.configuration.handshakeNanoseconds) { [socket] in
            hasTimedOut = true
            socket.close()
        }
        defer {
            timer.cancel()
            inbound.endHandshake(of: self)
        }
        do {
            guard try await isOurs() else { return nil }
            let hello = try Hello.read(
                try await reader.greeting(Envelope.hello, from: socket)
            )
            let members = hello.stream == MemberCall.stream ? context.configuration.members : nil
            if members == nil {
                try context.configuration.stage?.check(socket, isOf: hello.caller.node)
            }
            let secret = context.configuration.secret
            try await SecretExchange(secret: secret, hello: hello, socket: socket, reader: reader)
                .runAsCalled()
            if let members {
                try await MemberCall.serve(members, context.configuration, socket, reader)
                return nil
            }
            let stamps = StampExchange(
                verifier: context.configuration.verifier,
                socket: socket,
                reader: reader
            )
            let (refusal, conflicting, cause) = try await admit(hello, stamps)
            guard !isEnding else { return nil }
            let response = HelloResponse(
                versions: stamps.versions,
                refusal: refusal,
                responder: context.identity,
                conflicting: conflicting
            )
            try await socket.write(ByteRope(response.bytes))
            guard let refusal else { return hello }
            report(HandshakeRefusal(refusal, of: hello, by: response), cause)
            return nil
        } catch {
            throw hasTimedOut ? GreetingError.timedOut : error
        }
    }

    /// Returns whether frames follow; a connection of another protocol is handed over.
    private func isOurs() async throws -> Bool {
        if let stage = context.configuration.stage {
            try await expect(.tls)
            if let take = inbound.takesHTTP2 {
                let hello = try await ClientHello.read(from: socket)
                if ClientHello.offersHTTP2(hello) {
                    handOver(hello, to: take)
                    return false
                }
                socket = ReplayedSocket(hello, then: socket)
            }
            socket = try await stage.accepted(socket)
        }
        guard let first = try await socket.peek() else { throw GreetingError.ended }
        switch ProtocolSniffer.find(first) {
        case .frames: return true
        case .http2:
            // A stage's socket has no descriptor to hand over, so a client that wants HTTP/2 over
            // TLS must offer it in its hello.
            guard context.configuration.stage == nil, let take = inbound.takesHTTP2 else {
                throw GreetingError.notChronik
            }
            handOver(ByteSlice(), to: take)
            return false
        case .tls, .unknown: throw GreetingError.notChronik
        }
    }

    private func handOver(
        _ read: ByteSlice,
        to take: @Sendable (AcceptedConnection, ByteSlice) -> Void
    ) {
        isEnding = true
        take(socket.detach(), read)
    }

    private func expect(_ wanted: ProtocolSniffer.Found) async throws {
        guard let first = try await socket.peek() else { throw GreetingError.ended }
        guard ProtocolSniffer.find(first) == wanted else { throw GreetingError.notChronik }
    }

    private func admit(
        _ hello: Hello,
        _ stamps: StampExchange
    ) async throws -> (HandshakeRefusal.Reason?, conflicting: PeerIncarnation?, cause: PeerRefusal?)
    {
        if context.configuration.members?.isRemoved(directory: hello.caller.directory) == true {
            return (.unknownPeer, nil, nil)
        }
        if let reason = hello.refusal(at: context.identity, knows: inbound.knows) {
            return (reason, reason == .duplicateNode ? context.identity.peerIncarnation : nil, nil)
        }
        if let (reason, cause) = try await stamps.runAsCalled(by: hello) {
            return (reason, nil, cause)
        }
        let now = loop.clock.monotonicNanoseconds
        lastContact.store(now, ordering: .relaxed)
        switch inbound.admit(self, hello, now: now) {
        case .refused(let reason, let conflicting): return (reason, conflicting, nil)
        case .closed:
            isEnding = true
            return (nil, nil, nil)
        case .admitted(let replaced):
            predecessors = replaced
            for connection in replaced { await connection.end() }
            predecessors = []
            return (nil, nil, nil)
        }
    }

    private func report(_ refusal: HandshakeRefusal, _ cause: PeerRefusal?) {
        let reason = cause?.description ?? refusal.description
        context.metrics.refused(refusal.reason, byUs: true)
        context.connectionLogLimiter.limited { suppressed in
            context.log.warning(
                "a connection of another node is refused",
                ["address": address, "reason": reason, "suppressed": "\(suppressed)"]
            )
        }
    }

    // MARK: Receiving

    private func receive(_ hello: Hello) async throws {
        guard let stream = PeerFrame.Stream(rawValue: hello.stream) else { return }
        let peer = hello.caller.node
        reader.grow(to: Self.bufferBytes)
        context.metrics.incoming.add(1)
        defer { context.metrics.incoming.add(-1) }
        let traffic = context.metrics[stream]
        let greetingBytes = reader.arrived
        lastArrived = greetingBytes
        lastReceipt = greetingBytes
        idleSince = loop.clock.monotonicNanoseconds
        look(after: greetingBytes)
        while let frame = try await reader.frame(from: socket), !isEnding {
            guard stream.carries(frame.kind) else {
                throw FrameError.wrongStream(frame.kind.rawValue)
            }
            guard let content = try FrameCodec.decode(frame.kind, frame.body) else { continue }
            traffic.framesReceived.increment()
            traffic.bytesReceived.increment(by: FrameHeader.byteCount + frame.body.count)
            context.delegate.received(content, from: peer)
        }
    }

    /// Schedules the periodic check that sends a receipt, or closes a stalled connection.
    private func look(after greetingBytes: UInt64) {
        _ = loop.schedule(after: context.configuration.keepAliveNanoseconds) { [weak self] in
            self?.onLoop { $0.lookNow(after: greetingBytes) }
        }
    }

    private func lookNow(after greetingBytes: UInt64) {
        guard !isEnding else { return }
        let now = loop.clock.monotonicNanoseconds
        if reader.arrived != lastArrived {
            lastArrived = reader.arrived
            idleSince = now
            lastContact.store(now, ordering: .relaxed)
        } else if now - idleSince >= context.configuration.stallNanoseconds {
            context.metrics.stalls.increment()
            socket.close()
            return
        }
        if lastArrived != lastReceipt && !isResponding {
            lastReceipt = lastArrived
            isResponding = true
            let receipt = FrameCodec.receipt(lastArrived - greetingBytes)
            Task.immediate(executorPreference: loop) { await self.respond(receipt) }
        }
        look(after: greetingBytes)
    }

    private func respond(_ receipt: ByteRope) async {
        // If the connection is gone, the reader detects it.
        try? await socket.write(receipt)
        isResponding = false
    }
}
