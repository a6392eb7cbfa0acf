import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Testing

@Suite struct ConfigurationChangeTests {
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
        #expect(alter([("retention.ms", .set("5")), ("segment.bytes", .set("22"))]) == nil)
        #expect(configs == ["retention.ms": "5", "segment.bytes": "22"])
        #expect(alter([("retention.ms", .delete), ("segment.ms", .delete)]) == nil)
        #expect(configs == ["segment.bytes": "22"])
    }

    @Test mutating func `lists are added to and taken from, beginning with the default`() {
        #expect(alter([("cleanup.policy", .append("delete"))]) == nil)
        #expect(configs["cleanup.policy"] == "delete")
        #expect(alter([("cleanup.policy", .append("compact"))]) == .invalidConfig)
        #expect(alter([("cleanup.policy", .append("shred"))]) == .invalidConfig)
        #expect(alter([("cleanup.policy", .subtract("shred"))]) == nil)
        #expect(configs["cleanup.policy"] == "delete")
        #expect(alter([("cleanup.policy", .subtract(" delete"))]) == nil)
        #expect(configs["cleanup.policy"] == "")

        let throttled = "leader.replication.throttled.replicas"
        #expect(alter([(throttled, .append("0:1, 1:1"))]) == nil)
        #expect(alter([(throttled, .append("0:1,2:1,2:1"))]) == nil)
        #expect(configs[throttled] == "0:1,1:1,2:1")
    }

    @Test mutating func `what is no list cannot be added to`() {
        #expect(alter([("retention.ms", .append("5"))]) == .invalidConfig)
        #expect(alter([("preallocate", .subtract("true"))]) == .invalidConfig)
    }

    @Test mutating func `one bad change keeps all of them out`() {
        #expect(alter([("retention.ms", .set("5")), ("segment.ms", .set("0"))]) == .invalidConfig)
        #expect(alter([("retention.ms", .set("5")), ("no.such", .set("1"))]) == .invalidConfig)
        #expect(alter([("retention.ms", .set("5"))], topic: "u") == .unknownTopicOrPartition)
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
            #expect(alter([(key, .set("5"))], topic: name) == .invalidConfig)
            #expect(alter([(key, .delete)], topic: name) == .invalidConfig)
        }
        #expect(alter([("segment.bytes", .set("22"))], topic: name) == nil)
        let kept = ["retention.bytes": "-1", "retention.ms": "-1", "segment.bytes": "22"]
        #expect(controller.decided.topic(name)?.configs == kept)
    }

    @Test mutating func `what is not set may be deleted, known or not`() throws {
        for key in ["no.such", "retention.ms"] {
            let changes = [(key: key, change: Change.delete)]
            let ofTopic = try controller.alterTopicConfigs("t", changes, validateOnly: false)
            let ofBrokers = try controller.alterBrokerConfigs(changes, validateOnly: false)
            #expect(ofTopic.records.isEmpty && ofBrokers.records.isEmpty)
        }
    }

    @Test mutating func `changes that are only validated are not made`() {
        #expect(alter([("retention.ms", .set("5"))], validateOnly: true) == nil)
        #expect(alter([("retention.ms", .set("x"))], validateOnly: true) == .invalidConfig)
        #expect(configs.isEmpty)
    }

    @Test mutating func `a value has the length of a string of the protocol at most`() {
        let long = String(repeating: "0", count: 40_000) + "5"
        #expect(alter([("retention.ms", .set(long))]) == .invalidConfig)
        #expect(configs.isEmpty)
    }

    @Test mutating func `more replicas in sync may be asked for than there are`() throws {
        #expect(alter([("min.insync.replicas", .set("2"))]) == nil)
        #expect(alter([("min.insync.replicas", .set("0"))]) == .invalidConfig)
        #expect(configs == ["min.insync.replicas": "2"])
        #expect(alterBroker([("min.insync.replicas", .set("2"))]) == nil)
        let made = try controller.createTopic(
            .init(name: "u", configs: [("min.insync.replicas", "4")]),
            id: KafkaUUID(high: 1, low: 2)
        )
        #expect(made.result.configs == ["min.insync.replicas": "4"])
    }

    @Test mutating func `the compaction lags are checked against each other, over all layers`() {
        let (least, most) = ("min.compaction.lag.ms", "max.compaction.lag.ms")
        #expect(alter([(least, .set("9")), (most, .set("8"))]) == .invalidConfig)
        #expect(alterBroker([("log.cleaner." + most, .set("8"))]) == nil)
        #expect(alterBroker([("log.cleaner." + least, .set("9"))]) == .invalidRequest)
        #expect(alter([(least, .set("9"))]) == .invalidConfig)
        #expect(alter([(least, .set("9")), (most, .set("9"))]) == nil)
        #expect(alter([(most, .delete)]) == .invalidConfig)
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
        #expect(made.result.configs == ["retention.ms": "999", "preallocate": "true"])
        #expect(made.records.count == 4)
    }

    @Test mutating func `broker-wide values go by the broker's names`() {
        #expect(alterBroker([("log.retention.ms", .set("5"))]) == nil)
        #expect(controller.decided.brokerConfigs == ["log.retention.ms": "5"])
        #expect(alterBroker([("retention.ms", .set("5"))]) == .invalidRequest)
        #expect(alterBroker([("broker.id", .set("5"))]) == .invalidRequest)
        #expect(alterBroker([("log.retention.ms", .set("x"))]) == .invalidRequest)
        #expect(alterBroker([("log.cleanup.policy", .append("compact"))]) == .invalidRequest)
        #expect(alterBroker([("log.cleanup.policy", .append("delete"))]) == nil)
        #expect(controller.decided.brokerConfigs["log.cleanup.policy"] == "delete")
        #expect(
            alterBroker([("log.retention.ms", .delete), ("log.cleanup.policy", .delete)]) == nil
        )
        #expect(controller.decided.brokerConfigs.isEmpty)
    }
}

@Suite struct ConfigurationLookupTests {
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
        #expect(all.map(\.value) == ["1", "2", "3", "604800000"])
        #expect(all.map(\.source) == [.topic, .dynamicDefaultBroker, .staticBroker, .builtIn])
        #expect(
            all.map(\.name)
                == ["retention.ms", "log.retention.ms", "log.retention.ms", "log.retention.ms"]
        )
        let effective = lookup.effective
        #expect(effective.retentionMilliseconds == 1)
        #expect(effective.segmentBytes == 22)
        #expect(effective.segmentMilliseconds == 333)
        #expect(effective.maxMessageBytes == 1_048_588)
    }

    @Test func `a key without a broker-wide name has the topic's value or the default`() throws {
        let lookup = ConfigurationLookup(
            topic: [:],
            dynamicBroker: ["local.retention.ms": "5"],
            staticBroker: [:]
        )
        #expect(lookup.layers(of: try key("local.retention.ms")).map(\.value) == ["-2"])
    }

    @Test func `whose clock counts is read out of its word`() {
        func effective(_ topic: [String: String]) -> EffectiveTopicConfiguration {
            ConfigurationLookup(topic: topic, dynamicBroker: [:], staticBroker: [:]).effective
        }
        #expect(!effective([:]).usesLogAppendTime)
        #expect(effective(["message.timestamp.type": "LogAppendTime"]).usesLogAppendTime)
    }

    @Test func `every key is named once, in order, and its default is a value it may have`() throws
    {
        let names = TopicConfigurationKey.all.map(\.name)
        #expect(names == names.sorted() && Set(names).count == names.count)
        for key in TopicConfigurationKey.listed(for: [:]) {
            #expect(try key.validated(key.defaultValue, at: .initial) == key.defaultValue)
            #expect(!key.documentation.isEmpty)
        }
    }
}
