import Bytes
import Platform

/// The two index files of a segment.
enum IndexKind {
    case offsets
    case timestamps

    var entryBytes: Int {
        self == .offsets ? SegmentIndex.entryBytes : SegmentIndex.timeEntryBytes
    }
}

/// The newest entries of one index, which follow those in its file.
struct IndexTail: Sendable {
    /// How many entries the file has.
    var written: Int
    var bytes = ByteSlice()
}

/// The index entries of a growing segment that wait in memory until enough have accumulated.
///
/// Writing them with each flush would double the number of files that it writes. A checkpoint
/// counts only the written entries, so a crash leaves a range of the segment without any. A search
/// crosses such a range by reading it, which ``mostLogBytes`` bounds. The first entries after
/// startup are written at once, so that two such ranges are never adjacent.
struct UnwrittenIndexes: Sendable {
    private static let mostBytes = 32 << 10
    /// Damage to a header loses all batches up to the next index entry, so this is no larger than a
    /// large batch.
    private static let mostLogBytes = 1 << 20

    var offsets = IndexTail(written: .max)
    var timestamps = IndexTail(written: .max)
    /// The segment's size when this process last wrote entries; `nil` before.
    var indexedSize: Int?
    /// Set when the node stops, so that no entry stays in memory.
    var writesAtOnce = false

    subscript(kind: IndexKind) -> IndexTail {
        get { kind == .offsets ? offsets : timestamps }
        set { if kind == .offsets { offsets = newValue } else { timestamps = newValue } }
    }

    var byteCount: Int { offsets.bytes.count + timestamps.bytes.count }

    func mayWait(atSize size: Int) -> Bool {
        guard let indexedSize, !writesAtOnce else { return false }
        return byteCount < Self.mostBytes && size - indexedSize < Self.mostLogBytes
    }
}

extension Segment {
    /// Splits the entries that this value counts into written and unwritten; a flush may have added
    /// others since.
    func indexTail(_ kind: IndexKind) -> IndexTail {
        let count = kind == .offsets ? indexEntries : timeIndexEntries
        let tail = files.unwrittenIndexes[kind]
        guard tail.written < count, tail.bytes.count >= (count - tail.written) * kind.entryBytes
        else { return IndexTail(written: count) }
        let bytes = tail.bytes.prefix((count - tail.written) * kind.entryBytes)
        return IndexTail(written: tail.written, bytes: bytes)
    }
}

extension SegmentIndexBuilder {
    /// Appends the entries to those that the segment had before; blocks.
    ///
    /// `size` is the segment's size including their batches. With a scope, all entries are written
    /// and synced.
    func store(after before: Segment, size: Int, syncing scope: SyncScope?) throws(FileError) {
        let files = before.files
        var unwritten = files.unwrittenIndexes
        for (kind, entries) in [(IndexKind.offsets, index), (.timestamps, timeIndex)] {
            // This drops the entries that a failed flush has added.
            let tail = before.indexTail(kind)
            unwritten[kind] = IndexTail(
                written: tail.written,
                bytes: ByteSlice(tail.bytes.array + entries)
            )
        }
        files.setUnwrittenIndexes(unwritten)
        let isNew = before.size == 0
        guard isNew || scope != nil || !unwritten.mayWait(atSize: size) else {
            return CoverageMark.indexEntriesHeld.hit()
        }
        if !unwritten.offsets.bytes.isEmpty { unwritten.indexedSize = size }
        for kind in [IndexKind.offsets, .timestamps] {
            let tail = unwritten[kind]
            guard !tail.bytes.isEmpty || isNew || scope != nil else { continue }
            let file = try files.directory.files.open(
                files.path(of: kind),
                isNew ? .replace : .create
            )
            if !tail.bytes.isEmpty {
                try file.write(tail.bytes, at: tail.written * kind.entryBytes)
            }
            try scope?.sync(file)
            unwritten[kind] = IndexTail(written: tail.written + tail.bytes.count / kind.entryBytes)
        }
        files.setUnwrittenIndexes(unwritten)
    }
}

extension PartitionLog {
    /// Makes the next flushes leave no index entry in memory, as a shutdown requires.
    package func completeIndexes() {
        if segments.last?.files.writeIndexesAtOnce() == true { requireCheckpoint() }
    }
}
