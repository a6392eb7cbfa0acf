import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

/// What a node keeps when its defaults of retention are not the cluster's.
struct RetentionDefaultTests {
    private static let day: Int64 = 86_400_000
    private static let tiered = ["remote.storage.enable": "true"]

    private var image = Cluster().image

    init() { image.replay(.featureLevel(.level3)) }

    /// Three nodes declare these values, and the policy follows.
    private mutating func declare(_ key: RetentionDefault, _ values: [String?]) {
        for (index, value) in values.enumerated() {
            var policy = NodePolicy()
            policy.wanted.retention[key] = value
            image.replay(.policy(.node(NodeID(Int32(index + 1)), policy)))
        }
        image.replay(.policy(.cluster(ClusterPolicy.due(members: 3, in: image))))
    }

    private mutating func declare(days: [Int64?]) {
        declare(.milliseconds, days.map { $0.map { "\($0 < 0 ? -1 : $0 * Self.day)" } })
    }

    private func effective(
        _ own: [String: String],
        _ topic: [String: String] = [:]
    ) -> EffectiveTopicConfiguration {
        ConfigurationLookup(topic: topic, on: 1, in: image, staticBroker: own).effective
    }

    private func days(own: Int64?, _ topic: [String: String] = [:]) -> Int64 {
        let settings = own.map { ["log.retention.ms": "\($0 * Self.day)"] } ?? [:]
        let kept = effective(settings, topic).retentionMilliseconds
        return kept < 0 ? -1 : kept.rawValue / Self.day
    }

    @Test(
        arguments: [
            ([nil, 90, 90], 90), ([30, 60, 90], 60), ([9, -1, -1], -1), ([nil, 90, -1], 90),
            ([nil, nil, 90], 7), ([nil, 1, 1], 7),
        ] as [([Int64?], Int64)]
    )
    mutating func `a node without the setting keeps records as long as a majority does`(
        declared: [Int64?],
        kept: Int64
    ) {
        declare(days: declared)
        expectEqual(days(own: nil), kept)
        expectEqual(days(own: nil, Self.tiered), kept)
    }

    @Test
    mutating func `the value outlasts the settings and a snapshot, until a majority sets another`()
        throws
    {
        declare(days: [90, 90, 90])
        declare(days: [nil, nil, nil])
        image = try MetadataImage(
            log: MetadataRecord.snapshot(of: image, at: .init(offset: 9, term: 1))
        )
        expectEqual(days(own: nil), 90)
        let before = image
        declare(days: [nil, 7, 7])
        expectEqual(days(own: nil), 7)
        expectTrue(MetadataDelta(from: before, to: image).brokerConfigsChanged)
    }

    @Test mutating func `one node's shorter setting deletes only its own copies`() {
        declare(days: [9, 90, 90])
        expectEqual(days(own: 9), 9)
        expectEqual(days(own: 9, Self.tiered), 90)
        expectEqual(days(own: 100, Self.tiered), 100)
        expectEqual(days(own: 9, Self.tiered.merging(["retention.ms": "\(Self.day)"]) { $1 }), 1)
    }

    @Test mutating func `a limit of size on one node does not cut a tiered log`() {
        let own = ["log.retention.bytes": "5000"]
        declare(.bytes, ["5000", nil, nil])
        expectEqual(effective(own).retentionBytes, 5_000)
        expectEqual(effective(own, Self.tiered).retentionBytes, -1)
        declare(.bytes, ["5000", "5000", nil])
        expectEqual(effective(own, Self.tiered).retentionBytes, 5_000)
        expectEqual(effective([:]).retentionBytes, -1)
    }

    @Test mutating func `a node without the cleanup policy does not expire compacted topics`() {
        // Before the nodes have declared it, too.
        #expect(effective(["log.cleanup.policy": "compact"], Self.tiered).retentionMilliseconds < 0)
        declare(.cleanupPolicy, [nil, nil, "compact"])
        expectNil(effective([:]).compaction)
        declare(.cleanupPolicy, [nil, "compact", "compact"])
        expectEqual(effective([:]).compaction?.alsoDeletes, false)
    }

    @Test mutating func `below level 3 a node goes by its own settings`() {
        image = Cluster().image
        expectTrue(image.featureLevel < .level3)
        expectTrue(days(own: 1, Self.tiered) == 1)
    }

    @Test func `each default but those of acts and offsets is the broker key of a topic's key`() {
        let keys = Set(TopicConfigurationKey.all.compactMap(\.brokerKey))
        expectEqual(
            RetentionDefault.allCases.filter { !keys.contains($0.brokerKey) },
            [.undo, .offsets]
        )
    }
}
