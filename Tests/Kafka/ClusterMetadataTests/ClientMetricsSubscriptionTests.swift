import ClusterMetadata
import KafkaProtocol
import TestSupport
import Testing

struct ClientMetricsSubscriptionTests {
    private var cluster = Cluster()

    init() { raise(to: .level3) }

    private mutating func raise(to level: FeatureLevel) {
        var image = cluster.image
        image.replay(.featureLevel(level))
        cluster.controller.reset(to: image)
    }

    private mutating func alter(
        _ name: String,
        _ key: String,
        _ change: MetadataController.ConfigChange
    ) -> ErrorCode? {
        let result = cluster.run(
            .alterEntityConfigs(.clientMetrics(name), [.init(key, change)], validateOnly: false)
        )
        guard case .refused(let outcome) = result else { return nil }
        return outcome.code
    }

    @Test mutating func `a subscription is in snapshots and recovery points until it has no key`()
        throws
    {
        expectNil(alter("s", "metrics", .set(" a., b. ,a.")))
        expectNil(alter("s", "metrics", .append("c.")))
        expectNil(alter("s", "metrics", .subtract("b.")))
        let image = try MetadataImage(
            log: MetadataRecord.snapshot(of: cluster.image, at: .init(offset: 9, term: 1))
        )
        expectEqual(image.entityConfigs.clientMetrics, ["s": ["metrics": "a.,c."]])
        let record = MetadataRecord.entityConfig(
            .clientMetrics("s"),
            key: "metrics",
            value: "a.,c."
        )
        expectEqual(ClusterRestore.configRecords(in: image), [record])
        expectNil(alter("s", "metrics", .delete))
        #expect(cluster.image.entityConfigs.clientMetrics.isEmpty)
    }

    @Test mutating func `bad values get Kafka's errors, and nothing is stored`() {
        expectEqual(alter("s", "metric", .set("*")), .invalidRequest)
        expectEqual(alter("s", "interval.ms", .set("99")), .invalidRequest)
        expectEqual(alter("s", "interval.ms", .set("3600001")), .invalidRequest)
        expectEqual(
            alter(String(repeating: "s", count: 256), "metrics", .set("*")),
            .invalidRequest
        )
        expectEqual(
            alter("s", "metrics", .set(String(repeating: "m", count: 8193))),
            .invalidConfig
        )
        for match in [
            "client_id", "client_id=", "user=a", "client_id=(", "client_id=a,client_id=b",
        ] {
            expectEqual(alter("s", "match", .set(match)), .invalidConfig, "\(match)")
        }
        #expect(cluster.image.entityConfigs.clientMetrics.isEmpty)
    }

    @Test mutating func `the number of subscriptions is limited`() {
        for number in 0..<ClientMetricsSubscription.maxCount {
            expectNil(alter("\(number)", "metrics", .set("*")))
        }
        expectEqual(alter("new", "metrics", .set("*")), .policyViolation)
        expectNil(alter("7", "interval.ms", .set("100")))
    }

    @Test mutating func `none is written below level 3`() {
        cluster = Cluster()
        raise(to: .level2)
        expectEqual(alter("s", "metrics", .set("*")), .invalidRequest)
        #expect(cluster.image.entityConfigs.clientMetrics.isEmpty)
    }
}
