import Bytes
import KafkaProtocol
import Platform

/// The node's services for a cleaning pass; called on the log's loop.
package protocol CleaningHost {
    /// Runs one bounded step where blocking is allowed; the step returns its bytes of I/O.
    ///
    /// - Throws: The step's error, or ``CleaningInterrupted``.
    func perform(_ step: @escaping @Sendable () throws -> Int) async throws
    /// Waits briefly for other work on the log to end.
    func pause() async throws(CleaningInterrupted)
    /// Flushes the log and writes its checkpoint; returns also if that fails.
    func flush() async
}

/// The pass ended early because the log changed under it; the next one starts over.
package struct CleaningInterrupted: Error {
    package init() {}
}

/// One pass of the cleaner over a log: it maps keys, then rewrites the segments that change.
///
/// The map takes the keys from `cleanedThrough` on, until `upTo` or until it is full; then
/// `cleanedThrough` moves there. A tombstone is dropped only below the `cleanedThrough` that the
/// pass began with, where no older value is left. So the log is right after each rewrite, and a
/// crash between two loses only work. Runs on the log's loop.
package struct CleaningPass<Host: CleaningHost> {
    /// Changed segments are rewritten together up to this size, or `segment.bytes` if that is
    /// larger.
    private static var groupBytes: Int { 64 << 20 }
    private static var groupSegments: Int { 1024 }
    /// Unchanged segments of this size, or of half `segment.bytes`, are not merged.
    private static var largeSegmentBytes: Int { 16 << 20 }

    private let log: PartitionLog
    private let host: Host
    private let began: CompactionState
    private let cleaner: BatchCleaner
    /// Whether every transaction that begins below `upTo` had ended when the pass was created.
    ///
    /// After a restart, a decision can be ahead of the markers that are being replayed.
    private let isStable: Bool
    /// Markers below this offset may be dropped, so every batch must be checked.
    private let markersDroppableBefore: Offset
    /// Adjacent segments that change or are small, and wait to be rewritten together.
    private var group: [Segment] = []
    private var groupChanges = false
    /// The transactions as of the group's first batch.
    private var groupStart = TransactionTracker()
    /// The segments that this pass has left clean.
    private var clean: [ObjectIdentifier: SegmentFiles] = [:]

    package init(_ log: PartitionLog, keyMapBytes: Int, host: Host) {
        self.log = log
        self.host = host
        began = CompactionState(log.sections)
        isStable = log.firstUnstableOffset >= began.upTo
        markersDroppableBefore = log.producers.transactions.isUsed ? began.droppableBefore : .zero
        cleaner = BatchCleaner(
            keys: KeyMap(limit: keyMapBytes),
            upTo: began.upTo,
            dropBefore: began.droppableBefore,
            producers: log.producers
        )
    }

    /// - Throws: ``CleaningInterrupted``, ``SegmentDamage`` or `FileError`; what was rewritten
    ///   until then stays.
    package mutating func run() async throws -> CleaningCounts {
        if log.flushedOffset < began.upTo { await host.flush() }
        guard log.flushedOffset >= began.upTo, isStable else { throw CleaningInterrupted() }
        let mapped = try await mapKeys()
        let end = mapped > began.cleanedThrough ? mapped : began.droppableBefore
        for segment in log.segments where segment.baseOffset < end {
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .olderValueKept, mapped > began.cleanedThrough,
                segment.nextOffset <= began.cleanedThrough
            {
                markClean(segment)
                continue
            }
            #endif
            // Retention may have dropped the segment meanwhile.
            if segment.nextOffset > log.logStartOffset {
                try await visit(segment)
            } else {
                markClean(segment)
            }
        }
        try await finishGroup()
        // A snapshot or a repair may have brought segments that this pass has not seen.
        let isClean = log.segments.allSatisfy {
            $0.baseOffset >= end || clean[ObjectIdentifier($0.files)] != nil
        }
        guard isClean, var state = currentState else { throw CleaningInterrupted() }
        state.cleanedThrough = mapped
        if began.mayHoldExpiredTombstones { state.mayHoldExpiredTombstones = false }
        state.tombstonesDroppedBefore = max(state.tombstonesDroppedBefore, began.droppableBefore)
        state.store(in: &log.sections)
        CoverageMark.cleaningFinished.hit()
        if cleaner.counts.droppedTombstones > 0 { CoverageMark.tombstoneDropped.hit() }
        if cleaner.counts.abortedRecords > 0 { CoverageMark.abortedRecordsDropped.hit() }
        if cleaner.counts.droppedMarkers > 0 { CoverageMark.markerDropped.hit() }
        await host.flush()
        return cleaner.counts
    }

    /// `nil` if the segments are no longer as clean as this pass assumes.
    private var currentState: CompactionState? {
        let state = CompactionState(log.sections)
        return state.cleanedThrough == began.cleanedThrough ? state : nil
    }

    private mutating func markClean(_ segment: Segment) {
        clean[ObjectIdentifier(segment.files)] = segment.files
    }

    /// Returns the offset below which every key is in the map.
    private func mapKeys() async throws -> Offset {
        guard began.cleanedThrough < began.upTo else { return began.cleanedThrough }
        let range = began.cleanedThrough..<began.upTo
        let dirty = log.segments.filter { $0.offsets.overlaps(range) }
        let stop = try await scan(dirty, from: range.lowerBound) { [cleaner] batch in
            batch.baseOffset < range.upperBound ? cleaner.map(batch, in: range) : range.upperBound
        }
        guard let stop, stop < range.upperBound else { return range.upperBound }
        CoverageMark.keyMapFull.hit()
        return stop
    }

    private mutating func visit(_ segment: Segment) async throws {
        let start = cleaner.checked
        let change = try await scan([segment]) { [cleaner] batch in
            cleaner.changes(batch) ? batch.nextOffset : nil
        }
        let end = markersDroppableBefore
        if let change, change < segment.nextOffset, segment.nextOffset < end {
            // The markers of later segments depend on what survives in the rest of this one.
            _ = try await scan([segment], from: change) { [cleaner] batch in
                if batch.isTransactional { _ = cleaner.changes(batch) }
                return nil
            }
        }
        let isSmall = segment.size < min(log.configuration.segmentBytes / 2, Self.largeSegmentBytes)
        guard change != nil || isSmall else {
            markClean(segment)
            return try await finishGroup()
        }
        if !mayJoinGroup(segment) { try await finishGroup() }
        if group.isEmpty { groupStart = start }
        group.append(segment)
        if change != nil { groupChanges = true }
    }

    private func mayJoinGroup(_ segment: Segment) -> Bool {
        guard let first = group.first else { return true }
        let configuration = log.configuration
        // A segment expires with its newest record, so merging must not keep old records forever.
        let retention = configuration.retentionMilliseconds
        if retention >= 0, segment.created - first.created > retention / 4 { return false }
        let bytes = group.reduce(segment.size) { $0 + $1.size }
        return group.count < Self.groupSegments
            && bytes <= max(configuration.segmentBytes, Self.groupBytes)
    }

    private mutating func finishGroup() async throws {
        let (segments, changes) = (group, groupChanges)
        (group, groupChanges) = ([], false)
        guard let first = segments.first, let last = segments.last else { return }
        guard changes || segments.count > 1 else { return markClean(first) }
        cleaner.cleaned = groupStart
        try await rewrite(first.baseOffset..<last.nextOffset)
    }

    private mutating func rewrite(_ range: Range<Offset>) async throws {
        var begun = log.beginRewrite(of: range)
        while begun == nil {
            guard log.segments.contains(where: { $0.offsets.overlaps(range) }) else { return }
            try await host.pause()
            begun = log.beginRewrite(of: range)
        }
        guard let rewrite = begun, let last = rewrite.sources.last else { return }
        var state: CompactionState
        do {
            _ = try await scan(rewrite.sources) { [cleaner] batch in
                if let left = cleaner.clean(batch) { try rewrite.append(left) }
                return nil
            }
            try await host.perform {
                try rewrite.finish()
                return 0
            }
            guard let current = currentState else { throw CleaningInterrupted() }
            state = current
        } catch {
            log.cancelRewrite(rewrite)
            throw error
        }
        guard log.finishRewrite(rewrite) else { throw CleaningInterrupted() }
        let dropped = min(began.droppableBefore, last.nextOffset)
        state.tombstonesDroppedBefore = max(state.tombstonesDroppedBefore, dropped)
        state.store(in: &log.sections)
        for segment in log.segments
        where segment.nextOffset > range.lowerBound && segment.baseOffset < last.nextOffset {
            markClean(segment)
        }
        // Frees the old files before more are written.
        await host.flush()
    }

    /// Passes batches to `visit`, in steps, until it returns an offset.
    private func scan(
        _ segments: [Segment],
        from offset: Offset = .zero,
        visit: @escaping @Sendable (RecordBatch) throws -> Offset?
    ) async throws -> Offset? {
        let scan = SteppedScan(segments, from: offset, epochs: log.epochs, cleaner: cleaner)
        while true {
            if case .ended(let stop) = scan.progress { return stop }
            try await host.perform { try scan.step(visit) }
        }
    }
}

/// Reads segments in steps of bounded I/O and processor time.
private final class SteppedScan: @unchecked Sendable {
    // Unchecked: used by one step at a time, and between steps by the loop that awaits them.
    enum Progress {
        case reading
        /// Carries the visitor's result, if the visitor ended the scan.
        case ended(Offset?)
    }

    /// A step ends once it has read or decompressed this many bytes.
    ///
    /// That takes about a millisecond of a CPU that an event loop may be waiting for.
    private static let stepBytes = 256 << 10

    private var segments: ArraySlice<Segment>
    private let start: Offset
    private let epochs: LeaderEpochs
    private let cleaner: BatchCleaner
    private var reader: SegmentReader?
    private(set) var progress = Progress.reading

    init(_ segments: [Segment], from start: Offset, epochs: LeaderEpochs, cleaner: BatchCleaner) {
        self.segments = segments[...]
        self.start = start
        self.epochs = epochs
        self.cleaner = cleaner
    }

    /// Returns the bytes read and written.
    func step(_ visit: (RecordBatch) throws -> Offset?) throws -> Int {
        let (decodedBefore, keptBefore) = (cleaner.decodedBytes, cleaner.keptBytes)
        var bytes = 0
        while max(bytes, cleaner.decodedBytes - decodedBefore) < Self.stepBytes {
            if let batch = try reader?.next() {
                bytes += batch.bytes.count
                guard let stop = try visit(batch) else { continue }
                progress = .ended(stop)
                break
            }
            guard let segment = segments.popFirst() else {
                progress = .ended(nil)
                break
            }
            let first = max(start, segment.baseOffset)
            reader = try SegmentReader(segment, from: first, epochs: epochs, access: .direct)
            // Opening a file costs about a block.
            bytes += FileSystem.directAlignment
        }
        return bytes + cleaner.keptBytes - keptBefore
    }
}
