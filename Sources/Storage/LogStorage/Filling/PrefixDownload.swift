import Bytes
import KafkaProtocol
import Platform

/// Writes the newest of a log's ``MissingRecords`` as segments, from the bucket or from peers.
///
/// It works backwards, so the segments never have a hole and a restart loses at most one run. Runs
/// on the log's loop.
package struct PrefixDownload<Host: CleaningHost> {
    /// Checked batches, and the offset up to which they account for the log.
    package typealias Piece = (batches: [RecordBatch], end: Offset)

    /// Two different batches of the pieces overlap, which no leader uploads.
    package struct OverlappingBatch: Error, CustomStringConvertible {
        let offset: Offset

        package var description: String { "the copied batch at offset \(offset) overlaps another" }
    }

    /// A run ends once its extents reach this size, or `segment.bytes` if that is smaller.
    private static var runBytes: Int { 64 << 20 }
    private static var stepBytes: Int { 1 << 20 }

    private let log: PartitionLog
    private let host: Host
    /// The offsets of this run; all that are missing if no extents give their size.
    private let offsets: Range<Offset>
    /// The extents of ``offsets``, clamped to them; none unless the bucket has them all.
    private var extents: [RemoteExtent] = []
    /// The `dropBefore` at the time when `extents` were read, since they may be replaced during the
    /// run.
    private let dropBefore: Offset

    /// Plans the next run towards a log that has all records from `first` on.
    package init(_ log: PartitionLog, from first: Offset = .zero, host: Host) {
        self.log = log
        self.host = host
        dropBefore = CompactionState(log.sections).dropBefore
        let end = log.localStartOffset
        let missing = min(max(first, log.logStartOffset), end)..<end
        if end <= log.remote.end {
            var left = min(Self.runBytes, log.configuration.segmentBytes)
            let count = log.remote.extents.firstPosition { $0.offsets.lowerBound >= end }
            for whole in log.remote.extents[..<count].reversed() {
                guard left > 0, let extent = whole.clamped(to: missing) else { break }
                extents.append(extent)
                left -= extent.byteCount
            }
            extents.reverse()
        }
        offsets = (extents.first?.offsets.lowerBound ?? missing.lowerBound)..<end
    }

    /// Takes the run from the bucket; `read` returns the checked batches that overlap an extent.
    ///
    /// - Throws: ``CleaningInterrupted``, `FileError`, or the error of `read`; the log is unchanged.
    package func run(read: (RemoteExtent) async throws -> [RecordBatch]) async throws {
        guard let created = extents.map(\.uploaded).max() else { throw CleaningInterrupted() }
        let rewrite = try await write(created: created) { rest in
            let extent = extents[extents.firstPosition { $0.offsets.upperBound > rest.lowerBound }]
            return (try await read(extent), extent.offsets.upperBound)
        }
        guard let state = stateWithExtents() else {
            log.cancelRewrite(rewrite)
            throw CleaningInterrupted()
        }
        try install(rewrite)
        if state != CompactionState(log.sections) { state.store(in: &log.sections) }
        await host.flush()
    }

    /// Takes the run from other replicas; `read` returns a piece that begins the given offsets.
    ///
    /// `installed` is called before a checkpoint can name the new segments.
    ///
    /// - Throws: Like ``run(read:)``.
    package func copy(
        now: ClusterTime,
        read: (Range<Offset>) async throws -> Piece,
        installed: () -> Void
    ) async throws {
        let created = extents.map(\.uploaded).max() ?? log.segments.first?.created ?? now
        try install(await write(created: created, read))
        installed()
        await host.flush()
    }

    /// Writes and syncs the new segments.
    private func write(
        created: ClusterTime,
        _ read: (Range<Offset>) async throws -> Piece
    ) async throws -> SegmentRewrite {
        let end = offsets.upperBound
        guard !offsets.isEmpty else { throw CleaningInterrupted() }
        var piece = try await read(offsets)
        // The flush creates the directory, and removes files that retention has dropped.
        await host.flush()
        // The run may start inside a batch.
        let base = min(offsets.lowerBound, piece.batches.first { !$0.isGap }?.baseOffset ?? end)
        guard log.checkpoint.logEndOffset >= end,
            let rewrite = log.beginPrepending(base..<end, created: created)
        else { throw CleaningInterrupted() }
        do {
            var next = try await write(piece.batches[...], from: base, to: rewrite)
            while piece.end < end {
                piece = try await read(piece.end..<end)
                // Releases up to 0.5.0 could split a batch between two extents, which both hold it.
                let fresh = piece.batches.drop { $0.nextOffset <= next }
                next = try await write(fresh, from: next, to: rewrite)
            }
            try await host.perform {
                try rewrite.finish()
                return 0
            }
        } catch {
            log.cancelRewrite(rewrite)
            throw error
        }
        return rewrite
    }

    private func install(_ rewrite: SegmentRewrite) throws(CleaningInterrupted) {
        // Retention, a snapshot or a repair may have changed the segments meanwhile, and records
        // that a purge has erased must not return.
        guard log.localStartOffset == offsets.upperBound, log.logStartOffset <= offsets.lowerBound
        else {
            log.cancelRewrite(rewrite)
            throw CleaningInterrupted()
        }
        guard log.finishRewrite(rewrite) else { throw CleaningInterrupted() }
        CoverageMark.prefixDownloaded.hit()
    }

    /// Returns the offset after the last batch written.
    private func write(
        _ batches: ArraySlice<RecordBatch>,
        from start: Offset,
        to rewrite: SegmentRewrite
    ) async throws -> Offset {
        var (next, rest) = (start, batches)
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

    /// The compaction state of the segments after the extents are prepended; `nil` if the extents
    /// may have a value whose tombstone these segments have dropped.
    private func stateWithExtents() -> CompactionState? {
        var state = CompactionState(log.sections)
        let (clean, end) = (extents.cleanedThrough(from: .zero), offsets.upperBound)
        guard state.tombstonesDroppedBefore <= clean else { return nil }
        state.cleanedThrough = min(max(state.cleanedThrough, end), clean, state.upTo)
        // The leaders that uploaded the extents may have dropped any tombstone below this offset,
        // or none.
        let dropped = min(dropBefore, end)
        state.tombstonesDroppedBefore = max(state.tombstonesDroppedBefore, dropped)
        if dropped > log.logStartOffset { state.mayHoldExpiredTombstones = true }
        return state
    }
}
