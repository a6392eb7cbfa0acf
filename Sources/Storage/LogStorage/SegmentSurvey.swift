import Bytes
import Glibc
import KafkaProtocol
import Platform

/// Consecutive batches of a segment that cannot be read.
package struct DamagedRange: Sendable, Equatable {
    package let bytes: Range<Int>
    package let offsets: Range<Offset>
    /// The defect of the first damaged batch.
    package let reason: String
}

/// Walks over a segment on disk and divides it into intact batches and damaged ranges; blocks.
///
/// The findings cover the segment's bytes and offsets exactly, in order. A record's value may hold
/// anything, valid batches included, so the survey never searches for something that looks like a
/// batch. After damage it resumes only at a position that the broker's own bytes confirm:
///
/// | damaged | the next batch begins |
/// |---|---|
/// | base offset, length, epoch, magic | at the only length for which the batch's CRC is right |
/// | anything that the CRC covers, or the CRC | at the stated length |
/// | more of the header, or adjacent headers | at the next index entry that names an intact batch |
///
/// In the first two cases the next header must also have the base offset that follows.
package final class SegmentSurvey: @unchecked Sendable {
    // Unchecked: used by one worker at a time.
    package enum Finding: Sendable {
        /// Checked; may be a gap batch.
        case batch(RecordBatch)
        case damaged(DamagedRange)
    }

    /// Where a batch begins, or the segment ends.
    package struct Boundary: Sendable, Equatable {
        package let position: Int
        package let offset: Offset

        package init(position: Int, offset: Offset) {
            self.position = position
            self.offset = offset
        }
    }

    private enum State {
        case intact
        /// The cursor is at a boundary after the damage, whose batch is not checked yet.
        case damaged(from: Boundary, reason: String)
        /// The cursor is at a batch of unknown length.
        case searchingIndex(from: Boundary, reason: String)
    }

    private enum Check {
        case intact(RecordBatch)
        case damaged(reason: String)
    }

    /// The bytes that background work reads in one step.
    package static let stepBytes = 1 << 20

    /// How far the end of a batch with a damaged header is looked for.
    private static let searchedBytes = 64 << 20
    private static let checksumStart = 21
    private static let lastOffsetDeltaStart = 23

    package let segment: Segment
    /// After a ``Finding/batch(_:)``, where that batch ends.
    package private(set) var cursor: Boundary
    private let epochs: LeaderEpochs
    private var state = State.intact
    private var file: UncachedFile?
    private var index: StoredIndex?
    /// Index entries before this one are not needed any more.
    private var nextEntry = 0

    /// `start` must come from an earlier survey of the same file.
    ///
    /// With empty `epochs`, no epoch is checked. A segment whose end is unknown has the largest
    /// next offset; its last finding is then damage that covers the rest of the file, which may be
    /// empty.
    package init(_ segment: Segment, epochs: LeaderEpochs, from start: Boundary? = nil) {
        self.segment = segment
        self.epochs = epochs
        cursor = start ?? Boundary(position: 0, offset: segment.baseOffset)
    }

    private var end: Boundary { Boundary(position: segment.size, offset: segment.nextOffset) }

    package var isDone: Bool {
        guard case .intact = state else { return false }
        return cursor == end
    }

    package var bytesRead: Int { (file?.bytesRead ?? 0) + (index?.bytesRead ?? 0) }

    /// The next finding; `nil` at the segment's end.
    package func next() throws(FileError) -> Finding? { try next(readingUpTo: .max) }

    /// The next finding; `nil` at the segment's end, or once ``bytesRead`` has reached `limit`.
    ///
    /// It may read one batch beyond the limit.
    package func next(readingUpTo limit: Int) throws(FileError) -> Finding? {
        while !isDone, bytesRead < limit {
            if let finding = try advance() { return finding }
        }
        return nil
    }

    /// Starts at the last indexed batch that ends before `offset`, if that batch is intact.
    package func skip(towards offset: Offset) throws(FileError) {
        guard offset > cursor.offset else { return }
        let index = try storedIndex()
        guard let slot = (0..<index.count).last(where: { index[$0].offset < offset }),
            let boundary = try confirmed(index[slot])
        else { return }
        cursor = boundary
    }

    // Inlined into the loops of its callers, it takes the optimizer many seconds.
    @inline(never)
    private func advance() throws(FileError) -> Finding? {
        switch state {
        case .intact:
            switch try check(at: cursor) {
            case .intact(let batch):
                cursor = Boundary(
                    position: cursor.position + batch.bytes.count,
                    offset: batch.nextOffset
                )
                return .batch(batch)
            case .damaged(let reason): try passDamagedBatch(from: cursor, reason)
            }
        case .damaged(let start, let reason):
            if cursor != end, case .damaged = try check(at: cursor) {
                try passDamagedBatch(from: start, reason)
                return nil
            }
            state = .intact
            return .damaged(
                DamagedRange(
                    bytes: start.position..<cursor.position,
                    offsets: start.offset..<cursor.offset,
                    reason: reason
                )
            )
        case .searchingIndex(let start, let reason):
            guard let boundary = try tryNextIndexEntry() else { return nil }
            (cursor, state) = (boundary, .damaged(from: start, reason: reason))
        }
        return nil
    }

    // MARK: Reading

    private func bytes(at position: Int, count: Int) throws(FileError) -> ByteSlice? {
        if file == nil {
            file = try UncachedFile(
                segment.files.logPath,
                expectedSize: segment.size,
                segment.files.directory.files
            )
        }
        return try file?.bytes(at: position, count: count)
    }

    private func header(at position: Int) throws(FileError) -> RecordBatch? {
        try bytes(at: position, count: RecordBatch.headerBytes).map { RecordBatch(committed: $0) }
    }

    private func storedIndex() throws(FileError) -> StoredIndex {
        if let index { return index }
        let read = try StoredIndex(.offsets, of: segment)
        index = read
        return read
    }

    private static func statedLength(of header: RecordBatch) -> Int {
        Int(header.bytes.loadBigEndian(at: 8, as: Int32.self)) + RecordBatch.lengthPrefixBytes
    }

    private func check(at boundary: Boundary) throws(FileError) -> Check {
        guard let header = try header(at: boundary.position) else { return unreadable }
        var bounds = segment
        // If the last offset is unknown, the end of the file does not constrain it.
        if segment.nextOffset == Offset(.max) { bounds.size += 1 }
        var checks = BatchCursor(
            bounds,
            epochs: epochs,
            at: SegmentIndex.Location(position: boundary.position, baseOffset: boundary.offset)
        )
        let framing: BatchCursor.Header
        do { framing = try checks.header(header.bytes) } catch {
            return .damaged(reason: error.reason)
        }
        let batchEnd = boundary.position + framing.byteCount
        // A flipped bit in the length must not take a gigabyte of memory.
        if framing.byteCount > SegmentReader.longestBatch, batchEnd < segment.size,
            try self.header(at: batchEnd)?.baseOffset != framing.nextOffset
        {
            return .damaged(reason: "a batch with a wrong length")
        }
        guard let bytes = try bytes(at: boundary.position, count: framing.byteCount) else {
            return unreadable
        }
        let batch = RecordBatch(committed: bytes)
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .scrubberSkipsChecksum { return .intact(batch) }
        #endif
        do { try checks.verify(batch) } catch { return .damaged(reason: error.reason) }
        return .intact(batch)
    }

    private var unreadable: Check {
        guard let file, file.exists else {
            return .damaged(reason: "the file is missing or cannot be opened")
        }
        guard file.size < segment.size else {
            return .damaged(reason: "an input/output error, or a batch beyond the file's end")
        }
        return .damaged(reason: "the file has \(file.size) of its \(segment.size) bytes")
    }

    // MARK: Resuming after damage

    private func passDamagedBatch(from start: Boundary, _ reason: String) throws(FileError) {
        if let boundary = try endOfDamagedBatch() {
            (cursor, state) = (boundary, .damaged(from: start, reason: reason))
        } else {
            state = .searchingIndex(from: start, reason: reason)
        }
    }

    private func endOfDamagedBatch() throws(FileError) -> Boundary? {
        guard let header = try header(at: cursor.position) else { return nil }
        // Zeros confirm no length, and in a reused file old bytes follow them.
        guard header.bytes.array.contains(where: { $0 != 0 }) else { return nil }
        let following = Offset(cursor.offset.rawValue &+ Int64(header.lastOffsetDelta) &+ 1)
        // Try the checksum first, because a damaged length may point at a batch inside a value.
        let lengths = try lengthsWithRightChecksum(header, followedBy: following)
        if let length = lengths.first {
            return lengths.count == 1 ? boundary(after: length, following) : nil
        }
        let length = Self.statedLength(of: header)
        // Trust the stated length only if the fields around it are right, which rules out a stray
        // write.
        guard header.baseOffset == cursor.offset, header.bytes[16] == 2,
            epochs.admits(header.partitionLeaderEpoch, at: cursor.offset) || header.isGap,
            length >= RecordBatch.headerBytes,
            let next = try self.header(at: cursor.position + length)?.baseOffset,
            let boundary = boundary(after: length, next)
        else { return nil }
        if next == following { return boundary }
        return try hasRightChecksum(length: length, endingBefore: next) ? boundary : nil
    }

    private func boundary(after length: Int, _ offset: Offset) -> Boundary? {
        guard offset > cursor.offset, offset < segment.nextOffset else { return nil }
        return Boundary(position: cursor.position + length, offset: offset)
    }

    private func lengthsWithRightChecksum(
        _ header: RecordBatch,
        followedBy offset: Offset
    ) throws(FileError) -> [Int] {
        let index = try storedIndex()
        let indexed = (nextEntry..<index.count).first { index[$0].value > cursor.position }
        let last = min(
            indexed.map { Int(index[$0].value) } ?? .max,
            cursor.position + Self.searchedBytes
        )
        let width = MemoryLayout<Int64>.size
        let count = min(last + width, file?.size ?? 0) - cursor.position
        guard count >= RecordBatch.headerBytes + width,
            let span = try bytes(at: cursor.position, count: count)
        else { return [] }
        var (checksum, covered, lengths) = (UInt32(0), Self.checksumStart, [Int]())
        var from = RecordBatch.headerBytes
        while let length = Self.position(of: offset, in: span, from: from) {
            from = length + 1
            checksum = span[covered..<length].withUnsafeBytes {
                CRC32C.checksum($0, continuing: checksum)
            }
            covered = length
            if checksum == header.checksum { lengths.append(length) }
        }
        return lengths
    }

    /// The next position at which the bytes contain the offset, as a header would.
    private static func position(of offset: Offset, in span: ByteSlice, from: Int) -> Int? {
        guard let start = span.start else { return nil }
        let lastByte = MemoryLayout<Int64>.size - 1
        var next = from + lastByte
        while next < span.count,
            let found = memchr(start + next, Int32(offset.rawValue & 0xFF), span.count - next)
        {
            next = UnsafeRawPointer(found) - start + 1
            let position = next - 1 - lastByte
            if span.loadBigEndian(at: position, as: Int64.self) == offset.rawValue {
                return position
            }
        }
        return nil
    }

    /// Whether nothing but the last offset delta is damaged.
    private func hasRightChecksum(length: Int, endingBefore next: Offset) throws(FileError) -> Bool
    {
        guard let delta = Int32(exactly: next - cursor.offset - 1),
            let copy = try bytes(at: cursor.position, count: length)?.copied()
        else { return false }
        copy.patchBigEndian(delta, at: Self.lastOffsetDeltaStart)
        return RecordBatch(committed: copy).isIntact
    }

    /// The boundary that the next entry confirms, or the segment's end when none is left.
    private func tryNextIndexEntry() throws(FileError) -> Boundary? {
        let index = try storedIndex()
        guard nextEntry < index.count else { return end }
        let boundary = try confirmed(index[nextEntry])
        nextEntry += 1
        return boundary
    }

    /// Where the entry's batch begins, if it is intact and lies after the cursor.
    private func confirmed(_ entry: StoredIndex.Entry) throws(FileError) -> Boundary? {
        let position = Int(entry.value)
        guard position > cursor.position, let header = try header(at: position),
            header.lastOffset == entry.offset, header.baseOffset > cursor.offset
        else { return nil }
        let boundary = Boundary(position: position, offset: header.baseOffset)
        guard case .intact = try check(at: boundary) else { return nil }
        return boundary
    }
}

extension LeaderEpochs {
    /// Whether a batch with this offset may have this epoch; a batch below the log start may have
    /// any.
    package func admits(_ found: LeaderEpoch, at offset: Offset) -> Bool {
        let expected = epoch(at: offset)
        return expected == found || expected == .none
    }
}
