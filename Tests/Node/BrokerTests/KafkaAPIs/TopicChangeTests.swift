import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import KafkaAPIs

/// Requests that create, delete, grow and move topics, with Kafka's responses, and their limits.
struct TopicChangeTests {
    private static let refused = ErrorCode.invalidRequest.rawValue
    private static let excessive = ErrorCode.policyViolation.rawValue

    private static func topic(
        _ name: String,
        partitions: Int32 = 1,
        replicas: Int16 = 1,
        configs: KeyValuePairs<String, String?> = [:]
    ) -> CreateTopicsRequest.CreatableTopic {
        var topic = CreateTopicsRequest.CreatableTopic()
        topic.name = name
        topic.numPartitions = partitions
        topic.replicationFactor = replicas
        topic.configs = configs.map { key, value in
            var config = CreateTopicsRequest.CreatableTopicConfig()
            config.name = key
            config.value = value
            return config
        }
        return topic
    }

    private static func create(
        _ topics: [CreateTopicsRequest.CreatableTopic],
        validateOnly: Bool = false,
        in cluster: NodeCluster
    ) throws -> [CreateTopicsResponse.CreatableTopicResult] {
        var request = CreateTopicsRequest()
        request.topics = topics
        request.validateOnly = validateOnly
        return try cluster.ask(request, version: 7).topics
    }

    private static func grow(
        _ topics: [(String, Int32)],
        validateOnly: Bool = false,
        in cluster: NodeCluster
    ) throws -> [CreatePartitionsResponse.CreatePartitionsTopicResult] {
        var request = CreatePartitionsRequest()
        request.validateOnly = validateOnly
        request.topics = topics.map { name, count in
            var topic = CreatePartitionsRequest.CreatePartitionsTopic()
            topic.name = name
            topic.count = count
            topic.assignments = nil
            return topic
        }
        return try cluster.ask(request, version: 3).results
    }

    private static func delete(
        _ topics: [(String?, KafkaUUID)],
        in cluster: NodeCluster
    ) throws -> [DeleteTopicsResponse.DeletableTopicResult] {
        var request = DeleteTopicsRequest()
        request.topics = topics.map { name, id in
            var topic = DeleteTopicsRequest.DeleteTopicState()
            topic.name = name
            topic.topicId = id
            return topic
        }
        return try cluster.ask(request, version: 6).responses
    }

    private static func reassignment(
        _ targets: [(Int32, [Int32]?)]
    ) -> AlterPartitionReassignmentsRequest {
        var topic = AlterPartitionReassignmentsRequest.ReassignableTopic()
        topic.name = "t"
        topic.partitions = targets.map { index, replicas in
            var partition = AlterPartitionReassignmentsRequest.ReassignablePartition()
            partition.partitionIndex = index
            partition.replicas = replicas
            return partition
        }
        var request = AlterPartitionReassignmentsRequest()
        request.topics = [topic]
        return request
    }

    @Test func `a success has no message, and a repeated topic is refused once`() throws {
        let cluster = try NodeCluster(1, seed: 310)
        let made = try Self.create(["a", "b", "a"].map { Self.topic($0) }, in: cluster)
        expectEqual(made.map(\.name), ["a", "b"])
        expectEqual(made.map(\.errorCode), [Self.refused, 0])
        expectTrue(made[1].errorMessage == nil && made[1].configs?.count == 35)
        expectEqual(cluster.machine(1).image.sortedTopics.map(\.name), ["b"])

        let twice = try Self.grow([("b", 2), ("b", 3)], in: cluster)
        expectEqual(twice.map(\.errorCode), [Self.refused])
        try expectEqual(Self.grow([("b", 2)], in: cluster).map(\.errorMessage), [nil])
        expectEqual(cluster.machine(1).topic("b")?.partitions.count, 2)
    }

    @Test func `a topic with several faults gets the error that Kafka finds first`() throws {
        let cluster = try NodeCluster(1, seed: 311)
        try cluster.createTopic("t", on: [[1]])
        let long = String(repeating: "k", count: 32_767)
        let results = try Self.create(
            [
                Self.topic("t", partitions: 0, configs: ["no.such": "1"]),
                Self.topic("a", partitions: 0, configs: ["no.such": "1"]),
                Self.topic("b", partitions: 0, replicas: 0),
                Self.topic("c", partitions: 0, replicas: 9),
                Self.topic("d", configs: ["retention.ms": nil]),
                Self.topic("e", configs: [long: "1"]),
                Self.topic("f", configs: ["retention.ms": long]),
            ],
            in: cluster
        )
        let expected: [ErrorCode] = [
            .topicAlreadyExists, .invalidConfig, .invalidReplicationFactor, .invalidPartitions,
            .invalidConfig, .invalidConfig, .invalidConfig,
        ]
        expectEqual(results.map(\.errorCode), expected.map(\.rawValue))
        let unknown = try Self.grow([(long, 2)], in: cluster)
        expectEqual(unknown.map(\.errorCode), [ErrorCode.unknownTopicOrPartition.rawValue])
    }

    @Test func `no partition is assigned to brokers that are all down`() throws {
        let cluster = try NodeCluster(seed: 312)
        cluster.machine(3).kill()
        try cluster.eventually("3 is fenced") {
            cluster.machine(1).image.broker(3)?.isFenced == true
        }
        var assignment = CreateTopicsRequest.CreatableReplicaAssignment()
        assignment.brokerIds = [3]
        var topic = Self.topic("t", partitions: -1, replicas: -1)
        topic.assignments = [assignment]
        let results = try Self.create([topic], in: cluster)
        expectEqual(results.map(\.errorCode), [ErrorCode.invalidReplicaAssignment.rawValue])
    }

    @Test func `a topic that is named ambiguously is not deleted`() throws {
        let cluster = try NodeCluster(1, seed: 313)
        try cluster.makeTopics(["a", "b", "c", "d", "e"], on: [[1]])
        let ids = cluster.machine(1).image.sortedTopics.map(\.id)
        let ambiguous: [(String?, KafkaUUID)] = [
            ("a", .zero), ("a", .zero), (nil, ids[1]), (nil, ids[1]), ("c", ids[2]), ("d", .zero),
            (nil, ids[3]), (nil, .zero),
        ]
        let refused = try Self.delete(ambiguous, in: cluster)
        expectEqual(refused.map(\.errorCode), [Int16](repeating: Self.refused, count: 6))

        let results = try Self.delete(
            [(nil, ids[4]), ("u", .zero), (nil, KafkaUUID(high: 7, low: 7))],
            in: cluster
        )
        let expected: [ErrorCode] = [.none, .unknownTopicOrPartition, .unknownTopicId]
        expectEqual(results.map(\.errorCode), expected.map(\.rawValue))
        expectTrue(results[0].name == "e" && results[0].errorMessage == nil)
        expectEqual(cluster.machine(1).image.sortedTopics.map(\.name), ["a", "b", "c", "d"])
    }

    @Test func `a reassignment keeps the replication factor where the request says so`() throws {
        let cluster = try NodeCluster(seed: 314)
        try cluster.createTopic("t", on: [[1, 2], [1, 2], [1, 2], [1, 2]])
        var request = Self.reassignment([(0, [1]), (1, [2, 3]), (2, [9]), (3, nil), (4, [1])])
        request.allowReplicationFactorChange = false
        let response = try cluster.ask(request, version: 1)
        expectTrue(!response.allowReplicationFactorChange)
        expectTrue(response.errorMessage == nil)
        let expected: [ErrorCode] = [
            .invalidReplicationFactor, .none, .invalidReplicaAssignment, .noReassignmentInProgress,
            .unknownTopicOrPartition,
        ]
        expectEqual(response.responses[0].partitions.map(\.errorCode), expected.map(\.rawValue))
        let targets = cluster.machine(1).topic("t")?.partitions.map(\.assignment.target)
        expectEqual(targets, [[1, 2], [2, 3], [1, 2], [1, 2]])
        let allowed = try cluster.ask(Self.reassignment([(0, [1])]), version: 1)
        expectEqual(allowed.responses[0].partitions.map(\.errorCode), [0])
    }

    @Test func `a partition that is named many times is listed once`() throws {
        let cluster = try NodeCluster(seed: 315)
        try cluster.createTopic("t", on: [[1]])
        // The move cannot end while its target is down.
        cluster.machine(3).kill()
        try cluster.eventually("3 is fenced") {
            cluster.machine(1).image.broker(3)?.isFenced == true
        }
        try expectEqual(cluster.reassign("t", to: [3]), ErrorCode.none)
        var topic = ListPartitionReassignmentsRequest.ListPartitionReassignmentsTopics()
        topic.name = "t"
        topic.partitionIndexes = [Int32](repeating: 0, count: 1_000)
        var request = ListPartitionReassignmentsRequest()
        request.topics = [topic, topic]
        try expectEqual(cluster.ask(request, version: 0).topics.map(\.partitions.count), [1])
    }

    @Test func `a request past a limit changes nothing, and says why once`() throws {
        let cluster = try NodeCluster(1, seed: 316)
        try cluster.makeTopics(["t", "u"], on: [[1]])
        let names = ["t"] + (0..<MetadataChanges.maxItems).map { "n\($0)" }
        func check(_ outcomes: [(code: Int16, message: String?)], count: Int) {
            expectTrue(outcomes.count == count)
            expectTrue(outcomes.allSatisfy { $0.code == Self.excessive })
            expectEqual(outcomes.compactMap(\.message).count, 1)
        }
        let made = try Self.create(names.map { Self.topic($0) }, validateOnly: true, in: cluster)
        check(made.map { ($0.errorCode, $0.errorMessage) }, count: names.count)
        let grown = try Self.grow(names.map { ($0, 2) }, in: cluster)
        check(grown.map { ($0.errorCode, $0.errorMessage) }, count: names.count)
        let deleted = try Self.delete(names.map { ($0, .zero) }, in: cluster)
        check(deleted.map { ($0.errorCode, $0.errorMessage) }, count: names.count)
        let moved = try cluster.ask(Self.reassignment(names.map { _ in (0, [1]) }), version: 1)
        check(
            moved.responses[0].partitions.map { ($0.errorCode, $0.errorMessage) },
            count: names.count
        )

        let wide = ["a", "b"].map { Self.topic($0, partitions: 60_000) }
        let validated = try Self.create(wide, validateOnly: true, in: cluster)
        check(validated.map { ($0.errorCode, $0.errorMessage) }, count: 2)
        let wider = try Self.grow([("t", 60_000), ("u", 60_000)], validateOnly: true, in: cluster)
        check(wider.map { ($0.errorCode, $0.errorMessage) }, count: 2)
        expectEqual(cluster.machine(1).image.partitionCount, 2)
    }
}
