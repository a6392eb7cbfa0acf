import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import ClusterMetadata

/// The topic keys that depend on racks: `replication.path` and `preferred.leader.rack`.
struct RackConfigurationTests {
    private static let bucket = [ReplicationPath.key: "bucket"]

    /// Six nodes, which take these racks in turn.
    private func cluster(
        _ racks: [String?] = ["a", "b", "c"],
        hasStore: Bool = true,
        at level: FeatureLevel = .level5
    ) -> Cluster {
        var cluster = Cluster(brokers: 1...6, racks: racks)
        var image = cluster.image
        image.replay(.featureLevel(level))
        cluster.controller = MetadataController(
            settings: .init(nodeID: 1, defaultReplicationFactor: 3, hasObjectStore: hasStore),
            committed: image
        )
        return cluster
    }

    @Test func `the bucket is refused without racks, a store or the level, with the remedy`() {
        let cases: [(Cluster, String)] = [
            (cluster(["a", "b", nil]), "set broker.rack on every node to its zone (node 2 has"),
            (cluster(["a"]), "at least two racks"),
            (cluster(hasStore: false), "set object.store.url"),
            (cluster(at: .level4), "needs level 5"),
        ]
        for (given, remedy) in cases {
            var cluster = given
            #expect(cluster.refusal(creating: "t", Self.bucket).contains(remedy))
            expectEqual(cluster.refusal(creating: "t", [ReplicationPath.key: "direct"]), "")
            #expect(cluster.refusal(altering: "t", Self.bucket).contains(remedy))
            let error = #expect(throws: MetadataError.self) {
                try cluster.controller.alterBrokerConfigs(
                    [(ReplicationPath.defaultKey, .set("bucket"))],
                    validateOnly: false
                )
            }
            expectEqual(error?.message.contains(remedy), true)
        }
    }

    @Test func `a topic that was restored without its racks accepts other changes`() {
        var cluster = cluster([nil], hasStore: false)
        cluster.create("t")
        let restored = [ReplicationPath.key: "bucket", PreferredRack.key: "a"]
        _ = cluster.controller.decide { draft in
            draft.add(restored.map { .topicConfig(topicID: Cluster.id(1), key: $0, value: $1) })
        }
        let changes = restored.merging(["retention.ms": "5"]) { $1 }
        expectEqual(cluster.refusal(altering: "t", changes), "")
        expectEqual(
            cluster.partition("t").flatMap(PlacementRules(cluster.image).preferredLeader),
            cluster.partition("t")?.replicas[0]
        )
    }

    @Test func `the default applies from level 5 on, and not to the cluster's own topics`() throws {
        func path(of name: String, at level: FeatureLevel) throws -> ReplicationPath {
            var cluster = cluster(at: level)
            cluster.create(name)
            return TopicConfigurationResolver(cluster.image).configuration(
                of: try unwrap(cluster.image.topic(name)),
                on: 1,
                staticBroker: [ReplicationPath.defaultKey: "bucket"]
            ).replicationPath
        }
        try expectEqual(path(of: "t", at: .level5), .bucket)
        try expectEqual(path(of: "t", at: .level4), .direct)
        let raised = MetadataDelta(from: cluster(at: .level4).image, to: cluster().image)
        expectTrue(raised.brokerConfigsChanged)
        for name in ["__consumer_offsets", "__transaction_state", "_schemas"] {
            try expectEqual(path(of: name, at: .level5), .direct)
            var cluster = cluster()
            expectContains(cluster.refusal(creating: name, Self.bucket), "replicated directly")
        }
    }

    @Test func `new partitions begin evenly in the preferred rack, which must exist`() throws {
        var cluster = cluster()
        let refusal = cluster.refusal(creating: "t", [PreferredRack.key: "d"])
        expectTrue(refusal.hasSuffix("racks: a, b, c"))
        expectEqual(cluster.refusal(creating: "t", [PreferredRack.key: "a"]), "")
        _ = try cluster.controller.addPartitions(
            to: "t",
            count: 12,
            assignments: nil,
            validateOnly: false
        )
        let partitions = try unwrap(cluster.image.topic("t")).partitions
        expectEqual([3, 6].map { node in partitions.count { $0.replicas[0] == node } }, [6, 6])
        expectTrue(partitions.allSatisfy { Set($0.replicas.map { $0.rawValue % 3 }).count == 3 })
    }
}

extension Cluster {
    /// Empty if the topic is created.
    fileprivate mutating func refusal(creating name: String, _ configs: [String: String]) -> String
    {
        let topic = NewTopic(name: name, configs: configs.map { ($0, $1) })
        do { _ = try controller.createTopic(topic, id: Self.id(1)) } catch { return error.message }
        return ""
    }

    fileprivate mutating func refusal(altering name: String, _ configs: [String: String]) -> String
    {
        let changes: ConfigurationManager.Changes = configs.map { ($0, .set($1)) }
        do {
            _ = try controller.alterTopicConfigs(name, changes, validateOnly: false)
        } catch {
            return error.message
        }
        return ""
    }
}
