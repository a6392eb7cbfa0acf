import KafkaProtocol
import LogStorage
import NodeCore
import ObjectStorage
import Partitions
import Platform
import Raft
import RaftRuntime

/// Reads the batches of a lost extent from the leader's disk, or else from another replica's.
///
/// A disk may have only some of them; the rest is then an extent of its own, for another attempt.
struct ReplicaCopy {
    /// A batch may reach beyond either end of its extent.
    private static let anyOffsets = Offset.zero..<Offset.max

    let partition: Partition
    let extent: RemoteExtent
    let storage: NodeObjectStorage

    /// `nil` if no replica that responds has any of them.
    func read(on shard: isolated PartitionShard) async -> ExtentReplacement? {
        if let local = await readLocal(on: shard) { return local }
        return await download(on: shard)
    }

    private func readLocal(on shard: isolated PartitionShard) async -> ExtentReplacement? {
        let (log, maxBytes) = (partition.log, storage.settings.uploadBytes)
        guard let part = extent.clamped(to: log.localStartOffset..<Offset.max),
            let clean = log.cleanedThrough(ofUploadFrom: part.offsets.lowerBound)
        else { return nil }
        let batches = log.localBatches(from: part.offsets.lowerBound, maxBytes: maxBytes)
        let result = await storage.uploadWorker.run {
            Result {
                let found = try batches.read(below: part.offsets.upperBound, maxBytes: maxBytes)
                return ExtentReplacement(of: [part], by: found, cleanedThrough: clean)
            }
        }
        if case .failure(let damage as SegmentDamage) = result, !log.isOfReplacedSegment(damage) {
            partition.report(damage)
        }
        // The peers are asked next, and the health names the loss until a copy is uploaded.
        return try? result.get()
    }

    /// Not for a compacted log, whose replicas may be cleaned differently.
    private func download(on shard: isolated PartitionShard) async -> ExtentReplacement? {
        guard !partition.usesCompaction else { return nil }
        let members = partition.replica.info.membership.members.map(\.node)
        let download = RangeDownload(
            PartitionReference(partition.id, groupID: partition.groupID),
            epochs: partition.log.epochs,
            marks: partition.log.cleaningMarks,
            from: members.filter { $0 != shard.nodeID }.sorted(),
            shard.localNode.repairPeers
        )
        let (start, batches) = await Self.kept(of: extent.offsets, by: download)
        guard !partition.usesCompaction, let part = extent.clamped(to: start..<Offset.max) else {
            return nil
        }
        return await storage.uploadWorker.run {
            ExtentReplacement(of: [part], by: batches, cleanedThrough: part.cleanedThrough)
        }
    }

    /// The first of the offsets that the peers have, and their batches from there on without a gap.
    static func kept(
        of offsets: Range<Offset>,
        by download: RangeDownload
    ) async -> (start: Offset, batches: [RecordBatch]) {
        let (start, end) = (await firstOffset(of: offsets, in: download), offsets.upperBound)
        var (download, batches, next) = (download, [RecordBatch](), start)
        while next < end, let piece = try? await download.piece(of: next..<end, within: anyOffsets)
        {
            for batch in piece.batches where batch.baseOffset <= next {
                batches.append(batch)
                next = batch.nextOffset
            }
            // A replica that has a gap there lacks those records.
            if next < piece.nextOffset { break }
        }
        // If a peer has missed a probe, the search may have ended within a batch.
        return (max(offsets.lowerBound, batches.first?.baseOffset ?? start), batches)
    }

    /// The first of the offsets that a peer has, or else their end; disks keep the newest.
    private static func firstOffset(
        of offsets: Range<Offset>,
        in download: RangeDownload
    ) async -> Offset {
        func isKept(_ offset: Offset) async -> Bool {
            var probe = download
            return (try? await probe.piece(of: offset..<offset + 1, within: anyOffsets)) != nil
        }
        var (low, high) = (offsets.lowerBound, offsets.upperBound - 1)
        if await isKept(low) { return low }
        guard await isKept(high) else { return offsets.upperBound }
        while low + 1 < high {
            let middle = low + (high - low) / 2
            if await isKept(middle) { high = middle } else { low = middle }
        }
        return high
    }
}
