import Bytes
import KafkaProtocol
import LogStorage
import Platform
import RaftRuntime
import TestSupport
import Testing

@testable import LogMaintenance
@testable import NodeCore

struct ReplicaCopyTests {
    private static let marks = CleaningMarks(cleanedThrough: .zero, tombstonesDroppedBefore: .zero)

    /// Node 2 has one batch, and misses the first call.
    private final class LatePeer: NodeCalls, @unchecked Sendable {
        // Unchecked: the calls follow each other.
        let batch: RecordBatch
        private var calls = 0
        var livePeers: [NodeID: UInt64] { [2: 1] }

        init(_ batch: RecordBatch) { self.batch = batch }

        func call(
            _ node: NodeID,
            _ operation: NodeOperation,
            _ payload: ByteRope,
            within nanoseconds: Nanoseconds
        ) async throws(PeerCallError) -> ByteSlice {
            calls += 1
            return (calls == 1 ? RangeResponse.unavailable : .batches(batch.bytes, marks)).encoded()
        }
    }

    /// The batch has the offsets 4 to 7.
    ///
    /// An extent begins within it if the log starts there, and ends within it if an earlier release
    /// has split it.
    @Test(arguments: [4..<8, 5..<8, 4..<6] as [Range<Int64>])
    func `a copy covers the extent's part of a batch, also when a peer responds late`(
        extent: Range<Int64>
    ) async {
        var epochs = LeaderEpochs()
        epochs.append(LeaderEpoch(1), startingAt: .zero)
        var builder = RecordBatchBuilder(baseTimestamp: 1)
        for _ in 4..<8 { builder.append(key: nil, value: ByteSlice("value")) }
        let batch = builder.finish()
        batch.assign(baseOffset: Offset(4), leaderEpoch: LeaderEpoch(1))
        let download = RangeDownload(
            PartitionReference(DamagedCluster.id, groupID: 1),
            epochs: epochs,
            marks: Self.marks,
            from: [2],
            RepairPeers(calls: LatePeer(batch))
        )
        let offsets = Offset(extent.lowerBound)..<Offset(extent.upperBound)
        let (start, batches) = await ReplicaCopy.kept(of: offsets, by: download)
        expectEqual(start, offsets.lowerBound)
        expectEqual(batches, [batch])
    }
}
