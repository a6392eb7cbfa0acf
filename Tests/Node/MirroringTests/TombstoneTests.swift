import Bytes
import ClusterMetadata
import KafkaProtocol
import Mirroring
import Platform
import Simulator
import TestSupport
import Testing

/// A compacted topic that was behind for longer than its source keeps tombstones.
struct TombstoneTests {
    /// A record of the key that ``RecordBatch/records`` gives to offset `number`.
    private func update(of number: Int, at offset: Offset, value: String? = "new") -> RecordBatch {
        var builder = RecordBatchBuilder(baseTimestamp: RecordBatch.now)
        builder.append(key: ByteSlice("k\(number)"), value: value.map { ByteSlice($0) })
        return builder.finish().placed(at: offset)
    }

    private func behind(_ copied: [RecordBatch], then later: [RecordBatch]) throws -> MirrorCluster
    {
        let cluster = try MirrorCluster {
            $0.configs = ["cleanup.policy": "compact", "delete.retention.ms": "5000"]
            ($0.level, $0.source["a"].batches) = (.level4, copied)
        }
        try cluster.waitFor(0..<cluster.source["a"].end)
        cluster.state = .stopped
        cluster.run(seconds: 10)
        cluster.source["a"].batches = later
        cluster.state = .mirroring
        return cluster
    }

    private func expectVerified(_ cluster: MirrorCluster) throws {
        try cluster.eventually { cluster.status()?.isBeingVerified == true }
        try cluster.eventually { cluster.status()?.isBeingVerified == false }
        try cluster.waitFor(0..<cluster.source["a"].end)
        expectNil(cluster.status()?.failure)
    }

    private let copied = RecordBatch.singles(0..<3)

    @Test func `holes alone fail nothing`() throws {
        try expectVerified(behind(copied, then: copied + RecordBatch.singles(5..<6)))
    }

    @Test func `an audit that waits for the link's rate goes on once the rate is lifted`() throws {
        let large = RecordBatch.singles(0..<3, bytes: 4_000)
        let cluster = try behind(large, then: large + RecordBatch.singles(5..<6))
        cluster.source.rate = 200
        cluster.run(seconds: 45)
        expectEqual(cluster.status()?.isBeingVerified, true)
        cluster.source.rate = nil
        cluster.run(seconds: 2)
        expectEqual(cluster.status()?.isBeingVerified, false)
    }

    @Test(arguments: ["new", nil])
    func `a value that a later record has replaced is no finding`(value: String?) throws {
        let later = [copied[0], copied[2], update(of: 1, at: 5, value: value)]
        try expectVerified(behind(copied, then: later))
    }

    @Test func `a missed tombstone fails the topic under any leader, until it is written again`()
        throws
    {
        let cluster = try behind(copied, then: [copied[0], copied[2], .records(at: 5)])
        for _ in 0..<2 {
            let failure = try cluster.waitForFailure()
            expectTrue(failure.kind == .compacted)
            expectTrue(failure.description.firstRange(of: "offset 1") != nil)
            try cluster.changeLeader()
        }
        cluster.state = .stopped
        cluster.source["a"].batches.append(update(of: 1, at: 6, value: nil))
        cluster.state = .mirroring
        try expectVerified(cluster)
    }

    /// Ten seconds make it seem that no time has passed.
    @Test(arguments: [10_000, 3_000_000] as [Int64], [false, true])
    func `a missed tombstone is found although the clocks were set back`(
        by milliseconds: Int64,
        hasNewLeader: Bool
    ) throws {
        let cluster = try behind(copied, then: [copied[0], copied[2], .records(at: 5)])
        if hasNewLeader { try cluster.leader().kill() }
        for node in cluster.nodes { node.platform?.wallOffsetMilliseconds = -milliseconds }
        try expectEqual(cluster.waitForFailure().kind, .compacted)
    }

    @Test(arguments: [false, true])
    func `an open transaction fails the topic unless its marker comes before the hole`(
        hasMarker: Bool
    ) throws {
        let open = [RecordBatch.records(producer: 4, kind: .transactional)]
        let kept = hasMarker ? open + [.marker(.commit, of: 4, at: 1)] : []
        let cluster = try behind(open, then: kept + [.records(at: 5)])
        guard !hasMarker else { return try expectVerified(cluster) }
        expectTrue(try cluster.waitForFailure().description.firstRange(of: "marker") != nil)
        try cluster.waitFor(0..<1)
    }
}
