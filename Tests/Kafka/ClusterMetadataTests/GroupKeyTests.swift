import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import ClusterMetadata

/// The configuration of share groups and streams groups.
struct GroupKeyTests {
    private static let target = "errors.deadletterqueue.topic.name"
    private static let prefix = "errors.deadletterqueue.topic.name.prefix"

    private var cluster = Cluster()

    init() { start(at: .level3) }

    private mutating func start(at level: FeatureLevel, settings: [String: String] = [:]) {
        cluster = Cluster()
        var image = cluster.image
        image.replay(.featureLevel(level))
        cluster.controller = MetadataController(
            settings: .init(nodeID: 1, clusterID: Cluster.clusterID, brokerConfigs: settings),
            committed: image
        )
    }

    @discardableResult
    private mutating func set(
        _ key: String,
        _ value: String,
        of entity: ConfigEntity? = .group("g")
    ) -> ErrorCode? {
        let changes = [MetadataCommand.ConfigAlteration(key, .set(value))]
        let result = cluster.run(
            entity.map { .alterEntityConfigs($0, changes, validateOnly: false) }
                ?? .alterBrokerConfigs(changes, validateOnly: false)
        )
        guard case .refused(let outcome) = result else { return nil }
        return outcome.code
    }

    @Test mutating func `a group's value goes before the node's, and that before the default`() {
        let node = [
            "group.share.delivery.count.limit": "7", "group.share.record.lock.duration.ms": "20000",
            "group.streams.num.standby.replicas": "1",
        ]
        set("share.delivery.count.limit", "3")
        set("share.ordering", "key")
        set("share.retry.backoff.ms", "600000")
        set("streams.session.timeout.ms", "50000")
        set("group.streams.assignment.interval.ms", "7", of: nil)
        var expected = ShareGroupConfiguration()
        expectEqual(expected.maxRecordLocks, 2_000)
        expectEqual(expected.start, .latest)
        expectNil(expected.deadLetterTopic)
        (expected.deliveryLimit, expected.lockDurationMs, expected.ordersByKey) = (3, 20_000, true)
        (expected.retryBackoffMs, expected.retryBackoffMaxMs) = (600_000, 600_000)
        expectEqual(
            GroupConfigurationResolver(cluster.image).shareGroupConfiguration(
                "g",
                staticBroker: node
            ),
            expected
        )
        let streams = GroupConfigurationResolver(cluster.image).streamsGroupConfiguration(
            "g",
            on: 1,
            staticBroker: node
        )
        expectEqual(streams.standbyReplicas, 1)
        expectEqual(streams.initialRebalanceDelayMs, 3_000)
        expectEqual(streams.timers.sessionTimeout, 50_000)
        expectEqual(streams.timers.assignmentInterval, 7)
    }

    @Test(arguments: [
        ("share.record.lock.duration.ms", "14999"), ("share.delivery.count.limit", "11"),
        ("share.partition.max.record.locks", "4001"), ("share.heartbeat.interval.ms", "4999"),
        ("streams.num.standby.replicas", "3"), ("share.ordering", "partition"),
        ("share.auto.offset.reset", "none"), ("share.delivery.delay.ms", "-1"),
        ("share.delivery.time.header", String(repeating: "h", count: 256)),
        (target, "orders"), (target, "dlq.a b"),
    ])
    mutating func `a value beyond its bounds is refused`(key: String, value: String) {
        expectEqual(set(key, value), .invalidConfig)
    }

    @Test mutating func `the node's settings move the bounds`() {
        start(at: .level3, settings: ["group.share.max.delivery.count.limit": "20"])
        expectNil(set("share.delivery.count.limit", "20"))
        expectEqual(set("group.share.assignment.interval.ms", "15001", of: nil), .invalidRequest)
    }

    @Test mutating func `the new keys need level 3, even for their defaults`() {
        start(at: .level2)
        for key in GroupConfigurationKey.all.map(\.definition) {
            let isOld = key.name.hasPrefix("consumer.")
            expectEqual(
                set(key.name, key.defaultValue),
                (isOld ? nil : .invalidConfig),
                "\(key.name)"
            )
        }
        expectEqual(set(Self.prefix, "x", of: nil), .invalidRequest)
    }

    @Test(arguments: [
        ("rack.aware.assignment.tags", "zone, hall", "zone,,hall"),
        ("task.offset.interval.ms", "15000", "14999"), ("num.warmup.replicas", "20", "21"),
        ("acceptable.recovery.lag", "0", "-1"), ("assignor.name", "sticky", "uniform"),
    ])
    mutating func `the streams keys of Kafka 4.4 need level 4, and keep its bounds`(
        key: String,
        valid: String,
        invalid: String
    ) {
        expectEqual(set("streams." + key, valid), .invalidConfig)
        start(at: .level4)
        expectNil(set("streams." + key, valid))
        expectEqual(set("streams." + key, invalid), .invalidConfig)
    }

    @Test mutating func `the cluster's prefix binds dead-letter topics, which are never internal`()
    {
        expectNil(set(Self.target, "dlq.orders"))
        expectEqual(set(Self.prefix, "", of: .broker(1)), .invalidRequest)
        expectNil(set(Self.prefix, "", of: nil))
        expectEqual(set(Self.target, "__consumer_offsets"), .invalidConfig)
        expectNil(set(Self.target, " failed "))
        expectEqual(
            GroupConfigurationResolver(cluster.image).shareGroupConfiguration(
                "g",
                staticBroker: [:]
            ).deadLetterTopic,
            "failed"
        )
        expectEqual(
            GroupConfigurationKey.deadLetterTarget(key: Self.target, value: " failed "),
            "failed"
        )
    }

    @Test func `durations are those of ISO 8601`() {
        let valid: [String: Milliseconds] = [
            "P2D": 172_800_000, "pt1h30m": 5_400_000, "P1DT0.25S": 86_400_250, "PT0S": 0,
        ]
        for (text, milliseconds) in valid {
            expectEqual(
                ShareStart(offsetReset: "by_duration:" + text),
                .duration(milliseconds: milliseconds)
            )
        }
        for text in ["", "P", "PT", "P1H", "PT1M1H", "-PT1S", "PT-1S", "PT1.5H", "P99999999999D"] {
            expectNil(ShareStart(offsetReset: "by_duration:" + text), "\(text)")
        }
    }
}
