import ClusterMetadata
import KafkaProtocol
import Platform
import TestSupport
import Testing

/// Values of topic configurations, as Kafka 4.3 parses and prints them.
struct ConfigurationValueTests {
    private static let throttled = "follower.replication.throttled.replicas"

    private func validated(
        _ name: String,
        _ value: String,
        at level: FeatureLevel = .level2
    ) throws -> String {
        try unwrap(TopicConfigurationKey.named(name)).validated(value, at: level)
    }

    private func effective(
        _ topic: [String: String],
        broker: [String: String] = [:]
    ) -> EffectiveTopicConfiguration {
        ConfigurationLookup(topic: topic, dynamicBroker: [:], staticBroker: broker).effective
    }

    private static let spellings: [(String, String, String)] = [
        ("retention.ms", "-1", "-1"), ("retention.ms", "\t 86400000\r\n", "86400000"),
        ("retention.ms", "+007", "7"), ("retention.ms", "9223372036854775807", "\(Int64.max)"),
        ("retention.bytes", "-5", "-5"), ("segment.bytes", "2147483647", "2147483647"),
        ("preallocate", " tRuE", "true"), ("remote.storage.enable", "FALSE", "false"),
        ("unclean.leader.election.enable", "False ", "false"),
        ("message.timestamp.type", " LogAppendTime ", "LogAppendTime"),
        ("cleanup.policy", " delete , delete", "delete"), ("cleanup.policy", " ", ""),
        ("min.cleanable.dirty.ratio", "0.50", "0.5"), ("min.cleanable.dirty.ratio", "1", "1.0"),
        ("min.cleanable.dirty.ratio", ".25f", "0.25"), ("min.cleanable.dirty.ratio", "0", "0.0"),
        ("min.cleanable.dirty.ratio", "1e-3", "0.001"),
        ("min.cleanable.dirty.ratio", "0.0001", "1.0E-4"),
        ("min.cleanable.dirty.ratio", "0.00025", "2.5E-4"),
        ("min.cleanable.dirty.ratio", "0.0000105", "1.05E-5"),
        ("compression.type", "zstd ", "zstd"), ("compression.gzip.level", "-1", "-1"),
        ("compression.gzip.level", "1", "1"), ("compression.lz4.level", "17", "17"),
        ("compression.zstd.level", "-131072", "-131072"), ("local.retention.ms", "1000", "1000"),
        (throttled, " * ", "*"), (throttled, "0:1 , 12:3", "0:1,12:3"),
    ]

    @Test(arguments: spellings)
    func `a value is stored as Kafka prints it`(name: String, text: String, stored: String) throws {
        try expectEqual(validated(name, text), stored)
    }

    private static let refusals: [(String, String)] = [
        ("retention.ms", "-2"), ("retention.ms", "9223372036854775808"), ("retention.ms", ""),
        ("retention.ms", "1.5"), ("retention.ms", "1 000"), ("retention.ms", "7d"),
        ("segment.bytes", "2147483648"), ("preallocate", "yes"), ("preallocate", "1"),
        ("min.cleanable.dirty.ratio", "nan"), ("min.cleanable.dirty.ratio", "1.01"),
        ("min.cleanable.dirty.ratio", "d"), ("message.timestamp.type", "createtime"),
        ("compression.type", "ZSTD"), ("compression.type", "none"),
        ("compression.gzip.level", "0"), ("compression.gzip.level", "10"),
        ("compression.lz4.level", "0"), ("compression.zstd.level", "23"),
        ("cleanup.policy", "delete,"), ("cleanup.policy", "Delete"), (throttled, "0:1,*"),
        (throttled, "0"), (throttled, "0:-1"), (throttled, "0:1:2"),
        ("unclean.leader.election.enable", "yes"),
        ("retention.ms", String(repeating: "x", count: 32_767)),
    ]

    @Test(arguments: refusals)
    func `a bad value is refused in a short message that names the key`(name: String, text: String)
    {
        let error = #expect(throws: MetadataError.self) { try validated(name, text) }
        expectEqual(error?.code, .invalidConfig)
        expectEqual(error?.message.hasPrefix(name), true)
        #expect((error?.message.utf8.count ?? 0) < 500)
    }

    @Test(arguments: [
        ("compression.type", "lz4"), ("internal.segment.bytes", "1000"),
        ("cleanup.policy", "compact"), ("cleanup.policy", "delete,compact"),
        ("remote.storage.enable", "true"),
    ])
    func `what the first release would ignore waits for the level`(
        name: String,
        text: String
    ) throws {
        let error = #expect(throws: MetadataError.self) {
            try validated(name, text, at: .initial)
        }
        expectEqual(error?.message.contains("upgrade every node"), true)
        try expectEqual(validated(name, text, at: .level2), text)
    }

    @Test func `the codec comes with its own level`() {
        expectEqual(effective([:]).compression, .producer)
        let levels = ["compression.gzip.level": "2", "compression.zstd.level": "-4"]
        let expected: [(String, TopicCompression)] = [
            ("uncompressed", .uncompressed), ("gzip", .gzip(level: 2)), ("snappy", .snappy),
            ("lz4", .lz4(level: 9)), ("zstd", .zstd(level: -4)),
        ]
        for (name, compression) in expected {
            expectEqual(
                effective(["compression.type": name], broker: levels).compression,
                compression
            )
        }
    }

    @Test func `an empty cleanup policy keeps everything`() {
        let kept = effective(["cleanup.policy": "", "retention.ms": "5", "retention.bytes": "5"])
        expectEqual(kept.retentionMilliseconds, -1)
        expectEqual(kept.retentionBytes, -1)
    }

    @Test func `compaction alone has no retention, and its longest lag closes segments`() throws {
        var topic = ["retention.ms": "5", "max.compaction.lag.ms": "70", "segment.ms": "90"]
        expectNil(effective(topic).compaction)
        expectEqual(effective(topic).segmentMilliseconds, 90)
        topic["cleanup.policy"] = "compact"
        expectEqual(effective(topic).retentionMilliseconds, -1)
        expectEqual(effective(topic).segmentMilliseconds, 70)
        topic["cleanup.policy"] = "compact,delete"
        expectEqual(effective(topic).retentionMilliseconds, 5)
        expectEqual(effective(topic).compaction?.alsoDeletes, true)
        try expectEqual(validated("cleanup.policy", "", at: .initial), "")
    }

    @Test func `write caching needs its level, and yields to a key that asks for earlier syncs`() {
        #expect(throws: MetadataError.self) {
            try validated("write.caching", "true", at: .level3)
        }
        expectTrue(!effective([:]).cachesWrites)
        let cached = ["write.caching": "true"]
        for (key, least) in [("flush.ms", 5000), ("flush.messages", 1_000_000)] {
            expectTrue(effective(cached.merging([key: "\(least)"]) { $1 }).cachesWrites)
            expectTrue(!effective(cached.merging([key: "\(least - 1)"]) { $1 }).cachesWrites)
        }
        expectTrue(!effective(cached, broker: ["log.flush.interval.ms": "1"]).cachesWrites)
    }

    @Test func `the internal segment size wins, and is listed only where it is set`() {
        let overrides = ["internal.segment.bytes": "100", "segment.bytes": "2000000"]
        expectEqual(effective(overrides).segmentBytes, 100)
        expectEqual(TopicConfigurationKey.listed(for: overrides).count, 36)
        expectEqual(TopicConfigurationKey.listed(for: [:]).count, 35)
    }
}
