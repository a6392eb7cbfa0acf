import Bytes
import KafkaProtocol
import Platform

/// Reads a segment's batches in order, and returns none that is not checked; blocks.
///
/// Its calls throw ``SegmentDamage``, or `FileError` where the file is not at fault.
package struct SegmentReader {
    package enum Access: Sendable {
        case cached
        /// Bypasses the page cache, and so reads the disk's content without evicting other readers'
        /// pages.
        case direct
    }

    private static let block = FileSystem.directAlignment
    /// A greater length is rare, and is confirmed before memory is allocated for it.
    static let longestBatch = 16 << 20
    /// A batch of at least this length is read by itself, since a chunk's unused end would be
    /// copied twice.
    private static let longBatch = 32 << 10

    private var cursor: BatchCursor
    private let access: Access
    private var chunkBytes: Int
    /// Beyond this position, the reader reads at most one block ahead.
    private var readAheadEnd = Int.max
    private var chunk = ByteSlice()
    private var chunkStart = 0
    /// Batches that end before this offset are skipped.
    private let first: Offset

    /// Begins with the first batch that ends at or after an offset.
    package init(
        _ segment: Segment,
        from offset: Offset,
        epochs: LeaderEpochs,
        access: Access = .cached,
        chunkBytes: Int = 256 << 10
    ) throws {
        let start = try SegmentIndex(segment: segment).location(before: offset)
        cursor = BatchCursor(segment, epochs: epochs, at: start)
        first = offset
        self.access = access
        self.chunkBytes = chunkBytes
    }

    /// Begins with the batch that holds a byte of the file.
    init(_ segment: Segment, holding position: Int, epochs: LeaderEpochs) throws {
        let start = try SegmentIndex(segment: segment).location(atOrBelow: position)
        cursor = BatchCursor(segment, epochs: epochs, at: start)
        first = segment.baseOffset
        access = .cached
        chunkBytes = 256 << 10
        while let header = try peek(), cursor.position + header.byteCount <= position {
            cursor.advance(over: header)
        }
    }

    /// Where the next batch begins in the file.
    package var position: Int { cursor.position }

    /// The base offset of the next batch.
    package var offset: Offset { cursor.offset }

    /// The next batch, which may be a gap; `nil` at the end of the segment.
    package mutating func next() throws -> RecordBatch? {
        guard let header = try peek() else { return nil }
        return try take(header)
    }

    /// The header of the next batch; `nil` at the end of the segment.
    mutating func peek() throws -> BatchCursor.Header? {
        while !cursor.isAtEnd {
            let header = try cursor.header(try bytes(RecordBatch.headerBytes))
            if header.nextOffset > first { return header }
            // Check a skipped batch too: only its CRC confirms its length, and a wrong length could
            // point to a batch inside a value.
            _ = try take(header)
        }
        return nil
    }

    /// The batch whose header ``peek()`` has returned.
    mutating func take(_ header: BatchCursor.Header) throws -> RecordBatch {
        if header.byteCount > Self.longestBatch { try confirmLength(header) }
        let batch = RecordBatch(committed: try bytes(header.byteCount))
        try cursor.verify(batch)
        cursor.advance(over: header)
        return batch
    }

    /// Moves past batches that begin at ``position``, and that another reader has checked.
    mutating func skip(_ run: CheckedRanges.Run) {
        cursor.advance(
            over: BatchCursor.Header(
                byteCount: run.bytes.count,
                nextOffset: run.offsets.upperBound,
                isGap: false
            )
        )
    }

    /// Uses the next header to distinguish a long batch from a flipped bit in the length.
    private func confirmLength(_ header: BatchCursor.Header) throws {
        var after = self
        after.cursor.advance(over: header)
        guard !after.cursor.isAtEnd else { return }
        do {
            let next = try after.bytes(RecordBatch.headerBytes)
            _ = try after.cursor.header(next)
        } catch let damage as SegmentDamage {
            // A read error says nothing about the length, and may pass.
            throw cursor.damage(
                damage.isReadError ? .readError : .mismatch("a batch with a wrong length")
            )
        }
    }

    // MARK: Reading the file

    /// Prepares for reading about `count` bytes from ``position`` on, in chunks of a new size.
    mutating func expect(_ count: Int, chunkBytes: Int) {
        let wanted = min(count + RecordBatch.headerBytes, cursor.segment.size - position)
        readAheadEnd = position + wanted
        self.chunkBytes = chunkBytes
        // Drop a partial buffer, so that bytes that fit into one chunk are read as one.
        if wanted <= chunkBytes, !hasBuffered(wanted) { chunk = ByteSlice() }
    }

    /// Whether `count` bytes from ``position`` on have already been read.
    private func hasBuffered(_ count: Int) -> Bool {
        position >= chunkStart && position + count <= chunkStart + chunk.count
    }

    private mutating func bytes(_ count: Int) throws -> ByteSlice {
        if !hasBuffered(count) {
            let isAlone = access == .cached && count >= Self.longBatch
            let expected = max(readAheadEnd - position, Self.block)
            let ahead = isAlone ? 0 : min(chunkBytes, expected)
            let (start, wanted) = extent(max(count + RecordBatch.headerBytes, ahead))
            // Free the old chunk first, so that its memory is reused while it is in the CPU cache.
            chunk = ByteSlice()
            let storage = ByteStorage(
                capacity: wanted,
                alignment: access == .direct ? Self.block : 16
            )
            let read = try read(wanted, at: start, into: storage.start)
            (chunk, chunkStart) = (storage.slice(0..<read), start)
            guard hasBuffered(count) else { throw cursor.damage("the file ends too early") }
        }
        return chunk[position - chunkStart..<position - chunkStart + count]
    }

    /// The file range to read for `count` bytes from ``position`` on.
    private func extent(_ count: Int) -> (start: Int, count: Int) {
        let end = position + min(count, cursor.segment.size - position)
        guard access == .direct else { return (position, end - position) }
        let start = position & ~(Self.block - 1)
        return (start, (end - start + Self.block - 1) & ~(Self.block - 1))
    }

    /// Returns how many of the bytes that were read belong to the segment.
    private func read(
        _ count: Int,
        at start: Int,
        into memory: UnsafeMutableRawPointer
    ) throws -> Int {
        let files = cursor.segment.files
        do throws(FileError) {
            let file = try access == .direct ? files.directLog() : files.log()
            let buffer = UnsafeMutableRawBufferPointer(start: memory, count: count)
            return min(try file.read(into: buffer, at: start), cursor.segment.size - start)
        } catch {
            guard SegmentDamage.isDamage(error) else { throw error }
            throw cursor.damage(
                error.reason == .notFound ? .mismatch("the file is missing") : .readError
            )
        }
    }
}
