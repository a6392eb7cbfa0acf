import Bytes
import KafkaProtocol
import Platform

/// The reads of consumers and other replicas, which see only committed batches, and only the
/// segment bytes that the manifest names.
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

    /// Reads whole batches up to `maxBytes`, starting with the first that ends at or after
    /// `offset`.
    ///
    /// With `minOneBatch` it returns at least one. It returns none at or after `end`, which must be
    /// a batch boundary.
    package func read(
        from offset: Offset,
        before end: Offset? = nil,
        maxBytes: Int,
        minOneBatch: Bool
    ) -> ReadResult {
        guard offset >= logStartOffset, offset <= logEndOffset else { return .offsetOutOfRange }
        backlogReaders.noteRead()
        if offset >= end ?? logEndOffset { return .bytes(ReadBatches(ByteRope(), end: offset)) }
        if isInMemory(offset) {
            let offsets = offset..<(end ?? logEndOffset)
            return .bytes(tail.read(offsets, maxBytes: maxBytes, minOneBatch: minOneBatch))
        }
        // If the offset is not on this disk, the first local batch must not be returned in its
        // place.
        guard offset >= localStartOffset, let segment = manifest.segment(reaching: offset) else {
            return .offsetOutOfRange
        }
        CoverageMark.coldRead.hit()
        backlogReaders.noteSegmentRead(at: offset)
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

    /// The bytes in segments plus the unflushed bytes.
    package var byteCount: Int { manifest.byteCount + tail.unflushedBytes }

    /// Everything in segments, to be read where blocking is allowed.
    package var replay: SegmentReplay {
        SegmentReplay(segments: segments, epochs: epochs, logStart: logStartOffset)
    }

    // MARK: Snapshots

    /// A snapshot of the segments and the checkpoint, which stays readable whatever the log does
    /// next.
    package func snapshot(format: LogFormat = .level2) -> LogSnapshot {
        LogSnapshot(Checkpoint(forSnapshotOf: self), format: format)
    }

    /// The part of the log that may be kept when a snapshot replaces it.
    package var prefix: LogPrefix {
        let end = damage.first?.offsets.lowerBound ?? flushedOffset
        return LogPrefix(
            segments.prefix { $0.nextOffset <= end },
            epochs: checkpoint.epochs,
            compaction: sections[.compaction]
        )
    }

    /// The group's membership as of the last flush or installed snapshot; empty before either.
    package var membership: ByteSlice { checkpoint.membership }
}
