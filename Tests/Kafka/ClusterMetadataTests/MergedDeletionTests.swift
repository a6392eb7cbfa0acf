import Bytes
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import ClusterMetadata

/// Deletions of records by several principals in turns.
struct MergedDeletionTests {
    private var cluster = Cluster()

    private mutating func start(at level: FeatureLevel) {
        cluster.log += cluster.controller.decide { $0.add([.featureLevel(level)]) }.records
        cluster.create("t")
    }

    private mutating func delete(
        _ count: Int,
        byTurnsOf principals: Int,
        every interval: Milliseconds
    ) {
        for turn in 0..<count {
            cluster.now += interval
            var command = MetadataCommand(
                .undo(.deleteRecords(topicID: Cluster.id(1), node: 1, isMirror: false))
            )
            command.principal = "User:\(turn % principals)"
            cluster.log += cluster.controller.handle(command, at: cluster.now).records
        }
    }

    private static func principals(in image: MetadataImage) -> [[String]] {
        image.undo.all.map(image.undo.principals)
    }

    @Test mutating func `a day of them is a bounded number of acts, which name everybody`() throws {
        start(at: .level6)
        delete(2_880, byTurnsOf: 2, every: 30_000)
        let named = Self.principals(in: cluster.image)
        expectEqual(
            named.map(\.count),
            Array(repeating: 1, count: 7) + Array(repeating: 2, count: 24)
        )
        expectEqual(named.last?.sorted(), ["User:0", "User:1"])
        let decoded = try cluster.log.map { try MetadataRecord(decoding: $0.encoded()) }
        try expectEqual(Self.principals(in: MetadataImage(log: decoded)), named)
        let snapshot = MetadataRecord.snapshot(of: cluster.image, at: .init(offset: 1, term: 1))
        try expectEqual(Self.principals(in: MetadataImage(log: snapshot)), named)
    }

    @Test mutating func `a principal beyond an act's limit begins the next act`() {
        start(at: .level6)
        delete(300, byTurnsOf: 300, every: 1)
        let named = Self.principals(in: cluster.image)
        expectEqual(named.suffix(2).map(\.count), [UndoState.maxPrincipalsPerAct, 37])
        expectEqual(Set(named.joined()).count, 300)
    }

    @Test mutating func `below level 6 they stay apart, and the oldest ends at the topic's limit`()
    {
        start(at: .level5)
        delete(UndoState.maxActsPerTopic + 1, byTurnsOf: 2, every: 1)
        let undo = cluster.image.undo
        expectEqual(undo.count, UndoState.maxActsPerTopic)
        expectEqual(undo.endedEarly.map(\.act.id), [1])
        expectEqual(undo.endedEarly.map(\.ending), [.actLimit])
    }
}
