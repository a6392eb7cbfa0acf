import Bytes
import Platform
import Raft
import RaftRuntime

/// One stream to one peer: a queue, and a connection that is redialed whenever it ends.
///
/// | state | next state |
/// |---|---|
/// | dialing | connected: greeting; refused or timed out: waiting |
/// | greeting | accepted: sending; refused or timed out: waiting |
/// | sending | the connection ends or stalls: waiting |
/// | waiting | the backoff is over, or the peer itself has connected: dialing |
///
/// Whenever a connection or an attempt fails, the queued frames are dropped and the peer is
/// reported unreachable. The frames in flight are lost anyway, and Raft resends what is still
/// needed.
actor OutgoingStream: LoopActor {
    nonisolated let loop: EventLoop

    nonisolated let peer: ReplicaID
    nonisolated let stream: PeerFrame.Stream
    nonisolated private let queue: SendQueue
    nonisolated private let context: TransportContext
    private let sentToPeer: Counter
    private var address: SocketAddress
    private var generator: SeededGenerator
    private var backoff: Backoff
    private var isStopped = false
    private var link: Link?
    /// Numbers the connections, so that a timer of one connection does not act on the next.
    private var linkNumber = 0
    private var waitingWriter: UnsafeContinuation<Void, Never>?
    private var hasWork = false
    /// The batch that was taken from the queue, and the part that the socket has not accepted.
    private var unsent: (batch: SendQueue.Batch, rest: ByteRope)?
    private var pause: UnsafeContinuation<Void, Never>?
    /// Set after a refused handshake; an inbound connection from the peer then does not end the
    /// wait.
    private var isBackingOff = false

    init(
        to peer: ReplicaID,
        at address: SocketAddress,
        _ stream: PeerFrame.Stream,
        on loop: EventLoop,
        generator: SeededGenerator,
        context: TransportContext
    ) {
        self.peer = peer
        self.address = address
        self.stream = stream
        self.loop = loop
        self.generator = generator
        self.context = context
        let configuration = context.configuration
        sentToPeer = configuration.sentBytes.counter(for: peer)
        queue = SendQueue(
            maxBytes: configuration.maxQueuedBytes,
            maxFrames: configuration.maxQueuedFrames
        )
        backoff = Backoff(
            least: configuration.minBackoffNanoseconds,
            most: configuration.maxBackoffNanoseconds
        )
    }

    // MARK: From any loop

    nonisolated func send(_ frame: PeerFrame) {
        FrameCodec.encode(frame) { kind, body in
            let isTooLong =
                FrameHeader.byteCount + body.count > context.configuration.maxFrameBytes
            if isTooLong { context.metrics.oversizedSent.increment() }
            let given = isTooLong ? queue.drop() : queue.give(kind, body)
            if given.isDropped { context.metrics[stream].framesDropped.increment() }
            if given.wakes {
                // On the stream's own loop, write at once. The caller's next step, such as writing
                // its log, may take longer than the peer needs for the same step.
                if loop.isCurrent {
                    onLoop { $0.writeAtOnce() }
                } else {
                    loop.execute { self.onLoop { $0.writeAtOnce() } }
                }
            }
            if given.reports { loop.execute { self.onLoop { $0.reportUnreachable() } } }
        }
    }

    // MARK: Lifecycle

    /// Runs until ``stop()``.
    func run() async {
        while !isStopped {
            do {
                let socket = try await dial()
                let link = try await greet(socket)
                try await use(link)
            } catch {
                failed(error)
            }
            if isStopped { break }
            // Clear the queue before the report, which does not cover frames that are sent after
            // it.
            context.metrics[stream].framesDropped.increment(by: queue.clear())
            reportUnreachable()
            await waitForRetry()
        }
    }

    func stop() {
        isStopped = true
        queue.close()
        context.metrics[stream].framesDropped.increment(by: queue.clear())
        link?.end()
        wakeWriter()
        endPause()
    }

    /// Switches to a new address of the peer.
    func move(to address: SocketAddress) {
        guard address != self.address else { return }
        self.address = address
        backoff.reset()
        link?.end()
        endPause()
    }

    /// Ends the wait for a retry, because the peer has just connected to this node.
    func peerIsAlive() {
        if !isBackingOff { endPause() }
    }

    private func failed(_ error: any Error) {
        context.metrics.connectFailures.increment()
        isBackingOff = error is HandshakeRefusal || error is SecretError
        if error is SecretError { context.metrics.secretFailures.increment() }
        if let refusal = error as? HandshakeRefusal {
            context.metrics.refused(refusal.reason, byUs: false)
        }
        guard !isStopped else { return }
        let cause =
            switch error {
            case NetworkError.tooManyDescriptors: "\(error)"
            case is NetworkError, GreetingError.ended, GreetingError.timedOut: ""
            default: "\(error)"
            }
        context.outages.failed(peer, stream: stream.rawValue, at: address, error, cause: cause)
    }

    private func reportUnreachable() {
        queue.willReport()
        if !isStopped { context.delegate.peerIsUnreachable(peer) }
    }

    private func waitForRetry() async {
        var timer: LoopTimer?
        await suspend(unless: isStopped) {
            pause = $0
            timer = loop.schedule(after: backoff.next(&generator)) { [weak self] in
                self?.onLoop { $0.endPause() }
            }
        }
        timer?.cancel()
        isBackingOff = false
    }

    private func endPause() {
        pause?.resume()
        pause = nil
    }

    // MARK: Connecting

    private func dial() async throws -> Socket {
        let attempt = DialAttempt()
        let address = address
        let timer = loop.schedule(after: context.configuration.connectNanoseconds) {
            _ = attempt.settle(.failure(.refused(address: "\(address)", reason: "timed out")))
        }
        Task.immediate(executorPreference: loop) { await self.connect(to: address, attempt) }
        let result = await attempt.value
        timer.cancel()
        let socket = try result.get()
        guard !isStopped else {
            socket.close()
            throw NetworkError.closed
        }
        return socket
    }

    private func connect(to address: SocketAddress, _ attempt: DialAttempt) async {
        do {
            let socket = try await loop.connect(address)
            if !attempt.settle(.success(socket)) { socket.close() }
        } catch {
            _ = attempt.settle(.failure(error))
        }
    }

    /// Performs the handshake, and closes the socket if it fails.
    private func greet(_ plain: Socket) async throws -> Link {
        let context = context
        var hasTimedOut = false
        let timer = loop.schedule(after: context.configuration.handshakeNanoseconds) {
            hasTimedOut = true
            plain.close()
        }
        defer { timer.cancel() }
        do {
            let socket = try await context.configuration.stage?.dialed(plain, to: peer) ?? plain
            let link = Link(
                socket,
                FrameReader(
                    limit: context.configuration.maxFrameBytes,
                    bufferBytes: FrameReader.greetingBufferBytes
                ),
                now: loop.clock.monotonicNanoseconds
            )
            let secret = context.configuration.secret
            let stamps = StampExchange(
                verifier: context.configuration.verifier,
                socket: socket,
                reader: link.reader
            )
            let hello = Hello(
                versions: stamps.versions,
                stream: stream.rawValue,
                caller: context.identity,
                called: peer,
                nonce: secret?.makeNonce(count: SecretExchange.nonceBytes) ?? ByteSlice()
            )
            let earlier = stamps.verifier?.stamp(for: peer)
            try await socket.write(ByteRope(hello.bytes))
            try await SecretExchange(
                secret: secret,
                hello: hello,
                socket: socket,
                reader: link.reader
            )
            .runAsCaller()
            let response = try await stamps.runAsCaller(of: peer, after: earlier)
            if let reason = response.refusal {
                throw HandshakeRefusal(reason, of: hello, by: response)
            }
            return link
        } catch {
            plain.close()
            throw hasTimedOut ? GreetingError.timedOut : error
        }
    }

    // MARK: Sending

    private func use(_ link: Link) async throws {
        self.link = link
        context.metrics.outgoing.add(1)
        defer {
            context.metrics.outgoing.add(-1)
            self.link = nil
        }
        let reader = Task.immediate(executorPreference: loop) { await self.readReceipts(link) }
        linkNumber += 1
        context.outages.connected(peer, stream: stream.rawValue)
        context.log.debug(
            "a peer is connected",
            ["peer": "\(peer)", "address": "\(address)", "stream": "\(stream)"]
        )
        look(atLink: linkNumber)
        if isStopped { link.end() }
        while !link.isOver {
            if unsent == nil && !take(for: link) {
                await waitForWork(link)
                continue
            }
            await writeUnsent(to: link)
        }
        if let unsent { ended(unsent.batch, isSent: false) }
        link.end()
        await reader.value
    }

    /// Takes all queued frames as one batch.
    private func take(for link: Link) -> Bool {
        guard let batch = queue.take() else { return false }
        link.willSend(batch.rope.count, now: loop.clock.monotonicNanoseconds)
        unsent = (batch, batch.rope)
        return true
    }

    private func writeUnsent(to link: Link) async {
        guard let (batch, rest) = unsent else { return }
        do {
            try await link.socket.write(rest)
            ended(batch, isSent: true)
        } catch {
            ended(batch, isSent: false)
            link.end()
        }
    }

    /// If the writer task is idle, writes as much as the socket accepts; the task writes the rest.
    private func writeAtOnce() {
        guard let link, !link.isOver, waitingWriter != nil, unsent == nil else {
            wakeWriter()
            return
        }
        while take(for: link) {
            guard let (batch, rope) = unsent else { break }
            let written = link.socket.writeNow(rope)
            guard written == rope.count else {
                unsent = (batch, rope.remainder(after: written))
                break
            }
            ended(batch, isSent: true)
        }
        if unsent != nil { wakeWriter() }
    }

    private func ended(_ batch: SendQueue.Batch, isSent: Bool) {
        unsent = nil
        queue.finished(batch)
        let traffic = context.metrics[stream]
        if isSent {
            traffic.framesSent.increment(by: batch.frames)
            traffic.bytesSent.increment(by: batch.rope.count)
            sentToPeer.increment(by: batch.rope.count)
        } else {
            traffic.framesDropped.increment(by: batch.frames)
        }
    }

    private func waitForWork(_ link: Link) async {
        await suspend(unless: hasWork || link.isOver) { waitingWriter = $0 }
        hasWork = false
    }

    private func wakeWriter() {
        hasWork = true
        waitingWriter?.resume()
        waitingWriter = nil
    }

    private func readReceipts(_ link: Link) async {
        do {
            while let frame = try await link.reader.frame(from: link.socket) {
                guard frame.kind == .receipt else {
                    throw FrameError.wrongStream(frame.kind.rawValue)
                }
                let receipt = try FrameCodec.readReceipt(frame.body)
                let now = loop.clock.monotonicNanoseconds
                guard link.receive(receipt: receipt, now: now) else {
                    throw FrameError.malformed(.invalidLength(Int64(clamping: receipt)))
                }
                // A receipt shows that the peer receives valid frames.
                backoff.reset()
            }
        } catch {
            if !link.isOver { context.badInput(error, from: "\(address)", peer: peer) }
        }
        link.end()
        wakeWriter()
    }

    /// Schedules the periodic check that closes a stalled connection or sends a keep-alive.
    private func look(atLink number: Int) {
        _ = loop.schedule(after: context.configuration.keepAliveNanoseconds) { [weak self] in
            self?.onLoop { $0.lookNow(atLink: number) }
        }
    }

    private func lookNow(atLink number: Int) {
        guard number == linkNumber, let link, !link.isOver else { return }
        let now = loop.clock.monotonicNanoseconds
        if link.isStalled(now: now, after: context.configuration.stallNanoseconds) {
            context.metrics.stalls.increment()
            link.end()
            wakeWriter()
            return
        }
        if link.looksIdle() && queue.isEmpty && queue.give(.keepAlive, ByteRope()).wakes {
            wakeWriter()
        }
        look(atLink: number)
    }
}
