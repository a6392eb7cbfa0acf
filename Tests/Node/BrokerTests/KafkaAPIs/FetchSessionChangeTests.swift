import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Security
import ServerDefaults
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import NodeCore
@testable import Partitions

/// A fetch in a session costs what has changed, and misses no change; nodes have two loops.
struct FetchSessionChangeTests {
    private static let topic = "events"

    /// Keeps a session as Kafka's Java consumer does: it names the partitions that it has advanced.
    private final class Consumer {
        private let cluster: NodeCluster
        let client: TestClient
        var next: FetchRequest

        init(_ cluster: NodeCluster, partitions: Int32, over client: TestClient? = nil) throws {
            self.cluster = cluster
            let address = cluster.machine(1).address
            self.client =
                try client ?? cluster.perform { try await TestClient.open(address, on: $0) }
            let all = Array(0..<partitions)
            next = FetchRequest(topic, partitions: all, maxBytes: .max, perPartition: .max)
            next.sessionEpoch = 0
        }

        /// `meanwhile` is produced to while the fetch waits.
        @discardableResult
        func fetch(meanwhile busy: Int32? = nil) throws -> [FetchResponse.PartitionData] {
            var asked = next
            if busy != nil { (asked.minBytes, asked.maxWaitMs) = (1, 500) }
            let (request, address) = (asked, cluster.machine(1).address)
            let response = try cluster.perform { [client] loop in
                let producing = Task(executorPreference: loop) {
                    guard let busy else { return }
                    await loop.sleep(nanoseconds: .milliseconds(50))
                    let producer = try await TestClient.open(address, on: loop)
                    defer { producer.socket.close() }
                    let produce = ProduceRequest(ByteSlice("value"), to: topic, busy)
                    _ = try await producer.call(produce, version: 9)
                }
                let response = try await client.call(request, version: 11)
                try await producing.value
                return response
            }
            try #require(response.errorCode == 0)
            next.forgottenTopicsData = []
            if response.sessionId != 0 {
                (next.sessionId, next.sessionEpoch) = (response.sessionId, next.sessionEpoch + 1)
                next.topics = []
            }
            for part in response.partitions {
                guard let end = try part.batches().last?.nextOffset.rawValue else { continue }
                next.topics += FetchRequest(topic, part.partitionIndex, from: end).topics
            }
            return response.partitions
        }

        /// Fetches until a response contains a partition.
        func news() throws -> [FetchResponse.PartitionData] {
            var found: [FetchResponse.PartitionData] = []
            try cluster.eventually("a fetch brings news") {
                found = (try? fetch()) ?? []
                return !found.isEmpty
            }
            return found
        }
    }

    private func start(
        partitions: Int,
        change: (inout Node.Settings) -> Void = { _ in }
    ) throws -> NodeCluster {
        let cluster = try NodeCluster(1, seed: 58, change: change)
        try cluster.createTopic(Self.topic, on: Array(repeating: [1], count: partitions))
        return cluster
    }

    private func produce(to partition: Int32, in cluster: NodeCluster) throws {
        let request = ProduceRequest(ByteSlice("value"), to: Self.topic, partition)
        try #require(cluster.ask(request, version: 9, of: cluster.machine(1)).errors == [])
    }

    /// A count of node 1's partitions, over all of them.
    private func sum(
        in cluster: NodeCluster,
        _ count: @escaping @Sendable (PartitionFetches) -> Int
    ) throws -> Int {
        let shards = try unwrap(cluster.machine(1).node).admin.shards
        return try cluster.perform { _ in
            var sum = 0
            for shard in shards {
                let counts = await shard.readEach { count($0.fetches) }
                sum += counts.filter { $0.key.topic == Self.topic }.values.reduce(0, +)
            }
            return sum
        }
    }

    /// The steps for single partitions, on the connection's loop and on the shards, of ten fetches
    /// that each wait for one record.
    private func work(in cluster: NodeCluster, partitions: Int32, inSession: Bool) throws -> Int {
        let metrics = try unwrap(cluster.machine(1).node).metrics
        let steps = metrics.counter("chronik_fetch_partition_steps_total", "")
        func total() throws -> Int { try sum(in: cluster) { $0.readCount } + Int(steps.current) }
        let consumer = try Consumer(cluster, partitions: partitions)
        if !inSession { consumer.next.sessionEpoch = -1 }
        try expectEqual(consumer.fetch().count, Int(partitions))
        var least = Int.max
        // A fetch that follows new metadata checks its partitions against it.
        for _ in 0..<2 {
            let before = try total()
            for _ in 0..<5 {
                try expectEqual(consumer.fetch(meanwhile: 7).count { $0.hasRecords }, 1)
            }
            least = min(least, try total() - before)
        }
        return least
    }

    @Test func `one busy partition among 2,000 costs at most twice as much as among 20`() throws {
        let cluster = try start(partitions: 2_000)
        let few = try work(in: cluster, partitions: 20, inSession: true)
        let many = try work(in: cluster, partitions: 2_000, inSession: true)
        expectTrue(few > 0)
        expectTrue(many <= 2 * few)
        // The count does see a fetch that looks at every partition.
        expectTrue(try work(in: cluster, partitions: 200, inSession: false) > 20 * few)
    }

    @Test func `records that did not fit come in turns, without being asked for again`() throws {
        let cluster = try start(partitions: 4)
        let consumer = try Consumer(cluster, partitions: 4)
        consumer.next.maxBytes = 1
        try consumer.fetch()
        for partition: Int32 in [3, 3, 0, 0, 1] { try produce(to: partition, in: cluster) }
        let served = try (0..<6).map { _ in
            try consumer.fetch().filter(\.hasRecords).map(\.partitionIndex)
        }
        expectEqual(served, [[0], [1], [3], [0], [3], []])
    }

    @Test func `records come again until the consumer moves past them`() throws {
        let cluster = try start(partitions: 2)
        let consumer = try Consumer(cluster, partitions: 2)
        try consumer.fetch()
        try produce(to: 1, in: cluster)
        try expectEqual(consumer.fetch().map(\.hasRecords), [true])
        consumer.next.topics = []
        try expectEqual(consumer.fetch().map(\.hasRecords), [true])
        expectTrue(try consumer.fetch().isEmpty)
        consumer.next.topics = FetchRequest(Self.topic, 1, from: 0).topics
        try expectEqual(consumer.fetch().map(\.hasRecords), [true])
        consumer.next.topics = FetchRequest(Self.topic, 1, from: 2).topics
        try expectEqual(consumer.fetch().map(\.errorCode), [ErrorCode.offsetOutOfRange.rawValue])
    }

    @Test(arguments: [false, true])
    func `a log's new start is reported`(isHidden: Bool) throws {
        let cluster = try start(partitions: 2)
        if isHidden { try cluster.waitForUndoLevel() } else { try cluster.keepNothingForUndo() }
        try produce(to: 0, in: cluster)
        let consumer = try Consumer(cluster, partitions: 2)
        try consumer.fetch()
        expectTrue(try consumer.fetch().isEmpty)
        try #require(cluster.truncate(Self.topic, before: 1).map(\.errorCode) == [0])
        try expectEqual(consumer.fetch().map(\.logStartOffset), [1])
    }

    @Test func `a deleted topic is reported, and its successor is read`() throws {
        let cluster = try start(partitions: 2)
        let consumer = try Consumer(cluster, partitions: 2)
        try consumer.fetch()
        try cluster.deleteTopic(Self.topic)
        let unknown = ErrorCode.unknownTopicOrPartition.rawValue
        for _ in 0..<2 { try expectEqual(consumer.fetch().map(\.errorCode), [unknown, unknown]) }
        try cluster.createTopic(Self.topic, on: [[1], [1]])
        try expectEqual(consumer.fetch().map(\.errorCode), [0, 0])
        try expectEqual(consumer.fetch(meanwhile: 1).map(\.hasRecords), [true])
    }

    @Test func `a revoked permission ends the reading of idle partitions`() throws {
        let secured = try AuthorizedCluster(seed: 58)
        try secured.cluster.createTopic(Self.topic, on: [[1], [1]])
        try secured.setAcls([.alice(may: .read, .topic, Self.topic)])
        let consumer = try Consumer(secured.cluster, partitions: 2, over: secured.connect())
        try expectEqual(consumer.fetch().map(\.errorCode), [0, 0])
        expectTrue(try consumer.fetch().isEmpty)
        try secured.setAcls([])
        try produce(to: 0, in: secured.cluster)
        let refused = try consumer.fetch()
        expectTrue(refused.count == 2)
        expectTrue(!refused.contains(where: \.hasRecords))
        expectTrue(
            refused.allSatisfy { $0.errorCode == ErrorCode.topicAuthorizationFailed.rawValue }
        )
    }

    @Test func `a lost leadership is reported for an idle partition`() throws {
        let cluster = try NodeCluster(3, seed: 58)
        try cluster.createTopic(Self.topic, on: [[1, 2, 3]])
        let consumer = try Consumer(cluster, partitions: 1)
        try expectEqual(consumer.fetch().map(\.errorCode), [0])
        cluster.machine(2).kill()
        cluster.machine(3).kill()
        // A write that cannot be committed wakes the group.
        var request = ProduceRequest(ByteSlice("value"), to: Self.topic, 0)
        request.timeoutMs = 100
        _ = try? cluster.ask(request, version: 9)
        try expectEqual(consumer.news().map(\.errorCode), [ErrorCode.notLeaderOrFollower.rawValue])
    }

    @Test func `a consumer is sent to the replica in its rack`() throws {
        let cluster = try NodeCluster(3, seed: 58) { $0.rack = "rack\($0.broker.nodeID)" }
        try cluster.createTopic(Self.topic, on: [[1, 2, 3]])
        try produce(to: 0, in: cluster)
        // The leader must have received the followers' acknowledgements.
        _ = cluster.simulation.run(for: .milliseconds(500))
        for (rack, near) in [(1, -1), (2, 2), (3, 3), (4, -1)] as [(Int, Int32)] {
            // A connection that asks for the same offset again is served by the leader.
            let consumer = try Consumer(cluster, partitions: 1)
            consumer.next.rackId = "rack\(rack)"
            let found = try consumer.fetch()
            expectEqual(found.map(\.preferredReadReplica), [near])
            expectEqual(found.map(\.hasRecords), [near == -1])
        }
    }

    @Test func `a consumer of an idle partition is sent to a near follower that returns`() throws {
        let cluster = try NodeCluster(3, seed: 58) { $0.rack = "rack\($0.broker.nodeID)" }
        try cluster.createTopic(Self.topic, on: [[1, 2, 3]])
        try cluster.waitPlaced(Self.topic, on: [1, 2, 3])
        cluster.machine(2).kill()
        try produce(to: 0, in: cluster)
        let consumer = try Consumer(cluster, partitions: 1)
        consumer.next.rackId = "rack2"
        try expectEqual(consumer.fetch().map(\.preferredReadReplica), [-1])
        expectTrue(try consumer.fetch().isEmpty)
        cluster.machine(2).start()
        try expectEqual(consumer.news().map(\.preferredReadReplica), [2])
    }

    enum Ending: CaseIterable { case forgotten, closed, replaced, evicted, disconnected }

    @Test(arguments: Ending.allCases)
    func `a session leaves no watch behind`(ending: Ending) throws {
        let cluster = try start(partitions: 4) { $0.broker.options.fetchSessionSlots = 1 }
        let consumer = try Consumer(cluster, partitions: 4)
        try consumer.fetch()
        try expectEqual(sum(in: cluster) { $0.watchCount }, 4)
        var others: [Consumer] = []
        switch ending {
        case .forgotten:
            consumer.next.forgottenTopicsData = [.init()]
            consumer.next.forgottenTopicsData[0].topic = Self.topic
            consumer.next.forgottenTopicsData[0].partitions = [0, 1, 2]
            try consumer.fetch()
        case .closed, .replaced:
            consumer.next.sessionEpoch = ending == .closed ? -1 : 0
            try consumer.fetch()
        case .evicted:
            _ = cluster.simulation.run(for: .seconds(121))
            // One on each loop.
            others = try (0..<2).map { _ in try Consumer(cluster, partitions: 0) }
            for other in others { try other.fetch() }
        case .disconnected:
            try cluster.perform { [client = consumer.client] _ in client.socket.close() }
        }
        _ = cluster.simulation.run(for: .milliseconds(100))
        try expectEqual(sum(in: cluster) { $0.watchCount }, (ending == .forgotten ? 1 : 0))
    }
}

extension FetchResponse.PartitionData {
    fileprivate var hasRecords: Bool { records?.isEmpty == false }
}
