import Bytes
import KafkaProtocol
import LogStorage
import Platform

/// A consumer's read of records that are only in the bucket.
package struct RemoteFetch: Sendable {
    package enum Outcome: Sendable {
        case records(ReadBatches)
        /// The first block with a record is not in the cache yet.
        case pending(DownloadCompletion)
        case failed(ObjectStoreError)
    }

    /// The extents, starting with the one that holds the first offset.
    let extents: ArraySlice<RemoteExtent>
    let offsets: Range<Offset>
    let epochs: LeaderEpochs
    let maxBytes: Int
    let minOneBatch: Bool
    /// Identifies the partition; the partitions being read share the read-ahead evenly.
    let stream: UInt64
    /// Whether the caller waits for a pending download; such downloads go first.
    let waits: Bool

    package init(
        _ extents: ArraySlice<RemoteExtent>,
        offsets: Range<Offset>,
        epochs: LeaderEpochs,
        maxBytes: Int,
        minOneBatch: Bool,
        stream: UInt64,
        waits: Bool
    ) {
        self.extents = extents
        self.offsets = offsets
        self.epochs = epochs
        self.maxBytes = maxBytes
        self.minOneBatch = minOneBatch
        self.stream = stream
        self.waits = waits
    }
}

/// The batches that a ``RemoteFetch`` has found so far, as runs of adjacent bytes.
struct FetchedBatches {
    /// Smaller results are copied, which avoids retaining a download's buffer while they are sent.
    private static let copiedBytes = 64 << 10

    private let fetch: RemoteFetch
    private var runs: [ByteSlice] = []
    private var count = 0
    private var mayShare = true
    private var endOfRecords: Offset
    /// Whether the read has reached a batch with records, even one that did not fit.
    private(set) var hasMetRecord = false
    /// The offset at which the read continues; beyond `endOfRecords` after gaps.
    private(set) var next: Offset
    private var thinnedTailBytes = 0

    init(for fetch: RemoteFetch) {
        self.fetch = fetch
        next = fetch.offsets.lowerBound
        endOfRecords = next
    }

    var isFull: Bool { count > 0 && count + RecordBatch.headerBytes > fetch.maxBytes }

    mutating func skip(to offset: Offset) { next = offset }

    /// Takes the block's batches below `end`; false if one does not fit.
    mutating func take(_ block: RemoteBlock, before end: Offset, isLent: Bool) -> Bool {
        #if CHRONIK_PLANT
        let end = PlantedMistake.inForce == .extentEndIgnored ? fetch.offsets.upperBound : end
        #endif
        for batch in block.batches(in: next..<end) {
            guard !batch.isGap else {
                next = min(batch.nextOffset, end)
                continue
            }
            hasMetRecord = true
            let bytes = batch.bytes
            guard count + bytes.count <= fetch.maxBytes || count == 0 && fetch.minOneBatch else {
                return false
            }
            if let last = runs.last, last.owner === bytes.owner,
                last.start?.advanced(by: last.count) == bytes.start
            {
                runs[runs.count - 1] = ByteSlice(
                    owner: last.owner,
                    start: last.start,
                    count: last.count + bytes.count
                )
            } else {
                runs.append(bytes)
            }
            count += bytes.count
            thinnedTailBytes = batch.thinnedBytes
            mayShare = mayShare && isLent
            (next, endOfRecords) = (batch.nextOffset, batch.nextOffset)
        }
        return true
    }

    /// The batches; if there were only gaps, one gap batch that covers them (decision 31).
    var result: ReadBatches {
        guard count > 0 else {
            guard !hasMetRecord, next > endOfRecords,
                fetch.minOneBatch || RecordBatch.headerBytes <= fetch.maxBytes
            else { return ReadBatches(ByteRope(), end: endOfRecords) }
            CoverageMark.remoteGapRead.hit()
            let start = max(endOfRecords, next - RecordBatch.longestGap)
            let gap = RecordBatch.gap(start..<next, leaderEpoch: fetch.epochs.epoch(at: next - 1))
            return ReadBatches(ByteRope(gap.bytes), end: next, isGap: true)
        }
        guard mayShare, count >= Self.copiedBytes * runs.count else {
            var writer = ByteWriter(capacity: count)
            for run in runs { run.withUnsafeBytes { writer.write(contentsOf: $0) } }
            return ReadBatches(
                ByteRope(writer.finishContiguous()),
                end: endOfRecords,
                thinnedTailBytes: thinnedTailBytes
            )
        }
        var rope = ByteRope()
        for run in runs { rope.append(run) }
        return ReadBatches(rope, end: endOfRecords, thinnedTailBytes: thinnedTailBytes)
    }
}
