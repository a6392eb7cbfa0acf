import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import NodeCore
@testable import Partitions

/// How often a fetch reads its partitions, and that it misses nothing between a read and its wait.
struct FetchReadCountTests {
    private static let topic = "events"
    private let cluster: NodeCluster

    /// The two partitions are on different loops.
    init() throws {
        cluster = try NodeCluster(1, seed: 45)
        try cluster.createTopic(Self.topic, on: [[1], [1]])
    }

    private struct Counts: Equatable {
        var reads = 0
        var waiting = 0
    }

    /// Over both partitions.
    private func counts() throws -> Counts {
        let shards = try unwrap(cluster.machine(1).node).admin.shards
        return try cluster.perform { _ in
            var counts = Counts()
            for shard in shards {
                for (id, fetches) in await shard.readEach({ $0.fetches })
                where id.topic == Self.topic {
                    counts.reads += fetches.readCount
                    counts.waiting += fetches.watchCount
                }
            }
            return counts
        }
    }

    private static func request(
        _ partitions: [Int32],
        from offset: Int64 = 0,
        waitMs: Int32
    ) -> FetchRequest {
        var request = FetchRequest(
            topic,
            partitions: partitions,
            maxBytes: .max,
            perPartition: .max
        )
        for place in partitions.indices { request.topics[0].partitions[place].fetchOffset = offset }
        request.minBytes = 1
        request.maxWaitMs = waitMs
        return request
    }

    private static func produce(to partition: Int32, by client: TestClient) async throws {
        let request = ProduceRequest(ByteSlice("value"), to: topic, partition)
        let response = try await client.call(request, version: 9)
        expectEqual(response.responses.first?.partitionResponses.first?.errorCode, 0)
    }

    private func withClients(
        _ body:
            @escaping @Sendable (_ consumer: TestClient, _ producer: TestClient, EventLoop)
            async throws -> Void
    ) throws {
        let address = cluster.machine(1).address
        try cluster.perform { loop in
            let consumer = try await TestClient.open(address, on: loop)
            let producer = try await TestClient.open(address, on: loop)
            defer { for client in [consumer, producer] { client.socket.close() } }
            try await body(consumer, producer, loop)
        }
    }

    @Test func `a fetch that finds records reads once`() throws {
        try withClients { consumer, producer, _ in
            try await Self.produce(to: 0, by: producer)
            let response = try await consumer.call(Self.request([0], waitMs: 500), version: 11)
            expectEqual(response.sizes.map { $0 > 0 }, [true])
        }
        try expectEqual(counts(), Counts(reads: 1))
    }

    @Test(arguments: [[0], [1], [0, 1]] as [[Int32]], [false, true])
    func `a waiting fetch reads again what changed`(partitions: [Int32], inSession: Bool) throws {
        let rounds = 3
        try withClients { consumer, producer, loop in
            var session: Int32 = 0
            for round in 0..<rounds {
                var request = Self.request(partitions, waitMs: 900)
                request.topics[0].partitions[0].fetchOffset = Int64(round)
                request.sessionId = session
                request.sessionEpoch = inSession ? Int32(round) : -1
                let producing = Task(executorPreference: loop) {
                    await loop.sleep(nanoseconds: .milliseconds(400))
                    try await Self.produce(to: partitions[0], by: producer)
                }
                let response = try await consumer.call(request, version: 11)
                try await producing.value
                expectEqual(response.sizes.count { $0 > 0 }, 1)
                session = response.sessionId
                expectEqual((session != 0), inSession)
            }
        }
        // The third wait outlasts the timer of the first, which must not wake it.
        // Only the partition that has changed is read again, and a session remembers the end.
        let first = partitions.count * (inSession ? 1 : rounds)
        try expectEqual(counts().reads, first + rounds)
        try cluster.eventually("no watch is left") { (try? counts().waiting) == 0 }
    }

    @Test(arguments: [100, 700] as [Int32])
    func `a fetch that finds nothing waits for its own time, and reads once`(waitMs: Int32) throws {
        try withClients { consumer, producer, loop in
            // This fetch leaves a timer behind that is due 500 ms into the next.
            let producing = Task(executorPreference: loop) {
                await loop.sleep(nanoseconds: .milliseconds(100))
                try await Self.produce(to: 0, by: producer)
            }
            _ = try await consumer.call(Self.request([0], waitMs: 600), version: 11)
            try await producing.value
            let began = loop.clock.monotonicNanoseconds
            let request = Self.request([0], from: 1, waitMs: waitMs)
            try await expectEqual(consumer.call(request, version: 11).sizes, [0])
            let late = loop.clock.monotonicNanoseconds - began - .milliseconds(Int64(waitMs))
            expectTrue(late >= 0)
            expectTrue(late < .milliseconds(50))
        }
        try expectEqual(counts(), Counts(reads: 3))
    }

    @Test func `a client that hangs up leaves no waiter behind`() throws {
        let frame = try TestClient.frame(
            Self.request([0, 1], waitMs: .max),
            version: 11,
            correlationID: 1
        )
        let address = cluster.machine(1).address
        let client = try cluster.perform { loop in
            let client = try await TestClient.open(address, on: loop)
            try await client.send(frame)
            await loop.sleep(nanoseconds: .milliseconds(100))
            return client
        }
        try expectEqual(counts(), Counts(reads: 2, waiting: 2))
        try cluster.perform { loop in
            client.socket.close()
            await loop.sleep(nanoseconds: .milliseconds(100))
        }
        try expectEqual(counts().waiting, 0)
    }

    @Test func `a commit between a read and its watch ends the wait at once`() {
        let (fetches, list, signal) = (PartitionFetches(), ChangedPartitions(), Signal())
        let seen = fetches.changeCount
        fetches.changed()
        fetches.add(PartitionWatch(slot: 0, serial: 1), for: list, after: seen)
        list.notify(signal)
        expectTrue(signal.hasFired)
        expectTrue(fetches.watchCount == 0)
    }

    @Test func `a commit or a removal between a read and the wait ends the wait at once`() throws {
        let group = try unwrap(cluster.machine(1).partition(Self.topic)).groupID
        let shards = try unwrap(cluster.machine(1).node).admin.shards
        let shard = shards[Placement.loop(of: group, of: shards.count)]
        func register() throws -> Signal {
            try cluster.perform { _ in
                let (signal, list) = (Signal(), ChangedPartitions())
                let charge = RecordsCharge(to: MemoryBudget(limit: 1 << 20))
                let fetch = ShardFetch(of: shard, charging: charge)
                let item = ReadItem(groupID: group, offset: 0, maxBytes: 1, mode: .ahead(bytes: 1))
                fetch.add(item, at: 0, watch: PartitionWatch(slot: 0, serial: 1))
                await fetch.perform(.always, for: list, on: shard)
                list.notify(signal)
                return signal
            }
        }
        let first = try register()
        expectTrue(!first.hasFired)
        try withClients { _, producer, _ in try await Self.produce(to: 0, by: producer) }
        let second = try register()
        expectTrue(first.hasFired)
        expectTrue(!second.hasFired)
        try cluster.keepNothingForUndo()
        try cluster.deleteTopic(Self.topic)
        try cluster.eventually("its files are gone") {
            !cluster.machine(1).hasFiles(of: Self.topic)
        }
        expectTrue(second.hasFired)
        expectTrue(try register().hasFired)
    }
}
