import Bytes
import KafkaProtocol
import Platform

/// Receives a ``LogSnapshot``, checks it, and writes it next to the log that it will replace.
///
/// Segments that the log already has are kept as hard links, and only the batches after them are
/// requested (``next``). A log that keeps none may skip the segments that the bucket has; they are
/// then its ``MissingRecords``.
///
/// | a crash | leaves |
/// |---|---|
/// | before the checkpoint is replaced | the old log; the received files are removed when it is opened |
/// | after it | the new log; the old log's files are removed when it is opened |
package final class LogSnapshotIntake: @unchecked Sendable {
    // Unchecked: used on one worker, one call at a time.

    /// The content of the header, and the state of the transfer.
    private struct Transfer {
        /// The sender's checkpoint.
        let checkpoint: Checkpoint
        let format: LogFormat
        let layout: SnapshotLayout
        let kept: [Segment]
        let writer: SegmentWriter

        /// Batches below this offset are not needed.
        var firstWanted: Offset { kept.last?.nextOffset ?? .zero }
    }

    /// The part of the snapshot that the next bytes belong to.
    private enum Stage {
        case header
        /// The offset index of the sender's segment in which the kept segments end, and the best
        /// entry so far.
        case index(Transfer, segment: Int, entry: ByteSlice?)
        /// The batch that this entry names.
        case indexedBatch(Transfer, segment: Int, entry: ByteSlice)
        case batches(Transfer, segment: Int, BatchCursor)
        case complete(Checkpoint, LogFormat)
        case discarded
    }

    private let directory: ClaimedDirectory
    private let home: SegmentDirectory
    private let raftIndex: UInt64
    private let membership: ByteSlice
    private let configuration: LogConfiguration
    private let files: FileSystem
    private let own: LogPrefix
    private let maySkipUploaded: Bool
    private var stage = Stage.header
    /// The position in the content of the next needed byte: after the bytes that have arrived, or
    /// that are kept.
    package private(set) var next: UInt64 = 0
    /// The bytes that have arrived and are not consumed yet; they end at ``next``.
    private var pending = ByteSlice()
    /// Chunks that follow `pending`, joined to it once a step has enough bytes.
    private var chunks: [ByteSlice] = []
    private var chunkBytes = 0

    /// Receives the snapshot at the Raft entry `raftIndex`, where the group has `membership`; `own`
    /// is the part of the old log that may be kept.
    package init(
        directory: ClaimedDirectory,
        raftIndex: UInt64,
        membership: ByteSlice,
        configuration: LogConfiguration,
        own: LogPrefix = .none,
        maySkipUploaded: Bool = false
    ) {
        precondition(raftIndex > 0, "a snapshot of nothing")
        self.directory = directory
        self.raftIndex = raftIndex
        self.membership = membership
        self.configuration = configuration
        self.own = own
        self.maySkipUploaded = maySkipUploaded
        files = directory.files
        home = directory.place.segments(ofSnapshot: raftIndex)
    }

    // MARK: Content

    /// The bytes of batches that are yet to be written, and of the kept segments.
    ///
    /// It is `nil` before the first needed batch is known, and after the last.
    package var sizes: (missing: Int, kept: Int)? {
        guard case .batches(let transfer, _, _) = stage else { return nil }
        let end = transfer.layout.byteCount
        return (Int(clamping: end - min(end, position)), transfer.kept.reduce(0) { $0 + $1.size })
    }

    /// Consumes the next bytes.
    ///
    /// - Throws: `FileError`, or ``LogDamage`` if the bytes are invalid.
    package func write(_ bytes: ByteSlice) throws {
        chunks.append(bytes)
        chunkBytes += bytes.count
        next += UInt64(bytes.count)
        do {
            while try step() {}
        } catch let found as SegmentDamage {
            throw damage("\(found.reason) at offset \(found.offsets.lowerBound)")
        }
    }

    /// False when more bytes are needed.
    private func step() throws -> Bool {
        switch stage {
        case .header: return try takeHeader()
        case .index(let transfer, let segment, let entry):
            return try takeIndexEntry(transfer, segment, best: entry)
        case .indexedBatch(let transfer, let index, let entry):
            guard let header = peek(RecordBatch.headerBytes) else { return false }
            let segment = transfer.checkpoint.segments[index]
            guard let location = SegmentIndex.confirm(entry, by: header, in: segment) else {
                throw damage("the index of segment \(segment.baseOffset) is wrong")
            }
            let cursor = BatchCursor(segment, epochs: transfer.checkpoint.epochs, at: location)
            stage = .batches(transfer, segment: index, cursor)
            return true
        case .batches(let transfer, let segment, let cursor):
            return try takeBatches(transfer, segment, from: cursor)
        case .complete, .discarded:
            guard position == next else { throw damage("\(next - position) bytes follow its end") }
            return false
        }
    }

    private func takeHeader() throws -> Bool {
        guard let prefix = peek(SnapshotLayout.prefixBytes) else { return false }
        guard let (format, count) = SnapshotLayout.decode(prefix: prefix) else {
            throw damage("its header is of an unknown kind")
        }
        guard let header = peek(count) else { return false }
        let checkpoint = try Checkpoint(
            decoding: header.dropFirst(SnapshotLayout.prefixBytes).copied(),
            in: directory.place,
            snapshotIndex: raftIndex
        )
        guard checkpoint.raftIndex == raftIndex else {
            throw damage("it is of entry \(checkpoint.raftIndex), not of \(raftIndex)")
        }
        let transfer = Transfer(
            checkpoint: checkpoint,
            // The header's version says only that the sender has level 2.
            format: checkpoint.hasProducerTimestamps ? .level5 : format,
            layout: SnapshotLayout(checkpoint.segments, headerBytes: count, format: format),
            kept: try link(own.kept(in: checkpoint)),
            writer: SegmentWriter(in: home, configuration: configuration, created: 0)
        )
        let segments = checkpoint.segments
        var index = segments.firstIndex { $0.nextOffset > transfer.firstWanted } ?? segments.count
        if transfer.kept.isEmpty, skipsUploaded(of: checkpoint) {
            index = segments.firstPosition { $0.nextOffset > checkpoint.remote.end }
            if index > 0 { CoverageMark.snapshotSkipsRemote.hit() }
        }
        if index < segments.count, segments[index].baseOffset < transfer.firstWanted {
            skip(to: transfer.layout.indexes[index].lowerBound)
            stage = .index(transfer, segment: index, entry: nil)
        } else {
            try beginSegment(index, of: transfer)
        }
        return true
    }

    /// Whether the replica joins without the segments that the bucket has.
    ///
    /// A compaction state describes all of the sender's segments, and the cleaner needs them. A log
    /// that does not upload would not fill.
    private func skipsUploaded(of checkpoint: Checkpoint) -> Bool {
        maySkipUploaded && checkpoint.remote.isTiered && !configuration.isCompacted
            && checkpoint.sections[.compaction] == nil && configuration.localRetention != nil
    }

    /// Creates the new log's directory, with hard links to the kept segments.
    private func link(_ kept: [Segment]) throws(FileError) -> [Segment] {
        try directory.make()
        try files.removeTree(home.path)
        try files.createDirectory(home.path)
        var linked = kept
        do {
            for index in kept.indices {
                linked[index].files = try kept[index].files.linked(into: home)
            }
            return linked
        } catch {
            // Retention removed a segment, or the file system has no hard links, so receive the
            // whole log.
            return try link([])
        }
    }

    private func takeIndexEntry(_ transfer: Transfer, _ index: Int, best: ByteSlice?) throws -> Bool
    {
        let segment = transfer.checkpoint.segments[index]
        if position < transfer.layout.indexes[index].upperBound {
            guard let entry = peek(SegmentIndex.entryBytes) else { return false }
            let relative = Int64(entry.loadBigEndian(at: 0, as: UInt32.self))
            let start = Int(entry.loadBigEndian(at: 4, as: UInt32.self))
            if relative < transfer.firstWanted - segment.baseOffset,
                start + RecordBatch.headerBytes <= segment.size
            {
                skip(to: position + UInt64(entry.count))
                stage = .index(transfer, segment: index, entry: entry)
                return true
            }
        }
        guard let best else {
            try beginSegment(index, of: transfer)
            return true
        }
        let start = UInt64(best.loadBigEndian(at: 4, as: UInt32.self))
        skip(to: transfer.layout.batches[index].lowerBound + start)
        stage = .indexedBatch(transfer, segment: index, entry: best)
        return true
    }

    private func beginSegment(_ index: Int, of transfer: Transfer) throws {
        var checkpoint = transfer.checkpoint
        if index < checkpoint.segments.count {
            skip(to: transfer.layout.batches[index].lowerBound)
            let cursor = BatchCursor(checkpoint.segments[index], epochs: checkpoint.epochs)
            stage = .batches(transfer, segment: index, cursor)
            return
        }
        skip(to: transfer.layout.byteCount)
        try transfer.writer.finish()
        try checkpoint.transactions.aborted.writeFiles(in: home)
        checkpoint.membership = membership
        checkpoint.segments = transfer.kept + transfer.writer.segments
        stage = .complete(checkpoint, transfer.format)
    }

    private func takeBatches(
        _ transfer: Transfer,
        _ index: Int,
        from start: BatchCursor
    ) throws -> Bool {
        var cursor = start
        transfer.writer.created = cursor.segment.created
        while !cursor.isAtEnd {
            guard let head = peek(RecordBatch.headerBytes),
                case let header = try cursor.header(head), let bytes = peek(header.byteCount)
            else {
                stage = .batches(transfer, segment: index, cursor)
                return false
            }
            let batch = RecordBatch(committed: bytes)
            try cursor.verify(batch)
            if batch.baseOffset >= transfer.firstWanted {
                try transfer.writer.append(batch)
            } else if batch.nextOffset >= transfer.firstWanted {
                try compareWithLastKept(batch, transfer)
            }
            cursor.advance(over: header)
            skip(to: position + UInt64(header.byteCount))
        }
        guard cursor.offset == cursor.segment.nextOffset else {
            throw damage("segment \(cursor.segment.baseOffset) lacks batches at its end")
        }
        try transfer.writer.seal()
        try beginSegment(index + 1, of: transfer)
        return true
    }

    /// Compares the one batch that both logs must have, which proves that the following batches
    /// continue the kept ones.
    private func compareWithLastKept(_ batch: RecordBatch, _ transfer: Transfer) throws {
        guard let last = transfer.kept.last else { return }
        let epochs = transfer.checkpoint.epochs
        var reader = try SegmentReader(last, from: last.nextOffset - 1, epochs: epochs)
        guard try reader.next() == batch else {
            throw damage("it differs from this log before offset \(last.nextOffset)")
        }
    }

    private func damage(_ failure: String) -> LogDamage {
        LogDamage(path: home.path, failure: "the snapshot is damaged: \(failure)")
    }

    // MARK: Bytes that have arrived

    /// The position in the content of the first byte that is not consumed yet.
    private var position: UInt64 { next - UInt64(pending.count + chunkBytes) }

    /// The next `count` bytes from ``position`` on; `nil` until they have arrived.
    private func peek(_ count: Int) -> ByteSlice? {
        guard count <= pending.count + chunkBytes else { return nil }
        if count > pending.count { joinChunks() }
        return pending.prefix(count)
    }

    private func skip(to target: UInt64) {
        let count = min(target, next) - position
        if count > pending.count { joinChunks() }
        pending = pending.dropFirst(Int(count))
        next = max(next, target)
    }

    private func joinChunks() {
        var rope = ByteRope(pending)
        for chunk in chunks { rope.append(chunk) }
        (pending, chunks, chunkBytes) = (rope.joined() ?? ByteSlice(), [], 0)
    }

    // MARK: Finishing

    /// Checks that the whole content has arrived.
    ///
    /// - Throws: ``LogDamage`` if something is missing.
    package func checkWhole() throws { _ = try whole() }

    private func whole() throws -> (checkpoint: Checkpoint, format: LogFormat) {
        guard case .complete(let checkpoint, let format) = stage else {
            throw damage("its end is missing")
        }
        return (checkpoint, format)
    }

    /// A replay of the new segments, to be read before they are installed.
    ///
    /// - Throws: ``LogDamage`` if something is missing.
    package func replay() throws -> SegmentReplay {
        let checkpoint = try whole().checkpoint
        return SegmentReplay(
            segments: checkpoint.segments,
            epochs: checkpoint.epochs,
            logStart: checkpoint.logStartOffset
        )
    }

    /// Replaces the log with the received one, durably and atomically.
    ///
    /// - Throws: `FileError`, or ``LogDamage`` if something is missing; the log is then unchanged,
    ///   and the call may be retried.
    package func install() throws -> LogReplacement {
        let (checkpoint, format) = try whole()
        try files.syncDirectory(home.path)
        try files.syncDirectory(directory.path)
        try checkpoint.write(to: directory.place, format: format)
        // The new log is installed now. Files that cannot be removed are removed when it is next
        // opened.
        try? Leftovers(beside: checkpoint, in: directory.place).removeExplained(files)
        // The last kept segment may have been the old log's newest, with padding or old bytes.
        for segment in checkpoint.segments { SegmentWriter.trim(segment) }
        return LogReplacement(checkpoint: checkpoint)
    }

    /// Removes the received files.
    package func discard() throws(FileError) {
        stage = .discarded
        try files.removeTree(home.path)
    }
}
