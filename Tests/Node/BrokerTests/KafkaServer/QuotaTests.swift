import Bytes
import ClusterMetadata
import Foundation
import KafkaMessages
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing
import WriteAheadLog

@testable import Broker
@testable import KafkaAPIs
@testable import KafkaServer
@testable import NodeCore
@testable import Partitions

/// Clients against their quotas, in simulated time.
struct QuotaTests {
    private static let rate = 20_000.0
    private static let seconds: Int64 = 20
    private static let value = ByteSlice([UInt8](repeating: 7, count: 2_000))
    private static let greedy = QuotaEntity(clientID: .named("greedy"))

    enum Habit: CaseIterable, Sendable {
        case oneAtATime, pipelined, withoutAcks, manyConnections, reconnecting
        case reconnectingWithoutAcks, oldVersion

        var connections: Int { self == .manyConnections ? 8 : 1 }
        var reconnects: Bool { self == .reconnecting || self == .reconnectingWithoutAcks }
        var hasAcks: Bool { self != .withoutAcks && self != .reconnectingWithoutAcks }
    }

    // MARK: The rates

    @Test(arguments: Habit.allCases)
    func `a producer is held to its quota and its neighbour is not slowed`(habit: Habit) throws {
        let rig = try QuotaRig()
        try rig.set(.producerByteRate, Self.rate, of: Self.greedy)
        var request = ProduceRequest(Self.value, to: "t", 0)
        request.acks = habit.hasAcks ? -1 : 0
        let version: Int16 = habit == .oldVersion ? 3 : 9
        try rig.run(for: Self.seconds, habit, beside: ProduceRequest(Self.value, to: "t", 1)) {
            [request] client in
            let count = habit == .pipelined ? 10 : 1
            for _ in 0..<count { try await client.post(request, version: version, as: "greedy") }
            // Three times the quota; nothing else paces it.
            guard habit.hasAcks else { return await rig.loop.sleep(nanoseconds: .milliseconds(33)) }
            for _ in 0..<count {
                _ = try await client.response(to: ProduceRequest.self, version: version)
            }
        }
        expectHeld(try rig.records() * Self.value.count, to: Self.rate)
    }

    @Test(arguments: [Habit.oneAtATime, .reconnecting, .oldVersion])
    func `a consumer is held to its quota and its neighbour is not slowed`(habit: Habit) throws {
        let rig = try QuotaRig()
        for _ in 0..<30 { _ = try rig.call(ProduceRequest(Self.value, to: "t", 0), as: "other") }
        try rig.set(.consumerByteRate, Self.rate, of: Self.greedy)
        let request = FetchRequest("t", 0, from: 0)
        let version: Int16 = habit == .oldVersion ? 4 : 11
        try rig.run(for: Self.seconds, habit, beside: request) { client in
            let response = try await client.call(request, version: version, as: "greedy")
            rig.total += response.sizes.reduce(0, +)
            guard response.partitions.isEmpty else { return }
            #expect(response.throttleTimeMs > 0)
            await rig.loop.sleep(nanoseconds: .milliseconds(100))
        }
        expectHeld(rig.total, to: Self.rate)
    }

    @Test(arguments: [Habit.oneAtATime, .manyConnections, .reconnecting])
    func `requests are held to their share of time and the neighbour is not slowed`(
        habit: Habit
    ) throws {
        let rig = try QuotaRig()
        try rig.set(.requestPercentage, 0.04, of: Self.greedy)
        try rig.run(for: Self.seconds, habit, beside: MetadataRequest()) { client in
            _ = try await client.call(MetadataRequest(), version: 9, as: "greedy")
            rig.total += 1
        }
        // 400 µs per second, at 20 µs each.
        expectHeld(rig.total, to: 20)
    }

    @Test func `a user's client ids share its quota`() throws {
        let rig = try QuotaRig()
        try rig.set(.producerByteRate, Self.rate, of: QuotaEntity(user: .named("ANONYMOUS")))
        try rig.run(for: Self.seconds, .manyConnections) { client in
            rig.total += 1
            let request = ProduceRequest(Self.value, to: "t", 0)
            _ = try await client.call(request, version: 9, as: "id-\(rig.total)")
        }
        expectHeld(try rig.records() * Self.value.count, to: Self.rate)
    }

    private func expectHeld(
        _ total: Int,
        to rate: Double,
        at location: SourceLocation = #_sourceLocation
    ) {
        let share = Double(total) / Double(Self.seconds) / rate
        #expect((0.85...1.15).contains(share), "\(share) of its quota", sourceLocation: location)
    }

    // MARK: Single requests

    @Test func `a default gives each client id its own quota, the empty one too`() throws {
        let rig = try QuotaRig()
        try rig.set(.producerByteRate, 1_000, of: QuotaEntity(clientID: .default))
        for id in ["a", "b", ""] {
            let response = try rig.call(ProduceRequest(Self.value, to: "t", 0), as: id)
            #expect((1_000...1_200).contains(response.throttleTimeMs), "\(id)")
        }
        let text = try unwrap(rig.machine.node).metrics.prometheusText()
        expectContains(
            text,
            "chronik_quota_throttle_seconds_count{quota=\"producer_byte_rate\"} 3\n"
        )
    }

    // Scenario 52, KAFKA-9677.
    @Test func `a quota smaller than one batch still progresses`() throws {
        let rig = try QuotaRig()
        try rig.set(.producerByteRate, 1_000, of: Self.greedy)
        try rig.set(.consumerByteRate, 1_000, of: Self.greedy)
        let sizes = try rig.withClient { client in
            var sizes: [Int] = []
            for offset: Int64 in 0..<3 {
                let produce = ProduceRequest(Self.value, to: "t", 0)
                _ = try await client.call(produce, version: 9, as: "greedy")
                var fetch = FetchRequest("t", 0, from: offset)
                (fetch.minBytes, fetch.maxWaitMs) = (1 << 20, 100_000)
                sizes += try await client.call(fetch, version: 11, as: "greedy").sizes
            }
            return sizes
        }
        expectTrue(sizes.count == 3)
        expectTrue(sizes.allSatisfy { $0 > Self.value.count })
    }

    @Test(arguments: [nil, 1e6])
    func `a changed quota frees a connection that already waits`(quota: Double?) throws {
        let rig = try QuotaRig()
        try rig.set(.producerByteRate, 1, of: Self.greedy)
        let request = ProduceRequest(Self.value, to: "t", 0)
        try rig.run(for: 3, .oneAtATime) { client in
            let response = try await client.call(request, version: 9, as: "greedy")
            rig.total = max(rig.total, Int(response.throttleTimeMs))
        }
        try expectEqual(rig.records(), 1)
        #expect(rig.total > 2_000_000)
        try expectEqual(rig.throttledConnections(), 1)
        try rig.set(.producerByteRate, quota, of: Self.greedy)
        _ = rig.cluster.simulation.run(for: .milliseconds(1_200))
        try expectEqual(rig.records(), 2)
        try expectEqual(rig.throttledConnections(), 0)
    }

    @Test func `a new connection far over its quota is closed, and its batch is not stored`() throws
    {
        let rig = try QuotaRig()
        try rig.set(.producerByteRate, 10, of: Self.greedy)
        let request = ProduceRequest(Self.value, to: "t", 0)
        _ = try rig.call(request, as: "greedy")
        let isCompleted = try rig.withClient { client in
            try await client.post(request, version: 9, as: "greedy")
            return (try? await client.receive()) != nil
        }
        expectTrue(!isCompleted)
        try expectEqual(rig.records(), 1)
    }

    @Test func `a request that waits for its quota gives way when memory is exhausted`() throws {
        let rig = try QuotaRig()
        try rig.set(.producerByteRate, 250, of: Self.greedy)
        let request = ProduceRequest(Self.value, to: "t", 0)
        _ = try rig.call(request, as: "greedy")
        let budget = try unwrap(rig.machine.node).admin.shards[0].memory.budget
        let isCompleted = try rig.withClient { client in
            try await client.post(request, version: 9, as: "greedy")
            await rig.loop.sleep(nanoseconds: .milliseconds(500))
            budget.add(1 << 30)
            defer { budget.add(-(1 << 30)) }
            return (try? await client.receive()) != nil
        }
        expectTrue(!isCompleted)
        try expectEqual(rig.records(), 1)
    }

    @Test func `a node stops while a connection is throttled`() throws {
        let rig = try QuotaRig()
        try rig.set(.producerByteRate, 1, of: Self.greedy)
        _ = try rig.call(ProduceRequest(Self.value, to: "t", 0), as: "greedy")
        try expectEqual(rig.throttledConnections(), 1)
        let metrics = try unwrap(rig.machine.node).metrics
        _ = try rig.machine.stop()
        expectContains(metrics.prometheusText(), "chronik_quota_throttled_connections 0\n")
    }

    @Test func `a proxied produce counts where it enters`() throws {
        let rig = try QuotaRig(nodes: 3)
        try rig.cluster.createTopic("far", on: [[2]])
        try rig.set(.producerByteRate, 1_000, of: Self.greedy)
        let request = ProduceRequest(Self.value, to: "far", 0)
        // At the leader the client still has all its credit.
        for node: NodeID in [1, 2] {
            let response = try rig.call(request, as: "greedy", on: node)
            expectEqual(response.responses.first?.partitionResponses.first?.errorCode, 0)
            #expect((900...1_200).contains(response.throttleTimeMs), "node \(node)")
        }
    }

    @Test func `every response with a throttle time can be given one`() throws {
        var checked = 0
        for (api, _) in SupportedAPIs.versions {
            let name = "\(api)".prefix(1).uppercased() + "\(api)".dropFirst() + "Response"
            let module = api == .produce || api == .fetch ? "RecordMessages" : "KafkaMessages"
            let source = try generatedSource(of: name, in: module)
            guard source.contains("\n    package var throttleTimeMs") else { continue }
            let type = _typeByName("\(module.count)\(module)\(name.count)\(name)V")
            #expect(type is any ThrottledResponse.Type, "\(name)")
            checked += 1
        }
        #expect(checked > 40)
    }

    private func generatedSource(of name: String, in module: String) throws -> String {
        let root = #filePath.split(separator: "/").dropLast(5).joined(separator: "/")
        let path = "/\(root)/Sources/Kafka/\(module)/Generated/\(name).swift"
        return try String(contentsOfFile: path, encoding: .utf8)
    }
}

/// A cluster with the topic `t`, and clients that choose their ids.
private final class QuotaRig: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    let cluster: NodeCluster
    /// For a load to count in.
    var total = 0
    private var isRunning = false

    init(nodes: Int = 1) throws {
        cluster = try NodeCluster(nodes, seed: 1, proxiesProduces: nodes > 1) {
            $0.wal.totalBytes = 16 << 20
        }
        try cluster.createTopic("t", on: [[1], [1]])
    }

    var machine: Machine { cluster.machine(1) }
    var loop: EventLoop { cluster.clients.loops[0] }

    func set(_ key: QuotaKey, _ value: Double?, of entity: QuotaEntity) throws {
        try cluster.alterSecurity([.quota(entity, key, value)])
        try cluster.eventually("the quota is known") {
            cluster.up.allSatisfy { $0.image.quotas[entity]?[key] == value }
        }
    }

    func withClient<T: Sendable>(
        on node: NodeID = 1,
        _ body: @escaping @Sendable (TestClient) async throws -> T
    ) throws -> T {
        let address = cluster.machine(node).address
        return try cluster.perform { try await TestClient.with(address, on: $0, body) }
    }

    func call<R: KafkaRequest>(
        _ request: R,
        as id: String,
        on node: NodeID = 1
    ) throws -> R.Response {
        try withClient(on: node) { try await $0.call(request, version: 9, as: id) }
    }

    /// How many records the first partition has.
    func records() throws -> Int {
        var request = FetchRequest("t", 0, from: 0)
        request.maxBytes = 1
        return Int(try unwrap(call(request, as: "other").partitions.first).highWatermark)
    }

    func throttledConnections() throws -> Int64 {
        try unwrap(machine.node).metrics.gauge("chronik_quota_throttled_connections", "").current
    }

    /// Repeats `step` for so many seconds, and checks halfway that another client is as fast as before.
    func run<R: KafkaRequest>(
        for seconds: Int64,
        _ habit: QuotaTests.Habit,
        beside request: R,
        _ step: @escaping @Sendable (TestClient) async throws -> Void
    ) throws where R.Response: ThrottledResponse {
        let alone = try time(request)
        let end = cluster.simulation.clock.monotonicNanoseconds + .seconds(seconds)
        start(habit, step)
        _ = cluster.simulation.run(for: .seconds(seconds) / 2)
        let beside = try time(request)
        #expect(beside.median < alone.median * 3 / 2, "\(beside) against \(alone) alone")
        // Held to the other's quota, it would take longer than this.
        #expect(beside.total < .seconds(1) / 2, "\(beside) against \(alone) alone")
        _ = cluster.simulation.run(for: end - cluster.simulation.clock.monotonicNanoseconds)
        isRunning = false
    }

    func run(
        for seconds: Int64,
        _ habit: QuotaTests.Habit,
        _ step: @escaping @Sendable (TestClient) async throws -> Void
    ) throws {
        start(habit, step)
        _ = cluster.simulation.run(for: .seconds(seconds))
        isRunning = false
    }

    private func start(
        _ habit: QuotaTests.Habit,
        _ step: @escaping @Sendable (TestClient) async throws -> Void
    ) {
        isRunning = true
        for _ in 0..<habit.connections {
            Task(executorPreference: loop) { [self] in
                do {
                    while isRunning {
                        let client = try await TestClient.open(machine.address, on: loop)
                        defer { client.socket.close() }
                        repeat { try await step(client) } while isRunning && !habit.reconnects
                    }
                } catch {
                    if isRunning { Issue.record(error) }
                }
            }
        }
    }

    /// The nanoseconds that a client without a quota takes for 101 requests.
    ///
    /// The simulator stalls one wake-up in a hundred for up to 20 ms, so only medians compare.
    private func time<R: KafkaRequest>(_ request: R) throws -> (median: Int64, total: Int64)
    where R.Response: ThrottledResponse {
        try withClient { [loop] client in
            var times: [Int64] = []
            for _ in 0..<101 {
                let start = loop.clock.monotonicNanoseconds
                let response = try await client.call(request, version: 9, as: "neighbour")
                expectEqual(response.throttleTimeMs, 0)
                times.append(loop.clock.monotonicNanoseconds - start)
            }
            return (times.sorted()[times.count / 2], times.reduce(0, +))
        }
    }
}

extension TestClient {
    fileprivate func post<R: KafkaRequest>(_ request: R, version: Int16, as id: String) async throws
    {
        var header = RequestHeader()
        header.requestApiKey = R.apiKey.rawValue
        header.requestApiVersion = version
        header.clientId = id
        var writer = ByteWriter(capacity: 1_024)
        try header.encode(into: &writer, version: R.apiKey.requestHeaderVersion(for: version))
        try request.encode(into: &writer, version: version)
        try await send(writer.finishContiguous())
    }

    fileprivate func call<R: KafkaRequest>(
        _ request: R,
        version: Int16,
        as id: String
    ) async throws -> R.Response {
        try await post(request, version: version, as: id)
        guard let frame = try await receive() else { throw NetworkError.closed }
        var reader = ByteReader(frame)
        _ = try ResponseHeader(from: &reader, version: R.apiKey.responseHeaderVersion(for: version))
        return try R.Response(from: &reader, version: version)
    }
}
