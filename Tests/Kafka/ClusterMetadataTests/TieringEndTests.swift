import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import ClusterMetadata

/// The acts and plans that the controller makes when a topic's tiering ends.
struct TieringEndTests {
    private static let tiered = ["remote.storage.enable": "true", "local.retention.bytes": "1000"]
    private static let ending = [
        "remote.storage.enable": "false", "remote.log.delete.on.disable": "true",
    ]

    private var cluster = Cluster()

    private mutating func start(
        at level: FeatureLevel = .level6,
        _ configs: [String: String] = tiered
    ) {
        cluster.log += cluster.controller.decide { $0.add([.featureLevel(level)]) }.records
        cluster.create("t")
        cluster.log +=
            cluster.controller.decide { draft in
                draft.add(configs.map { .topicConfig(topicID: Cluster.id(1), key: $0, value: $1) })
            }.records
    }

    private var acts: [UndoAct] { cluster.image.undo.all }

    private var configs: [String: String]? { cluster.image.topic("t")?.configs }

    private var kept: RetentionLimits? {
        cluster.image.topic("t").flatMap(TieringEndRules(cluster.image).tieringEnd)
    }

    private static func change(_ values: [String: String]) -> MetadataCommand.Request {
        let changes = values.map { MetadataCommand.ConfigAlteration($0, .set($1)) }
        return .alterTopicConfigs(topic: "t", changes, validateOnly: false)
    }

    private func trial(
        _ request: MetadataCommand.Request,
        staticBroker: [String: String] = [:]
    ) throws -> ActTrial {
        var settings = MetadataController.Settings(nodeID: 1, clusterID: Cluster.clusterID)
        settings.brokerConfigs = staticBroker
        return try ActTrial(request, on: cluster.image, settings: settings, at: 0)
    }

    private mutating func deleteRecords() {
        cluster.run(.undo(.deleteRecords(topicID: Cluster.id(1), node: 1, isMirror: false)))
    }

    private mutating func undo(_ act: Int64) {
        expectEqual(cluster.run(.undo(.begin(act: act, name: nil))).outcome, .done)
        for each in acts where each.isUndoing { cluster.run(.undo(.finish(act: each.id))) }
    }

    @Test(arguments: [[:], ["retention.ms": "7"]])
    mutating func `it is one act, also with a shorter retention, and the undo restores all keys`(
        more: [String: String]
    ) throws {
        start()
        let change = Self.change(Self.ending.merging(more) { $1 })
        try expectEqual(trial(change).deletions.map(\.whyFinal), [nil])
        cluster.run(change)
        expectEqual(acts.map(\.endsTiering), [true])
        expectEqual(acts.map(\.shortensRetention), [!more.isEmpty])
        expectEqual(kept, RetentionLimits(bytes: 1_000, milliseconds: -1))
        undo(1)
        expectEqual(configs, Self.tiered)
        expectNil(kept)
    }

    @Test mutating func `the undo unsets a key that the topic had inherited`() {
        let consent = ["remote.log.delete.on.disable": "true"]
        start(consent)
        cluster.run(Self.change(["remote.storage.enable": "false"]))
        undo(1)
        expectEqual(configs, consent)
    }

    @Test(arguments: [
        ["local.retention.bytes": "-2", "retention.bytes": "7"], ["cleanup.policy": "compact"],
        ["remote.log.copy.disable": "true"],
    ])
    mutating func `a topic without local retention keeps all`(values: [String: String]) {
        start(Self.tiered.merging(values) { $1 })
        cluster.run(Self.change(Self.ending))
        expectEqual(kept, .unlimited)
    }

    @Test
    mutating func `a lower local limit is another act, from the topic, a default or a majority`() {
        start()
        cluster.run(Self.change(Self.ending))
        cluster.run(Self.change(["local.retention.bytes": "2000"]))
        expectEqual(acts.count, 1)
        cluster.run(Self.change(["local.retention.bytes": "10"]))
        expectEqual(acts.count, 2)
        var policy = NodePolicy()
        policy.wanted.retention[.localMilliseconds] = "500"
        for node: NodeID in [1, 2] {
            expectEqual(kept?.milliseconds, -1)
            let epoch = cluster.image.broker(node)?.epoch ?? 0
            cluster.run(.security(.declare(policy, node: node, epoch: epoch, members: 3)))
        }
        expectEqual(kept?.milliseconds, 500)
        cluster.run(
            .alterBrokerConfigs([.init("log.local.retention.ms", .set("7"))], validateOnly: false)
        )
        expectEqual(acts.map(\.endsTiering), [true, true, true, true])
        undo(2)
        expectEqual(kept, RetentionLimits(bytes: 2_000, milliseconds: -1))
    }

    @Test mutating func `a topic that opts out gets an act only to spare an earlier one`() throws {
        start()
        deleteRecords()
        cluster.run(Self.change(["undo.enable": "false"]))
        let sparing = try trial(Self.change(Self.ending))
        expectEqual(sparing.image.undo.all.map(\.endsTiering), [false, true])
        expectEqual(sparing.deletions.map(\.whyFinal), [nil])
        undo(1)
        try expectEqual(
            trial(Self.change(Self.ending)).deletions.map(\.whyFinal),
            ["the topic has undo.enable=false"]
        )
    }

    @Test mutating func `below level 6 it is final, and is refused while an act is kept`() throws {
        start(at: .level5)
        deleteRecords()
        let change = Self.change(Self.ending.merging(["retention.ms": "7"]) { $1 })
        expectEqual(cluster.run(change).code, .invalidConfig)
        undo(1)
        try expectEqual(
            trial(change).deletions.map(\.whyFinal),
            ["the end of tiering can be undone only from feature level 6 on"]
        )
        expectEqual(cluster.run(change).outcome, .done)
        expectEqual(acts, [])
    }

    @Test(arguments: [FeatureLevel.level5, .level6])
    mutating func `below level 6 a local limit of the nodes must be set on the topic`(
        level: FeatureLevel
    ) throws {
        start(at: level, ["remote.storage.enable": "true"])
        let own = ["log.local.retention.bytes": "1000"]
        var refusal: ErrorCode?
        do {
            _ = try trial(Self.change(Self.ending), staticBroker: own)
        } catch let error as MetadataError {
            refusal = error.code
        }
        expectEqual(refusal, level == .level5 ? .invalidConfig : nil)
        let stated = Self.change(Self.ending.merging(["local.retention.bytes": "-2"]) { $1 })
        try expectEqual(trial(stated, staticBroker: own).reductions.map(\.tieringEnd), [.unlimited])
    }

    @Test mutating func `the trial alone says which changes delete`() throws {
        start(["cleanup.policy": "compact"])
        for harmless in [["retention.ms": "7"], ["local.retention.ms": "7"], ["segment.ms": "7"]] {
            try expectEqual(trial(Self.change(harmless)).deletions.count, 0)
        }
        try expectEqual(
            trial(Self.change(["delete.retention.ms": "7"])).deletions.map(\.whyFinal),
            ["what compaction removes does not return"]
        )
        let policy = Self.change(["cleanup.policy": "compact, delete"])
        let reduction = try unwrap(trial(policy).reductions.first)
        expectEqual(reduction.retention, RetentionLimits(bytes: -1, milliseconds: 604_800_000))
        expectEqual(reduction.beginsCompaction, false)
    }

    @Test func `only keys that can delete records ask first`() {
        let risky = [
            "retention.ms", "log.retention.bytes", "cleanup.policy", "remote.storage.enable",
            "undo.retention.ms", "share.retention.extension.ms", "offsets.retention.minutes",
        ]
        let others = ["max.message.bytes", "root", "min.compaction.lag.ms"]
        expectEqual((risky + others).filter(DeletingKeys.needsConfirmation), risky)
    }
}
