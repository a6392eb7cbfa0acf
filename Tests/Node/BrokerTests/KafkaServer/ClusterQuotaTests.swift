import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import NodeCore

/// The quotas on new connections and on changes of partitions.
struct ClusterQuotaTests {
    private static let mutations = "controller_mutation_rate"
    private static let exceeded = ErrorCode.throttlingQuotaExceeded.rawValue

    private func start(at level: FeatureLevel = .level3) throws -> NodeCluster {
        let cluster = try NodeCluster(1, seed: 3) { $0.broker.maxFeatureLevel = level }
        try cluster.eventually("the level") { cluster.machine(1).image.featureLevel == level }
        return cluster
    }

    private func set(
        _ key: String,
        _ value: Double?,
        of type: String = "user",
        _ name: String? = nil,
        in cluster: NodeCluster
    ) throws -> Int16 {
        var entry = AlterClientQuotasRequest.EntryData()
        (entry.entity, entry.ops) = ([.init()], [.init()])
        (entry.entity[0].entityType, entry.entity[0].entityName) = (type, name)
        (entry.ops[0].key, entry.ops[0].value, entry.ops[0].remove) = (
            key, value ?? 0, value == nil
        )
        var request = AlterClientQuotasRequest()
        request.entries = [entry]
        return try cluster.ask(request, version: 1).entries[0].errorCode
    }

    private func creation(_ topics: KeyValuePairs<String, Int32>) -> CreateTopicsRequest {
        var request = CreateTopicsRequest()
        request.topics = topics.map { name, partitions in
            var topic = CreateTopicsRequest.CreatableTopic()
            (topic.name, topic.numPartitions, topic.replicationFactor) = (name, partitions, 1)
            return topic
        }
        return request
    }

    @Test func `a client in debt changes no partition until its throttle time is over`() throws {
        let cluster = try start()
        try expectEqual(set(Self.mutations, 0.2, in: cluster), 0)
        // The burst is 2.2 partitions, and the invalid topic costs nothing.
        let made = try cluster.ask(creation(["?": 9, "a": 2, "b": 3, "c": 1]), version: 6)
        let invalid = ErrorCode.invalidTopicException.rawValue
        expectEqual(made.topics.map(\.errorCode), [invalid, 0, 0, Self.exceeded])
        #expect((10_000...14_000).contains(made.throttleTimeMs))
        let again = try cluster.ask(creation(["a": 2]), version: 6)
        expectEqual(again.topics[0].errorCode, ErrorCode.topicAlreadyExists.rawValue)

        var growth = CreatePartitionsRequest()
        growth.topics = [.init()]
        (growth.topics[0].name, growth.topics[0].count, growth.topics[0].assignments) = (
            "a", 3, nil
        )
        try expectEqual(cluster.ask(growth, version: 3).results[0].errorCode, Self.exceeded)
        var deletion = DeleteTopicsRequest()
        deletion.topicNames = ["a"]
        try expectEqual(cluster.ask(deletion, version: 5).responses[0].errorCode, Self.exceeded)
        var lookup = MetadataRequest()
        lookup.topics = [.init()]
        lookup.topics?[0].name = "c"
        let unknown = ErrorCode.unknownTopicOrPartition.rawValue
        try expectEqual(cluster.ask(lookup, version: 9).topics[0].errorCode, unknown)
        expectEqual(cluster.machine(1).image.sortedTopics.map(\.partitions.count), [2, 3])

        _ = cluster.simulation.run(for: .milliseconds(Int64(made.throttleTimeMs)))
        try expectEqual(cluster.ask(deletion, version: 5).responses[0].errorCode, 0)
    }

    @Test func `an old version is served whole, and the next connection waits`() throws {
        let cluster = try start()
        try expectEqual(set(Self.mutations, 0.2, in: cluster), 0)
        let begun = cluster.simulation.clock.monotonicNanoseconds
        let made = try cluster.ask(creation(["a": 3, "b": 1]), version: 4)
        expectTrue(made.topics.map(\.errorCode) == [0, 0])
        expectTrue(made.throttleTimeMs > 0)
        try expectEqual(cluster.ask(creation(["c": 1]), version: 4).topics[0].errorCode, 0)
        #expect(cluster.simulation.clock.monotonicNanoseconds - begun >= .seconds(9))
    }

    @Test func `each address is held to its rate of connections, also after a restart`() throws {
        let cluster = try start()
        try expectEqual(set("connection_creation_rate", 1, of: "ip", in: cluster), 0)
        try expectEqual(
            set("connection_creation_rate", 9, of: "ip", "::ffff:10.0.0.3", in: cluster),
            0
        )
        try expectEqual(
            set(Self.mutations, 1, of: "ip", in: cluster),
            ErrorCode.invalidRequest.rawValue
        )
        try cluster.machine(1).stop()
        cluster.machine(1).start()
        try cluster.machine(1).waitReady()
        let hosts = (1...3).map { SimulatedPlatform(cluster.simulation, host: "10.0.0.\($0)") }
        let served = try hosts.map { try cluster.holdConnections(13, from: $0).count }
        expectEqual(served, [10, 10, 13])
        _ = cluster.simulation.run(for: .seconds(2))
        try expectEqual(cluster.holdConnections(5, from: hosts[1]).count, 2)
    }

    @Test func `below level 3 they can be removed and not set`() throws {
        let cluster = try start(at: .level2)
        try expectEqual(set(Self.mutations, nil, in: cluster), 0)
        try expectEqual(set("connection_creation_rate", nil, of: "ip", in: cluster), 0)
        try expectEqual(set(Self.mutations, 1, in: cluster), ErrorCode.invalidRequest.rawValue)
        #expect(cluster.machine(1).image.quotas.isEmpty)
    }
}
