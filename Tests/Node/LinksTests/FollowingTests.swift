import ClusterMetadata
import Coordinators
import KafkaProtocol
import KafkaWire
import Mirroring
import Platform
import TestSupport
import Testing

@testable import Links

struct FollowingTests {
    private var mirrors = Mirrors()

    private var rules: TopicRules {
        TopicRules(link: mirrors.link, image: mirrors.image, nodeID: 1, staticConfigs: [:])
    }

    private func topic(_ name: String, _ number: Int, partitions: Int = 1) -> SourceTopic {
        SourceTopic(name: name, id: Mirrors.id(number), partitionCount: partitions)
    }

    // MARK: Topics

    @Test
    mutating func `new topics and partitions follow by the filter, but not onto a local topic`() {
        mirrors.link.topics.exclude = ["tmp.*"]
        let names = ["new", "tmp.1", "__amazon_msk_canary", "own"]
        let plan = rules.plan(
            for: [topic("a", 51, partitions: 5), topic("b", 52)] + names.map { topic($0, 60) }
        )
        expectEqual(plan.new.map(\.name), ["new"])
        expectEqual(plan.conflicts, ["own"])
        expectTrue(plan.growths == [.init(topic: "a", count: 5)])
        expectTrue(plan.failures.isEmpty)
    }

    @Test func `scenario 72: a re-created topic fails, and a deleted one does not`() {
        let plan = rules.plan(for: [topic("a", 99, partitions: 9)])
        expectEqual(plan.failures.map(\.topic.topic.name), ["a"])
        #expect(plan.growths.isEmpty)
    }

    @Test
    mutating func `only a mirror that failed for another topic continues when its own is back`() {
        let standIn = [topic("a", 99)]
        mirrors.set(2, to: .failed(.init(uncoded: "b-0: the source's log was truncated")))
        let reasons = rules.plan(for: standIn).failures.map(\.failure.reason)
        for reason in reasons + ["a-0: the source's topic was re-created: its ID is x, not y"] {
            mirrors.set(1, to: .failed(.init(uncoded: reason)))
            #expect(rules.plan(for: standIn).returned.isEmpty)
            expectEqual(rules.plan(for: Mirrors.source).returned.map(\.topic.name), ["a"])
        }
    }

    @Test mutating func `the cause of a failure decides whether it continues, not its text`() {
        expectEqual(rules.plan(for: [topic("a", 99)]).failures.map(\.failure.cause), [.recreated])
        mirrors.set(1, to: .failed(.init(.recreated, "in other words", hasRemedy: false)))
        let quote = "a header says: the source's topic was re-created"
        mirrors.set(2, to: .failed(.init(.other, quote, hasRemedy: true)))
        expectEqual(rules.plan(for: Mirrors.source).returned.map(\.topic.name), ["a"])
    }

    @Test mutating func `a failure with a semicolon and no remedy gets the general remedy`() {
        mirrors.set(1, to: .failed(.init(.other, "x; y", hasRemedy: false)))
        mirrors.set(2, to: .failed(.init(.other, "x, so do y", hasRemedy: true)))
        let messages = [1, 2].map {
            MirroredTopics(rules.image).topic(Mirrors.id($0))?.failureMessage
        }
        expectEqual(messages[0]?.hasPrefix("topic a has failed: x; y; fail it over"), true)
        expectEqual(messages[1], "topic b has failed: x, so do y")
    }

    @Test mutating func `a promoted topic follows no more`() {
        mirrors.set(1, to: .promoted(PromotionResult(time: 0, isForced: false, partitions: [])))
        let plan = rules.plan(for: [topic("a", 99, partitions: 9), topic("b", 52)])
        expectTrue(plan.growths.isEmpty)
        expectTrue(plan.failures.isEmpty)
        expectTrue(plan.conflicts.isEmpty)
    }

    @Test func `effective values follow, and retention even where it is our default`() throws {
        let retention = try unwrap(TopicConfigurationKey.named("retention.ms")).defaultValue
        let source = [
            SourceConfig(key: "retention.ms", value: retention, isOverride: false),
            SourceConfig(key: "cleanup.policy", value: "compact"),
            SourceConfig(key: "max.message.bytes", value: "5000000", isOverride: false),
            SourceConfig(key: "message.timestamp.type", value: "CreateTime", isOverride: false),
            SourceConfig(key: "min.insync.replicas", value: "3"),
            SourceConfig(key: "unclean.leader.election.enable", value: "true"),
            SourceConfig(key: "vendor.key", value: "1"),
        ]
        let (values, skipped) = rules.changes(toFollow: source, from: [:])
        expectEqual(values.map(\.key), ["cleanup.policy", "max.message.bytes", "retention.ms"])
        expectEqual(skipped.map { $0.key.prefix(7) }, ["min.ins", "unclean", "vendor."])
        let set = Dictionary(uniqueKeysWithValues: values.map { ($0.key, $0.value) })
        #expect(rules.changes(toFollow: source, from: set).values.isEmpty)
    }

    @Test func `no topic is made without the source's retention`() {
        let configs = [SourceConfig(key: "cleanup.policy", value: "delete")]
        #expect(throws: LinkError.self) {
            try rules.mirror(of: topic("new", 60), configs: configs, id: Mirrors.id(4))
        }
    }

    @Test func `a mirror that was restored without its records fails with the remedy`() {
        var status = MirrorStatus(
            partition: TopicPartition(topic: "a", partition: 0),
            topicID: Mirrors.id(1),
            linkID: mirrors.link.id,
            phase: .awaitingFollow
        )
        (status.logStart, status.logEnd) = (9, 9)
        expectEqual(
            status.reasonToFail?.hasSuffix("deleting the topic here has it copied again"),
            true
        )
        status.logStart = 0
        expectEqual(status.reasonToFail?.hasSuffix("or rejoin it"), true)
        status.phase = .copying
        expectNil(status.reasonToFail)
    }
}
