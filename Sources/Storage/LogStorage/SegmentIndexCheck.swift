import Bytes
import KafkaProtocol
import Platform

/// The entries of one index file as they are on disk, unchecked, and those that are yet to be written.
struct StoredIndex {
    struct Entry {
        /// The last offset of a batch.
        let offset: Offset
        /// The batch's position or its largest timestamp.
        let value: Int64
    }

    /// Whether the file has all entries that the manifest counts.
    let isComplete: Bool
    let count: Int
    let bytesRead: Int
    private let kind: IndexKind
    private let baseOffset: Offset
    private let bytes: ByteSlice

    init(_ kind: IndexKind, of segment: Segment) throws(FileError) {
        let (tail, width) = (segment.indexTail(kind), kind.entryBytes)
        var file = try UncachedFile(
            segment.files.path(of: kind),
            expectedSize: tail.written * width,
            segment.files.directory.files
        )
        let written = try file.bytes(at: 0, count: file.size / width * width) ?? ByteSlice()
        bytes = tail.bytes.isEmpty ? written : ByteSlice(written.array + tail.bytes.array)
        count = bytes.count / width
        isComplete = file.exists && written.count == tail.written * width
        bytesRead = file.bytesRead
        baseOffset = segment.baseOffset
        self.kind = kind
    }

    subscript(index: Int) -> Entry {
        switch kind {
        case .offsets:
            let start = index * SegmentIndex.entryBytes
            return Entry(
                offset: baseOffset + Int64(bytes.loadBigEndian(at: start, as: UInt32.self)),
                value: Int64(bytes.loadBigEndian(at: start + 4, as: UInt32.self))
            )
        case .timestamps:
            let start = index * SegmentIndex.timeEntryBytes
            return Entry(
                offset: baseOffset + Int64(bytes.loadBigEndian(at: start + 8, as: UInt32.self)),
                value: bytes.loadBigEndian(at: start, as: Int64.self)
            )
        }
    }
}

/// Verifies both indexes of a segment against its batches.
///
/// Which batches have an entry depends on the configuration and on restarts, so the check is that
/// every entry describes a batch, in order, and not that a rebuild would give the same bytes.
package struct SegmentIndexCheck {
    private struct Walk {
        let index: StoredIndex
        var next = 0

        /// Skips the entries of batches before `offset`, as long as they ascend.
        init(_ index: StoredIndex, from offset: Offset) {
            self.index = index
            while next < index.count, index[next].offset < offset,
                next == 0 || index[next - 1].offset < index[next].offset
            {
                next += 1
            }
        }

        /// Advances past a matching entry; one that never matches remains next, and so is left over
        /// at the end.
        mutating func match(_ offset: Offset, _ value: Int64) {
            guard next < index.count else { return }
            let entry = index[next]
            if entry.offset == offset, entry.value == value { next += 1 }
        }

        var isIntact: Bool { index.isComplete && next == index.count }
    }

    private var offsets: Walk
    private var timestamps: Walk

    /// Reads the index files; blocks.
    ///
    /// `start` is the base offset of the first batch that will be added, if not the segment's.
    package init(_ segment: Segment, from start: Offset? = nil) throws(FileError) {
        let start = start ?? segment.baseOffset
        offsets = Walk(try StoredIndex(.offsets, of: segment), from: start)
        timestamps = Walk(try StoredIndex(.timestamps, of: segment), from: start)
    }

    package var bytesRead: Int { offsets.index.bytesRead + timestamps.index.bytesRead }

    package mutating func add(_ batch: RecordBatch, at position: Int) {
        offsets.match(batch.lastOffset, Int64(position))
        timestamps.match(batch.lastOffset, batch.maxTimestamp)
    }

    /// Whether both indexes are intact, once every batch up to the segment's end was added.
    package func finish() -> Bool { offsets.isIntact && timestamps.isIntact }
}
