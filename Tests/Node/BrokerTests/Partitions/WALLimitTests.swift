import Bytes
import KafkaMessages
import KafkaProtocol
import Platform
import ServerDefaults
import Simulator
import TestSupport
import Testing
import WriteAheadLog

@testable import Broker
@testable import NodeCore
@testable import Partitions

/// Produces to a standalone node whose segments are written more slowly than its WAL.
struct WALLimitTests {
    private struct Response: Sendable {
        let error: Int16
        let offset: Int64
        let nanoseconds: Int64
    }

    /// By default the WAL has three files, so that one more takes it from free space to far past
    /// its limit.
    private func node(
        seed: UInt64,
        partitions: Int = 1,
        fileBytes: Int = 256 << 10,
        totalBytes: Int = 768 << 10
    ) throws -> NodeCluster {
        let cluster = try NodeCluster(1, seed: seed) {
            $0.cluster = nil
            $0.broker.options.memoryBytes = 128 << 20
            $0.wal = WALConfiguration(
                directory: "/data/wal",
                fileBytes: fileBytes,
                totalBytes: totalBytes
            )
        }
        try cluster.makeTopics(["t"], on: Array(repeating: [1], count: partitions))
        _ = cluster.simulation.run(for: .seconds(1))
        return cluster
    }

    private func holdSegments(of cluster: NodeCluster, for nanoseconds: Int64) throws {
        try unwrap(cluster.machine(1).platform).holdUp(workers: "segments", for: nanoseconds)
    }

    private static func request(partition: Int = 0, timeout: Int32 = 60_000) -> ProduceRequest {
        let value = ByteSlice([UInt8](repeating: 7, count: 16 << 10))
        var request = ProduceRequest(value, to: "t", Int32(partition))
        request.timeoutMs = timeout
        return request
    }

    private static func receive(
        from client: TestClient,
        since start: Int64,
        on loop: EventLoop
    ) async throws -> Response {
        let response = try await client.response(to: ProduceRequest.self, version: 9)
        let partition = try unwrap(response.responses.first?.partitionResponses.first)
        return Response(
            error: partition.errorCode,
            offset: partition.baseOffset,
            nanoseconds: loop.clock.monotonicNanoseconds - start
        )
    }

    /// Sends all requests on one connection without waiting for responses.
    private func pipeline(_ requests: [ProduceRequest], to node: NodeCluster) throws -> [Response] {
        let address = node.machine(1).address
        return try node.perform(seconds: 300) { loop in
            let client = try await TestClient.open(address, on: loop)
            defer { client.socket.close() }
            let start = loop.clock.monotonicNanoseconds
            let sender = Task(executorPreference: loop) {
                for request in requests { try await client.post(request, version: 9) }
            }
            var responses: [Response] = []
            for _ in requests {
                responses.append(try await Self.receive(from: client, since: start, on: loop))
            }
            try await sender.value
            return responses
        }
    }

    /// Sends one request per millisecond at most, each after the response to the last, until
    /// `failures` of them have failed.
    private func send(
        _ requests: [ProduceRequest],
        to node: NodeCluster,
        failures: Int = 1
    ) throws -> [Response] {
        let address = node.machine(1).address
        return try node.perform(seconds: 300) { loop in
            let client = try await TestClient.open(address, on: loop)
            defer { client.socket.close() }
            var (responses, failed): ([Response], Int) = ([], 0)
            for request in requests where failed < failures {
                let start = loop.clock.monotonicNanoseconds
                try await client.post(request, version: 9)
                let response = try await Self.receive(from: client, since: start, on: loop)
                responses.append(response)
                if response.error != 0 { failed += 1 }
                await loop.sleep(nanoseconds: max(0, .milliseconds(1) - response.nanoseconds))
            }
            return responses
        }
    }

    @Test func `produces wait for a slow flush as long as their timeout allows, in order`() throws {
        let node = try node(seed: 1)
        try holdSegments(of: node, for: .seconds(20))
        let responses = try pipeline((0..<150).map { _ in Self.request() }, to: node)
        expectEqual(responses.count { $0.error != 0 }, 0)
        expectEqual(responses.map(\.offset), Array(0..<150))
        expectTrue(try unwrap(responses.last).nanoseconds > .seconds(19))
    }

    @Test(arguments: sized([2], full: [2, 3, 4]) as [UInt64])
    func `a produce that found space is not refused on its way to another loop`(seed: UInt64) throws
    {
        let node = try node(seed: seed, partitions: 2)
        try holdSegments(of: node, for: .seconds(1))
        let responses = try pipeline((0..<200).map { Self.request(partition: $0 % 2) }, to: node)
        expectEqual(responses.count { $0.error != 0 }, 0)
    }

    @Test(arguments: [(0, 5), (8_000, 8)] as [(Int32, Int64)])
    func `each produce is refused at its own timeout, and not before five seconds`(
        timeout: Int32,
        seconds: Int64
    ) throws {
        let node = try node(seed: 5)
        try holdSegments(of: node, for: .seconds(25))
        let requests = (0..<100).map { _ in Self.request(timeout: timeout) }
        let refused = try send(requests, to: node, failures: 2).filter { $0.error != 0 }
        expectEqual(refused.map(\.error), [7, 7])
        expectEqual(refused.map { $0.nanoseconds / .seconds(1) }, [seconds, seconds])
    }

    @Test func `a stuck disk refuses produces early, and takes them once it works again`() throws {
        let node = try node(seed: 6)
        try holdSegments(of: node, for: .seconds(100))
        let requests = (0..<100).map { _ in Self.request(timeout: .max) }
        let refused = try send(requests, to: node, failures: 2).filter { $0.error != 0 }
        expectEqual(refused.map(\.error), [7, 7])
        expectEqual(refused.map { ($0.nanoseconds + .milliseconds(500)) / .seconds(1) }, [30, 0])
        _ = node.simulation.run(for: .seconds(75))
        try expectEqual(send(requests, to: node).count { $0.error == 0 }, 100)
    }

    private func gatedProduces(of node: NodeCluster) throws -> Int? {
        let lines = try unwrap(node.machine(1).node).metrics.prometheusText().split(
            separator: "\n"
        )
        let line = lines.first { $0.hasPrefix("chronik_wal_produce_wait_seconds_count ") }
        return line?.split(separator: " ").last.flatMap { Int($0) }
    }

    /// At its full rate the producer would reach the limit after two seconds, and then stand still.
    @Test func `a producer is slowed gradually while a long reclaim runs`() throws {
        let node = try node(seed: 8, partitions: 20, fileBytes: 512 << 10, totalBytes: 16 << 20)
        try holdSegments(of: node, for: .seconds(4))
        let requests = (0..<450).map { Self.request(partition: $0 % 20) }
        var responses = try send(requests, to: node)
        try expectEqual(gatedProduces(of: node), 0, "below two thirds of the WAL")
        responses += try send(requests, to: node)
        let gated = try unwrap(try gatedProduces(of: node))
        #expect(gated > 100)
        responses += try send(requests, to: node)
        try expectEqual(gatedProduces(of: node), gated, "after the reclaim")
        expectEqual(responses.count { $0.error == 0 }, 1_350)
        expectTrue(try unwrap(responses.map(\.nanoseconds).max()) < .milliseconds(300))
    }
}

struct ProducePacerTests {
    @Test(arguments: [(800, 60, 90), (900, 60, 60), (1_000, 60, 30), (1_100, 60, 10), (800, 0, 40)])
    func `produces follow the flushes, and go on without them`(live: Int, flushed: Int, rate: Int) {
        let cost = ProducePacer.cost(
            ofBytes: rate,
            in: (totalBytes: 1_200, liveBytes: live, fileBytes: 50),
            expectedWait: .seconds(5),
            flushedPerSecond: Double(flushed)
        )
        expectEqual(cost, Nanoseconds.seconds(1))
    }

    @Test func `the rate of flushes is their recent average, and falls when they stop`() {
        let meter = FlushMeter()
        for round in 0..<Int64(40) {
            meter.record(bytes: 15, at: MonotonicTime(.milliseconds(250 * round)))
        }
        expectEqual(meter.bytesPerSecond(at: MonotonicTime(.seconds(10))).rounded(), 60)
        expectEqual(meter.bytesPerSecond(at: MonotonicTime(.seconds(20))).rounded(), 7)
    }

    @Test func `short delays add up, a delay is bounded, and a release clears them`() {
        var pacer = ProducePacer()
        let delays = (0..<4).map { _ in pacer.reserve(.milliseconds(1), oldestFile: 1, at: 0) }
        expectEqual(delays, [0, 0, .milliseconds(2), .milliseconds(3)])
        _ = pacer.reserve(.seconds(5), oldestFile: 1, at: 0)
        expectEqual(pacer.reserve(.seconds(5), oldestFile: 1, at: 0), ProducePacer.maxDelay)
        expectEqual(pacer.reserve(.seconds(5), oldestFile: 2, at: 0), 0)
    }
}
