import Admin
import Bytes
import ClusterMetadata
import Coordinators
import KafkaProtocol
import KafkaWire
import Mirroring
import NodeCore
import Platform
import TestSupport
import Testing

@testable import Links

struct CutOverTests {
    private var mirrors = Mirrors()
    private let a1 = TopicPartition(topic: "a", partition: 1)

    private var rules: CutOverRules { CutOverRules(topics: mirrors.topics) }

    private var records: RecordDifferences { .init(topics: mirrors.topics) }

    @Test func `an idle source that we have all of is no difference`() {
        let (ends, reports) = (mirrors.ends(at: 10), mirrors.reports(endingAt: 10))
        expectTrue(records.stopped.isEmpty)
        expectTrue(records.openTransactions(at: ends).isEmpty)
        expectTrue(records.writes(from: ends, to: ends).isEmpty)
        expectTrue(records.lostAtSource(reports).isEmpty)
        #expect(records.behind(reports, source: ends).isEmpty)
    }

    @Test(arguments: [FeatureLevel.level4, .level5])
    func `a source start below the mirror's is a loss`(level: FeatureLevel) throws {
        var reports = mirrors.reports(endingAt: 10)
        reports[a1] = MirrorReport(id: a1, start: 7, mirroredEnd: 10, sourceStart: 2)
        let (topic, missing) = (
            mirrors.topics[0], MissingRecords(lastSeenBy: reports, of: mirrors.link)
        )
        expectEqual(missing.difference(of: topic)?.effect, .loses)
        let result = CutOverRules.result(
            of: topic,
            reports: reports,
            source: mirrors.ends(at: 10),
            missing: missing.count(in: topic),
            time: 1,
            isForced: true,
            level: level
        )
        expectEqual(result.lost, level == .level5 ? 5 : nil)
        let state = TopicMirror.State.promoted(result)
        try expectEqual(TopicMirror.State(decoding: state.encoded()), state)
    }

    @Test func `the health names a queue that a stopped mirror holds back`() {
        let held = DeliveryRules(group: "q", use: ShareGroupUse(), carriesWholeState: true)
            .heldBack(.init(detail: "topic 'b' has failed", remedy: "resume it"))
        expectEqual(Comparison.Findings(differences: [held]).issues, [held.sentence])
    }

    @Test func `a group's name does not make it count as held back`() {
        let name = "is held back until its outputs are mirrored"
        let working = DeliveryRules(group: name, use: ShareGroupUse(), carriesWholeState: true)
            .stillWorking("members")
        expectEqual(Comparison.Findings(differences: [working]).issues, [])
    }

    @Test func `a write or an open transaction on the source is named, and cannot be accepted`() {
        var after = mirrors.ends(at: 10)
        after[a1] = SourceEnd(end: 11, lastStable: 8)
        let found =
            records.writes(from: mirrors.ends(at: 10), to: after)
            + records.openTransactions(at: after)
        expectEqual(found.map(\.id), ["records:a", "producers:a"])
        expectTrue(found.allSatisfy { $0.blocks(accepting: [$0.id]) })
        after[a1] = SourceEnd(end: 10, lastStable: 11)
        #expect(records.openTransactions(at: after).isEmpty)
        expectEqual(records.writes(from: after, to: after).map(\.id), ["records:a"])
        after[a1] = nil
        expectEqual(records.writes(from: after, to: after).map(\.id), ["records:a"])
    }

    @Test func `a partition that is behind, ahead or without a leader is not drained`() {
        for end: Offset? in [9, 11, nil] {
            var reports = mirrors.reports(endingAt: 10)
            reports[a1] = end.map { MirrorReport(id: a1, mirroredEnd: $0) }
            let found = records.behind(reports, source: mirrors.ends(at: 10))
            expectEqual(found.map { $0.detail.prefix(3) }, ["a-1"])
        }
    }

    @Test(arguments: [
        TopicMirror.State.paused, .failed(.init(uncoded: "x")),
        .rejoining(offsets: [], promotedAt: 0, mayMoveAside: false),
    ])
    mutating func `a topic that is not being copied can only fail over`(state: TopicMirror.State) {
        mirrors.set(2, to: state)
        expectEqual(records.stopped.map(\.resolution), [.failover])
    }

    @Test mutating func `a drilled topic is named once the source has more than its failover saw`()
    {
        let partitions = [PromotionResult.Partition(offset: 5, sourceEnd: 7)]
        mirrors.set(2, to: .promoted(.init(time: 0, isForced: true, partitions: partitions)))
        #expect(records.writesSincePromotion(at: mirrors.ends(at: 7)).isEmpty)
        expectEqual(records.writesSincePromotion(at: mirrors.ends(at: 8)).map(\.id), ["records:b"])
    }

    @Test func `the quiet period begins when an end was first seen, and anew when one moves`() {
        let (stillness, link, quiet) = (Stillness(), mirrors.link.id, Stillness.quietTime)
        var ends = mirrors.ends(at: 10)
        expectEqual(stillness.note(ends, of: link, at: 100), 100 + quiet)
        expectEqual(stillness.note(ends, of: link, at: 900), 100 + quiet)
        ends[a1] = SourceEnd(end: 11, lastStable: 11)
        expectEqual(stillness.note(ends, of: link, at: 950), 950 + quiet)
        expectEqual(stillness.note(ends, of: Mirrors.id(7), at: 990), 990 + quiet)
    }

    @Test func `a restricted reader learns that differences stop, but not their names`() {
        let all = [
            Difference(.topic, "a/retention.ms", .loses, .decision, "topic a"),
            Difference(.topic, "secret", .loses, .decision, "topic secret"),
            Difference(.topic, "*/key", .differs, .decision, "topic secret, and more"),
            Difference(.positions, "a", .skips, .decision, "group secret"),
        ]
        let shown = all.shown(to: .restricted { $0 != "secret" })
        expectTrue(!shown.json.text.contains("secret"))
        expectEqual(
            shown.filter(\.stops).map(\.id),
            [
                "topic:a/retention.ms", "topic:hidden", "positions:hidden",
            ]
        )
        expectEqual(Set(all.shown(to: .unrestricted)), Set(all))
        expectEqual(all.limited(to: 2).filter(\.stops).map(\.id).last, "positions:more")
    }

    @Test func `a step is finished only when every partition has reported it`() {
        var reports = mirrors.reports(endingAt: 10)
        reports[a1] = nil
        reports[TopicPartition(topic: "b", partition: 0)]?.outcome = .differs("differs")
        let (pending, differing) = rules.unfinished(reports)
        expectEqual(pending, ["a-1: it has no leader"])
        expectEqual(differing.map(\.reason), ["b-0 differs"])
    }

    @Test func `a failover says what is lost, or that it does not know`() {
        var reports = mirrors.reports(endingAt: 10)
        reports[a1]?.aborted = [.init(partition: 1, producerID: 7, firstOffset: 8)]
        reports[a1]?.abortedCount = 150
        func result(_ source: [TopicPartition: SourceEnd]) -> PromotionResult {
            CutOverRules.result(
                of: mirrors.topics[0],
                reports: reports,
                source: source,
                time: 0,
                isForced: true
            )
        }
        let withoutStart = CutOverRules.result(
            of: mirrors.topics[0],
            reports: reports,
            source: mirrors.ends(at: 13),
            unknownStarts: [a1],
            time: 0,
            isForced: true
        )
        expectNil(withoutStart.lost)
        expectEqual(withoutStart.lostAtLeast, 6)
        expectNil(result([:]).lost)
        expectEqual(result(mirrors.ends(at: 13)).lost, 6)
        expectEqual(result(mirrors.ends(at: .max)).lost, .max)
        for (seen, atLeast) in [(10, 0), (12, 4)] as [(Offset, Int64)] {
            for id in mirrors.partitions { reports[id]?.sourceEnd = seen }
            expectNil(result([:]).lost)
            expectEqual(result([:]).lostAtLeast, atLeast)
        }
        expectEqual(result([:]).aborted.count, 1)
        expectEqual(result([:]).abortedCount, 150)
    }

    @Test(arguments: [false, true])
    func `a deposed leader's report does not hide its successor's`(isFirst: Bool) {
        let current = MirrorReport(id: a1, mirroredEnd: 10)
        for stale in [
            MirrorReport(id: a1, mirroredEnd: 8),
            MirrorReport(id: a1, mirroredEnd: 10, outcome: .pending("x")),
        ] {
            var reports = ClusterMirrors.Reports()
            for report in isFirst ? [stale, current] : [current, stale] {
                reports.add(NodeMirrorReport(partitions: [report]))
            }
            expectEqual(reports.partitions[a1], current)
        }
    }

    @Test func `the status has the time left, and hides what its reader may not describe`() {
        var reports = ClusterMirrors.Reports(issues: ["topic b has a failure"])
        for id in mirrors.partitions {
            reports.partitions[id] = MirrorReport(id: id, lag: 100, offsetsPerSecond: 10)
        }
        let status = LinkStatus(link: mirrors.link, topics: mirrors.topics, reports: reports)
        let whole = status.json(for: .unrestricted, withPartitions: true)
        expectTrue(whole["lag"]?.integerValue == 300 && whole["seconds_left"]?.integerValue == 10)
        let part = status.json(for: .restricted { $0 == "a" }, withPartitions: true)
        expectTrue(part["topics"]?.arrayValue?.count == 1)
        expectTrue(!part.text.contains("topic b"))
    }

    @Test func `the calls between nodes survive their bytes`() throws {
        let call = MirrorCall(step: .promote, linkID: Mirrors.id(1), topics: [Mirrors.id(2)])
        try expectEqual(MirrorCall(decoding: call.encoded()), call)
        var report = MirrorReport(
            id: a1,
            start: 1,
            mirroredEnd: 2,
            sourceEnd: 3,
            lag: 1,
            outcome: .pending("x")
        )
        report.aborted = [.init(partition: 1, producerID: 7, firstOffset: 8)]
        (report.lastContact, report.sourceStart, report.gap) = (4, 6, 5..<9)
        expectEqual(report.missing(from: 6), [6..<9])
        expectEqual(report.missing(from: 0), [0..<1, 5..<9])
        (report.contents.redundancy, report.contents.lostAtSource) = (.hasOwnRecords, [1..<2])
        let node = NodeMirrorReport(
            partitions: [report, MirrorReport(id: a1)],
            issues: ["p"],
            followedAt: 5
        )
        try expectEqual(NodeMirrorReport(decoding: node.encoded()), node)
        // As releases 0.4.0 and 0.3.0 send it.
        let bytes = node.encoded().prefix(node.encoded().count - 90)
        try expectEqual(NodeMirrorReport(decoding: bytes).partitions[0].contents, MirrorContents())
        let old = try NodeMirrorReport(decoding: bytes.prefix(bytes.count - 66))
        expectTrue(old.partitions.map(\.lag) == [1, nil] && old.partitions[0].lastContact == nil)
        let offset = ImportedOffset(
            a1,
            topicID: Mirrors.id(1),
            offset: 4,
            metadata: "m",
            wasPrimary: true
        )
        let imports = [GroupImport(group: "g", isShareGroup: true, offsets: [offset])]
        try expectEqual(
            PositionImporter.call.request.decode(PositionImporter.call.request.encode(imports)),
            imports
        )
    }
}
