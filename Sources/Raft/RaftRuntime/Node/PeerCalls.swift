package import Bytes
package import Platform
package import Raft

/// The reason why a call got no response.
package enum PeerCallError: Error, Equatable {
    /// The call timed out; the peer may or may not have executed it.
    case timedOut
    /// The peer is unreachable or has restarted, or this node is stopping; the outcome is unknown.
    case unreachable
    /// The peer did not execute the call: the operation is unknown or currently not served.
    case refused
    /// Too many calls to this peer are pending; nothing was sent.
    case overloaded
    /// The payload is too long; nothing was sent.
    case tooLarge(bytes: Int, limit: Int)
}

/// Remote calls between nodes, in both directions, over any ``RaftTransport``.
///
/// | a call ends | when |
/// |---|---|
/// | with the response | the first response with its id arrives from the called peer |
/// | timed out | its timeout expires; a later response is dropped |
/// | unreachable | the transport reports the peer unreachable, or the peer has restarted |
/// | refused | the peer refuses it |
///
/// Each id is used once. The first id is a random 64-bit number, so that a response to an earlier
/// incarnation of this process is not mistaken for a response to this one.
///
/// The methods can be called on any loop. The state is confined to one loop, which also serves
/// incoming calls.
package final class PeerCalls: Sendable {
    package struct Limits: Sendable {
        /// The maximum number of pending calls to one peer.
        package var maxWaiting = 1_024
        /// The maximum number of calls from one peer that are served at once; more are refused.
        package var maxServing = 256
        /// The maximum payload of a call or response, which must fit in a frame of the transport.
        package var maxPayloadBytes = 8 << 20

        package init() {}
    }

    /// Handles a call from another node, and returns `nil` for an unknown operation.
    package typealias Handler = @Sendable (ReplicaID, PeerCall) async -> ByteSlice?

    package let loop: EventLoop
    private let transport: any RaftTransport
    private let limits: Limits
    private let state: CallState

    /// - Parameters:
    ///   - transport: Carries calls and responses.
    ///   - loop: The loop that tracks and serves calls, typically the dispatcher's home loop.
    ///   - generator: Draws the first id.
    ///   - limits: The limits on pending calls and payloads.
    package init(
        transport: any RaftTransport,
        loop: EventLoop,
        generator: SeededGenerator,
        limits: Limits = Limits()
    ) {
        self.transport = transport
        self.loop = loop
        self.limits = limits
        var generator = generator
        state = CallState(nextID: generator.next())
    }

    // MARK: Calling

    /// Calls another node and waits for its response; callable on any loop.
    ///
    /// Cancelling the task does not end the wait, but the timeout does.
    ///
    /// - Parameters:
    ///   - peer: The node to call, which must not be this node.
    ///   - operation: The operation's number.
    ///   - payload: The request, which is sent unchanged.
    ///   - nanoseconds: The timeout.
    /// - Returns: The result of the peer's handler.
    /// - Throws: The reason why there is no response. Only ``PeerCallError/timedOut`` and
    ///   ``PeerCallError/unreachable`` leave open whether the peer executed the call.
    package func call(
        _ peer: ReplicaID,
        _ operation: UInt8,
        _ payload: ByteRope,
        within nanoseconds: Int64
    ) async throws(PeerCallError) -> ByteSlice {
        guard payload.count <= limits.maxPayloadBytes else {
            throw .tooLarge(bytes: payload.count, limit: limits.maxPayloadBytes)
        }
        let result = await withUnsafeContinuation { (asking: CallState.Asking) in
            onLoop { [self] in begin(peer, operation, payload, within: nanoseconds, asking) }
        }
        return try result.get()
    }

    /// Calls another node with a contiguous payload.
    package func call(
        _ peer: ReplicaID,
        _ operation: UInt8,
        _ payload: ByteSlice,
        within nanoseconds: Int64
    ) async throws(PeerCallError) -> ByteSlice {
        try await call(peer, operation, ByteRope(payload), within: nanoseconds)
    }

    private func begin(
        _ peer: ReplicaID,
        _ operation: UInt8,
        _ payload: ByteRope,
        within nanoseconds: Int64,
        _ asking: CallState.Asking
    ) {
        guard !state.isStopped else { return asking.resume(returning: .failure(.unreachable)) }
        guard state.waitingFor[peer, default: 0] < limits.maxWaiting else {
            return asking.resume(returning: .failure(.overloaded))
        }
        let id = state.nextID
        state.nextID &+= 1
        let timer = loop.schedule(after: max(0, nanoseconds)) { [weak self] in
            self?.end(id, .failure(.timedOut))
        }
        state.waiting[id] = CallState.Waiting(peer: peer, timer: timer, asking: asking)
        state.waitingFor[peer, default: 0] += 1
        let call = PeerCall(id: id, operation: operation, payload: payload)
        transport.send(.call(call), to: peer)
    }

    private func end(_ id: UInt64, _ result: Result<ByteSlice, PeerCallError>) {
        guard let waiting = state.waiting.removeValue(forKey: id) else { return }
        CallState.countDown(&state.waitingFor, waiting.peer)
        waiting.timer.cancel()
        waiting.asking.resume(returning: result)
    }

    private func end(where isMeant: (ReplicaID) -> Bool) {
        // End the calls in their original order, so that runs with the same seed are identical.
        let ids = state.waiting.filter { isMeant($0.value.peer) }.keys
        let first = state.firstID
        for id in ids.sorted(by: { $0 &- first < $1 &- first }) { end(id, .failure(.unreachable)) }
    }

    // MARK: Serving

    /// Starts serving calls from other nodes, which are refused until then.
    ///
    /// - Parameter handler: Called in a task on the loop. A result above the payload limit is not
    ///   sent, so the call times out.
    package func serve(_ handler: @escaping Handler) {
        onLoop { [self] in state.handler = handler }
    }

    /// Fails the pending calls as unreachable, and refuses all later calls.
    package func stop() {
        onLoop { [self] in
            state.isStopped = true
            state.handler = nil
            end { _ in true }
        }
    }

    private func serve(_ call: PeerCall, of peer: ReplicaID) {
        guard let handler = state.handler, state.serving[peer, default: 0] < limits.maxServing
        else { return respond(call, of: peer, nil) }
        state.serving[peer, default: 0] += 1
        Task.immediate(executorPreference: loop) { [self] in
            let payload = await handler(peer, call)
            onLoop { [self] in
                CallState.countDown(&state.serving, peer)
                respond(call, of: peer, payload)
            }
        }
    }

    private func respond(_ call: PeerCall, of peer: ReplicaID, _ payload: ByteSlice?) {
        if let payload, payload.count > limits.maxPayloadBytes { return }
        let response = PeerResponse(
            id: call.id,
            isRefused: payload == nil,
            payload: payload ?? ByteSlice()
        )
        transport.send(.response(response), to: peer)
    }

    // MARK: Events from the dispatcher

    package func received(_ call: PeerCall, from peer: ReplicaID) {
        onLoop { [self] in serve(call, of: peer) }
    }

    package func received(_ response: PeerResponse, from peer: ReplicaID) {
        onLoop { [self] in
            guard state.waiting[response.id]?.peer == peer else { return }
            end(response.id, response.isRefused ? .failure(.refused) : .success(response.payload))
        }
    }

    /// Fails the pending calls to the peer, since they or their responses may be lost.
    package func peerIsUnreachable(_ peer: ReplicaID) {
        onLoop { [self] in end { $0 == peer } }
    }

    private func onLoop(_ body: @escaping @Sendable () -> Void) {
        if loop.isCurrent { body() } else { loop.execute(body) }
    }
}

/// The pending calls and the calls being served.
private final class CallState: @unchecked Sendable {
    // Unchecked: confined to the loop of its owner.
    typealias Asking = UnsafeContinuation<Result<ByteSlice, PeerCallError>, Never>

    struct Waiting {
        let peer: ReplicaID
        let timer: LoopTimer
        let asking: Asking
    }

    let firstID: UInt64
    var nextID: UInt64
    var waiting: [UInt64: Waiting] = [:]
    /// Per peer, the number of calls in `waiting`, and the number of its calls being served.
    var waitingFor: [ReplicaID: Int] = [:]
    var serving: [ReplicaID: Int] = [:]
    var handler: PeerCalls.Handler?
    var isStopped = false

    init(nextID: UInt64) {
        firstID = nextID
        self.nextID = nextID
    }

    static func countDown(_ counts: inout [ReplicaID: Int], _ peer: ReplicaID) {
        guard let count = counts[peer] else {
            preconditionFailure("a call of node \(peer) ends that never began")
        }
        counts[peer] = count > 1 ? count - 1 : nil
    }
}
