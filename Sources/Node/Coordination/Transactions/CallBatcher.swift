import Bytes
import KafkaProtocol
import NodeCore
import Platform
import RaftRuntime

/// Sends requests to other nodes in order, batching several per node call under load.
///
/// A request is sent at once while its node has fewer than ``maxCallsPerNode`` calls in flight. So
/// a partition that cannot commit delays others only under load, and the receiver's limit on
/// concurrent calls is never reached.
actor CallBatcher<Request: PartitionsRequest>: LoopActor {
    static var maxCallsPerNode: Int { 32 }

    private struct Waiting: Sendable {
        let request: Request
        let caller: UnsafeContinuation<[ErrorCode], Never>
    }

    private struct Peer {
        var callsInFlight = 0
        var waiting: ArraySlice<Waiting> = []
    }

    nonisolated let loop: EventLoop
    private let calls: @Sendable () -> (any NodeCalls)?
    private let timeout: Nanoseconds
    private let failure: ErrorCode
    private var peers: [NodeID: Peer] = [:]

    /// A request gets `failure` if its call has no response within `timeout` nanoseconds.
    init(
        loop: EventLoop,
        timeout: Nanoseconds,
        failure: ErrorCode,
        calls: @escaping @Sendable () -> (any NodeCalls)?
    ) {
        self.loop = loop
        self.timeout = timeout
        self.failure = failure
        self.calls = calls
    }

    /// One code per partition of the request.
    func send(_ request: Request, to node: NodeID) async -> [ErrorCode] {
        var errors: [ErrorCode] = []
        while errors.count < request.partitions.count {
            var part = request
            part.partitions = Array(
                request.partitions[errors.count...].prefix(PartitionsCall.maxPartitions)
            )
            errors += await enqueue(part, for: node)
        }
        return errors
    }

    private func enqueue(_ request: Request, for node: NodeID) async -> [ErrorCode] {
        await withUnsafeContinuation { caller in
            peers[node, default: Peer()].waiting.append(Waiting(request: request, caller: caller))
            startCall(to: node)
        }
    }

    private func startCall(to node: NodeID) {
        guard let batch = takeBatch(for: node) else { return }
        Task.immediate(executorPreference: loop) {
            var errors = await self.call(node, batch.map(\.request))[...]
            self.peers[node]?.callsInFlight -= 1
            for waiting in batch {
                let count = waiting.request.partitions.count
                waiting.caller.resume(returning: Array(errors.prefix(count)))
                errors = errors.dropFirst(count)
            }
            // Not from this task: calls that fail at once would nest as deep as the queue is long.
            self.loop.execute { self.onLoop { $0.startCall(to: node) } }
        }
    }

    private func takeBatch(for node: NodeID) -> [Waiting]? {
        guard var peer = peers.removeValue(forKey: node) else { return nil }
        defer { peers[node] = peer }
        guard peer.callsInFlight < Self.maxCallsPerNode else { return nil }
        var batch: [Waiting] = []
        var partitions = 0
        while batch.count < PartitionsCall.maxRequests, partitions < PartitionsCall.maxPartitions,
            let next = peer.waiting.popFirst()
        {
            batch.append(next)
            partitions += next.request.partitions.count
        }
        if peer.waiting.isEmpty { peer.waiting = [] }
        guard !batch.isEmpty else { return nil }
        peer.callsInFlight += 1
        return batch
    }

    private func call(_ node: NodeID, _ requests: [Request]) async -> [ErrorCode] {
        let count = requests.reduce(0) { $0 + $1.partitions.count }
        guard let calls = calls(), calls.livePeers[node] != nil,
            let errors = try? await calls.send(Request.call, requests, to: node, within: timeout),
            errors.count == count
        else { return Array(repeating: failure, count: count) }
        return errors
    }
}
