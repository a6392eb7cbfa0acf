import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

/// The configurations of single brokers and of groups, and the throttles that follow from them.
struct EntityConfigTests {
    private static let retention = "log.retention.ms"
    private static let session = "consumer.session.timeout.ms"
    private static let heartbeat = "consumer.heartbeat.interval.ms"

    private var cluster = Cluster()

    init() { raiseLevel() }

    private mutating func raiseLevel(settings: [String: String] = [:]) {
        var image = cluster.image
        image.replay(.featureLevel(.level2))
        cluster.controller = MetadataController(
            settings: .init(nodeID: 1, clusterID: Cluster.clusterID, brokerConfigs: settings),
            committed: image
        )
    }

    /// Sets keys, or deletes those without a value.
    @discardableResult
    private mutating func alter(
        _ entity: ConfigEntity,
        _ values: KeyValuePairs<String, String?>,
        validateOnly: Bool = false
    ) -> ErrorCode? {
        let changes = values.map { key, value in
            MetadataCommand.ConfigAlteration(key, value.map { .set($0) } ?? .delete)
        }
        let result = cluster.run(.alterEntityConfigs(entity, changes, validateOnly: validateOnly))
        guard case .refused(let outcome) = result else { return nil }
        return outcome.code
    }

    private func restored() throws -> MetadataImage {
        try MetadataImage(
            log: MetadataRecord.snapshot(of: cluster.image, at: .init(offset: 9, term: 1))
        )
    }

    @Test mutating func `a group's values are stored, snapshotted and deleted`() throws {
        expectNil(alter(.group("g"), [Self.session: " 50000", Self.heartbeat: "6000"]))
        expectNil(alter(.group("h"), ["consumer.assignment.interval.ms": "0"]))
        expectNil(alter(.group("i"), [Self.session: "50000"], validateOnly: true))
        let image = try restored()
        expectEqual(image.entityConfigs.configuredGroups, ["g", "h"])
        let expected = GroupConfiguration(sessionTimeout: 50_000, heartbeatInterval: 6_000)
        expectEqual(GroupConfigurationResolver(image).groupConfiguration("g"), expected)
        expectEqual(
            GroupConfigurationResolver(image).groupConfiguration("h"),
            GroupConfiguration(assignmentInterval: 0)
        )
        expectNil(alter(.group("g"), [Self.session: nil, Self.heartbeat: nil]))
        expectEqual(cluster.image.entityConfigs.configuredGroups, ["h"])
    }

    @Test mutating func `a group's values stay within the node's bounds`() {
        expectEqual(alter(.group("g"), [Self.session: "44999"]), .invalidConfig)
        expectEqual(alter(.group("g"), [Self.session: "60001"]), .invalidConfig)
        expectEqual(
            alter(.group("g"), [Self.session: "50000", Self.heartbeat: "x"]),
            .invalidConfig
        )
        expectEqual(alter(.group("g"), ["share.session.timeout.ms": "50000"]), .invalidConfig)
        let longID = String(repeating: "g", count: GroupConfigurationKey.maxGroupIDBytes + 1)
        expectEqual(alter(.group(longID), [Self.session: "50000"]), .invalidRequest)
        #expect(cluster.image.entityConfigs.configuredGroups.isEmpty)
        raiseLevel(settings: ["group.consumer.min.session.timeout.ms": "1000"])
        expectEqual(alter(.group("g"), [Self.session: "5000"]), .invalidConfig)
        expectNil(alter(.group("g"), [Self.session: "5001"]))
    }

    @Test mutating func `the number of configured groups is limited`() {
        var image = cluster.image
        for group in 0..<GroupConfigurationKey.maxGroups {
            image.replay(.entityConfig(.group("\(group)"), key: Self.session, value: "50000"))
        }
        cluster.controller.reset(to: image)
        expectEqual(alter(.group("new"), [Self.session: "50000"]), .policyViolation)
        expectNil(alter(.group("7"), [Self.session: nil]))
        expectNil(alter(.group("new"), [Self.session: "50000"]))
    }

    @Test mutating func `nothing of it is written at the initial level`() {
        cluster = Cluster()
        let written = cluster.log.count
        expectEqual(alter(.group("g"), [Self.session: "50000"]), .invalidRequest)
        expectEqual(alter(.broker(1), [Self.retention: "5"]), .invalidRequest)
        let rate = MetadataCommand.ConfigAlteration("leader.replication.throttled.rate", .set("5"))
        cluster.run(.alterBrokerConfigs([rate], validateOnly: false))
        expectEqual(cluster.log.count, written)
    }

    @Test mutating func `a broker takes valid values, and its values leave with it`() throws {
        let before = cluster.image
        expectNil(alter(.broker(3), [Self.retention: "5"]))
        expectTrue(MetadataDelta(from: before, to: cluster.image).brokerConfigsChanged)
        expectNil(alter(.broker(3), ["log.preallocate": "true"], validateOnly: true))
        // Needs level 3.
        expectEqual(alter(.broker(3), ["num.io.threads": "3"]), .invalidRequest)
        expectEqual(alter(.broker(3), ["leader.replication.throttled.rate": "-1"]), .invalidRequest)
        expectEqual(alter(.broker(4), [Self.retention: "5"]), .invalidRequest)
        try expectEqual(restored().configs(of: .broker(3)), [Self.retention: "5"])
        cluster.silence(3)
        cluster.run(.unregisterBroker(id: 3))
        #expect(cluster.image.configs(of: .broker(3)).isEmpty)
    }

    @Test mutating func `the only broker can delete what it was given before the upgrade`() throws {
        cluster = Cluster(brokers: 1...1)
        cluster.run(.alterBrokerConfigs([.init(Self.retention, .set("5"))], validateOnly: false))
        raiseLevel()
        cluster.run(.alterBrokerConfigs([.init("log.roll.ms", .set("6"))], validateOnly: false))
        cluster.controller.reset(to: try restored())
        expectEqual(cluster.image.configs(of: .broker(1)), [Self.retention: "5"])
        expectNil(alter(.broker(1), [Self.retention: nil, "log.roll.ms": nil]))
        expectEqual(cluster.image.brokerConfigs, ["log.roll.ms": "6"])
    }

    @Test mutating func `leaders share a follower's rate, and only listed replicas count`() throws {
        let configs: [MetadataCommand.ConfigValue] = [
            .init("leader.replication.throttled.replicas", "0:1,1:2"),
            .init("follower.replication.throttled.replicas", "0:3,1:3"),
        ]
        let topic = MetadataCommand.TopicCreation(
            id: Cluster.id(1),
            name: "t",
            assignments: [[1], [2], [1]],
            configs: configs
        )
        cluster.run(.createTopics([topic], validateOnly: false))
        let groups = cluster.image.topics.allGroups
        var image = cluster.image
        for (group, leader) in zip(groups, [1, 2, 1] as [NodeID]) {
            let leadership = PartitionLeadership(leader: leader, epoch: 1, inSync: [leader])
            image.replay(.leaderships([GroupLeadership(groupID: group, leadership)]))
            image.replay(.assignment(groupID: group, .init(replicas: [leader, 3], adding: [3])))
        }
        expectEqual(ThrottlePlan(moving: groups, on: 1, in: image), ThrottlePlan())
        cluster.controller.reset(to: image)
        alter(.broker(1), ["leader.replication.throttled.rate": "700"])
        alter(.broker(3), ["follower.replication.throttled.rate": "1000"])
        let plan = ThrottlePlan(moving: groups, on: 1, in: cluster.image)
        expectEqual(plan.leaderRate, 700)
        expectEqual(plan.followerRates, [3: 500])
        expectEqual(groups.map { plan.partitions[$0]?.isLeaderThrottled }, [true, false, nil])
        expectEqual(groups.map { plan.partitions[$0]?.followers }, [[3], [3], nil])
    }
}
