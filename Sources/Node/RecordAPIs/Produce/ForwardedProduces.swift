import Bytes
import KafkaMessages
import KafkaServer
import NodeCore
import Partitions
import Platform

/// Appends the produces that other nodes forward to this one.
///
/// As on a connection, produces are appended in arrival order, even while they all wait for WAL
/// space. None waits for memory here, because that memory may be held by a request of the calling
/// node, which waits for this one.
package actor ForwardedProduces: LoopActor, NodeCallHandler {
    /// Both messages are a ``ForwardedProduce``; the memory budget counts the request's bytes.
    private static let call = NodeCall(.forwardProduce, request: .rest, response: .rest)

    package nonisolated let loop: EventLoop

    private struct Entry {
        let request: ProduceRequest
        let version: Int16
        let bytes: Int
        let sender: UnsafeContinuation<ProduceResponse, Never>
    }

    private let handler: ProduceHandler
    private let accessControl: AccessControl
    private let gate: ProduceGate
    private let budget: MemoryBudget
    /// The produces that wait for the gate, in order; the first is being admitted.
    private var line = Queue<(entry: Entry, arrival: MonotonicTime)>()

    package init(
        _ handler: ProduceHandler,
        accessControl: AccessControl,
        gate: ProduceGate,
        budget: MemoryBudget,
        on loop: EventLoop
    ) {
        self.handler = handler
        self.accessControl = accessControl
        self.gate = gate
        self.budget = budget
        self.loop = loop
    }

    package nonisolated var routes: [any NodeCallRoute] {
        [Self.call.route { payload, _ in await self.respond(to: payload) }]
    }

    /// `nil` if the request is malformed.
    private func respond(to payload: ByteSlice) async -> ByteSlice? {
        guard let (client, bytes) = try? ForwardedClient.split(payload),
            var request = try? ForwardedProduce.decodeRequest(bytes)
        else { return nil }
        let version = ForwardedProduce.version(of: bytes)
        let refusals = client.map { takeRefused(from: &request, version: version, of: $0) } ?? []
        budget.add(payload.count)
        defer { budget.add(-payload.count) }
        var response = await withUnsafeContinuation {
            submit(Entry(request: request, version: version, bytes: payload.count, sender: $0))
        }
        // The forwarding node matches the topics by position.
        for (index, refusal) in refusals { response.responses.insert(refusal, at: index) }
        // This version has compact strings and every field that a result sets, so none is refused.
        return try? ForwardedProduce.encode(response)
    }

    /// Removes the topics that the client may not write to, and returns their responses.
    private func takeRefused(
        from request: inout ProduceRequest,
        version: Int16,
        of client: ForwardedClient
    ) -> [(index: Int, response: ProduceResponse.TopicProduceResponse)] {
        let access = Access(accessControl.ifActive, forwarded: client, api: .produce)
        guard !access.isUnrestricted else { return [] }
        var refusals: [(index: Int, response: ProduceResponse.TopicProduceResponse)] = []
        let topics = request.topicData
        var single = request
        // The forwarding node gets a response whatever its client's `acks` is.
        single.acks = 1
        request.topicData = []
        for (index, topic) in topics.enumerated() {
            single.topicData = [topic]
            if case .refused(let refusal) = single.authorize(access, version: version) {
                refusals.append((index, refusal.responses[0]))
            } else {
                request.topicData.append(topic)
            }
        }
        return refusals
    }

    private func submit(_ entry: Entry) {
        if line.isEmpty, gate.isOpen { return append(entry, isAdmitted: true) }
        let isFirst = line.isEmpty
        line.append((entry, loop.clock.monotonic))
        if isFirst { Task(executorPreference: loop) { await self.admitLine() } }
    }

    /// An entry leaves the queue in the step that appends it, so no later entry overtakes it.
    private func admitLine() async {
        while let (entry, arrival) = line.first {
            let isAdmitted = await gate.admit(
                bytes: entry.bytes,
                timeoutMs: { entry.request.effectiveTimeoutMs },
                since: arrival,
                from: nil,
                on: loop
            )
            line.popFirst()
            append(entry, isAdmitted: isAdmitted)
        }
    }

    private func append(_ entry: Entry, isAdmitted: Bool) {
        handler.appendForwarded(
            entry.request,
            version: entry.version,
            isAdmitted: isAdmitted,
            on: loop,
            respondingTo: entry.sender
        )
    }
}
