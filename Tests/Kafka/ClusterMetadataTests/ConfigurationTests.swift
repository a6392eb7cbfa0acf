import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

struct ConfigurationChangeTests {
    private typealias Change = MetadataController.ConfigChange

    private var controller = MetadataController(
        settings: .init(nodeID: 1),
        committed: MetadataImage()
    )

    init() throws {
        _ = try controller.createTopic(.init(name: "t"), id: KafkaUUID(high: 1, low: 1))
    }

    private mutating func alter(
        _ changes: [(key: String, change: Change)],
        topic: String = "t",
        validateOnly: Bool = false
    ) -> ErrorCode? {
        do {
            _ = try controller.alterTopicConfigs(topic, changes, validateOnly: validateOnly)
            return nil
        } catch {
            return error.code
        }
    }

    private mutating func alterBroker(_ changes: [(key: String, change: Change)]) -> ErrorCode? {
        do {
            _ = try controller.alterBrokerConfigs(changes, validateOnly: false)
            return nil
        } catch {
            return error.code
        }
    }

    private var configs: [String: String] { controller.decided.topic("t")?.configs ?? [:] }

    @Test mutating func `keys are set and taken away again`() {
        expectNil(alter([("retention.ms", .set("5")), ("segment.bytes", .set("22"))]))
        expectEqual(configs, ["retention.ms": "5", "segment.bytes": "22"])
        expectNil(alter([("retention.ms", .delete), ("segment.ms", .delete)]))
        expectEqual(configs, ["segment.bytes": "22"])
    }

    @Test mutating func `lists are added to and taken from, beginning with the default`() {
        expectNil(alter([("cleanup.policy", .append("delete"))]))
        expectEqual(configs["cleanup.policy"], "delete")
        expectEqual(alter([("cleanup.policy", .append("compact"))]), .invalidConfig)
        expectEqual(alter([("cleanup.policy", .append("shred"))]), .invalidConfig)
        expectNil(alter([("cleanup.policy", .subtract("shred"))]))
        expectEqual(configs["cleanup.policy"], "delete")
        expectNil(alter([("cleanup.policy", .subtract(" delete"))]))
        expectEqual(configs["cleanup.policy"], "")

        let throttled = "leader.replication.throttled.replicas"
        expectNil(alter([(throttled, .append("0:1, 1:1"))]))
        expectNil(alter([(throttled, .append("0:1,2:1,2:1"))]))
        expectEqual(configs[throttled], "0:1,1:1,2:1")
    }

    @Test mutating func `what is no list cannot be added to`() {
        expectEqual(alter([("retention.ms", .append("5"))]), .invalidConfig)
        expectEqual(alter([("preallocate", .subtract("true"))]), .invalidConfig)
    }

    @Test mutating func `one bad change keeps all of them out`() {
        expectEqual(
            alter([("retention.ms", .set("5")), ("segment.ms", .set("0"))]),
            .invalidConfig
        )
        expectEqual(alter([("retention.ms", .set("5")), ("no.such", .set("1"))]), .invalidConfig)
        expectEqual(alter([("retention.ms", .set("5"))], topic: "u"), .unknownTopicOrPartition)
        #expect(configs.isEmpty)
    }

    @Test mutating func `the broker's own topics are kept whole, and none can change it`() throws {
        let name = "__consumer_offsets"
        let topic = NewTopic(
            name: name,
            configs: [("retention.bytes", "-1"), ("retention.ms", "-1")]
        )
        _ = try controller.createTopic(topic, id: KafkaUUID(high: 1, low: 2))
        for key in ["retention.ms", "retention.bytes"] {
            expectEqual(alter([(key, .set("5"))], topic: name), .invalidConfig)
            expectEqual(alter([(key, .delete)], topic: name), .invalidConfig)
        }
        expectNil(alter([("segment.bytes", .set("22"))], topic: name))
        let kept = ["retention.bytes": "-1", "retention.ms": "-1", "segment.bytes": "22"]
        expectEqual(controller.decided.topic(name)?.configs, kept)
    }

    @Test mutating func `what is not set may be deleted, known or not`() throws {
        for key in ["no.such", "retention.ms"] {
            let changes = [(key: key, change: Change.delete)]
            let ofTopic = try controller.alterTopicConfigs("t", changes, validateOnly: false)
            let ofBrokers = try controller.alterBrokerConfigs(changes, validateOnly: false)
            expectTrue(ofTopic.records.isEmpty)
            expectTrue(ofBrokers.records.isEmpty)
        }
    }

    @Test mutating func `changes that are only validated are not made`() {
        expectNil(alter([("retention.ms", .set("5"))], validateOnly: true))
        expectEqual(alter([("retention.ms", .set("x"))], validateOnly: true), .invalidConfig)
        #expect(configs.isEmpty)
    }

    @Test mutating func `a value has the length of a string of the protocol at most`() {
        let long = String(repeating: "0", count: 40_000) + "5"
        expectEqual(alter([("retention.ms", .set(long))]), .invalidConfig)
        #expect(configs.isEmpty)
    }

    @Test mutating func `more replicas in sync may be asked for than there are`() throws {
        expectNil(alter([("min.insync.replicas", .set("2"))]))
        expectEqual(alter([("min.insync.replicas", .set("0"))]), .invalidConfig)
        expectEqual(configs, ["min.insync.replicas": "2"])
        expectNil(alterBroker([("min.insync.replicas", .set("2"))]))
        let made = try controller.createTopic(
            .init(name: "u", configs: [("min.insync.replicas", "4")]),
            id: KafkaUUID(high: 1, low: 2)
        )
        expectEqual(made.result.configs, ["min.insync.replicas": "4"])
    }

    @Test mutating func `the compaction lags are checked against each other, over all layers`() {
        let (least, most) = ("min.compaction.lag.ms", "max.compaction.lag.ms")
        expectEqual(alter([(least, .set("9")), (most, .set("8"))]), .invalidConfig)
        expectNil(alterBroker([("log.cleaner." + most, .set("8"))]))
        expectEqual(alterBroker([("log.cleaner." + least, .set("9"))]), .invalidRequest)
        expectEqual(alter([(least, .set("9"))]), .invalidConfig)
        expectNil(alter([(least, .set("9")), (most, .set("9"))]))
        expectEqual(alter([(most, .delete)]), .invalidConfig)
    }

    @Test mutating func `a new topic stores the last value of each key, in canonical form`() throws
    {
        let repeats: [(key: String, value: String?)] = (0..<1_000).map {
            ("retention.ms", " +\($0)")
        }
        let made = try controller.createTopic(
            .init(name: "u", configs: repeats + [("preallocate", "TRUE")]),
            id: KafkaUUID(high: 1, low: 2)
        )
        expectEqual(made.result.configs, ["retention.ms": "999", "preallocate": "true"])
        expectEqual(made.records.count, 4)
    }

    @Test mutating func `broker-wide values go by the broker's names`() {
        expectNil(alterBroker([("log.retention.ms", .set("5"))]))
        expectEqual(controller.decided.brokerConfigs, ["log.retention.ms": "5"])
        expectEqual(alterBroker([("retention.ms", .set("5"))]), .invalidRequest)
        expectEqual(alterBroker([("broker.id", .set("5"))]), .invalidRequest)
        expectEqual(alterBroker([("log.retention.ms", .set("x"))]), .invalidRequest)
        expectEqual(alterBroker([("log.cleanup.policy", .append("compact"))]), .invalidRequest)
        expectNil(alterBroker([("log.cleanup.policy", .append("delete"))]))
        expectEqual(controller.decided.brokerConfigs["log.cleanup.policy"], "delete")
        expectNil(alterBroker([("log.retention.ms", .delete), ("log.cleanup.policy", .delete)]))
        #expect(controller.decided.brokerConfigs.isEmpty)
    }
}

struct ConfigurationLookupTests {
    private func key(_ name: String) throws -> TopicConfigurationKey {
        try #require(TopicConfigurationKey.named(name))
    }

    @Test func `a topic's own value goes before the broker's, and that before the default`() throws
    {
        let lookup = ConfigurationLookup(
            topic: ["retention.ms": "1"],
            dynamicBroker: ["log.retention.ms": "2", "log.segment.bytes": "22"],
            staticBroker: [
                "log.retention.ms": "3", "log.segment.bytes": "33", "log.roll.ms": "333",
            ]
        )
        let all = lookup.layers(of: try key("retention.ms"))
        expectEqual(all.map(\.value), ["1", "2", "3", "604800000"])
        expectEqual(all.map(\.source), [.topic, .dynamicDefaultBroker, .staticBroker, .builtIn])
        expectEqual(
            all.map(\.name),
            ["retention.ms", "log.retention.ms", "log.retention.ms", "log.retention.ms"]
        )
        let effective = lookup.effective
        expectEqual(effective.retentionMilliseconds, 1)
        expectEqual(effective.segmentBytes, 22)
        expectEqual(effective.segmentMilliseconds, 333)
        expectEqual(effective.maxMessageBytes, 1_048_588)
    }

    @Test func `a key without a broker-wide name has the topic's value or the default`() throws {
        let lookup = ConfigurationLookup(
            topic: [:],
            dynamicBroker: ["local.retention.ms": "5"],
            staticBroker: [:]
        )
        expectEqual(lookup.layers(of: try key("local.retention.ms")).map(\.value), ["-2"])
    }

    @Test func `whose clock counts is read out of its word`() {
        func effective(_ topic: [String: String]) -> EffectiveTopicConfiguration {
            ConfigurationLookup(topic: topic, dynamicBroker: [:], staticBroker: [:]).effective
        }
        expectTrue(!effective([:]).usesLogAppendTime)
        expectTrue(effective(["message.timestamp.type": "LogAppendTime"]).usesLogAppendTime)
    }

    @Test func `every key is named once, in order, and its default is a value it may have`() throws
    {
        let names = TopicConfigurationKey.all.map(\.name)
        expectEqual(names, names.sorted())
        expectEqual(Set(names).count, names.count)
        for key in TopicConfigurationKey.listed(for: [:]) {
            try expectEqual(key.validated(key.defaultValue, at: .initial), key.defaultValue)
            #expect(!key.documentation.isEmpty)
        }
    }
}
