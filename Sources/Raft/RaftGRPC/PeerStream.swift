import Bytes
import Platform
import Raft
import RaftRuntime
import Synchronization

/// The sending end of one stream to a peer.
///
/// One request is in flight at a time, and later frames wait in a bounded queue. Queued frames of
/// messages are sent together, since their concatenated encodings are the encoding of one frame
/// with all their messages.
///
/// | state | `call` | `isSending` | next |
/// |---|---|---|---|
/// | closed | nil | no | a frame opens a call |
/// | sending | a call | yes | sent: the next request, or open; broken: closed |
/// | open | a call | no | a frame is sent; broken: closed |
/// | broken while sending | nil | yes | the pending send completes: closed, or a new call |
final class PeerStream: Sendable {
    private struct State: ~Copyable {
        var queue: [ByteRope] = []
        var queuedBytes = 0
        var channel: GRPCChannel
        /// Whether the channel's last connection attempt failed.
        var isFailing = false
        var call: ClientCall?
        var isSending = false
        var isStopped = false
        /// The number of calls that have not ended, including the open one.
        var liveCalls = 0
        var whenQuiet: ThreadGate?
        /// The earliest time to open a call, in nanoseconds of the monotonic clock.
        var opensAt = Int64.min
    }

    private let kind: PeerFrame.Stream
    private let header: CallHeader
    private let makeChannel: @Sendable () -> GRPCChannel
    private let configuration: GRPCTransport.Configuration
    private let events: PeerEvents
    private let sentToPeer: Counter
    private let state: Mutex<State>

    init(
        _ kind: PeerFrame.Stream,
        header: CallHeader,
        makeChannel: @escaping @Sendable () -> GRPCChannel,
        _ configuration: GRPCTransport.Configuration,
        _ events: PeerEvents
    ) {
        self.kind = kind
        self.header = header
        self.makeChannel = makeChannel
        state = Mutex(State(channel: makeChannel()))
        self.configuration = configuration
        self.events = events
        sentToPeer = configuration.sentBytes.counter(for: ReplicaID(header.to))
    }

    private var peer: ReplicaID { ReplicaID(header.to) }

    func send(_ frame: PeerFrame) {
        let request = StreamRequest(header: nil, frame: frame).encoded()
        let now = events.clock.monotonicNanoseconds
        let (isTaken, pumps) = state.withLock { state -> (Bool, Bool) in
            let hasCapacity =
                state.queue.isEmpty
                || (state.queue.count < configuration.maxQueuedFrames
                    && state.queuedBytes + request.count <= configuration.maxQueuedBytes)
            guard hasCapacity, !state.isStopped, state.call != nil || now >= state.opensAt else {
                return (false, false)
            }
            state.queue.append(request)
            state.queuedBytes += request.count
            if state.isSending { return (true, false) }
            state.isSending = true
            return (true, true)
        }
        if pumps { pump() }
        if !isTaken {
            events.dropped.add(1, ordering: .relaxed)
            events.peerIsUnreachable(peer)
        }
    }

    /// Replaces a failing channel, because the peer has just called.
    ///
    /// A failed channel refuses calls until it has reconnected, which it tries only after a
    /// backoff. A new channel tries at once, and calls wait for that attempt.
    func peerIsAlive() {
        state.withLock { state in
            guard state.isFailing, !state.isStopped else { return }
            state.channel = makeChannel()
            state.isFailing = false
        }
    }

    /// Ends the stream.
    ///
    /// - Parameter gate: Opened once no call or send is pending.
    func stop(_ gate: ThreadGate) {
        let call = state.withLock { state in
            state.isStopped = true
            state.queue = []
            state.queuedBytes = 0
            state.whenQuiet = gate
            openGateIfQuiet(&state)
            return state.call.take()
        }
        call?.cancel()
    }

    private func openGateIfQuiet(_ state: inout State) {
        guard state.isStopped, !state.isSending, state.liveCalls == 0 else { return }
        state.whenQuiet.take()?.open()
    }

    private func stopSending(_ state: inout State) {
        state.isSending = false
        openGateIfQuiet(&state)
    }

    /// Sends the queued frames; only the caller that set `isSending` may call this.
    private func pump() {
        let (open, batch) = state.withLock { state -> (ClientCall?, [ByteRope]) in
            let batch = takeBatch(from: &state)
            if batch.isEmpty { stopSending(&state) }
            return (state.call, batch)
        }
        guard !batch.isEmpty else { return }
        if let open {
            send(batch, on: open, isFirst: false)
        } else if let call = openCall() {
            var header = header
            header.stamp = configuration.verifier?.stamp(for: peer) ?? ByteSlice()
            // Concatenated, the header and the first frame decode as one request.
            send([StreamRequest(header: header).encoded()] + batch, on: call, isFirst: true)
        } else {
            state.withLock { stopSending(&$0) }
        }
    }

    private func takeBatch(from state: inout State) -> [ByteRope] {
        var count = 0
        var bytes = 0
        for request in state.queue {
            guard count == 0 || bytes + request.count <= configuration.maxMergedBytes else { break }
            count += 1
            bytes += request.count
            if kind != .messages { break }
        }
        let batch = Array(state.queue.prefix(count))
        state.queue.removeFirst(count)
        state.queuedBytes -= bytes
        return batch
    }

    private func send(_ batch: [ByteRope], on call: ClientCall, isFirst: Bool) {
        let bytes = batch.reduce(0) { $0 + $1.count }
        call.send(batch) { [self] succeeded in
            if succeeded {
                sentToPeer.increment(by: bytes)
                let isOpen = state.withLock { state in
                    state.isFailing = false
                    return state.call === call
                }
                // gRPC reports success for a write that it has only buffered, even after the call's
                // end. Only a call that has outlasted a heartbeat shows that the peer is reachable.
                if kind == .liveness, isOpen, !isFirst { configuration.onHeartbeat(peer, nil) }
            } else {
                lost(call, nil)
            }
            pump()
        }
    }

    /// Opens a new call, or returns `nil` if the stream was stopped.
    private func openCall() -> ClientCall? {
        let call = state.withLock { $0.channel }.open(.stream)
        let isStopped = state.withLock { state in
            guard !state.isStopped else { return true }
            state.call = call
            state.liveCalls += 1
            return false
        }
        guard !isStopped else { return nil }
        call.begin { [self] result in
            lost(call, result)
            state.withLock { state in
                state.liveCalls -= 1
                openGateIfQuiet(&state)
            }
        }
        return call
    }

    /// Handles the end of a call, and drops the frames that were queued for it.
    private func lost(_ call: ClientCall, _ result: Result<ByteSlice, RaftCallError>?) {
        var failure: RaftCallError?
        if case .failure(let error) = result { failure = error }
        let isRefused = failure?.isRefusal ?? false
        let now = events.clock.monotonicNanoseconds
        let (isFirst, dropped) = state.withLock { state -> (Bool, Int) in
            if isRefused { state.opensAt = now + configuration.refusalPause }
            if let failure, failure.isUnreachable { state.isFailing = true }
            guard state.call === call else { return (false, 0) }
            let dropped = state.queue.count
            state.call = nil
            state.queue = []
            state.queuedBytes = 0
            return (true, dropped)
        }
        if let failure, isRefused || failure.isUnreachable { events.failed(peer, failure) }
        if kind == .liveness, let failure, failure.isUnreachable {
            configuration.onHeartbeat(peer, failure)
        }
        guard isFirst else { return }
        events.dropped.add(dropped, ordering: .relaxed)
        events.peerIsUnreachable(peer)
    }
}

extension RaftCallError {
    package var isUnreachable: Bool { if case .unreachable = self { true } else { false } }

    /// Whether the peer is reachable but refused this node's stream.
    fileprivate var isRefusal: Bool {
        switch self {
        case .unreachable, .cancelled, .deadlineExceeded: false
        default: true
        }
    }
}
