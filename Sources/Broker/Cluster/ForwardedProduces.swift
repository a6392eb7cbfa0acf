import Bytes
import KafkaMessages
import KafkaProtocol
import Platform

/// Appends what other nodes pass on to this one.
///
/// As on a connection, what came first is appended first, also while the write-ahead log has no room
/// and everybody waits. For memory nobody waits here: what would free it may be a request of the node
/// that asks, which waits for this one.
actor ForwardedProduces: LoopActor {
    nonisolated let loop: EventLoop

    private let handler: ProduceHandler
    private let gate: ProduceGate
    private let budget: MemoryBudget
    /// Those who wait to be first in line, in their order.
    private var line: [UnsafeContinuation<Void, Never>] = []
    /// With the one who is.
    private var inLine = 0

    init(_ broker: BrokerServices, gate: ProduceGate, budget: MemoryBudget, on loop: EventLoop) {
        handler = ProduceHandler(broker: broker)
        self.gate = gate
        self.budget = budget
        self.loop = loop
    }

    /// The answer to a ``ForwardedProduce``; `nil` if it is none.
    func serve(_ payload: ByteSlice) async -> ByteSlice? {
        guard let request = try? ForwardedProduce.decodeRequest(payload) else { return nil }
        budget.add(payload.count)
        defer { budget.add(-payload.count) }
        var isAdmitted = true
        if inLine > 0 || !gate.isOpen { isAdmitted = await admit(request, bytes: payload.count) }
        let response = await handler.appendForwarded(
            request,
            version: ForwardedProduce.version(of: payload),
            isAdmitted: isAdmitted,
            on: loop
        )
        return try? ForwardedProduce.encode(response)
    }

    /// Nobody who comes later gets ahead, as nothing is waited for between the return and the append.
    private func admit(_ request: ProduceRequest, bytes: Int) async -> Bool {
        let arrival = loop.clock.monotonicNanoseconds
        inLine += 1
        if inLine > 1 { await withUnsafeContinuation { line.append($0) } }
        let isAdmitted = await gate.admit(
            bytes: bytes,
            timeoutMs: { request.effectiveTimeoutMs },
            since: arrival,
            from: nil,
            on: loop
        )
        inLine -= 1
        if !line.isEmpty { line.removeFirst().resume() }
        return isAdmitted
    }
}
