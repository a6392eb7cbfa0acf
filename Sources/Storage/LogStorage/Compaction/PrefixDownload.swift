import Bytes
import KafkaProtocol
import Platform

/// Downloads the newest extents that a log has only in the bucket, and writes them as segments.
///
/// It works backwards, so the segments never have a hole and a restart loses at most one run. Runs
/// on the log's loop.
package struct PrefixDownload<Host: CleaningHost> {
    /// An extent has a batch that overlaps its neighbour's, which no leader uploads.
    package struct OverlappingBatch: Error, CustomStringConvertible {
        let offset: Offset

        package var description: String {
            "the batch at offset \(offset) in the object store overlaps another"
        }
    }

    /// A run ends once its extents reach this size, or `segment.bytes` if that is smaller.
    private static var runBytes: Int { 64 << 20 }
    private static var stepBytes: Int { 1 << 20 }

    private let log: PartitionLog
    private let host: Host
    /// The extents to download, clamped to the offsets that the log lacks.
    private var extents: [RemoteExtent] = []
    /// The `dropBefore` at the time when `extents` were read, since they may be replaced during the
    /// run.
    private let dropBefore: Offset

    package init(_ log: PartitionLog, host: Host) {
        self.log = log
        self.host = host
        dropBefore = CompactionState(log.sections).dropBefore
        guard log.lacksPrefix, log.localStartOffset <= log.remote.end else { return }
        let missing = log.logStartOffset..<log.localStartOffset
        var left = min(Self.runBytes, log.configuration.segmentBytes)
        for whole in log.remote.extents.reversed() where left > 0 {
            guard let extent = whole.clamped(to: missing) else { continue }
            extents.append(extent)
            left -= extent.byteCount
        }
        extents.reverse()
    }

    /// `read` returns the checked batches that overlap an extent's offsets.
    ///
    /// - Throws: ``CleaningInterrupted``, `FileError`, or the error of `read`; the log is unchanged.
    package func run(read: (RemoteExtent) async throws -> [RecordBatch]) async throws {
        guard let first = extents.first, let end = extents.last?.offsets.upperBound else {
            throw CleaningInterrupted()
        }
        // The flush creates the directory, and removes files that retention has dropped.
        await host.flush()
        guard log.checkpoint.logEndOffset >= end else { throw CleaningInterrupted() }
        var batches = try await read(first)
        // The log may start inside a batch.
        let base = min(first.offsets.lowerBound, batches.first { !$0.isGap }?.baseOffset ?? end)
        let created = extents.reduce(first.uploaded) { max($0, $1.uploaded) }
        guard let rewrite = log.beginPrepending(base..<end, created: created) else {
            throw CleaningInterrupted()
        }
        var state: CompactionState
        do {
            var next = try await write(batches, from: base, to: rewrite)
            for extent in extents.dropFirst() {
                batches = try await read(extent)
                next = try await write(batches, from: next, to: rewrite)
            }
            try await host.perform {
                try rewrite.finish()
                return 0
            }
            state = try stateWithPrefix(endingAt: end)
        } catch {
            log.cancelRewrite(rewrite)
            throw error
        }
        guard log.finishRewrite(rewrite) else { throw CleaningInterrupted() }
        if state != CompactionState(log.sections) { state.store(in: &log.sections) }
        CoverageMark.prefixDownloaded.hit()
        await host.flush()
    }

    /// Returns the offset after the last batch written.
    private func write(
        _ batches: [RecordBatch],
        from start: Offset,
        to rewrite: SegmentRewrite
    ) async throws -> Offset {
        var (next, rest) = (start, batches[...])
        while !rest.isEmpty {
            var (step, bytes) = ([RecordBatch](), 0)
            while bytes < Self.stepBytes, let batch = rest.popFirst() {
                let fits =
                    batch.baseOffset >= next && batch.nextOffset <= rewrite.offsets.upperBound
                // The rewrite creates its own gaps, and the downloaded ones may reach beyond their
                // extent.
                if batch.isGap, !batch.hasProducer || !fits { continue }
                guard fits else { throw OverlappingBatch(offset: batch.baseOffset) }
                step.append(batch)
                bytes += batch.bytes.count
                next = batch.nextOffset
            }
            try await host.perform { [step, bytes] in
                for batch in step { try rewrite.append(batch) }
                return bytes
            }
        }
        return next
    }

    /// The compaction state of the segments after the extents are prepended.
    private func stateWithPrefix(
        endingAt end: Offset
    ) throws(CleaningInterrupted) -> CompactionState {
        var state = CompactionState(log.sections)
        let clean = extents.cleanedThrough(from: .zero)
        // Retention, a snapshot or a repair may have changed the segments meanwhile.
        guard log.lacksPrefix, log.localStartOffset == end, state.tombstonesDroppedBefore <= clean
        else { throw CleaningInterrupted() }
        state.cleanedThrough = min(max(state.cleanedThrough, end), clean, state.upTo)
        // The leaders that uploaded the extents may have dropped any tombstone below this offset,
        // or none.
        let dropped = min(dropBefore, end)
        state.tombstonesDroppedBefore = max(state.tombstonesDroppedBefore, dropped)
        if dropped > log.logStartOffset { state.mayHoldExpiredTombstones = true }
        return state
    }
}
