import Bytes
import KafkaProtocol
import LogStorage
import NodeCore
import ObjectStorage
import Partitions
import Platform

/// Reads a mirror's committed batches, to compare them with the source's.
struct OwnRecords: Sendable {
    let partition: Partition
    let shard: PartitionShard

    /// Returns batches from the one that holds `offset`; `nil` if none can be read now.
    func batches(from offset: Offset, bytes: Int) async -> [RecordBatch]? {
        var item = ReadItem(
            groupID: partition.groupID,
            offset: offset,
            maxBytes: bytes,
            mode: .inOrder(ResponseSpace(bytes: bytes))
        )
        item.copies = true
        var outcomes: [ReadOutcome] = []
        await shard.read([item], into: &outcomes)
        if let download = outcomes.first?.download {
            await withUnsafeContinuation { continuation in
                _ = download.notify { continuation.resume() }
            }
            await shard.read([item], into: &outcomes)
        }
        guard var rest = outcomes.first?.records.joined() else { return nil }
        var batches: [RecordBatch] = []
        while let batch = try? RecordBatch.framed(rest) {
            batches.append(batch)
            rest = rest.dropFirst(batch.bytes.count)
        }
        return batches.isEmpty ? nil : batches
    }

    /// Compares the first of `offsets` with a response of the source; `nil` as for ``batches``.
    func compare(
        _ offsets: Range<Offset>,
        with records: ByteSlice
    ) async -> (overlap: RecordOverlap, ours: [RecordBatch])? {
        let bytes = offsets.count == 1 ? 1 : max(records.count, 16 << 10)
        guard let ours = await batches(from: offsets.lowerBound, bytes: bytes) else { return nil }
        let overlap = await shard.codecWorker.run { decoder in
            RecordOverlap(ours: ours, theirs: records, in: offsets, decoder: decoder)
        }
        return (overlap, ours)
    }
}
