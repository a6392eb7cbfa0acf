import KafkaProtocol
import TestSupport
import Testing

@testable import ClusterMetadata

/// Which configurations of a share group and its topics are warned of.
struct QueueWarningTests {
    private static let target = "errors.deadletterqueue.topic.name"
    private static let copies = "errors.deadletterqueue.copy.record.enable"
    private static let enable = "errors.deadletterqueue.group.enable"
    private static let delay = "share.delivery.delay.ms"
    private static let extra = "share.retention.extension.ms"

    /// `letters` is the configuration of the topic `dlq.jobs`, if that exists.
    private func warnings(
        _ group: [String: String],
        jobs: [String: String] = [:],
        letters: [String: String]? = [enable: "true"],
        cluster defaults: [String: String] = [:],
        topics: [String] = ["jobs"]
    ) -> [String] {
        var cluster = Cluster()
        cluster.create("jobs", number: 1)
        if letters != nil { cluster.create("dlq.jobs", number: 2) }
        var image = cluster.image
        for (number, configs) in [(1, jobs), (2, letters ?? [:])] {
            for (key, value) in configs {
                image.replay(.topicConfig(topicID: Cluster.id(number), key: key, value: value))
            }
        }
        for (key, value) in defaults { image.replay(.brokerConfig(key: key, value: value)) }
        return QueueAudit(image).queueWarnings(
            of: "g",
            configs: group,
            topics: topics,
            staticBroker: [:]
        )
        .map(\.message)
    }

    private func isOne(_ found: [String], saying text: String) -> Bool {
        found.count == 1 && found[0].contains(text)
    }

    @Test func `the defaults keep a job that is due in a month`() {
        expectEqual(warnings([:]), [])
        expectEqual(warnings([Self.delay: "2678400000", Self.target: "dlq.jobs"]), [])
    }

    @Test func `a delay may reach the retention and its extension, and no more`() {
        let jobs = ["retention.ms": "1000"]
        expectEqual(warnings([Self.delay: "1500", Self.extra: "500"], jobs: jobs), [])
        let group = [Self.delay: "1501", Self.extra: "500"]
        expectTrue(isOne(warnings(group, jobs: jobs), saying: "may remove a job after 1500 ms"))
        expectEqual(warnings(group, jobs: ["retention.ms": "-1"]), [])
        expectEqual(warnings(group, jobs: ["retention.ms": "\(Int64.max)"]), [])
        expectTrue(isOne(warnings(group, jobs: ["retention.bytes": "9"]), saying: "after 500 ms"))
        let early = warnings(group, cluster: ["log.retention.ms": "1000"], topics: [])
        expectTrue(isOne(early, saying: "a topic with the cluster's defaults"))
    }

    @Test func `back-offs add up to the last attempt`() {
        // 50 of delay, then 100, 200, 300 and 300.
        let group = [
            Self.delay: "50", Self.extra: "0", "share.retry.backoff.ms": "100",
            "share.retry.backoff.max.ms": "300",
        ]
        expectEqual(warnings(group, jobs: ["retention.ms": "950"]), [])
        expectTrue(isOne(warnings(group, jobs: ["retention.ms": "949"]), saying: "after 950 ms"))
    }

    @Test func `a queue on a compacted topic is warned of, whatever its settings`() {
        let jobs = ["cleanup.policy": "compact"]
        expectTrue(isOne(warnings([:], jobs: jobs), saying: "compaction removes"))
        expectTrue(isOne(warnings(["share.ordering": "key"], jobs: jobs), saying: "stands still"))
        expectEqual(warnings([:], cluster: ["log.cleanup.policy": "compact"], topics: []), [])
    }

    @Test func `a dead-letter topic must take and keep whole letters`() {
        let group = [Self.target: "dlq.jobs"]
        expectTrue(isOne(warnings(group, letters: nil), saying: "does not exist"))
        let creating = ["errors.deadletterqueue.auto.create.topics.enable": "true"]
        expectEqual(warnings(group, letters: nil, cluster: creating), [])
        expectTrue(isOne(warnings(group, letters: [:]), saying: "takes no letters"))
        let compacted = [Self.enable: "true", "cleanup.policy": "compact"]
        expectTrue(isOne(warnings(group, letters: compacted), saying: "is compacted"))
        let large = ["max.message.bytes": "5000000"]
        expectTrue(isOne(warnings(group, jobs: large), saying: "lose their value"))
        let huge = [Self.enable: "true", "max.message.bytes": "9000000"]
        expectTrue(isOne(warnings(group, jobs: huge, letters: huge), saying: "another node leads"))
    }

    @Test func `copies that are turned off matter where jobs can expire`() {
        let group = [Self.target: "dlq.jobs", Self.copies: "false"]
        expectTrue(isOne(warnings(group), saying: "without its key and value"))
        expectEqual(warnings(group, jobs: ["retention.ms": "-1"]), [])
        expectEqual(warnings([Self.copies: "false"]), [])
    }
}
