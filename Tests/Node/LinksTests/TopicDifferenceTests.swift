import ClusterMetadata
import KafkaWire
import Platform
import TestSupport
import Testing

@testable import Links

struct TopicDifferenceTests {
    private var mirrors = Mirrors()

    private var rules: TopicRules {
        TopicRules(link: mirrors.link, image: mirrors.image, nodeID: 1, staticConfigs: [:])
    }

    private func differences(from source: [SourceTopic]) -> TopicDifferences {
        TopicDifferences(link: mirrors.link, image: mirrors.image, source: source)
    }

    private func topic(_ name: String, _ number: Int = 60, partitions: Int = 1) -> SourceTopic {
        SourceTopic(name: name, id: Mirrors.id(number), partitionCount: partitions)
    }

    @Test func `another topic, more partitions, or none on the source each end in their own way`() {
        let sources = [[topic("a", 99, partitions: 2)], [topic("a", 51, partitions: 3)], []]
        let found = sources.flatMap {
            differences(from: $0 + [Mirrors.source[1]]).ofMirrors(mirrors.topics)
        }
        expectEqual(found.map(\.resolution), [.failover, .waiting, .decision])
        expectEqual(found.map { $0.blocks(accepting: ["topic:a"]) }, [true, true, false])
        #expect(differences(from: Mirrors.source).ofMirrors(mirrors.topics).isEmpty)
    }

    @Test
    mutating func `only the source's own topics need their full name, and its logs never follow`() {
        let names = [
            "__connect-offsets", "__amazon_msk_connect_offsets_x", "__amazon_msk_canary",
            "__remote_log_metadata", "__consumer_offsets",
        ]
        let source = names.map { topic($0) }
        expectEqual(rules.plan(for: source).new.map(\.name), Array(names[..<2]))
        expectEqual(differences(from: source).unselected.map(\.name), Array(names[2...]))
        mirrors.link.topics.include = names + ["misspelt"]
        expectEqual(rules.plan(for: source).new.map(\.name), Array(names[..<4]))
        expectEqual(differences(from: source).unselected.map(\.name), [names[4], "misspelt"])
    }

    @Test func `a deleted topic stops a cut-over only after a failover or further writes`() {
        let releases: [TopicRelease] = [
            .failedOver, .promoted(offsets: 9), .promoted(offsets: 10), .unknown,
        ]
        let found = releases.map { TopicDifferences.released("a", $0, sourceEnds: 10) }
        expectEqual(found.map(\.stops), [true, true, false, false])
    }

    @Test func `a topic that a promotion of the whole link lacks is named`() {
        let found = differences(from: []).latecomers([topic("new")], beside: ["a"])
        expectEqual(found.map(\.id), ["topic:new", "topic:b"])
    }

    @Test func `a round that fails for a kind keeps what was known of it`() {
        let unknown = Difference(.topic, Difference.wholeKind, .loses, .waiting, "")
        let earlier =
            differences(from: []).conflicts(["own"]) + [
                Difference(.acl, "x", .opens, .decision, "")
            ]
        let failed = Comparison.Findings(differences: [unknown], unknown: [unknown])
        expectEqual(
            failed.replacing(failed.replacing(earlier)).map(\.id),
            ["topic:all", "topic:own"]
        )
        #expect(Comparison.Findings().replacing(earlier).isEmpty)
    }

    @Test func `Redpanda's values for no limit and no clean-up are understood`() throws {
        let source = [
            SourceConfig(key: "cleanup.policy", value: "none"),
            SourceConfig(key: "delete.retention.ms", value: "-1", isOverride: false),
            SourceConfig(key: "retention.ms", value: "-1"),
        ]
        let (values, skipped) = rules.changes(toFollow: source, from: [:])
        expectTrue(values.map(\.value) == ["", "\(Int64.max)", "-1"])
        expectTrue(skipped.isEmpty)
        _ = try rules.mirror(of: topic("new"), configs: source, id: Mirrors.id(4))
    }

    @Test func `a value that keeps records stops for each topic, and another is named once`() {
        let source = [
            SourceConfig(key: "min.compaction.lag.ms", value: "soon"),
            SourceConfig(key: "min.insync.replicas", value: "2"),
        ]
        let found = SkippedConfig.merging(
            ["a", "b"].flatMap { name in rules.skipped(of: source).map { $0.difference(of: name) } }
        )
        expectEqual(
            found.map(\.name),
            [
                "a/min.compaction.lag.ms", "*/min.insync.replicas", "b/min.compaction.lag.ms",
            ]
        )
        expectEqual(found.map(\.stops), [true, false, true])
    }

    @Test mutating func `going back names what exists only here since the promotion`() {
        mirrors.set(1, to: .promoted(PromotionResult(time: 0, isForced: false, partitions: [])))
        let found = differences(from: [topic("a", 51)]).back(of: mirrors.topics, isWholeLink: true)
        expectEqual(found.map(\.id), ["topic:a", "topic:own"])
    }
}
