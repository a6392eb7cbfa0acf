import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import KafkaAPIs
@testable import NodeCore
@testable import Operations

/// Metadata, DescribeTopicPartitions, DescribeCluster and DescribeLogDirs, with Kafka's responses.
struct TopicDescriptionTests {
    private static func metadata(_ topics: [(String?, KafkaUUID)]) -> MetadataRequest {
        var request = MetadataRequest()
        request.allowAutoTopicCreation = false
        request.topics = topics.map { name, id in
            var topic = MetadataRequest.MetadataRequestTopic()
            topic.name = name
            topic.topicId = id
            return topic
        }
        return request
    }

    // MARK: Metadata

    @Test(arguments: [12, 13] as [Int16])
    func `an id wins over the name beside it, and a topic is described once`(version: Int16) throws
    {
        let cluster = try NodeCluster(1, seed: 300)
        try cluster.createTopic("t", on: [[1]])
        let id = try unwrap(cluster.machine(1).topic("t")).id
        let unknown = KafkaUUID(high: 7, low: 7)
        let aliases: [(String?, KafkaUUID)] = (0..<1_000).map { ("other\($0)", id) }
        var request = Self.metadata([("", id), (nil, id), ("t", .zero), ("t", unknown)] + aliases)
        request.allowAutoTopicCreation = true
        let topics = try cluster.ask(request, version: version).topics
        expectEqual(topics.map(\.name), ["t", nil])
        expectEqual(topics.map(\.topicId), [id, unknown])
        expectEqual(topics.map(\.errorCode), [0, ErrorCode.unknownTopicId.rawValue])
        expectEqual(cluster.machine(1).image.topicCount, 1)
    }

    @Test(arguments: [10, 11] as [Int16])
    func `ids are refused before version 12`(version: Int16) throws {
        let cluster = try NodeCluster(1, seed: 301)
        try cluster.createTopic("t", on: [[1]])
        let id = try unwrap(cluster.machine(1).topic("t")).id
        let topics = try cluster.ask(Self.metadata([("t", .zero), (nil, id)]), version: version)
            .topics
        expectEqual(topics.map(\.name), ["t", ""])
        expectTrue(topics.allSatisfy { $0.errorCode == ErrorCode.invalidRequest.rawValue })
    }

    @Test func `one request tries to create no more topics than the limit`() throws {
        // Each attempt after the first fails, with an error that distinguishes it from no attempt.
        let cluster = try NodeCluster(1, seed: 308, change: { $0.broker.maxPartitions = 1 })
        let limit = MetadataChanges.maxItems
        var request = Self.metadata((0..<limit + 5).map { ("t\($0)", .zero) })
        request.allowAutoTopicCreation = true
        let codes = try cluster.ask(request, version: 13).topics.map(\.errorCode)
        try #require(codes.count == limit + 5)
        expectEqual(codes[0], 0)
        expectEqual(Set(codes[1..<limit]), [ErrorCode.invalidPartitions.rawValue])
        expectEqual(Set(codes[limit...]), [ErrorCode.unknownTopicOrPartition.rawValue])
    }

    @Test func `authorized operations are given where they are asked for`() throws {
        let cluster = try NodeCluster(1, seed: 302)
        try cluster.createTopic("t", on: [[1]])
        var request = Self.metadata([("t", .zero), ("__transaction_state", .zero)])
        let plain = try cluster.ask(request, version: 10)
        expectEqual(plain.clusterAuthorizedOperations, .min)
        expectEqual(plain.topics.map(\.topicAuthorizedOperations), [.min, .min])
        expectEqual(plain.topics.map(\.isInternal), [false, true])
        request.includeClusterAuthorizedOperations = true
        request.includeTopicAuthorizedOperations = true
        let asked = try cluster.ask(request, version: 10)
        expectEqual(asked.clusterAuthorizedOperations, 8096)
        expectEqual(asked.topics.map(\.topicAuthorizedOperations), [3576, 3576])

        var describe = DescribeClusterRequest()
        try expectEqual(cluster.ask(describe, version: 2).clusterAuthorizedOperations, .min)
        describe.includeClusterAuthorizedOperations = true
        try expectEqual(cluster.ask(describe, version: 0).clusterAuthorizedOperations, 8096)
    }

    @Test func `a broker that is down shows in each API as it does in Kafka`() throws {
        let cluster = try NodeCluster(seed: 303)
        try cluster.createTopic("t", on: [[1, 2, 3]])
        try cluster.createTopic("u", on: [[3]])
        let epoch = try unwrap(cluster.machine(1).partition("u")).leadership.epoch
        cluster.machine(3).kill()
        try cluster.eventually("3 is fenced") {
            cluster.machine(1).image.broker(3)?.isFenced == true
        }

        let request = Self.metadata([("t", .zero), ("u", .zero)])
        let new = try cluster.ask(request, version: 13).topics.flatMap(\.partitions)
        expectEqual(new.map(\.errorCode), [0, ErrorCode.leaderNotAvailable.rawValue])
        expectEqual(new.map(\.replicaNodes), [[1, 2, 3], [3]])
        expectTrue(new[1].leaderId == -1 && new[1].leaderEpoch == epoch.rawValue)
        let old = try cluster.ask(Self.version0(request), version: 0).topics.flatMap(\.partitions)
        expectEqual(old[0].errorCode, ErrorCode.replicaNotAvailable.rawValue)
        expectEqual(old[1].errorCode, ErrorCode.leaderNotAvailable.rawValue)
        expectEqual(old.map(\.replicaNodes), [[1, 2], []])

        let paged = try cluster.ask(Self.page(["t", "u"]), version: 0).topics.flatMap(\.partitions)
        expectTrue(paged.map(\.errorCode) == [0, 0] && paged[1].leaderId == -1)
        expectEqual(paged.map(\.offlineReplicas), [[3], [3]])

        var describe = DescribeClusterRequest()
        try expectEqual(cluster.ask(describe, version: 2).brokers.map(\.brokerId), [1, 2])
        describe.includeFencedBrokers = true
        try expectEqual(
            cluster.ask(describe, version: 2).brokers.map(\.isFenced),
            [false, false, true]
        )
    }

    @Test func `a stalled broker is fenced at once, but stays listed for some seconds`() throws {
        let cluster = try NodeCluster(seed: 303)
        try cluster.createTopic("u", on: [[3]])
        let asked = cluster.machine(1)
        cluster.machine(3).platform?.pause(for: .seconds(20))
        try cluster.eventually("3 is fenced") { asked.image.broker(3)?.isFenced == true }
        let early = try cluster.metadata(of: ["u"], by: asked)
        expectEqual(early.brokers.map(\.nodeId), [1, 2, 3])
        expectEqual(early.topics.flatMap(\.partitions).map(\.leaderId), [-1])

        _ = cluster.simulation.run(for: .seconds(5))
        try expectEqual(cluster.metadata(of: ["u"], by: asked).brokers.map(\.nodeId), [1, 2])
    }

    /// Version 0 cannot forbid the creation of topics.
    private static func version0(_ request: MetadataRequest) -> MetadataRequest {
        var request = request
        request.allowAutoTopicCreation = true
        return request
    }

    @Test func `other endpoint types are distinguished`() throws {
        let cluster = try NodeCluster(1, seed: 304)
        var request = DescribeClusterRequest()
        request.endpointType = 2
        let mismatched = try cluster.ask(request, version: 1).errorCode
        expectEqual(mismatched, ErrorCode.mismatchedEndpointType.rawValue)
        request.endpointType = 3
        let unsupported = try cluster.ask(request, version: 1).errorCode
        expectEqual(unsupported, ErrorCode.unsupportedEndpointType.rawValue)
    }

    // MARK: DescribeTopicPartitions

    private static func page(
        _ names: [String],
        limit: Int32 = 2_000,
        from start: (topic: String, partition: Int32)? = nil
    ) -> DescribeTopicPartitionsRequest {
        var request = DescribeTopicPartitionsRequest()
        request.topics = names.map { name in
            var topic = DescribeTopicPartitionsRequest.TopicRequest()
            topic.name = name
            return topic
        }
        request.responsePartitionLimit = limit
        request.cursor = start.map { start in
            var cursor = DescribeTopicPartitionsRequest.Cursor()
            cursor.topicName = start.topic
            cursor.partitionIndex = start.partition
            return cursor
        }
        return request
    }

    @Test(arguments: [-1, 1, 2, 3, 5, 6, .max] as [Int32])
    func `pages hold every partition once, in order`(limit: Int32) throws {
        let cluster = try NodeCluster(1, seed: 305)
        try cluster.createTopic("b", on: [[1], [1]])
        try cluster.createTopic("c", on: [[1]])
        try cluster.createTopic("a", on: [[1], [1], [1]])
        let size = max(1, Int(limit))
        for names in [[], ["c", "a", "b", "a"]] {
            var pages: [[String]] = []
            var start: (topic: String, partition: Int32)?
            repeat {
                let response = try cluster.ask(
                    Self.page(names, limit: limit, from: start),
                    version: 0
                )
                pages.append(
                    response.topics.flatMap { topic in
                        topic.partitions.map { "\(topic.name ?? "")\($0.partitionIndex)" }
                    }
                )
                start = response.nextCursor.map { ($0.topicName, $0.partitionIndex) }
            } while start != nil && pages.count < 10
            expectEqual(Array(pages.joined()), ["a0", "a1", "a2", "b0", "b1", "c0"])
            expectEqual(pages.count, (6 + size - 1) / size)
            expectTrue(pages.allSatisfy { $0.count <= size })
        }
    }

    @Test func `missing topics and bad cursors get errors, and nothing is created`() throws {
        let cluster = try NodeCluster(1, seed: 306)
        try cluster.createTopic("t", on: [[1]])
        func codes(_ request: DescribeTopicPartitionsRequest) throws -> [ErrorCode?] {
            try cluster.ask(request, version: 0).topics.map { ErrorCode(rawValue: $0.errorCode) }
        }
        try expectEqual(
            codes(Self.page(["u", "t", "a b"])),
            [.invalidTopicException, ErrorCode.none, .unknownTopicOrPartition]
        )
        expectEqual(cluster.machine(1).image.topicCount, 1)
        try expectEqual(codes(Self.page(["t"], from: ("s", 0))), [.invalidRequest])
        try expectEqual(codes(Self.page(["t"], from: ("t", -1))), [.invalidRequest])
        let beyond = try cluster.ask(Self.page(["t"], from: ("t", .max)), version: 0)
        expectEqual(beyond.topics.map(\.partitions.count), [0])
        expectNil(beyond.nextCursor)
    }

    // MARK: DescribeLogDirs

    @Test func `a node reports the bytes of its own replicas, flushed or not`() throws {
        let cluster = try NodeCluster(seed: 307)
        try cluster.createTopic("t", on: [[1], [2], [1]])
        let machine = cluster.machine(1)
        machine.disk.capacity = 1 << 32
        let produce = ProduceRequest(ByteSlice([UInt8](repeating: 7, count: 1_000)), to: "t", 2)
        let bytes = Int64(try unwrap(produce.topicData[0].partitionData[0].records).count)
        for _ in 0..<3 { _ = try cluster.ask(produce, version: 9, of: machine) }

        var request = DescribeLogDirsRequest()
        request.topics = nil
        let unflushed = try unwrap(cluster.ask(request, version: 5, of: machine).results.first)
        expectEqual(unflushed.errorCode, 0)
        expectEqual(unflushed.logDir, "/data")
        expectEqual(unflushed.totalBytes, 1 << 32)
        expectTrue(unflushed.usableBytes > 0)
        expectTrue(unflushed.usableBytes < unflushed.totalBytes)
        expectEqual(unflushed.topics.map(\.name), ["t"])
        expectEqual(unflushed.topics[0].partitions.map(\.partitionIndex), [0, 2])
        expectEqual(unflushed.topics[0].partitions.map(\.partitionSize), [0, 3 * bytes])
        try cluster.flush(machine)
        try expectEqual(
            cluster.ask(request, version: 1, of: machine).results[0].topics,
            unflushed.topics
        )

        var named = DescribeLogDirsRequest.DescribableLogDirTopic()
        named.topic = "t"
        named.partitions = [2, 1, 2, 9, -1]
        request.topics = [named, named]
        let some = try cluster.ask(request, version: 4, of: machine).results[0].topics
        expectEqual(some.map { $0.partitions.map(\.partitionIndex) }, [[2]])
        request.topics = []
        expectTrue(try cluster.ask(request, version: 4, of: machine).results[0].topics.isEmpty)
    }
}
