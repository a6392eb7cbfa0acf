import Bytes
import KafkaProtocol
import Platform

/// A log's batches from an offset on, captured on its loop and read on a worker.
///
/// A segment that is removed before it is read counts as damaged; its log ignores that report.
package struct LocalBatches: Sendable {
    /// Small, because a commit may wait for the read that is under way.
    private static let chunkBytes = 256 << 10

    private let start: Offset
    private let segments: [Segment]
    private let epochs: LeaderEpochs
    /// The batches that follow those in the segments.
    private let inMemory: [RecordBatch]
    private let memoryStart: Offset

    /// Captures the segments, and the batches in memory until they reach `maxBytes`.
    fileprivate init(_ log: PartitionLog, from offset: Offset, maxBytes: Int) {
        precondition(offset >= log.localStartOffset, "\(offset) below \(log.localStartOffset)")
        let memoryStart = max(offset, log.tail.firstOffset ?? log.logEndOffset)
        start = offset
        self.memoryStart = memoryStart
        segments =
            offset < memoryStart
            ? log.segments.filter { $0.offsets.overlaps(offset..<memoryStart) } : []
        epochs = log.epochs
        inMemory = log.tail.batches(from: memoryStart, maxBytes: maxBytes)
    }

    package var readsSegments: Bool { !segments.isEmpty }

    /// Calls `body` with each checked batch, gaps included, until it returns false; blocks.
    ///
    /// The first is the one that holds the offset.
    ///
    /// - Throws: ``SegmentDamage`` or `FileError`.
    package func forEach(while body: (RecordBatch) -> Bool) throws {
        for segment in segments {
            var reader = try SegmentReader(
                segment,
                from: start,
                epochs: epochs,
                access: .direct,
                chunkBytes: Self.chunkBytes
            )
            while reader.offset < memoryStart, let batch = try reader.next() {
                guard body(batch) else { return }
            }
        }
        for batch in inMemory where !body(batch) { return }
    }

    /// Reads batches until they reach `end` or `maxBytes`; blocks.
    package func read(below end: Offset, maxBytes: Int) throws -> [RecordBatch] {
        var (found, left) = ([RecordBatch](), maxBytes)
        try forEach { batch in
            found.append(batch)
            left -= batch.bytes.count
            return left > 0 && batch.nextOffset < end
        }
        return found
    }
}

extension PartitionLog {
    /// `offset` is at least ``localStartOffset``; reading may end after `maxBytes`.
    package func localBatches(from offset: Offset, maxBytes: Int) -> LocalBatches {
        LocalBatches(self, from: offset, maxBytes: maxBytes)
    }

    /// Bytes from an offset to the log's end: exact in memory, and prorated within a segment.
    package func estimatedBytes(from offset: Offset) -> Int {
        if offset >= tail.firstOffset ?? logEndOffset { return tail.bytes(from: offset) }
        return segments[segments.firstPosition { $0.nextOffset > offset }...]
            .reduce(unflushedBytes) { sum, segment in
                guard segment.baseOffset < offset else { return sum + segment.size }
                let end = segment.nextOffset
                let share =
                    Double(end - offset) / Double(end - segment.baseOffset)
                return sum + max(1, Int(Double(segment.size) * share))
            }
    }

    /// Bytes of all batches that were appended since the log was opened.
    package var appendedBytes: Int { flushedBytes + unflushedBytes }
}
