import Bytes
import ClusterMetadata
import Coordinators
import KafkaProtocol
import KafkaWire
import Platform
import ShareDelivery
import TestSupport
import Testing

@testable import Links

private func progress(_ updates: ShareUpdate...) -> ShareProgress {
    var progress = ShareProgress(start: 0)
    progress.apply(updates)
    return progress
}

private func accepted(_ offsets: Range<Offset>) -> ShareUpdate { ShareUpdate(offsets, .accepted) }

private func open(_ progress: ShareProgress?, below end: Offset = 10) -> [Offset] {
    progress?.unsettled(in: 0..<end).flatMap(\.offsets) ?? []
}

struct `Delivery state on a mirror` {
    private let name = TopicPartition(topic: "a", partition: 0)
    private let retried = ShareUpdate(3..<4, .released(deliveries: 2, due: 77))

    private func rules(members: [String] = [], isWhole: Bool = true) -> DeliveryRules {
        var use = ShareGroupUse()
        use.subscribedTopics = members
        return DeliveryRules(group: "g", use: use, carriesWholeState: isWhole)
    }

    private func partition(
        _ wanted: ShareProgress,
        local: ShareProgress?,
        from start: Offset = 0
    ) -> QueuePartition {
        let id = SharePartitionID(topicID: Mirrors.id(1), partition: 0)
        return QueuePartition(name: name, id: id, offsets: start..<10, wanted: wanted, local: local)
    }

    @Test func `unsettled jobs that the mirror has compacted stop a cut-over`() {
        let queue = partition(ShareProgress(start: 4), local: ShareProgress(start: 4))
        expectNil(rules().compacted(queue, before: 4))
        let found = rules().compacted(queue, before: 7)
        expectEqual(found?.stops, true)
        expectEqual(found?.detail.contains("up to 3 unsettled jobs in a-0"), true)
    }

    @Test func `no job is settled here before its outputs are, but a rewind is at once`() {
        let source = progress(accepted(1..<3), retried, accepted(4..<9))
        let earlier = progress(accepted(0..<2), accepted(5..<7))
        let target = partition(source, local: nil).target(safe: earlier)
        expectEqual(open(target), [0, 2, 3, 4, 7, 8, 9])
        expectEqual(Array(target.unsettled(in: 3..<4)), [retried])
        expectEqual(partition(source, local: earlier).target(safe: nil), target)
        expectEqual(partition(source, local: earlier).target(safe: source), source)
        expectEqual(open(partition(source, local: nil).target(safe: nil)), Array(0..<10))
    }

    @Test func `every pair of states is limited and counted job by job`() {
        let states = (0..<32).map { bits in
            var state = ShareProgress(start: 0)
            let settled: [Int64] = (0..<5).filter { bits >> $0 & 1 == 1 }
            state.apply(settled.map { accepted(Offset($0)..<Offset($0 + 1)) })
            return state
        }
        for one in states {
            for other in states {
                let (ours, theirs) = (Set(open(one)), Set(open(other)))
                expectEqual(Set(open(one.limited(to: other))), ours.union(theirs))
                #expect(
                    one.settledCount(aheadOf: other, from: 1)
                        == theirs.subtracting(ours).count { $0 >= 1 }
                )
                expectEqual(
                    one.agrees(with: other, from: 1),
                    (ours.subtracting([0]) == theirs.subtracting([0]))
                )
            }
        }
    }

    @Test func `a start beyond the mirror's end or before its start is no difference`() throws {
        let report = MirrorReport(id: name, start: 4, mirroredEnd: 10)
        let beyond = try unwrap(rules().wanted(.start(50, lag: 0), report).state)
        expectEqual(beyond.start, 10)
        let before = try unwrap(rules().wanted(.start(1, lag: 6), report).state)
        expectTrue(partition(before, local: ShareProgress(start: 4), from: 4).agrees)
    }

    @Test func `what only a start offset forgets is counted`() {
        let report = MirrorReport(id: name, mirroredEnd: 10)
        expectEqual(rules().wanted(.start(2, lag: 8), report).repeated, 0)
        expectEqual(rules().wanted(.start(2, lag: 1), report).repeated, 7)
        expectEqual(rules().wanted(.start(2, lag: -1), report).repeated, 8)
        let whole = SourceDelivery.whole(progress(accepted(0..<2), accepted(5..<8)))
        expectEqual(rules().wanted(whole, report).repeated, 0)
        let (state, repeated) = rules(isWhole: false).wanted(whole, report)
        expectEqual(state, ShareProgress(start: 2))
        expectEqual(repeated, 3)
    }

    @Test func `workers that are ahead here are undone, or named while they run`() {
        let ahead = [partition(ShareProgress(start: 2), local: ShareProgress(start: 7))]
        expectEqual(rules(members: ["other"]).compare(ahead).due.count, 1)
        for stuck in [rules(members: ["a"]), rules(isWhole: false)] {
            let (due, differences) = stuck.compare(ahead)
            expectTrue(due.isEmpty)
            expectTrue(differences.map(\.id) == ["delivery:g"])
            expectTrue(differences.allSatisfy { $0.effect == .skips && $0.resolution == .decision })
            expectEqual(differences.first?.detail.contains("would skip 5 jobs"), true)
        }
        let behind = [partition(ShareProgress(start: 7), local: ShareProgress(start: 2))]
        expectEqual(rules(members: ["a"]).compare(behind).differences.map(\.effect), [.repeats])
    }

    @Test func `a round's import ends with the promotion's start, and every import with its end`() {
        let promoting = TopicMirror.State.promoting(Promotion(startedAt: 1, isForced: false))
        let promoted = TopicMirror.State.promoted(.init(time: 1, isForced: false, partitions: []))
        func allowed(isFinal: Bool) -> [Bool] {
            [.mirroring, promoting, promoted].map {
                DeliveryImport(group: "g", isFinal: isFinal, states: [])
                    .isAllowed(in: TopicMirror(linkID: .zero, sourceTopicID: .zero, state: $0))
            }
        }
        expectEqual(allowed(isFinal: false), [true, false, false])
        expectEqual(allowed(isFinal: true), [true, true, false])
    }

    @Test func `Kafka's state batches become settled ranges and delivery counts`() throws {
        func response(_ batches: [(first: Int64, last: Int64, state: Int8)]) -> ByteReader {
            var out = ByteWriter(capacity: 128)
            out.write(UInt8(2))
            out.write(Mirrors.id(51))
            out.write(ByteSlice([2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1]))
            out.write(Int64(2))
            out.writeCount(batches.count, flexible: true)
            for batch in batches {
                out.write(batch.first)
                out.write(batch.last)
                out.write(batch.state)
                out.write(ByteSlice([0, 3, 0]))
            }
            out.write(ByteSlice([0, 0, 0]))
            return ByteReader(out.finishContiguous())
        }
        var reader = response([(2, 2, 0), (3, 4, 2), (6, 6, 4), (7, 7, 3)])
        let state = try KafkaShareStates.readResponse(from: &reader).values.first?.get()
        expectEqual(open(state), [2, 5, 7, 8, 9])
        expectEqual(state?.unsettled(in: 2..<3).map(\.outcome), [.released(deliveries: 3, due: 0)])
        for bad in [[(Int64(3), Int64(2), Int8(2))], [(3, 5, 2), (5, 6, 2)], [(3, .max, 2)]] {
            var reader = response(bad)
            #expect(throws: MalformedBytes.self) {
                try KafkaShareStates.readResponse(from: &reader)
            }
        }
    }
}

struct `A group's configuration on a mirror` {
    private func rules(local: [String: String] = [:], isShareGroup: Bool = true) -> GroupConfigRules
    {
        var image = Mirrors().image
        for (key, value) in local {
            image.replay(.entityConfig(.group("g"), key: key, value: value))
        }
        return GroupConfigRules(
            group: "g",
            isShareGroup: isShareGroup,
            image: image,
            nodeID: 1,
            staticConfigs: [:]
        )
    }

    private func changes(_ plan: GroupConfigRules.Plan) -> [String] {
        plan.changes.map { "\($0.key)=\($0.value ?? "-")" }
    }

    @Test func `values, removals and the defaults of the source's brokers follow`() {
        let source = [
            SourceConfig(key: "share.isolation.level", value: "read_committed"),
            SourceConfig(key: "share.delivery.count.limit", value: "9", isOverride: false),
            SourceConfig(key: "share.auto.offset.reset", value: "latest", isOverride: false),
            SourceConfig(key: "share.renew.acknowledge.enable", value: "true", isOverride: false),
            SourceConfig(key: "share.session.timeout.ms", value: "50000", isOverride: false),
        ]
        let local = ["share.auto.offset.reset": "earliest", "share.ordering": "key"]
        let plan = rules(local: local).plan(toFollow: source)
        expectEqual(
            changes(plan),
            [
                "share.auto.offset.reset=-", "share.delivery.count.limit=9",
                "share.isolation.level=read_committed",
            ]
        )
        expectEqual(plan.differences.map(\.effect), [.skips, .loses, .opens])
        expectEqual(changes(rules(isShareGroup: false).plan(toFollow: source)).count, 1)
        let followed = [
            "share.delivery.count.limit": "9", "share.isolation.level": "read_committed",
        ]
        #expect(rules(local: followed).plan(toFollow: source).differences.isEmpty)
    }

    @Test func `a value that cannot be set stops a cut-over only if jobs would suffer`() {
        let plan = rules().plan(toFollow: [
            SourceConfig(key: "consumer.assignor.offload.enable", value: "false"),
            SourceConfig(key: "consumer.session.timeout.ms", value: "999999999"),
            SourceConfig(key: "errors.deadletterqueue.topic.name", value: "failed-jobs"),
            SourceConfig(key: "share.delivery.count.limit", value: "9999"),
        ])
        expectTrue(plan.changes.isEmpty)
        expectTrue(plan.differences.allSatisfy { $0.resolution == .decision })
        expectEqual(plan.differences.map(\.effect), [.differs, .differs, .loses, .loses])
        expectEqual(plan.differences.last?.id, "group-config:g/share.delivery.count.limit")
    }

    @Test func `a value that is only here stops the way back only for a group with jobs`() {
        let rules = rules(local: [
            "share.auto.offset.reset": "earliest", "share.isolation.level": "read_committed",
            "share.ordering": "none",
        ])
        expectEqual(
            rules.differences(goingBackTo: [], hasJobs: true).map(\.effect),
            [.differs, .opens]
        )
        expectTrue(!rules.differences(goingBackTo: [], hasJobs: false).contains { $0.stops })
    }

    @Test func `a dead-letter topic outside the link is named`() {
        var link = Mirrors().link
        let source = [SourceConfig(key: "errors.deadletterqueue.topic.name", value: "dlq.a")]
        expectNil(rules().deadLetterDifference(source, link: link))
        link.topics.exclude = ["dlq.*"]
        expectEqual(rules().deadLetterDifference(source, link: link)?.effect, .differs)
    }
}

struct `Schemas on a mirror` {
    private var site = Mirrors()

    private func effect() -> Difference.Effect? {
        FollowedSchemas.difference(
            of: site.link,
            source: SourceTopic(name: SchemasTopic.name, id: Mirrors.id(54), partitionCount: 1),
            image: site.image,
            occasion: .cutOver,
            isWholeLink: true
        )?.effect
    }

    private func promoted(at time: WallTime, isForced: Bool) -> TopicMirror.State {
        .promoted(PromotionResult(time: time, isForced: isForced, partitions: []))
    }

    @Test mutating func `schemas that stay behind are named`() {
        expectNil(effect())
        site.image.replay(.topic(id: Mirrors.id(4), name: SchemasTopic.name))
        expectEqual(effect(), .loses)
        site.link.topics.exclude = [SchemasTopic.name]
        expectEqual(effect(), .differs)
        site.set(4, to: .mirroring)
        expectNil(effect())
    }

    @Test mutating func `each event that may lose schemas has a name of its own`() {
        site.image.replay(.topic(id: Mirrors.id(4), name: SchemasTopic.name))
        #expect(SchemasTopic.losses(in: site.image).isEmpty)
        site.set(1, to: promoted(at: 5, isForced: true))
        var names = SchemasTopic.losses(in: site.image)
        site.set(4, to: promoted(at: 6, isForced: false))
        expectTrue(names.count == 1)
        expectTrue(SchemasTopic.losses(in: site.image).isEmpty)
        site.set(4, to: promoted(at: 7, isForced: true))
        site.image.replay(.recovery(.schemasElection(epoch: 7)))
        for _ in 1...2 {
            MajorityRecovery.recover(&site.image, survivors: [:], sources: [:], epoch: 100)
            names += SchemasTopic.losses(in: site.image)
        }
        expectEqual(Set(names).count, 5)
    }
}
