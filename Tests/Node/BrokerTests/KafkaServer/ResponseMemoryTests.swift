import Bytes
import KafkaMessages
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing
import WriteAheadLog

@testable import Broker
@testable import KafkaServer
@testable import NodeCore
@testable import Partitions

/// Responses count against the node's memory, and clients that do not read them hurt nobody else.
struct ResponseMemoryTests {
    private static let value = ByteSlice([UInt8](repeating: 1, count: 500_000))
    private static let batches = 6

    private let cluster: NodeCluster
    private let budget: MemoryBudget
    private let address: SocketAddress

    /// A node with 8 MiB for responses, and 3 MB of records in memory.
    init() throws {
        cluster = try NodeCluster(1, seed: 30) { $0.wal.totalBytes = 32 << 20 }
        try cluster.createTopic("t", on: [[1]])
        for _ in 0..<Self.batches {
            _ = try cluster.ask(ProduceRequest(Self.value, to: "t", 0), version: 9)
        }
        budget = try unwrap(cluster.machine(1).node).admin.shards[0].memory.budget
        address = cluster.machine(1).address
    }

    private static var everything: FetchRequest {
        FetchRequest("t", partitions: [0], maxBytes: .max, perPartition: .max)
    }

    /// Clients that send a request so many times and read nothing.
    private func stall(
        _ count: Int,
        with request: FetchRequest = everything,
        times: Int = 1
    ) throws -> [TestClient] {
        try cluster.perform { [address] loop in
            var clients: [TestClient] = []
            for _ in 0..<count {
                let client = try await TestClient.open(address, on: loop)
                for _ in 0..<times { try await client.post(request, version: 11) }
                clients.append(client)
            }
            return clients
        }
    }

    /// The most that responses take in the next seconds.
    private func peak(seconds: Int64) -> Int {
        var peak = 0
        _ = cluster.simulation.run(for: .seconds(seconds)) {
            peak = max(peak, budget.responses.bytes)
            return false
        }
        return peak
    }

    private var closedCount: Int {
        let name = "chronik_stalled_readers_closed_total "
        let lines = cluster.machine(1).node?.metrics.prometheusText().split(separator: "\n")
        return lines?.first { $0.hasPrefix(name) }.flatMap { Int($0.dropFirst(name.count)) } ?? -1
    }

    @Test func `a stalled reader is counted, and left alone while there is memory`() throws {
        let client = try stall(1)[0]
        _ = cluster.simulation.run(for: .seconds(30))
        // Batches count until they are flushed, which may happen at any time.
        try cluster.flush(cluster.machine(1))
        let held = budget.heldBytes
        #expect(budget.responses.bytes > 3_000_000)
        let size = try cluster.perform { _ in
            try await client.response(to: FetchRequest.self, version: 11).sizes[0]
        }
        expectTrue(size > 3_000_000)
        expectTrue(budget.responses.bytes == 0)
        expectTrue(closedCount == 0)
        #expect(held - budget.heldBytes > 3_000_000)
    }

    @Test(arguments: [1, 5])
    func `stalled readers stay within the limit while others produce and consume`(
        requests: Int
    ) throws {
        var waiting = Self.everything
        (waiting.minBytes, waiting.maxWaitMs) = (1, .max)
        let clients = try stall(60, with: waiting, times: requests)
        // Each of the two loops may pass the limit by a batch.
        #expect(peak(seconds: 1) <= budget.responses.limit + 2 * 510_000)
        expectTrue(budget.responses.isFull)
        expectTrue(!budget.isExhausted)
        let read = try cluster.perform { [address] loop in
            let client = try await TestClient.open(address, on: loop)
            _ = try await client.produce(Self.value, to: "t")
            return try await client.values(of: "t")?.count
        }
        expectTrue(read == Self.batches + 1)
        expectTrue(closedCount > 0)
        #expect(peak(seconds: 10) <= budget.responses.limit + 2 * 510_000)
        expectTrue(!budget.responses.isShort)
        try cluster.perform { _ in for client in clients { client.socket.close() } }
        try cluster.eventually("all memory is released") { budget.responses.bytes == 0 }
    }

    @Test func `a slow reader is not closed while memory is short`() throws {
        let client = try stall(1)[0]
        try cluster.eventually("the response is counted") { budget.responses.bytes > 0 }
        budget.addResponses(budget.responses.limit)
        try cluster.perform { loop in
            let storage = ByteStorage(capacity: 32 << 10)
            let buffer = UnsafeMutableRawBufferPointer(
                start: storage.start,
                count: storage.capacity
            )
            var total = 0
            while total < 3_000_000 {
                let count = try await client.socket.read(into: buffer)
                try #require(count > 0)
                total += count
                await loop.sleep(nanoseconds: .milliseconds(100))
            }
            withExtendedLifetime(storage) {}
        }
        expectEqual(closedCount, 0)
    }

    @Test func `a reader that trickles does not keep its share of a full pool`() throws {
        for _ in 0..<2 { _ = try cluster.ask(ProduceRequest(Self.value, to: "t", 0), version: 9) }
        let client = try stall(1)[0]
        try cluster.eventually("the response is counted") { budget.responses.bytes > 0 }
        budget.addResponses(budget.responses.limit)
        let total = try cluster.perform { loop in
            let storage = ByteStorage(capacity: 32 << 10)
            let buffer = UnsafeMutableRawBufferPointer(
                start: storage.start,
                count: storage.capacity
            )
            var total = 0
            while total < 4_000_000, let n = try? await client.socket.read(into: buffer), n > 0 {
                total += n
                await loop.sleep(nanoseconds: .milliseconds(125))
            }
            withExtendedLifetime(storage) {}
            return total
        }
        // Ten seconds of reading: it was not taken for a stalled reader.
        #expect(total > 2_500_000)
        expectTrue(total < 4_000_000)
        expectTrue(closedCount == 1)
    }

    @Test func `a consumer of many partitions is not closed while producers fill the memory`()
        throws
    {
        var request = FetchRequest("t", Int32(0), from: Int64(Self.batches))
        (request.minBytes, request.maxWaitMs) = (1, 500)
        // Tagged fields count as list elements do.
        request.unknownTaggedFields = (10..<300).map { TaggedField(tag: $0, data: ByteSlice()) }
        try cluster.perform { [address, budget, request] loop in
            let client = try await TestClient.open(address, on: loop)
            for _ in 0..<20 {
                try await client.post(request, version: 12)
                await loop.sleep(nanoseconds: .milliseconds(5))
                budget.add(1 << 30)
                _ = try await client.response(to: FetchRequest.self, version: 12)
                budget.add(-(1 << 30))
            }
        }
    }

    @Test func `a fetch waits for memory, and returns without records if none comes`() throws {
        budget.addResponses(budget.responses.limit)
        let empty = try cluster.ask(Self.everything, version: 11).partitions[0]
        expectEqual(empty.errorCode, 0)
        expectEqual(empty.highWatermark, 6)
        expectEqual(empty.records?.count, 0)
        let client = try stall(1)[0]
        _ = cluster.simulation.run(for: .milliseconds(200))
        budget.addResponses(-1)
        let size = try cluster.perform { _ in
            try await client.response(to: FetchRequest.self, version: 11).sizes[0]
        }
        expectEqual(size / Self.value.count, 1)
    }

    @Test func `a fetch that waits for more keeps no records`() throws {
        var request = Self.everything
        request.topics[0].partitions[0].fetchOffset = 5
        (request.minBytes, request.maxWaitMs) = (2_000_000, 60_000)
        let clients = try stall(3, with: request)
        _ = cluster.simulation.run(for: .milliseconds(500))
        expectEqual(budget.responses.bytes, 0)
        withExtendedLifetime(clients) {}
    }

    @Test func `a fetch stops waiting when the node needs the memory of requests`() throws {
        var request = FetchRequest("t", 0, from: 6)
        (request.minBytes, request.maxWaitMs) = (1, .max)
        let client = try stall(1, with: request)[0]
        _ = cluster.simulation.run(for: .seconds(5))
        budget.add(32 << 20)
        let sizes = try cluster.perform(seconds: 2) { _ in
            try await client.response(to: FetchRequest.self, version: 11).sizes
        }
        expectEqual(sizes, [0])
    }
}

struct WaitingRequestMemoryTests {
    @Test(arguments: [false, true])
    func `large requests that wait for a rebalance give their memory up`(isBehind: Bool) throws {
        let cluster = try NodeCluster(1, seed: 31)
        let budget = try unwrap(cluster.machine(1).node).admin.shards[0].memory.budget
        let address = cluster.machine(1).address
        var range = JoinGroupRequest.JoinGroupRequestProtocol()
        range.name = "range"
        var join = JoinGroupRequest()
        (join.groupId, join.protocolType, join.protocols) = ("g", "consumer", [range])
        (join.sessionTimeoutMs, join.rebalanceTimeoutMs) = (600_000, 600_000)
        var find = FindCoordinatorRequest()
        find.key = "g"
        _ = try cluster.ask(find, version: 1)
        // This member does not join again, so the next rebalance waits for it.
        try cluster.eventually("the first member has joined") {
            (try? cluster.ask(join, version: 2).errorCode) == 0
        }
        let small = try TestClient.frame(join, version: 2, correlationID: 1)
        var padded = ByteRope(small)
        padded.append(ByteSlice([UInt8](repeating: 0, count: 1 << 20)))
        let large = try unwrap(padded.joined())
        let client = try cluster.perform { loop in
            let client = try await TestClient.open(address, on: loop)
            if isBehind { try await client.send(small) }
            try await client.send(large)
            return client
        }
        _ = cluster.simulation.run(for: .seconds(30))
        #expect(budget.heldBytes > 1 << 20)
        let others = (24 << 20) - 500_000
        budget.add(others)
        expectTrue(budget.isExhausted)
        try cluster.eventually("the memory is free", seconds: 5) { !budget.isExhausted }
        let isClosed = try cluster.perform { _ in try await client.receive() == nil }
        expectTrue(isClosed)
    }
}

struct RopeChunksTests {
    private final class Owner {}

    @Test(arguments: [1, 2, 3, 7, 12, 13])
    func `chunks are the rope's bytes, all but the last of the full size`(size: Int) {
        var rope = ByteRope()
        for text in ["abc", "d", "efghijkl"] { rope.append(ByteSlice(text)) }
        let chunks = Array(RopeChunks(rope, size: size))
        let bytes: [UInt8] = chunks.flatMap { $0.joined()?.array ?? [] }
        expectEqual(bytes, [UInt8]("abcdefghijkl".utf8))
        let count: Int = (12 + size - 1) / size
        expectEqual(chunks.count, count)
        expectTrue(chunks.dropLast().allSatisfy { $0.count == size })
    }

    @Test func `a file region is cut too, and counts as what a socket queues of it`() {
        var rope = ByteRope(ByteSlice("head"))
        rope.append(ByteRope.FileRegion(file: Owner(), offset: 100, count: 1_000_000))
        var ranges: [Range<Int>] = []
        for chunk in RopeChunks(rope, size: 600_000) {
            for case .file(let region) in chunk.pieces {
                ranges.append(region.offset..<region.offset + region.count)
            }
        }
        expectEqual(ranges, [100..<600_096, 600_096..<1_000_100])
        expectEqual(rope.residentBytes, 4 + 128 * 1_024)
    }
}
