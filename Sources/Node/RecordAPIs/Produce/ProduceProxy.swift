import Bytes
import KafkaMessages
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import RaftRuntime

/// Forwards produces to the nodes that lead their partitions, for clients that cannot reach those
/// nodes.
///
/// | result | when |
/// |---|---|
/// | the leader's own response | the leader responds |
/// | `NOT_LEADER_OR_FOLLOWER` | the leader sends no heartbeats, or refuses the call: nothing was appended |
/// | `MESSAGE_TOO_LARGE` | the produce is too large for a call: nothing was appended |
/// | `REQUEST_TIMED_OUT` | no response came in time, or none can come: it may have been appended |
///
/// The calls and bytes in flight to each node are limited. Further produces wait in order, and
/// their clients send no more than they do without responses. The receiving node appends or refuses
/// a produce, and never forwards it again.
package actor ProduceProxy: LoopActor {
    package struct Limits: Sendable {
        /// Half of the calls that a node serves concurrently for another node.
        var calls = 128
        var bytes = 8 << 20
        /// The size limit of one call, and thus of a forwarded batch.
        var callBytes = 8 << 20
    }

    enum Outcome: Sendable {
        case responded(ProduceResponse)
        case failed(ErrorCode, String)
    }

    /// The extra time to wait beyond the client's timeout, since the leader may be about to report
    /// a timeout itself.
    private static let grace = Nanoseconds.milliseconds(250)

    nonisolated let limits: Limits
    package nonisolated let loop: EventLoop

    private let calls: any NodeCalls
    private let isLive: @Sendable (NodeID) -> Bool
    private let metrics: ProxyMetrics
    private var lanes: [NodeID: Lane] = [:]

    /// Calls are made on `loop`; the closure returns whether a node is sending heartbeats.
    package init(
        loop: EventLoop,
        calls: any NodeCalls,
        metrics: ProxyMetrics,
        limits: Limits = Limits(),
        isLive: @escaping @Sendable (NodeID) -> Bool
    ) {
        self.loop = loop
        self.calls = calls
        self.metrics = metrics
        self.limits = limits
        self.isLive = isLive
    }

    /// Forwards a produce to another node, and waits at most the request's timeout.
    ///
    /// Produces from one loop to one node arrive in order.
    nonisolated func forward(
        _ request: ProduceRequest,
        version: Int16 = ForwardedProduce.version,
        of client: ForwardedClient? = nil,
        to node: NodeID
    ) async -> Outcome {
        let payload: ByteRope
        do {
            payload = try ForwardedProduce.encode(request, version: version, of: client)
        } catch {
            return .failed(.invalidRequest, "\(error)")
        }
        guard payload.count <= limits.callBytes else {
            return .failed(
                .messageTooLarge,
                "\(payload.count) bytes cannot be forwarded to the leader, node \(node); "
                    + "the limit is \(limits.callBytes)"
            )
        }
        let timeout = Nanoseconds.milliseconds(Int64(max(0, request.timeoutMs)))
        let deadline = loop.clock.monotonic + timeout
        return await forward(payload, to: node, until: deadline)
    }

    private func forward(
        _ payload: ByteRope,
        to node: NodeID,
        until deadline: MonotonicTime
    ) async -> Outcome {
        let lane = lanes[node] ?? Lane()
        lanes[node] = lane
        return await withUnsafeContinuation { asking in
            let entry = Lane.Entry(payload, until: deadline, asking)
            lane.waiting.append(entry)
            send(in: lane, to: node)
            guard entry.state == .waiting else { return }
            entry.timer = loop.schedule(in: deadline - loop.clock.monotonic) {
                entry.end(
                    .failed(.requestTimedOut, "timed out in the queue for node \(node), the leader")
                )
            }
        }
    }

    /// Sends waiting produces, as far as the limits allow.
    private func send(in lane: Lane, to node: NodeID) {
        while let entry = lane.takeNext(within: limits) {
            // Calls keep their order because a loop runs jobs in order, and each passes the same
            // awaits until it is sent: add no conditional `await` before that.
            Task.immediate(executorPreference: loop) {
                let outcome = await self.ask(node, entry)
                lane.give(back: entry)
                entry.end(outcome)
                self.send(in: lane, to: node)
            }
        }
    }

    private func ask(_ node: NodeID, _ entry: Lane.Entry) async -> Outcome {
        guard isLive(node) else {
            metrics.failures.increment()
            return .failed(.notLeaderOrFollower, "node \(node), the leader, is unreachable")
        }
        metrics.requests.increment()
        metrics.bytes.increment(by: entry.payload.count)
        let left = max(0, entry.deadline - loop.clock.monotonic)
        do {
            let response = try await calls.call(
                node,
                .forwardProduce,
                entry.payload,
                within: left + Self.grace
            )
            return .responded(try ForwardedProduce.decodeResponse(response))
        } catch let error as PeerCallError {
            metrics.failures.increment()
            return Self.outcome(of: error, node)
        } catch {
            metrics.failures.increment()
            return .failed(.requestTimedOut, "node \(node), the leader, sent a malformed response")
        }
    }

    private static func outcome(of error: PeerCallError, _ node: NodeID) -> Outcome {
        let leader = "node \(node), the leader,"
        return switch error {
        case .timedOut: .failed(.requestTimedOut, "\(leader) did not respond in time")
        case .unreachable: .failed(.requestTimedOut, "the connection to \(leader) broke")
        case .refused: .failed(.notLeaderOrFollower, "\(leader) is not accepting requests")
        case .overloaded: .failed(.notLeaderOrFollower, "\(leader) has too many pending requests")
        case .tooLarge(let bytes, let limit):
            .failed(
                .messageTooLarge,
                "\(bytes) bytes cannot be forwarded to the leader, node \(node); the limit is \(limit)"
            )
        }
    }
}

/// The produces that are in flight to one node, and those that wait.
///
/// Confined to the loop of its owner.
private final class Lane {
    final class Entry {
        enum State {
            case waiting
            case inFlight
            case over
        }

        let payload: ByteRope
        let deadline: MonotonicTime
        /// Fails the entry if it waits for too long.
        var timer: LoopTimer?
        private(set) var state = State.waiting
        private let asking: UnsafeContinuation<ProduceProxy.Outcome, Never>

        init(
            _ payload: ByteRope,
            until deadline: MonotonicTime,
            _ asking: UnsafeContinuation<ProduceProxy.Outcome, Never>
        ) {
            self.payload = payload
            self.deadline = deadline
            self.asking = asking
        }

        func begin() {
            state = .inFlight
            timer.take()?.cancel()
        }

        func end(_ outcome: ProduceProxy.Outcome) {
            precondition(state != .over, "a forwarded produce completes twice")
            state = .over
            asking.resume(returning: outcome)
        }
    }

    var waiting = Queue<Entry>()
    private var calls = 0
    private var bytes = 0

    /// Takes the next entry that fits the limits; a single call is allowed whatever its size.
    func takeNext(within limits: ProduceProxy.Limits) -> Entry? {
        while let next = waiting.first {
            if next.state == .over {
                waiting.popFirst()
                continue
            }
            guard
                calls == 0
                    || (calls < limits.calls && bytes + next.payload.count <= limits.bytes)
            else { return nil }
            waiting.popFirst()
            next.begin()
            calls += 1
            bytes += next.payload.count
            return next
        }
        return nil
    }

    func give(back entry: Entry) {
        calls -= 1
        bytes -= entry.payload.count
        precondition(
            calls > 0 ? bytes >= 0 : calls == 0 && bytes == 0,
            "\(calls) forwarded produces are in flight with \(bytes) bytes"
        )
    }
}

/// The wire format of a forwarded produce and its response: Kafka's message version as i16, then
/// the message.
///
/// A ``ForwardedClient`` may precede the request.
enum ForwardedProduce {
    /// The newest version that release 0.1.0 reads.
    static let version: Int16 = 11
    /// The version for transactions, and so from feature level 2 on; later versions name topics by
    /// id.
    static let newestVersion = ProducedTransaction.implicitAddVersion

    static func encode(
        _ request: ProduceRequest,
        version: Int16 = ForwardedProduce.version,
        of client: ForwardedClient? = nil
    ) throws(EncodingError) -> ByteRope {
        try encode(message: request, version: version, of: client)
    }

    /// The version of a request that ``decodeRequest(_:)`` has accepted.
    static func version(of request: ByteSlice) -> Int16 { request.loadBigEndian(at: 0) }

    static func encode(_ response: ProduceResponse) throws(EncodingError) -> ByteSlice {
        guard let whole = try encode(message: response, version: version).joined() else {
            preconditionFailure("a produce response is a file region")
        }
        return whole
    }

    private static func encode(
        message: some KafkaMessage,
        version: Int16,
        of client: ForwardedClient? = nil
    ) throws(EncodingError) -> ByteRope {
        var writer = ByteWriter(capacity: 256)
        client?.write(to: &writer)
        writer.write(version)
        try message.encode(into: &writer, version: version)
        return writer.finish()
    }

    static func decodeRequest(_ bytes: ByteSlice) throws(MalformedBytes) -> ProduceRequest {
        try decode(bytes)
    }

    static func decodeResponse(_ bytes: ByteSlice) throws(MalformedBytes) -> ProduceResponse {
        try decode(bytes)
    }

    private static func decode<M: KafkaMessage>(_ bytes: ByteSlice) throws(MalformedBytes) -> M {
        var reader = ByteReader(bytes)
        let version: Int16 = try reader.read()
        guard (ProduceHandler.versions.lowerBound...newestVersion).contains(version) else {
            throw .unsupportedVersion(version)
        }
        return try M(from: &reader, version: version)
    }
}

/// The metrics of the produces that a node forwards.
package struct ProxyMetrics: Sendable {
    let requests: Counter
    let bytes: Counter
    let failures: Counter

    package init(in registry: MetricsRegistry) {
        requests = registry.counter(
            "chronik_produce_proxied_requests_total",
            "Parts of produce requests forwarded to the leader."
        )
        bytes = registry.counter(
            "chronik_produce_proxied_bytes_total",
            "Bytes of produce requests forwarded to the leader."
        )
        failures = registry.counter(
            "chronik_produce_proxied_failures_total",
            "Parts of produce requests that could not be forwarded or got no response."
        )
    }
}
