import Bytes
import KafkaMessages
import KafkaProtocol
import Platform
import Security
import TestSupport
import Testing

@testable import ClusterMetadata

struct LinkTests {
    private static let link = ClusterLink(
        id: Cluster.id(100),
        name: "move",
        sourceClusterID: "source",
        bootstrap: [BrokerEndpoint(host: "old", port: 9092)]
    )
    private static let draining = Promotion(startedAt: 1, isForced: false)
    private static let forced = TopicMirror.State.promoting(Promotion(startedAt: 2, isForced: true))
    private static let promoted = TopicMirror.State.promoted(
        PromotionResult(
            time: 3,
            isForced: true,
            partitions: [.init(offset: 5, sourceEnd: 7)],
            aborted: [.init(partition: 0, producerID: 9, firstOffset: 4)]
        )
    )

    private var cluster = Cluster()

    /// The link mirrors `a` and `b`, with the ids 1 and 2.
    init() {
        cluster.commit(cluster.controller.decide { $0.add([.featureLevel(.level3)]) })
        run(.create(Self.link))
        run(.addTopics(linkID: Self.link.id, [Self.mirror("a", 1), Self.mirror("b", 2)]))
    }

    private static func mirror(
        _ name: String,
        _ number: Int,
        replacing: Int? = nil
    ) -> LinkCommand.NewMirror {
        .init(
            .init(id: Cluster.id(number), name: name, partitions: 1),
            sourceTopicID: Cluster.id(50 + number),
            sourceEpoch: 70,
            replacing: replacing.map(Cluster.id)
        )
    }

    /// Every command goes through its bytes.
    @discardableResult
    private mutating func run(_ command: LinkCommand) -> ErrorCode? {
        let sent = MetadataCommand(.link(command))
        expectEqual((try? MetadataCommand(decoding: sent.encoded())), sent)
        return switch cluster.run(sent.request) {
        case .outcomes(let outcomes): outcomes.first { $0.code != .none }?.code
        case .refused(let outcome): outcome.code
        default: .unknownServerError
        }
    }

    private func state(_ number: Int) -> TopicMirror.State? {
        cluster.image.links.mirror(of: Cluster.id(number))?.state
    }

    @discardableResult
    private mutating func move(_ numbers: Int..., to new: TopicMirror.State) -> ErrorCode? {
        run(
            .transition(
                numbers.map { .init(Cluster.id($0), from: state($0) ?? .mirroring, to: new) }
            )
        )
    }

    private mutating func rejoin(_ number: Int, mayMoveAside: Bool) -> ErrorCode? {
        let topic = LinkCommand.Rejoin(
            topicID: Cluster.id(number),
            sourceTopicID: Cluster.id(60),
            offsets: [5],
            promotedAt: 8,
            mayMoveAside: mayMoveAside
        )
        return run(.rejoin(linkID: Self.link.id, [topic]))
    }

    @Test mutating func `a link needs feature level 3`() {
        cluster = Cluster()
        expectTrue(run(.create(Self.link)) == .invalidRequest)
        expectTrue(cluster.image.links.all.isEmpty)
    }

    @Test mutating func `a command that is sent again changes nothing`() {
        let written = cluster.log.count
        expectNil(run(.create(Self.link)))
        expectNil(run(.addTopics(linkID: Self.link.id, [Self.mirror("a", 1)])))
        expectNil(run(.addPartitions([.init(topic: "a", count: 1)])))
        expectEqual(cluster.log.count, written)
    }

    @Test(arguments: ["", "..", ".hidden", "../x", "a/b", "/etc/passwd", "a\0", "-x"])
    mutating func `the name of a credentials file is no path`(name: String) {
        var changed = Self.link
        changed.credentials = name
        expectEqual(run(.replace(Self.link, with: changed)), .invalidRequest)
    }

    @Test
    mutating func `a mirror is read-only, above the source's epochs, and grows only by its link`()
        throws
    {
        let topic = try unwrap(cluster.image.topic("a"))
        expectTrue(topic.isReadOnly)
        expectTrue(topic.epochFloor > 70)
        cluster.run(.createPartitions([.init(topic: "a", count: 3)], validateOnly: false))
        expectEqual(cluster.image.topic("a")?.partitions.count, 1)
        run(.addPartitions([.init(topic: "a", count: 3)]))
        expectEqual(cluster.image.topic("a")?.partitions.count, 3)
    }

    @Test mutating func `a local topic never becomes a mirror by its name`() {
        cluster.create("own", number: 3)
        expectEqual(
            run(.addTopics(linkID: Self.link.id, [Self.mirror("own", 4)])),
            .topicAlreadyExists
        )
        #expect(run(.addTopics(linkID: Self.link.id, [Self.mirror("own", 4, replacing: 3)])) != nil)
        expectEqual(cluster.image.topic("own")?.isReadOnly, false)
    }

    @Test mutating func `a promotion has no way back once it commits, and none around that step`() {
        move(1, to: .promoting(Self.draining))
        #expect(move(1, to: Self.promoted) != nil)
        move(1, to: Self.forced)
        // All or none.
        expectTrue(move(2, 1, to: .paused) != nil)
        expectTrue(state(2) == .mirroring)
        run(.fail(topicID: Cluster.id(1), .init(uncoded: "late")))
        expectEqual(state(1), Self.forced)
        expectEqual(cluster.image.topic("a")?.isReadOnly, true)
        expectNil(move(1, to: Self.promoted))
        expectEqual(cluster.image.topic("a")?.isReadOnly, false)
    }

    @Test mutating func `a topic that fails while draining cancels the promotion of the others`() {
        move(1, 2, to: .promoting(Self.draining))
        for reason in ["truncated", "later"] {
            run(.fail(topicID: Cluster.id(1), .init(uncoded: reason)))
        }
        expectEqual(state(1), .failed(.init(uncoded: "truncated")))
        expectEqual(state(2), .mirroring)
    }

    @Test mutating func `the cause of a failure is stored from level 6 on`() {
        let failure = TopicFailure(.recreated, "x; y", hasRemedy: false)
        run(.fail(topicID: Cluster.id(1), failure))
        expectEqual(state(1), .failed(.init(uncoded: "x; y")))
        cluster.commit(cluster.controller.decide { $0.add([.featureLevel(.level6)]) })
        run(.fail(topicID: Cluster.id(2), failure))
        expectEqual(state(2), .failed(failure))
    }

    @Test func `a failure keeps its cause in a command and in a record`() throws {
        let coded = TopicFailure(.expired, "x; y", hasRemedy: false)
        for (failure, tags) in [(coded, [22, 8]), (coded.stored(at: .level5), [8, 3])] {
            let command = LinkCommand.fail(topicID: Cluster.id(1), failure)
            let state = TopicMirror.State.failed(failure)
            try expectEqual(LinkCommand(decoding: command.encoded()), command)
            try expectEqual(TopicMirror.State(decoding: state.encoded()), state)
            expectEqual([Int(command.encoded()[0]), Int(state.encoded()[0])], tags)
        }
    }

    @Test func `a failure that a released version stored gets its cause from its text`() throws {
        let stored: [(String, TopicFailure.Cause, Bool)] = [
            ("a-0: the source's topic was re-created: its ID is x, not y; fail", .recreated, true),
            ("the source's topic was deleted and created again: its id is x", .recreated, false),
            ("a-0: the source has compacted records from offset 3 on; raise", .compacted, true),
            ("a-0: the source has deleted offsets 1 to 2; raise", .expired, true),
            ("the source has no such topic with the id x", .other, false),
        ]
        for (text, cause, hasRemedy) in stored {
            let bytes = ByteSlice([3] + text.encoded().array)
            let failure = TopicFailure(uncoded: text)
            try expectEqual(TopicMirror.State(decoding: bytes), .failed(failure))
            expectEqual(TopicMirror.State.failed(failure).encoded(), bytes)
            expectEqual(failure.cause, cause)
            expectEqual(failure.hasRemedy, hasRemedy)
        }
    }

    @Test mutating func `a link ends with its last topic, and only then can be deleted`() {
        for number in [1, 2] {
            expectEqual(run(.delete(id: Self.link.id)), .invalidRequest)
            expectEqual(cluster.image.links["move"]?.state, .active)
            move(number, to: Self.forced)
            move(number, to: Self.promoted)
        }
        expectEqual(cluster.image.links["move"]?.state, .promoted)
        expectTrue(run(.delete(id: Self.link.id)) == nil)
        expectTrue(cluster.image.links.all.isEmpty)
        expectEqual(cluster.image.links.configuration(of: Cluster.id(1))?.state, .promoted)
    }

    @Test mutating func `a deleted topic is copied anew, unless it was promoted`() {
        move(1, to: Self.forced)
        move(1, to: Self.promoted)
        cluster.run(.deleteTopics([Cluster.id(1), Cluster.id(2)]))
        run(.addTopics(linkID: Self.link.id, [Self.mirror("a", 3), Self.mirror("b", 4)]))
        expectEqual(cluster.image.sortedTopics.map(\.name), ["b"])
    }

    @Test
    mutating func `a longer topic is moved aside only on request, and never counts as deleted`() {
        cluster.create("own", number: 3)
        let before = cluster.image
        let anew = LinkCommand.addTopics(
            linkID: Self.link.id,
            [Self.mirror("own", 4, replacing: 3)]
        )
        expectNil(rejoin(3, mayMoveAside: false))
        expectEqual(cluster.image.topic("own")?.isReadOnly, true)
        expectEqual(run(anew), .invalidRequest)
        run(.fail(topicID: Cluster.id(3), .init(uncoded: "longer")))
        expectNil(rejoin(3, mayMoveAside: true))
        expectNil(run(anew))
        expectTrue(cluster.image.topic("own")?.id == Cluster.id(4))
        expectTrue(cluster.image.topics.removed.isEmpty)
        expectEqual(MetadataDelta(from: before, to: cluster.image).vanishedTopics, [Cluster.id(3)])
    }

    @Test mutating func `producer ids rise above the source's, but are not used up by a huge one`()
    {
        run(.raiseProducerIDs(above: 5_000))
        let raised = cluster.image.nextProducerID
        expectTrue(raised > 5_000)
        expectTrue(cluster.image.links.producerIDFloor == raised)
        for id in [4, Int64.max - 1, .max, -1] { run(.raiseProducerIDs(above: id)) }
        expectEqual(cluster.image.nextProducerID, raised)
    }

    @Test mutating func `replicas learn that their link is paused`() {
        let before = cluster.image
        var paused = Self.link
        paused.state = .paused
        run(.replace(Self.link, with: paused))
        expectEqual(
            MetadataDelta(from: before, to: cluster.image).reconfiguredTopics.map(\.name),
            [
                "a", "b",
            ]
        )
        expectEqual(cluster.image.links.configuration(of: Cluster.id(1))?.state, .stopped)
    }

    private static let acls = ["a", "b", "c"].map {
        AclBinding(.allow, Principal(user: "clerk"), .read, on: .topic, $0)
    }

    @discardableResult
    private mutating func follow(_ rules: [SecurityRecord]) -> ErrorCode? {
        run(.followRules(linkID: Self.link.id, rules))
    }

    @Test mutating func `a link removes no rule that an operator has set, before it or after`() {
        let entity = QuotaEntity(user: .named("clerk"))
        let keys = [QuotaKey.consumerByteRate, .producerByteRate]
        let own: [SecurityRecord] = [.acl(Self.acls[0]), .quota(entity, keys[0], 1)]
        cluster.run(.security(.alter(changes: [own], validateOnly: false)))
        expectNil(follow(Self.acls.map { .acl($0) } + keys.map { .quota(entity, $0, 2) }))
        cluster.run(.security(.alter(changes: [[.acl(Self.acls[1])]], validateOnly: false)))
        follow(Self.acls.map { .removeAcl($0) } + keys.map { .quota(entity, $0, nil) })
        expectEqual(Self.acls.map(cluster.image.acls.contains), [true, true, false])
        expectEqual(keys.map { cluster.image.quotas[entity]?[$0] }, [2, nil])
        expectEqual(follow([.bootstrapMark(user: ":x", isSuperUser: false)]), .invalidRequest)
    }

    @Test mutating func `a snapshot has it all, and a restored link is paused`() throws {
        follow(Self.acls.map { .acl($0) })
        move(1, to: Self.forced)
        move(1, to: Self.promoted)
        run(.raiseProducerIDs(above: 7))
        for record in cluster.log {
            try expectEqual(MetadataRecord(decoding: record.encoded()), record)
        }
        let saved = try MetadataImage(
            log: MetadataRecord.snapshot(of: cluster.image, at: .init(offset: 1, term: 1))
        )
        expectEqual(saved.links.records, cluster.image.links.records)
        expectEqual(saved.links.copiedRules.owner(of: .acl(Self.acls[0])), Self.link.id)
        expectEqual(saved.sortedTopics.map(\.isReadOnly), [false, true])

        var restored = Cluster()
        _ = restored.controller.decide { $0.add([.featureLevel(.level3)]) }
        let restore = ClusterRestore(point: "1-1", epoch: 1, firstProducerID: 1)
        restored.run(
            .bucket(.beginRestore(BucketClaim(incarnation: 2, token: Cluster.id(9)), restore))
        )
        restored.run(.bucket(.restoreConfigs(ClusterRestore.configRecords(in: saved))))
        restored.run(.bucket(.restoreTopics([Self.mirror("b", 2).topic])))
        expectEqual(restored.image.links["move"]?.state, .paused)
        expectEqual(restored.image.topic("b")?.isReadOnly, true)
    }

    @Test mutating func `terms, releases and a retention wait for level 4, and are in a snapshot`()
        throws
    {
        let terms = PromotionTerms(startedAt: 1, isWholeLink: true, accepted: ["topic:x"])
        let steps = [
            LinkCommand.Transition(Cluster.id(2), from: .mirroring, to: .promoting(Self.draining))
        ]
        var kept = Self.link
        kept.retention = -1
        let commands: [LinkCommand] = [
            .promotion(linkID: kept.id, terms, steps), .reclaim(linkID: kept.id, topics: ["none"]),
            .replace(Self.link, with: kept),
        ]
        for command in commands { expectEqual(run(command), .invalidRequest) }
        cluster.commit(cluster.controller.decide { $0.add([.featureLevel(.level4)]) })
        for command in commands { expectNil(run(command)) }
        expectEqual(cluster.image.links.promotions(of: kept), [terms])

        let cancelled = terms.cancelled(by: [
            Difference(.acl, "x", .opens, .decision, "d", remedy: "r")
        ])
        let back = [LinkCommand.Transition(Cluster.id(2), from: steps[0].to, to: .mirroring)]
        expectNil(run(.promotion(linkID: kept.id, cancelled, back)))
        expectEqual(state(2), .mirroring)
        for release in [TopicRelease.unknown, .failedOver, .promoted(offsets: 7)] {
            let record = LinkRecord.released(linkID: kept.id, topic: "\(release)", release)
            cluster.commit(cluster.controller.decide { $0.add([.link(record)]) })
        }
        expectNil(run(.reclaim(linkID: kept.id, topics: ["unknown"])))
        for record in cluster.log {
            try expectEqual(MetadataRecord(decoding: record.encoded()), record)
        }
        let saved = try MetadataImage(
            log: MetadataRecord.snapshot(of: cluster.image, at: .init(offset: 1, term: 1))
        )
        expectTrue(saved.links.promotions(of: kept) == [cancelled] && saved.links["move"] == kept)
        expectEqual(saved.links.releases(of: kept).count, 2)
    }

    @Test mutating func `a source's brokers are kept only for the login that learned them`() throws
    {
        let brokers = [BrokerEndpoint(host: "second", port: 9092)]
        expectEqual(run(.rememberBrokers(of: Self.link, brokers)), .invalidRequest)
        cluster.commit(cluster.controller.decide { $0.add([.featureLevel(.level4)]) })
        expectNil(run(.rememberBrokers(of: Self.link, brokers)))
        let snapshot = MetadataRecord.snapshot(of: cluster.image, at: .init(offset: 1, term: 1))
        let saved = try MetadataImage(log: snapshot.map { try .init(decoding: $0.encoded()) })
        expectEqual(saved.links.brokers(of: Self.link), brokers)
        var secured = Self.link
        secured.credentials = "login"
        #expect(cluster.image.links.brokers(of: secured).isEmpty)
        expectNil(run(.replace(Self.link, with: secured)))
        expectEqual(run(.rememberBrokers(of: Self.link, brokers)), .invalidUpdateVersion)
        #expect(cluster.image.links.brokers(of: secured).isEmpty)
    }

    @Test(arguments: [-1, 0, 9, .max] as [Offset])
    func `a source's end that was only seen earlier is stored as unknown`(seen: Offset) throws {
        let partition = PromotionResult.Partition(offset: 5, sourceEnd: -1, lastSeenEnd: seen)
        let result = PromotionResult(time: 3, isForced: true, partitions: [partition])
        let mirror = TopicMirror(
            linkID: Self.link.id,
            sourceTopicID: .zero,
            state: .promoted(result)
        )
        let record = MetadataRecord.link(.mirror(topicID: Cluster.id(1), mirror))
        try expectEqual(MetadataRecord(decoding: record.encoded()), record)
        expectEqual((result.lostAtLeast > 0), (seen > 5))
    }

    @Test func `a star stands for any run of characters, and an exclusion wins`() {
        let filter = NameFilter(include: ["shop.*", "*-log*s", "exact"], exclude: ["*.tmp"])
        let names = [
            "shop.", "shop.a", "shop", "shop.a.tmp", "a-log-logs", "a-log", "exact", "exactly",
        ]
        expectEqual(names.filter(filter.matches), ["shop.", "shop.a", "a-log-logs", "exact"])
    }
}
