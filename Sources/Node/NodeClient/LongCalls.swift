import Bytes
import ControlPlane
import KafkaProtocol
import NodeCore
import Partitions
import Platform

/// Serves the long calls of one ``LongService``.
package protocol LongCallHandler: AnyObject, Sendable {
    /// Whether the caller may report later that it could not pass a response on.
    var isCancellableAfterResponse: Bool { get }

    /// `cancellation` also fires after the return, if the response does not reach the caller.
    func respond(to payload: ByteSlice, _ cancellation: Cancellation) async -> ByteRope
}

/// Calls to other nodes that may wait for long, and may be large.
///
/// A node serves only a few hundred calls of a peer at a time, and the cluster needs those. So a
/// request is a call that is confirmed at once, and its response is a call in the other direction.
package final class LongCalls: NodeCallHandler, @unchecked Sendable {
    // Unchecked: confined to the first event loop.
    /// Why a call has no response; unless it was not sent, it may have taken effect.
    package enum Failure: Error {
        case notSent, lost, timedOut, cancelled
    }

    private struct Key: Hashable {
        let node: NodeID
        let id: UInt64
    }

    private final class Call: @unchecked Sendable {
        // Unchecked: confined to the first event loop.
        let deadline: MonotonicTime
        /// The other node's, when the call began.
        let incarnation: UInt64?
        let cancellation = Cancellation()
        var received = ByteRope()
        var result: Result<ByteSlice, Failure>?

        init(deadline: MonotonicTime, incarnation: UInt64?) {
            (self.deadline, self.incarnation) = (deadline, incarnation)
        }

        func continues(with part: LongCallPart, on loop: EventLoop) -> Bool {
            loop.preconditionInEventLoop()
            return Int(part.offset) == received.count && received.count < LongCalls.maxPayloadBytes
        }
    }

    private struct WeakHandler {
        weak var handler: (any LongCallHandler)?
    }

    static let call = NodeCall(.longCall, request: LongCallPart.layout, response: Bool.layout)
    /// Small enough to hold up Raft's messages only briefly.
    private static let partBytes = 1 << 20
    private static let maxPayloadBytes = 128 << 20
    private static let maxServed = 65_536
    private static let maxPartsInFlight = 128
    private static let partTimeout = Nanoseconds.seconds(5)
    private static let longestTimeout = Nanoseconds.seconds(300)
    private static let checkInterval = Nanoseconds.milliseconds(100)

    private let cluster: ClusterState
    private let platform: any HostPlatform
    /// Random, so that a response to an earlier process matches no call.
    private lazy var lastID: UInt64 = {
        var generator = platform.makeGenerator()
        return generator.next()
    }()
    private var handlers: [LongService: WeakHandler] = [:]
    private var made: [Key: Call] = [:]
    private var served: [Key: Call] = [:]
    private var responded = IdleCache<Key, Cancellation>(limit: 8_192, lifetime: .seconds(90))
    private var senders: [NodeID: Turns] = [:]
    private var isChecking = false

    init(_ cluster: ClusterState, on platform: any HostPlatform) {
        (self.cluster, self.platform) = (cluster, platform)
    }

    package var routes: [any NodeCallRoute] { [Self.call.route { self.receive($0, from: $1) }] }

    /// Call it before the routes are registered.
    package func register(_ handler: any LongCallHandler, for service: LongService) {
        handlers[service] = WeakHandler(handler: handler)
    }

    /// A number that no other call or connection of this node has.
    func nextID() -> UInt64 {
        lastID &+= 1
        return lastID
    }

    /// Needs feature level 6; the response comes with the call's id, for ``cancel(_:at:)``.
    package func call(
        _ service: LongService,
        _ payload: ByteRope,
        at node: NodeID,
        within timeout: Nanoseconds,
        _ cancellation: Cancellation
    ) async throws(Failure) -> (id: UInt64, response: ByteSlice) {
        cluster.loop.preconditionInEventLoop()
        guard cluster.isLive(node), !cancellation.isCancelled else { throw .notSent }
        let (key, done) = (Key(node: node, id: nextID()), Signal())
        let call = begin(with: node, timeout: timeout)
        made[key] = call
        call.cancellation.onCancel { done.fire() }
        let watch = cancellation.onCancel { self.end(key, .failure(.cancelled)) }
        defer { cancellation.forget(watch) }
        if !(await send(payload, .request(service: service.rawValue, timeout: timeout), key)) {
            end(key, .failure(.lost))
        }
        await done.wait()
        if case .success(let response) = call.result { return (key.id, response) }
        cancel(key.id, at: node)
        return (key.id, try (call.result ?? .failure(.lost)).get())
    }

    /// Notifies the handler of a call, also one that has responded, that its response is of no use.
    package func cancel(_ id: UInt64, at node: NodeID) {
        Task(executorPreference: cluster.loop) { [self] in
            _ = await send(ByteRope(), .cancellation, Key(node: node, id: id))
        }
    }

    private func end(_ key: Key, _ result: Result<ByteSlice, Failure>) {
        guard let call = made.removeValue(forKey: key) else { return }
        call.result = result
        call.cancellation.cancel()
    }

    /// False unless the other node has taken every part.
    private func send(_ payload: ByteRope, _ kind: LongCallPart.Kind, _ key: Key) async -> Bool {
        guard let network = cluster.network,
            var rest = payload.isEmpty ? ByteSlice() : payload.joined()
        else { return false }
        let (queue, budget) = (
            senders[key.node] ?? Turns(Self.maxPartsInFlight), cluster.memory.budget
        )
        senders[key.node] = queue
        budget.addResponses(payload.count)
        await queue.enter()
        defer {
            queue.leave()
            budget.addResponses(-payload.count)
        }
        repeat {
            let (bytes, offset) = (
                rest.prefix(Self.partBytes), UInt32(clamping: payload.count - rest.count)
            )
            rest = rest.dropFirst(bytes.count)
            let part = LongCallPart(
                id: key.id,
                kind: kind,
                offset: offset,
                isLast: rest.isEmpty,
                bytes: bytes
            )
            guard cluster.isLive(key.node),
                (try? await network.send(Self.call, part, to: key.node, within: Self.partTimeout))
                    == true
            else { return false }
        } while !rest.isEmpty
        return true
    }

    /// False if nobody here wants the part.
    private func receive(_ part: LongCallPart, from node: NodeID) -> Bool {
        let key = Key(node: node, id: part.id)
        switch part.kind {
        case .cancellation:
            let call = served.removeValue(forKey: key)
            call?.result = .failure(.cancelled)
            (call?.cancellation ?? responded.remove(key))?.cancel()
        case .response:
            guard let call = made[key], call.continues(with: part, on: cluster.loop) else {
                return false
            }
            call.received.append(part.bytes)
            if part.isLast { end(key, .success(call.received.joined() ?? ByteSlice())) }
        case .request(let service, let timeout):
            guard let handler = LongService(rawValue: service).flatMap({ handlers[$0]?.handler }),
                served[key] != nil || served.count < Self.maxServed
            else { return false }
            let call = served[key] ?? begin(with: node, timeout: timeout)
            guard call.continues(with: part, on: cluster.loop) else { return false }
            served[key] = call
            // A slice would keep the transport's whole buffer for as long as the call waits.
            call.received.append(part.bytes.count < 4_096 ? part.bytes.copied() : part.bytes)
            if part.isLast { serve(key, by: handler) }
        }
        return true
    }

    private func serve(_ key: Key, by handler: any LongCallHandler) {
        guard let call = served[key] else { return }
        let payload = exchange(&call.received, with: ByteRope()).joined() ?? ByteSlice()
        Task(executorPreference: cluster.loop) { [self] in
            let response = await handler.respond(to: payload, call.cancellation)
            served[key] = nil
            // A caller that only this node has taken for dead still waits.
            guard call.result == nil else { return }
            if handler.isCancellableAfterResponse {
                _ = responded.value(of: key, at: cluster.loop.clock.monotonic) { call.cancellation }
            }
            if !(await send(response, .response, key)) { call.cancellation.cancel() }
        }
    }

    // MARK: Deadlines

    private func begin(with node: NodeID, timeout: Nanoseconds) -> Call {
        if !isChecking { scheduleCheck() }
        return Call(
            deadline: cluster.loop.clock.monotonic + min(max(0, timeout), Self.longestTimeout),
            incarnation: cluster.network?.livePeers[node]
        )
    }

    private func scheduleCheck() {
        isChecking = true
        _ = cluster.loop.schedule(in: Self.checkInterval) { [weak self] in self?.check() }
    }

    /// Ends the calls whose time is over, or whose other node has stopped or restarted.
    private func check() {
        let (now, live) = (cluster.loop.clock.monotonic, cluster.network?.livePeers ?? [:])
        // In a fixed order, which the simulator needs.
        func overdue(in calls: [Key: Call]) -> [(key: Key, value: Call)] {
            calls.filter { $1.deadline <= now || live[$0.node] != $1.incarnation }
                .sorted { ($0.key.node, $0.key.id) < ($1.key.node, $1.key.id) }
        }
        for (key, call) in overdue(in: made) {
            end(key, .failure(call.deadline <= now ? .timedOut : .lost))
        }
        for (key, call) in overdue(in: served) {
            served[key] = nil
            call.cancellation.cancel()
        }
        if made.isEmpty, served.isEmpty { isChecking = false } else { scheduleCheck() }
    }
}
