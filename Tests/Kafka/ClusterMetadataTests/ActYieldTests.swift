import Bytes
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import ClusterMetadata

/// Which acts end early, and what a trial says of that beforehand; the topics are `t1` to `t3`.
struct ActYieldTests {
    private var cluster = Cluster(maxPartitions: 4)

    init() {
        cluster.log += cluster.controller.decide { $0.add([.featureLevel(.level5)]) }.records
        for number in 1...3 { cluster.create("t\(number)", number: number) }
    }

    private func deletion(_ number: Int) -> MetadataCommand.Request {
        .deleteTopics([Cluster.id(number)])
    }

    private func truncation(_ number: Int) -> MetadataCommand.Request {
        .undo(.deleteRecords(topicID: Cluster.id(number), node: 1, isMirror: false))
    }

    private func setting(_ key: String, _ value: String) -> MetadataCommand.Request {
        .alterTopicConfigs(topic: "t3", [.init(key, .set(value))], validateOnly: false)
    }

    private func trial(_ request: MetadataCommand.Request) throws -> ActTrial {
        try ActTrial(request, on: cluster.image, settings: cluster.controller.settings, at: 0)
    }

    private func ending(_ bytes: [Int64: Int], lacking: Int) -> [Int64] {
        ActYield(of: cluster.image.undo.all, bytes: bytes, free: 1_600 - lacking, reserve: 1_600)
            .ending
    }

    @Test mutating func `records yield before retention, and a deleted topic last`() {
        for request in [deletion(1), setting("retention.ms", "7"), truncation(3), truncation(2)] {
            cluster.run(request)
        }
        let bytes: [Int64: Int] = [1: 200, 2: 200, 3: 200, 4: 200]
        expectEqual(ending(bytes, lacking: 0), [])
        // Act 3 would take act 2 along.
        expectEqual(ending(bytes, lacking: 200), [4])
        expectEqual(ending(bytes, lacking: 601), [4, 2, 3, 1])
    }

    @Test mutating func `an act that cannot help stays, unless many such acts add up`() {
        for number in 1...3 { cluster.run(deletion(number)) }
        expectEqual(ending([1: 10, 2: 500, 3: 10], lacking: 1_600), [2])
        expectEqual(ending([1: 60, 2: 60, 3: 60], lacking: 1_600), [1, 2])
        expectEqual(ending([1: 200, 2: 900, 3: 900], lacking: 800), [2])
    }

    @Test mutating func `a copy yields to a new topic before an older deleted topic`() throws {
        try expectEqual(trial(deletion(1)).deletions.map(\.yieldsToCreation), [false])
        cluster.run(deletion(1))
        cluster.run(setting("cleanup.policy", "compact"))
        for number in 14...15 { cluster.create("t\(number)", number: number) }
        try expectEqual(trial(deletion(2)).deletions.map(\.yieldsToCreation), [true])
        let snapshot = MetadataRecord.snapshot(of: cluster.image, at: .init(offset: 1, term: 1))
        let restored = try MetadataImage(log: snapshot)
        expectEqual(restored.undo.endedEarly.map(\.act.id), [2, 1])
        expectEqual(RemovedTopics(restored).remains(named: "t1").map(\.topicID), [Cluster.id(1)])
        expectEqual(RemovedTopics(restored).hasForgottenTopics, false)
    }

    @Test mutating func `at the limit of acts, a trial says which one ends`() throws {
        _ = cluster.controller.decide { draft in
            for id in 1...UndoState.maxActs {
                let act = UndoAct(
                    id: Int64(id),
                    kind: .topicDeletion,
                    topicID: Cluster.id(100 + id),
                    topic: "\(id)",
                    principal: nil,
                    time: 0,
                    lastTime: 0
                )
                draft.add([.undo(.act(act))])
            }
        }
        try expectEqual(trial(truncation(1)).deletions[0].whyFinal, UndoEnding.actLimit.earlyCause)
        try expectNil(trial(deletion(1)).deletions[0].whyFinal)
        try expectEqual(trial(deletion(1)).displaced, [1])
    }

    @Test mutating func `a topic that opts out keeps nothing new, and its trial says so`() throws {
        cluster.run(truncation(3))
        cluster.run(setting("undo.enable", "false"))
        expectEqual(cluster.run(truncation(3)), .act(0))
        expectEqual(cluster.image.undo.count, 1)
        for request in [
            setting("retention.ms", "7"), setting("cleanup.policy", "compact"), deletion(3),
        ] {
            let found = try trial(request)
            expectEqual(found.deletions.map(\.whyFinal), [UndoEnding.optedOut.earlyCause])
            expectEqual(found.displaced, [1])
            expectEqual(found.image.undo.count, 0)
        }
        try expectEqual(trial(setting("retention.ms", "-1")).deletions.count, 0)
    }
}
