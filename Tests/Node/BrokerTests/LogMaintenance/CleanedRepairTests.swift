import Bytes
import ClusterMetadata
import KafkaProtocol
import LogStorage
import Platform
import RaftRuntime
import ServerDefaults
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import LogMaintenance
@testable import NodeCore
@testable import Partitions

/// Repairs between replicas that compaction has cleaned to different points, and from bad peers.
struct CleanedRepairTests {
    private static func marks(_ cleaned: Int64, _ dropped: Int64) -> CleaningMarks {
        CleaningMarks(cleanedThrough: Offset(cleaned), tombstonesDroppedBefore: Offset(dropped))
    }

    /// Takes records out of a replica, as cleaning does.
    private static func clean(
        _ node: NodeID,
        of cluster: DamagedCluster,
        removing removed: [Int64],
        to marks: CleaningMarks
    ) throws {
        let offsets = Offset.zero..<marks.cleanedThrough
        let begun: SegmentRewrite? = try cluster.on(node) { $0.log.beginRewrite(of: offsets) }
        let rewrite = try unwrap(begun)
        for source in rewrite.sources {
            var reader = try SegmentReader(source, from: source.baseOffset, epochs: rewrite.epochs)
            while let batch = try reader.next() {
                if !removed.contains(batch.baseOffset.rawValue) { try rewrite.append(batch) }
            }
        }
        try rewrite.finish()
        let isDone: Bool = try cluster.on(node) { partition in
            partition.log.cleaningMarks = marks
            return partition.log.finishRewrite(rewrite)
        }
        try #require(isDone)
    }

    private static func damageFirstSegmentAndWait(_ cluster: DamagedCluster) throws {
        try cluster[1].disk.remove(cluster.segments(1)[0].files.logPath)
        try cluster.wait(1, for: \.segmentsRepaired, toReach: 1)
    }

    private static func values(_ cluster: DamagedCluster, without offsets: [Int]) -> [ByteSlice] {
        cluster.values.indices.filter { !offsets.contains($0) }.map { cluster.values[$0] }
    }

    /// Offset 3 stands for a value, and offset 26 for its tombstone.
    @Test func `a value whose tombstone is gone does not come back from a peer`() throws {
        let cluster = try DamagedCluster(scrubMilliseconds: 2_000)
        try cluster.flush()
        try Self.clean(1, of: cluster, removing: [3, 26], to: Self.marks(30, 30))
        try Self.damageFirstSegmentAndWait(cluster)
        try expectEqual(cluster.stored(1), cluster.values)
        try expectEqual(cluster.on(1) { $0.log.cleaningMarks }, Self.marks(0, 0))
    }

    @Test func `a peer that has dropped tombstones replaces all that it has cleaned`() throws {
        let cluster = try DamagedCluster(scrubMilliseconds: 2_000)
        try cluster.flush()
        for node in [2, 3] as [NodeID] {
            try Self.clean(node, of: cluster, removing: [3, 14, 15, 26], to: Self.marks(30, 20))
        }
        try Self.damageFirstSegmentAndWait(cluster)
        try expectEqual(cluster.stored(1), Self.values(cluster, without: [3, 14, 15, 26]))
        try expectEqual(cluster.on(1) { $0.log.cleaningMarks }, Self.marks(30, 20))
    }

    @Test func `a range of a peer that is less clean is cleaned again`() throws {
        let cluster = try DamagedCluster(scrubMilliseconds: 2_000)
        try cluster.flush()
        try Self.clean(1, of: cluster, removing: [2, 3, 26], to: Self.marks(30, 5))
        for node in [2, 3] as [NodeID] {
            try Self.clean(node, of: cluster, removing: [2], to: Self.marks(10, 8))
        }
        try Self.damageFirstSegmentAndWait(cluster)
        try expectEqual(cluster.stored(1), Self.values(cluster, without: [2, 26]))
        try expectEqual(cluster.on(1) { $0.log.cleaningMarks }, Self.marks(10, 8))
    }

    @Test func `a replica that missed the cleaning heals without the deleted key`() throws {
        let log = try Changelog(seed: 1) { $0.broker.options.scrubIntervalMilliseconds = 1_000 }
        let damaged = log.cluster.machine(3)
        damaged.failRewrites(true)
        for (key, value) in [("gone", "1"), ("kept", "1"), ("kept", "2")] {
            try log.put(key, value)
        }
        log.run(500)
        try log.cluster.flush(damaged)
        let path = try unwrap(try log.inspect(damaged) { $0.log.segments[0].files.logPath })
        try log.put("gone", nil)
        try log.put("last", "1")
        log.run(500)
        try damaged.stop()
        try log.wait("the tombstone is gone") {
            try log.read(from: log.leader()) == ["kept=2", "last=1"]
        }
        // A later batch, and not the deleted key's value.
        damaged.disk.damage(path) { $0[200] ^= 1 }
        damaged.failRewrites(false)
        damaged.start()
        try damaged.waitReady()
        try log.expectEverywhere(["kept=2", "last=1"])
        try expectEqual(log.inspect(damaged) { $0.log.damage }, [])
        let metrics = RepairMetrics(in: try unwrap(damaged.node).metrics)
        expectEqual(metrics.segmentsRepaired.current, 1)
    }

    @Test func `a range beyond all cleaning mixes with any marks`() {
        let own = Self.marks(30, 30)
        expectEqual(own.splicing(from: Self.marks(0, 0), at: Offset(30)), own)
        expectNil(own.splicing(from: Self.marks(0, 0), at: Offset(29)))
        expectNil(own.splicing(from: Self.marks(50, 31), at: Offset(30)))
    }

    /// Node 2 responds with what the test says, and node 3 with the batches.
    private struct Peers: NodeCalls {
        let bad: ByteSlice
        let good: ByteSlice
        var livePeers: [NodeID: UInt64] { [2: 1, 3: 1] }

        func call(
            _ node: NodeID,
            _ operation: NodeOperation,
            _ payload: ByteRope,
            within nanoseconds: Nanoseconds
        ) async throws(PeerCallError) -> ByteSlice { node == 2 ? bad : good }
    }

    @Test func `no flipped or cut response of a peer is taken`() async throws {
        var epochs = LeaderEpochs()
        epochs.append(LeaderEpoch(1), startingAt: .zero)
        let batches = (4..<6).map { offset in
            let batch = RecordBatch.of("record \(offset)")
            batch.assign(baseOffset: Offset(Int64(offset)), leaderEpoch: LeaderEpoch(1))
            return batch
        }
        let bytes = ByteSlice(batches.flatMap(\.bytes.array))
        let good = RangeResponse.batches(bytes, Self.marks(0, 0)).encoded()
        for position in good.count - bytes.count..<good.count {
            var flipped = good.array
            flipped[position] ^= 1
            for bad in [ByteSlice(flipped), good.prefix(position)] {
                var download = RangeDownload(
                    PartitionReference(DamagedCluster.id, groupID: 1),
                    epochs: epochs,
                    marks: Self.marks(0, 0),
                    from: [2, 3],
                    RepairPeers(calls: Peers(bad: bad, good: good))
                )
                let offsets = Offset(4)..<Offset(6)
                let piece = try await download.piece(of: offsets, within: offsets)
                #expect(batches.starts(with: piece.batches), "byte \(position)")
                expectEqual(piece.nextOffset, piece.batches.last?.nextOffset)
            }
        }
    }
}
