import Bytes
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import ClusterMetadata

/// When the feature level rises, and whom it keeps out.
struct FeatureLevelTests {
    private struct Cluster {
        var controller = MetadataController(settings: .init(nodeID: 1), committed: MetadataImage())
        var running: [NodeID: UInt64] = [:]
        private var milliseconds: WallTime = 1_750_000_000_000

        mutating func start(_ id: NodeID, _ level: FeatureLevel) {
            milliseconds += 1
            running[id] = NodeIncarnation.number(startedAt: milliseconds, supports: level)
        }

        mutating func register(_ id: NodeID, _ level: FeatureLevel) throws(MetadataError) {
            start(id, level)
            let registration = BrokerRegistration(
                id: id,
                directoryID: KafkaUUID(high: 1, low: UInt64(id.rawValue)),
                incarnation: NodeIncarnation.id(of: running[id] ?? 0),
                kafka: BrokerEndpoint(host: "node\(id)", port: 9092),
                raft: BrokerEndpoint(host: "node\(id)", port: 5001)
            )
            _ = try controller.decide { (draft) throws(MetadataError) in
                try BrokerManager.register(registration, clusterID: "", in: &draft)
            }
        }

        mutating func finalize() -> [MetadataRecord] {
            controller.decide { FeatureManager.finalizeLevel(running: running, in: &$0) }.records
        }
    }

    @Test func `the incarnations of release 0_1_0 declare the initial level`() {
        for milliseconds: WallTime in [1, 999, 1_750_000_000_123] {
            let old = UInt64(milliseconds.rawValue) * 1_000_000
            expectEqual(NodeIncarnation.number(startedAt: milliseconds, supports: .initial), old)
            expectEqual(NodeIncarnation.supportedLevel(of: old), .initial)
            expectEqual(NodeIncarnation.supportedLevel(of: old + 1), .level2)
        }
        expectEqual(NodeIncarnation.supportedLevel(of: .max).rawValue, .max)
    }

    @Test func `the level rises with the last node, and once`() throws {
        var cluster = Cluster()
        for id: NodeID in [1, 2, 3] { try cluster.register(id, .initial) }
        for id: NodeID in [1, 2, 3] {
            expectEqual(cluster.finalize(), [])
            try cluster.register(id, .level2)
        }
        expectEqual(cluster.finalize(), [.featureLevel(.level2)])
        expectEqual(cluster.finalize(), [])
    }

    @Test func `a node that is down, went back or is not registered yet holds the level`() throws {
        var upgraded = Cluster()
        for id: NodeID in [1, 2, 3] { try upgraded.register(id, .level2) }
        var (down, wentBack, joining) = (upgraded, upgraded, upgraded)
        down.running[2] = nil
        wentBack.start(2, .initial)
        joining.start(4, .initial)
        expectEqual(down.finalize(), [])
        expectEqual(wentBack.finalize(), [])
        expectEqual(joining.finalize(), [])
        expectEqual(upgraded.finalize(), [.featureLevel(.level2)])
    }

    @Test func `nodes of a later release finalize what the oldest supports`() throws {
        var cluster = Cluster()
        try cluster.register(1, .level2)
        try cluster.register(2, try unwrap(FeatureLevel(rawValue: 7)))
        expectEqual(cluster.finalize(), [.featureLevel(.level2)])
    }

    @Test func `a node below the finalized level is refused for good`() throws {
        var cluster = Cluster()
        try cluster.register(1, .level2)
        _ = cluster.finalize()
        for id: NodeID in [1, 2] {
            let refusal = #expect(throws: MetadataError.self) {
                try cluster.register(id, .initial)
            }
            expectEqual(refusal?.rejectsRegistration, true)
            expectEqual(refusal?.message.hasPrefix("feature level 2 is finalized"), true)
        }
    }

    @Test func `node 0 does not join nodes that may be of release 0_1_0`() throws {
        var cluster = Cluster()
        try cluster.register(1, .initial)
        #expect(throws: MetadataError.self) { try cluster.register(0, .level2) }
        try cluster.register(1, .level2)
        #expect(throws: MetadataError.self) { try cluster.register(0, .initial) }
        try cluster.register(0, .level2)
        #expect(throws: MetadataError.self) { try cluster.register(2, .initial) }
        expectEqual(cluster.controller.decided.brokers.map(\.id), [0, 1])
    }

    @Test func `a snapshot keeps the level, and has no new record at the initial one`() throws {
        let position = MetadataSnapshot.Position(offset: 1, term: 1)
        var image = MetadataImage()
        var writer = MetadataSnapshotWriter(image, at: position)
        let piece = writer.next()
        // The number of records follows 29 bytes of header: the counters alone.
        expectEqual(piece?.loadBigEndian(at: 29, as: UInt32.self), 1)
        image.replay(.featureLevel(.level2))
        image.replay(.featureLevel(.initial))
        let restored = try MetadataImage(log: MetadataRecord.snapshot(of: image, at: position))
        expectEqual(restored.featureLevel, .level2)
    }

    @Test func `the record has a fixed layout, and no level below 1`() {
        expectEqual(MetadataRecord.featureLevel(.level2).encoded().array, [19, 0, 0, 2])
        #expect(throws: MalformedBytes.self) {
            try MetadataRecord(decoding: ByteSlice([19, 0, 0, 0] as [UInt8]))
        }
    }
}
