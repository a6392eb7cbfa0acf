import Bytes
import KafkaMessages
import KafkaProtocol
import Platform
import Security
import ServerDefaults
import Synchronization
import TestSupport
import Testing

@testable import KafkaAPIs
@testable import KafkaServer
@testable import NodeCore
@testable import RecordAPIs

/// Holds requests back until a test lets them go.
private final class Gate: Sendable {
    private struct State {
        var waiting: [Int32: UnsafeContinuation<Void, Never>] = [:]
        var open: Set<Int32> = []
        var arrivals: [(count: Int, UnsafeContinuation<Void, Never>)] = []
        var arrived: [Int32] = []
    }
    private let state = Mutex(State())

    var arrived: [Int32] { state.withLock { $0.arrived } }

    func pass(_ number: Int32) async {
        await withUnsafeContinuation { continuation in
            let woken = state.withLock { state in
                state.arrived.append(number)
                var woken = state.arrivals.filter { $0.count <= state.arrived.count }.map(\.1)
                state.arrivals.removeAll { $0.count <= state.arrived.count }
                if state.open.contains(number) {
                    woken.append(continuation)
                } else {
                    state.waiting[number] = continuation
                }
                return woken
            }
            for one in woken { one.resume() }
        }
    }

    func release(_ number: Int32) {
        let waiting = state.withLock { state in
            state.open.insert(number)
            return state.waiting.removeValue(forKey: number)
        }
        waiting?.resume()
    }

    /// Returns once as many requests have come to the gate.
    func arrivals(_ count: Int) async {
        await withUnsafeContinuation { continuation in
            let isThere = state.withLock { state in
                if state.arrived.count >= count { return true }
                state.arrivals.append((count, continuation))
                return false
            }
            if isThere { continuation.resume() }
        }
    }
}

/// Responds with the request's generation, once the gate lets it pass.
private struct GatedCommit: RequestHandler {
    static let versions: ClosedRange<Int16> = 3...5
    let gate: Gate

    func handle(
        _ request: OffsetCommitRequest,
        _ context: RequestContext
    ) async -> OffsetCommitResponse? {
        await gate.pass(request.generationIdOrMemberEpoch)
        var response = OffsetCommitResponse()
        response.throttleTimeMs = request.generationIdOrMemberEpoch
        return response
    }
}

/// Responds once the gate lets the number that is the request's timeout pass.
private struct GatedProduce: RequestHandler {
    static let versions: ClosedRange<Int16> = 3...3
    let gate: Gate

    func handle(_ request: ProduceRequest, _ context: RequestContext) async -> ProduceResponse? {
        await gate.pass(request.timeoutMs)
        return ProduceResponse()
    }
}

/// Responds with the same 4 KiB of metadata as often as the request has partitions.
private struct Multiplier: RequestHandler {
    static let versions: ClosedRange<Int16> = 1...1

    func handle(
        _ request: OffsetFetchRequest,
        _ context: RequestContext
    ) async -> OffsetFetchResponse? {
        var partition = OffsetFetchResponse.OffsetFetchResponsePartition()
        partition.metadata = .init(String(repeating: "m", count: 4_096))
        var topic = OffsetFetchResponse.OffsetFetchResponseTopic()
        let count = request.topics?.first?.partitionIndexes.count ?? 0
        topic.partitions = Array(repeating: partition, count: count)
        var response = OffsetFetchResponse()
        response.topics = [topic]
        return response
    }
}

/// Sends no response.
private struct Silence: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...5
    func handle(
        _ request: LeaveGroupRequest,
        _ context: RequestContext
    ) async -> LeaveGroupResponse? { nil }
}

@Suite(.timeLimit(.minutes(10))) struct ConnectionTests {
    private let gate = Gate()
    private let metrics = MetricsRegistry()
    private let budget = MemoryBudget(limit: 256 << 20)

    /// Runs `body` with a connection to a server of the handlers above.
    private func withClient<T: Sendable>(
        _ change: (inout BrokerSettings) -> Void = { _ in },
        _ body: @escaping @Sendable (TestClient) async throws -> T
    ) async throws -> T {
        var settings = BrokerSettings()
        change(&settings)
        let loops = TestNode.platform.loops
        let router = RequestRouter(
            handlers: [
                AnyRequestHandler(GatedCommit(gate: gate)), AnyRequestHandler(Multiplier()),
                AnyRequestHandler(GatedProduce(gate: gate)), AnyRequestHandler(Silence()),
                AnyRequestHandler(ApiVersionsHandler()),
            ],
            budget: budget,
            metrics: metrics
        )
        let server = SocketServer(
            loops: loops,
            router: router,
            settings: settings,
            log: Logger("test"),
            metrics: metrics
        )
        let address = try await Task(executorPreference: loops[0]) {
            let listener = try loops[0].listen(SocketAddress(host: "127.0.0.1", port: 0))
            let settings = ListenerSettings(address: listener.address)
            await server.start([BoundListener(settings: settings, socket: listener)])
            return listener.address
        }.value
        let result = try await TestClient.with(address, on: loops[1], body)
        await server.stop()
        return result
    }

    private static func commit(_ number: Int32, version: Int16 = 3) throws -> ByteSlice {
        var request = OffsetCommitRequest()
        request.generationIdOrMemberEpoch = number
        return try TestClient.frame(request, version: version, correlationID: number)
    }

    /// The correlation id of a response, and the bytes behind it.
    private static func open(_ frame: ByteSlice?) throws -> (id: Int32, body: ByteSlice) {
        let frame = try unwrap(frame)
        return (frame.loadBigEndian(at: 0), frame.dropFirst(4))
    }

    // MARK: Order

    @Test func `responses leave in the order of their requests, however they are done`()
        async throws
    {
        let gate = gate
        let ids = try await withClient { client in
            for number: Int32 in 1...5 { try await client.send(Self.commit(number)) }
            await gate.arrivals(5)
            for number: Int32 in [3, 5, 2, 4, 1] { gate.release(number) }
            var ids: [Int32] = []
            for _ in 1...5 {
                let (id, body) = try Self.open(try await client.receive())
                expectEqual(body.loadBigEndian(at: 0) as Int32, id)
                ids.append(id)
            }
            return ids
        }
        expectEqual(ids, [1, 2, 3, 4, 5])
        expectEqual(gate.arrived, [1, 2, 3, 4, 5])
    }

    @Test func `produces overlap, and a request of another API waits for all of them`() async throws
    {
        let gate = gate
        try await withClient { client in
            for number: Int32 in [1, 2, 3, 4, 5] {
                var produce = ProduceRequest()
                produce.timeoutMs = number
                let frame = try TestClient.frame(produce, version: 3, correlationID: number)
                try await client.send(number == 4 ? Self.commit(number) : frame)
            }
            await gate.arrivals(3)
            for number: Int32 in 1...5 {
                await gate.arrivals(Int(number))
                expectEqual(gate.arrived, Array(1...max(3, number)))
                gate.release(number)
                let id = try Self.open(try await client.receive()).id
                expectEqual(id, number)
            }
        }
    }

    @Test func `one who sends without a pause leaves the others their turns`() async throws {
        let count: Int32 = 1_200
        let loop = TestNode.platform.loops[0]
        let turns = Mutex(0)
        let clock = Task(executorPreference: loop) {
            while !Task.isCancelled {
                await loop.sleep(nanoseconds: 0)
                turns.withLock { $0 += 1 }
            }
        }
        defer { clock.cancel() }
        let taken = try await withClient { client in
            var requests = ByteRope()
            for number in 1...count {
                let frame = try TestClient.frame(
                    ApiVersionsRequest(),
                    version: 0,
                    correlationID: number
                )
                var prefix = ByteWriter(capacity: 4)
                prefix.write(Int32(frame.count))
                requests.append(prefix.finish())
                requests.append(frame)
            }
            let before = turns.withLock { $0 }
            try await client.socket.write(requests)
            for _ in 1...count { _ = try await client.receive() }
            return turns.withLock { $0 } - before
        }
        // The last turn may come after the last response.
        #expect(taken >= Int(count) / 16 - 1)
    }

    @Test func `a request without a response does not hold up the next`() async throws {
        let gate = gate
        gate.release(2)
        let id = try await withClient { client in
            let unresponsive = try TestClient.frame(
                LeaveGroupRequest(),
                version: 0,
                correlationID: 1
            )
            try await client.send(unresponsive)
            try await client.send(Self.commit(2))
            return try Self.open(try await client.receive()).id
        }
        expectEqual(id, 2)
    }

    @Test func `only so many requests are in progress, and none is lost`() async throws {
        let gate = gate
        try await withClient {
            $0.connection.options.maxInFlightRequests = 3
        } _: { client in
            for number: Int32 in 1...20 { try await client.send(Self.commit(number)) }
            await gate.arrivals(3)
            expectEqual(gate.arrived, [1, 2, 3])
            for number: Int32 in 1...20 {
                gate.release(number)
                let id = try Self.open(try await client.receive()).id
                expectEqual(id, number)
                #expect(gate.arrived.count <= Int(number) + 3)
            }
        }
    }

    @Test func `requests that came before the peer's end get their responses`() async throws {
        let gate = gate
        for number: Int32 in 1...3 { gate.release(number) }
        let ids = try await withClient { client in
            for number: Int32 in 1...3 { try await client.send(Self.commit(number)) }
            // A frame that is none: the connection ends behind what came before it.
            try await client.socket.write(ByteRope(ByteSlice([0xff, 0xff, 0xff, 0xff])))
            var ids: [Int32] = []
            while let frame = try await client.receive() { ids.append(try Self.open(frame).id) }
            return ids
        }
        expectEqual(ids, [1, 2, 3])
    }

    // MARK: Versions

    @Test(arguments: [2, 6, 99, -1, Int16.max, Int16.min])
    func `a version that cannot be served ends the connection, in its place`(
        _ version: Int16
    ) async throws {
        let gate = gate
        try await withClient { client in
            try await client.send(Self.commit(1))
            var writer = ByteWriter(capacity: 16)
            writer.write(APIKey.offsetCommit.rawValue)
            writer.write(version)
            writer.write(Int32(77))
            writer.write(Int16(-1))
            try await client.send(writer.finishContiguous())
            await gate.arrivals(1)
            gate.release(1)
            let first = try Self.open(try await client.receive())
            let second = try await client.receive()
            expectEqual(first.id, 1)
            expectNil(second)
        }
    }

    // MARK: Limits

    /// The length of the response to an OffsetFetch of so many partitions; `nil` if it is refused.
    private func responseBytes(partitions: Int, padding: Int = 0) async throws -> Int? {
        var topic = OffsetFetchRequest.OffsetFetchRequestTopic()
        topic.partitionIndexes = Array(repeating: 0, count: partitions)
        var request = OffsetFetchRequest()
        request.topics = [topic]
        var rope = ByteRope(try TestClient.frame(request, version: 1, correlationID: 1))
        rope.append(ByteSlice([UInt8](repeating: 0, count: padding)))
        let frame = try unwrap(rope.joined())
        return try await withClient { client in
            try await client.send(frame)
            return try await client.receive()?.count
        }
    }

    @Test func `a response past the limit ends the connection, whichever handler made it`()
        async throws
    {
        expectEqual(budget.messages.maxResponseBytes, 32 << 20)
        try await expectEqual(responseBytes(partitions: 8_000), 14 + 8_000 * 4_112)
        try await expectNil(responseBytes(partitions: 8_200))
        try await expectNil(responseBytes(partitions: 130_000))
    }

    @Test func `a request past the limit ends the connection`() async throws {
        let limit = budget.messages.maxRequestBytes
        try await expectEqual(responseBytes(partitions: 1, padding: limit - 100), 14 + 4_112)
        try await expectNil(responseBytes(partitions: 1, padding: limit))
    }

    @Test func `while responses overdraw their memory, only small ones are sent`() async throws {
        budget.addResponses(96 << 20)
        try await expectEqual(responseBytes(partitions: 15), 14 + 15 * 4_112)
        try await expectNil(responseBytes(partitions: 16))
        budget.addResponses(-1 << 20)
        try await expectEqual(responseBytes(partitions: 16), 14 + 16 * 4_112)
    }

    @Test func `a request in progress counts by its list elements`() async throws {
        let (gate, budget) = (gate, budget)
        var topic = OffsetCommitRequest.OffsetCommitRequestTopic()
        topic.partitions = Array(repeating: .init(), count: 999)
        var request = OffsetCommitRequest()
        request.generationIdOrMemberEpoch = 1
        request.topics = [topic]
        let frame = try TestClient.frame(request, version: 3, correlationID: 1)
        let next = try Self.commit(2)
        try await withClient { client in
            try await client.send(frame)
            try await client.send(next)
            await gate.arrivals(2)
            expectEqual(budget.heldBytes, frame.count + next.count + 1_000 * 512)
            for number: Int32 in 1...2 { gate.release(number) }
            for _ in 1...2 { _ = try await client.receive() }
            expectEqual(budget.heldBytes, 0)
        }
    }

    // MARK: Bad input

    @Test func `what cannot be read ends the connection`() async throws {
        let cut = try Self.commit(1)
        let frames: [ByteSlice] = [
            ByteSlice([0x7f, 0xff, 0, 0, 0, 0, 0, 1]),
            ByteSlice([0xff, 0xff, 0, 0, 0, 0, 0, 1]),
            cut.prefix(cut.count - 1),
        ]
        for frame in frames {
            let response = try await withClient { client in
                try await client.send(frame)
                return try await client.receive()
            }
            expectNil(response)
        }
        #expect(gate.arrived.isEmpty)
    }

    @Test func `more connections than there may be are closed`() async throws {
        let response = try await withClient {
            $0.options.maxConnections = 0
        } _: { client in
            try? await client.send(Self.commit(1))
            return try? await client.receive()
        }
        expectTrue(response == .some(nil) || response == nil)
        #expect(gate.arrived.isEmpty)
    }
}
