import Bytes
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import ClusterMetadata

struct UndoTests {
    private static let day: Int64 = 86_400_000

    private var cluster = Cluster(maxPartitions: 10)

    init() {
        cluster.log += cluster.controller.decide { $0.add([.featureLevel(.level4)]) }.records
        cluster.create("t", partitions: 3)
    }

    private var acts: [Int64] { cluster.image.undo.all.map(\.id) }

    private var configuration: UndoConfiguration? {
        cluster.image.storedTopic(Cluster.id(1)).map(UndoPolicy(cluster.image).undoConfiguration)
    }

    private mutating func set(_ key: String, _ value: String) {
        cluster.run(.alterTopicConfigs(topic: "t", [.init(key, .set(value))], validateOnly: false))
    }

    private mutating func setDefault(_ key: String, _ value: String) {
        cluster.run(.alterBrokerConfigs([.init(key, .set(value))], validateOnly: false))
    }

    @discardableResult
    private mutating func deleteRecords(on node: NodeID = 1) -> MetadataResult {
        cluster.run(.undo(.deleteRecords(topicID: Cluster.id(1), node: node, isMirror: false)))
    }

    private mutating func undo(_ act: Int64, as name: String? = nil) {
        expectEqual(cluster.run(.undo(.begin(act: act, name: name))).outcome, .done)
        for each in acts where each >= act { cluster.run(.undo(.finish(act: each))) }
    }

    /// The log, its bytes and a snapshot all make the image that was decided.
    private func checkReplay() throws {
        let decoded = try cluster.log.map { try MetadataRecord(decoding: $0.encoded()) }
        try expectEqual(MetadataImage(log: decoded).fingerprint, cluster.image.fingerprint)
        let restored = try MetadataImage(
            log: MetadataRecord.snapshot(of: cluster.image, at: .init(offset: 1, term: 1))
        )
        expectEqual(restored.fingerprint, cluster.image.fingerprint)
        expectEqual(restored.undo.all, cluster.image.undo.all)
        expectEqual(
            restored.storedTopics.map(\.directoryName),
            cluster.image.storedTopics.map(\.directoryName)
        )
    }

    @Test mutating func `a message names a deleted topic as its operator knows it`() {
        cluster.run(.deleteTopics([Cluster.id(1)]))
        let name = MetadataImage.keptName(of: Cluster.id(1))
        expectEqual(
            KeptTopics(cluster.image).namingKeptTopics(
                in: "\(name)-12: ~ of \(name), in topics/t\(name)-0 ~"
            ),
            "t-12 (deleted): ~ of t (deleted), in topics/t\(name)-0 ~"
        )
    }

    @Test mutating func `a deleted topic keeps its replicas, and clients find it in no way`() throws
    {
        let before = cluster.image
        cluster.run(.deleteTopics([Cluster.id(1)]))
        let (image, name) = (cluster.image, MetadataImage.keptName(of: Cluster.id(1)))
        expectNil(image.topic("t"))
        expectNil(image.topic(name))
        expectNil(image.topic(Cluster.id(1)))
        expectNil(image.group(of: name, 0))
        expectTrue(image.allTopics.isEmpty)
        expectTrue(image.topicCount == 0)
        expectTrue(image.topics.names.isEmpty)
        expectEqual(image.topics.allGroups, before.topics.allGroups)
        let delta = MetadataDelta(from: before, to: image)
        expectEqual(delta.deletedTopics.map(\.name), ["t"])
        expectEqual(delta.renamedTopics.count, 1)
        expectTrue(delta.removedTopics.isEmpty)
        expectTrue(delta.removed(from: 1).isEmpty)
        expectEqual(cluster.run(.deleteTopics([Cluster.id(1)]), isRetry: true).outcome, .done)
        try checkReplay()
    }

    @Test mutating func `a name that was used again is refused, and another is reserved`() throws {
        cluster.run(.deleteTopics([Cluster.id(1)]))
        cluster.create("t", number: 2)
        expectEqual(cluster.image.topic("t")?.directoryName, "t~\(Cluster.id(2))")
        expectEqual(cluster.run(.undo(.begin(act: 1, name: "t"))).code, .topicAlreadyExists)
        cluster.run(.undo(.begin(act: 1, name: "old")))
        expectEqual(cluster.create("old", number: 3)?.code, .topicAlreadyExists)
        try checkReplay()
        cluster.run(.undo(.finish(act: 1)))
        let back = try unwrap(cluster.image.topic("old"))
        expectTrue(back.id == Cluster.id(1))
        expectTrue(back.directoryName == "t")
        expectTrue(acts.isEmpty)
        expectEqual(cluster.image.topics.groups[back.partitions[2].groupID]?.topic, "old")
        try checkReplay()
    }

    @Test mutating func `an act is final after its time, unless it is being undone`() {
        cluster.create("u", number: 2)
        cluster.run(.deleteTopics([Cluster.id(1), Cluster.id(2)]))
        cluster.run(.undo(.begin(act: 2, name: "u")))
        cluster.now = ClusterTime(Self.day - 1)
        cluster.run(.undo(.expire))
        expectTrue(acts == [1, 2])
        expectTrue(!cluster.image.undo.isFinal(1))
        cluster.now = ClusterTime(Self.day)
        cluster.run(.undo(.expire))
        expectEqual(acts, [2])
        expectEqual(cluster.image.topics.removed, [Cluster.id(1)])
        expectTrue(cluster.image.undo.isFinal(1))
        expectTrue(!cluster.image.undo.isFinal(3))
    }

    @Test mutating func `with undo off, or below its level, nothing is kept`() {
        deleteRecords()
        setDefault("undo.retention.ms", "0")
        expectEqual(deleteRecords(), .act(0))
        cluster.run(.deleteTopics([Cluster.id(1)]))
        expectTrue(acts.isEmpty)
        expectTrue(cluster.image.partitionCount == 0)

        var old = Cluster()
        old.log += old.controller.decide { $0.add([.featureLevel(.level3)]) }.records
        old.create("t")
        let off = MetadataCommand.ConfigAlteration("undo.retention.ms", .set("0"))
        #expect(old.run(.alterBrokerConfigs([off], validateOnly: false)).code != ErrorCode.none)
        old.run(.deleteTopics([Cluster.id(1)]))
        expectTrue(!old.log.contains { if case .undo = $0 { true } else { false } })
    }

    @Test mutating func `kept topics yield to a creation, oldest first, and only if it then fits`()
    {
        cluster.create("u", number: 2, partitions: 3)
        cluster.create("stays", number: 3, partitions: 3)
        cluster.run(.deleteTopics([Cluster.id(1), Cluster.id(2)]))
        expectEqual(cluster.create("huge", number: 4, partitions: 8)?.code, .invalidPartitions)
        expectEqual(acts, [1, 2])
        expectEqual(cluster.create("new", number: 5, partitions: 4), .done)
        expectEqual(acts, [2])
        expectEqual(cluster.image.undo.recentlyEnded.last?.ending, .partitionLimit)
        let growth = MetadataCommand.PartitionGrowth(topic: "new", count: 7)
        expectEqual(cluster.run(.createPartitions([growth], validateOnly: true)).outcome, .done)
        expectEqual(acts, [2])
        expectEqual(cluster.run(.createPartitions([growth], validateOnly: false)).outcome, .done)
        expectTrue(acts.isEmpty)
        expectTrue(cluster.image.partitionCount == 10)
    }

    @Test mutating func `one request's deletions are one act, and a day of them a bounded number`()
    {
        expectEqual(
            [1, 2, 3, 1].map { deleteRecords(on: $0) },
            [.act(1), .act(1), .act(1), .act(2)]
        )
        for _ in 0..<2_880 {
            cluster.now += 30_000
            deleteRecords()
        }
        #expect((24...33).contains(acts.count))
    }

    @Test mutating func `shortening retention is an act, and its undo takes later ones along`()
        throws
    {
        set("retention.ms", "\(30 * Self.day)")
        #expect(acts.isEmpty)
        set("retention.ms", "\(Self.day)")
        deleteRecords()
        set("retention.bytes", "7")
        expectEqual(configuration?.retention, .init(act: 3, milliseconds: 30 * Self.day, bytes: -1))
        try checkReplay()
        undo(2)
        expectEqual(acts, [1])
        expectEqual(cluster.image.topic("t")?.configs, ["retention.ms": "\(Self.day)"])
        undo(1)
        expectEqual(cluster.image.topic("t")?.configs, ["retention.ms": "\(30 * Self.day)"])
        expectTrue(acts.isEmpty)
        expectTrue(configuration?.retention == nil)
    }

    @Test mutating func `a shorter default is an act on each topic that it reaches`() {
        cluster.create("u", number: 2)
        set("retention.ms", "\(30 * Self.day)")
        setDefault("log.retention.ms", "7")
        expectEqual(cluster.image.undo.all.map(\.topic), ["u"])
        undo(1)
        expectEqual(cluster.image.topic("u")?.configs, ["retention.ms": "\(7 * Self.day)"])
    }

    @Test mutating func `a majority's shorter setting is an act, and one node's is not`() {
        var policy = NodePolicy()
        policy.wanted.retention[.milliseconds] = "7"
        for node: NodeID in [1, 2] {
            #expect(acts.isEmpty)
            let epoch = cluster.image.broker(node)?.epoch ?? 0
            cluster.run(.security(.declare(policy, node: node, epoch: epoch, members: 3)))
        }
        expectEqual(configuration?.retention?.milliseconds, 7 * Self.day)
    }

    @Test mutating func `turning compaction on makes a copy, which the undo names`() throws {
        set("cleanup.policy", "compact")
        let copy = try unwrap(
            configuration?.copies.first.flatMap { cluster.image.storedTopic($0) }
        )
        expectTrue(copy.isKept)
        expectTrue(copy.partitions.count == 3)
        expectEqual(UndoPolicy(cluster.image).undoConfiguration(of: copy).copyOf, Cluster.id(1))
        setDefault("log.cleanup.policy", "compact")
        expectEqual(acts, [1])
        try checkReplay()
        undo(1, as: "before")
        for name in ["t", "before"] {
            let topic = try unwrap(cluster.image.topic(name))
            expectNil(
                TopicConfigurationResolver(cluster.image).clusterConfiguration(of: topic).compaction
            )
        }
    }

    @Test mutating func `a purge of records takes earlier acts and the copy that has them too`() {
        deleteRecords()
        set("cleanup.policy", "compact,delete")
        deleteRecords()
        deleteRecords()
        cluster.run(.undo(.purge(act: 3)))
        expectEqual(cluster.image.undo.all.map(\.isPurging), [true, true, true, false])
        expectTrue(cluster.image.partitionCount == 3)
        expectTrue(cluster.image.undo.isFinal(3))
        expectEqual(cluster.run(.undo(.begin(act: 3, name: nil))).code, .invalidRequest)
    }

    @Test mutating func `an undo never lowers a limit that was raised since, and makes no act`() {
        set("retention.ms", "7")
        set("retention.ms", "-1")
        undo(1)
        expectEqual(cluster.image.topic("t")?.configs, ["retention.ms": "-1"])
        set("cleanup.policy", "compact")
        set("retention.ms", "7")
        undo(2)
        expectTrue(cluster.image.topic("t")?.configs == ["retention.ms": "-1"])
        expectTrue(acts.isEmpty)
    }

    @Test mutating func `a copy keeps what a shortened retention only hides`() throws {
        set("retention.ms", "7")
        cluster.now += 1
        set("cleanup.policy", "compact,delete")
        let copy = try unwrap(
            configuration?.copies.first.flatMap { cluster.image.storedTopic($0) }
        )
        expectEqual(
            TopicConfigurationResolver(cluster.image).clusterConfiguration(of: copy)
                .retentionMilliseconds,
            7 * Self.day
        )
    }

    @Test mutating func `one request that compacts and shortens is undone as one`() {
        let changes: [MetadataCommand.ConfigAlteration] = [
            .init("cleanup.policy", .set("compact,delete")), .init("retention.ms", .set("7")),
        ]
        cluster.run(.alterTopicConfigs(topic: "t", changes, validateOnly: false))
        cluster.run(.undo(.begin(act: 2, name: "before")))
        expectEqual(
            cluster.image.undo.all.map(\.state),
            [.undoing(name: nil), .undoing(name: "before")]
        )
        expectEqual(cluster.image.topic("t")?.configs, [:])
    }

    @Test mutating func `a deletion is not final while a copy of its topic is returning`() {
        set("cleanup.policy", "compact")
        cluster.run(.undo(.begin(act: 1, name: "before")))
        cluster.run(.deleteTopics([Cluster.id(1)]))
        cluster.run(.undo(.yield(act: 2)))
        expectEqual(acts, [1, 2])
    }

    private static func marker(of producer: Int64) -> DeferredMarker {
        let identity = ProducerIdentity(id: producer, epoch: 3)
        let marker = TransactionMarker(producer: identity, outcome: .commit, coordinatorEpoch: 9)
        return DeferredMarker(marker, bumpsEpoch: true, partitions: [0, 2])
    }

    @Test mutating func `an undo ends only once it has delivered every deferred marker`() throws {
        cluster.run(.deleteTopics([Cluster.id(1)]))
        for _ in 0..<2 { cluster.run(.undo(.deferMarker(act: 1, Self.marker(of: 7)))) }
        cluster.run(.undo(.begin(act: 1, name: "t")))
        cluster.run(.undo(.deferMarker(act: 1, Self.marker(of: 8))))
        try checkReplay()
        let snapshot = MetadataRecord.snapshot(of: cluster.image, at: .init(offset: 1, term: 1))
        let restored = try MetadataImage(log: snapshot).undo.deferredMarkers(of: 1)
        expectEqual(restored, [7, 8].map(Self.marker))
        cluster.run(.undo(.finish(act: 1, markers: 1)))
        expectEqual(acts, [1])
        cluster.run(.undo(.finish(act: 1, markers: 2)))
        expectEqual(acts, [])
        expectEqual(cluster.image.undo.deferredMarkers(of: 1), [])
        // Its coordinator must find the topic under its name instead.
        #expect(cluster.run(.undo(.deferMarker(act: 1, Self.marker(of: 9)))).outcome != .done)
    }

    @Test mutating func `the first deferred markers stay at their limit`() {
        cluster.run(.deleteTopics([Cluster.id(1)]))
        let markers = (0...Int64(DeferredMarker.limit)).map(Self.marker)
        for marker in markers { cluster.run(.undo(.deferMarker(act: 1, marker))) }
        expectEqual(cluster.image.undo.deferredMarkers(of: 1), markers.dropLast())
    }

    @Test func `commands keep their principal, and those without one their old bytes`() throws {
        let commands: [UndoCommand] = [
            .deleteRecords(topicID: Cluster.id(1), node: 2, isMirror: true), .expire,
            .begin(act: 1, name: "t"), .begin(act: 1, name: nil), .purge(act: 2), .finish(act: 3),
            .yield(act: 4), .keepCopy(act: 5), .purge(act: 2, isTiered: true),
            .finish(act: 3, markers: 2), .deferMarker(act: 6, Self.marker(of: 7)),
        ]
        for undo in commands {
            var command = MetadataCommand(.undo(undo))
            expectEqual(command.encoded().array.first, 0)
            command.principal = "User:alice"
            try expectEqual(MetadataCommand(decoding: command.encoded()), command)
        }
        try expectEqual(MetadataResult(decoding: MetadataResult.act(7).encoded()), .act(7))
    }
}
