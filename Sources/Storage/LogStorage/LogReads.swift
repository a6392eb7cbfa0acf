import Bytes
import KafkaProtocol
import Platform

/// What consumers and other replicas read of a log: only committed batches, and of a segment only
/// what the manifest names.
extension PartitionLog {
    package enum ReadResult {
        case bytes(ReadBatches)
        case cold(ColdRead)
        case offsetOutOfRange
    }

    package var segments: [Segment] { manifest.segments }

    /// The directory of the segments.
    package var home: SegmentDirectory {
        directory.place.segments(ofSnapshot: checkpoint.snapshotIndex)
    }

    /// Whole batches from the first that ends at or after `offset`, up to `maxBytes`, at least one
    /// if asked; none at or after `end`, where a batch begins.
    package func read(
        from offset: Offset,
        before end: Offset? = nil,
        maxBytes: Int,
        minOneBatch: Bool
    ) -> ReadResult {
        guard offset >= logStartOffset, offset <= logEndOffset else { return .offsetOutOfRange }
        if offset >= end ?? logEndOffset { return .bytes(ReadBatches(ByteRope(), end: offset)) }
        if isInMemory(offset) {
            let offsets = offset..<(end ?? logEndOffset)
            return .bytes(tail.read(offsets, maxBytes: maxBytes, minOneBatch: minOneBatch))
        }
        // The first local batch must not pass for the next after records that are in the bucket.
        guard offset >= localStartOffset || !remote.isTiered,
            let segment = manifest.segment(reaching: offset)
        else { return .offsetOutOfRange }
        CoverageMark.coldRead.hit()
        return .cold(
            ColdRead(
                segment: segment,
                mayGrow: segment.files === segments.last?.files,
                epochs: epochs,
                offset: offset,
                end: end ?? logEndOffset,
                maxBytes: maxBytes,
                minOneBatch: minOneBatch
            )
        )
    }

    package func isInMemory(_ offset: Offset) -> Bool { offset >= tail.firstOffset ?? logEndOffset }

    /// Bytes of the batches from the one that holds `offset` to `end`, as far as they are in memory.
    package func bytesInMemory(from offset: Offset, before end: Offset? = nil) -> Int {
        max(0, tail.bytes(from: offset) - (end.map(tail.bytes(from:)) ?? 0))
    }

    /// The batches in memory from the one that holds `offset` on, gaps included, for another replica.
    package func batchesInMemory(from offset: Offset, maxBytes: Int) -> [RecordBatch] {
        isInMemory(offset) ? tail.batches(from: offset, maxBytes: maxBytes) : []
    }

    /// Bytes in segments and not yet in them.
    package var byteCount: Int { manifest.byteCount + tail.unflushedBytes }

    /// Everything in segments, to be read where blocking is allowed.
    package var replay: SegmentReplay {
        SegmentReplay(segments: segments, epochs: epochs, logStart: logStartOffset)
    }

    // MARK: Snapshots

    /// What segments and checkpoint hold now, which stays readable whatever the log does next.
    package func snapshot(format: LogFormat = .level2) -> LogSnapshot {
        LogSnapshot(Checkpoint(forSnapshotOf: self), format: format)
    }

    /// What of the log may stay when a snapshot takes its place.
    package var prefix: LogPrefix {
        let end = damage.first?.offsets.lowerBound ?? flushedOffset
        return LogPrefix(
            segments.prefix { $0.nextOffset <= end },
            epochs: checkpoint.epochs,
            compaction: sections[.compaction]
        )
    }

    /// Who belonged to the group as of the last flush or the snapshot that the log came as; empty
    /// before.
    package var membership: ByteSlice { checkpoint.membership }
}
