import Bytes
import KafkaProtocol
import Platform

/// Looks up positions in a segment's index files and its ``UnwrittenIndexes``; blocks.
///
/// The files have no checksums, so an entry counts only if the batch that it names confirms it. A
/// bad entry costs time but never loses a record: the search begins earlier, and the index is
/// marked as damaged.
struct SegmentIndex {
    /// Where a batch begins.
    struct Location: Equatable {
        let position: Int
        let baseOffset: Offset
    }

    static let entryBytes = 8
    static let timeEntryBytes = 12
    /// After this many consecutive bad entries, the search begins at the segment's start.
    private static let attempts = 4

    let segment: Segment

    /// A batch at or before the one with `offset`; `nil` for the segment's first.
    func location(before offset: Offset) throws(FileError) -> Location? {
        guard offset > segment.baseOffset else { return nil }
        if let position = segment.files.hint(for: offset) {
            return Location(position: position, baseOffset: offset)
        }
        let target = UInt32(clamping: offset - segment.baseOffset)
        let indexed = try location { $0.loadBigEndian(at: 0, as: UInt32.self) <= target }
        // Prefer a later resume point, because the reader might have to cross damage from the
        // indexed batch.
        guard let resumed = segment.files.resumePoints.last(where: { $0.baseOffset <= offset }),
            resumed.position > indexed?.position ?? 0
        else { return indexed }
        return resumed
    }

    /// A batch that begins at or below a byte of the file; `nil` for the segment's first.
    func location(atOrBelow position: Int) throws(FileError) -> Location? {
        guard position > 0 else { return nil }
        return try location { Int($0.loadBigEndian(at: 4, as: UInt32.self)) <= position }
    }

    /// The last entry of the time index below a timestamp, which its batch has yet to confirm.
    func entry(before timestamp: Int64) throws(FileError) -> (timestamp: Int64, offset: Offset)? {
        let entry = try lastEntries(1, of: .timestamps) {
            $0.loadBigEndian(at: 0, as: Int64.self) < timestamp
        }.first
        guard let entry else { return nil }
        let relative = Int64(entry.loadBigEndian(at: 8, as: UInt32.self))
        return (entry.loadBigEndian(at: 0), Offset(segment.baseOffset.rawValue &+ relative))
    }

    private func location(where holds: (ByteSlice) -> Bool) throws(FileError) -> Location? {
        for entry in try lastEntries(Self.attempts, of: .offsets, where: holds) {
            do {
                let header = try segment.files.log().read(
                    RecordBatch.headerBytes,
                    at: Int(entry.loadBigEndian(at: 4, as: UInt32.self))
                )
                if let location = Self.confirm(entry, by: header, in: segment) { return location }
            } catch {
                guard SegmentDamage.isDamage(error) else { throw error }
            }
            segment.files.isIndexDamaged = true
        }
        return nil
    }

    /// The location of an entry's batch, if the header at that position matches the entry.
    static func confirm(_ entry: ByteSlice, by header: ByteSlice, in segment: Segment) -> Location?
    {
        let position = Int(entry.loadBigEndian(at: 4, as: UInt32.self))
        let relative = Int64(entry.loadBigEndian(at: 0, as: UInt32.self))
        let batch = RecordBatch(committed: header)
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .indexEntryTrusted {
            return Location(position: position, baseOffset: batch.baseOffset)
        }
        #endif
        // Check the length too: read one byte early, a header with leader epoch 2 passes every
        // other check.
        let count = Int(header.loadBigEndian(at: 8, as: Int32.self)) + RecordBatch.lengthPrefixBytes
        guard count >= RecordBatch.headerBytes, count <= segment.size - position, header[16] == 2,
            batch.lastOffsetDelta >= 0,
            segment.offsets.contains(batch.baseOffset),
            batch.lastOffset.rawValue == segment.baseOffset.rawValue &+ relative
        else { return nil }
        return Location(position: position, baseOffset: batch.baseOffset)
    }

    /// The last `wanted` entries that satisfy `holds`, last first; it must hold for a prefix of the
    /// entries.
    private func lastEntries(
        _ wanted: Int,
        of kind: IndexKind,
        where holds: (ByteSlice) -> Bool
    ) throws(FileError) -> [ByteSlice] {
        let (tail, bytes) = (segment.indexTail(kind), kind.entryBytes)
        func unwritten(_ index: Int) -> ByteSlice {
            tail.bytes[index * bytes..<(index + 1) * bytes]
        }
        let held = (0..<tail.bytes.count / bytes).firstPosition { !holds(unwritten($0)) }
        if held > 0 { return (0..<held).suffix(wanted).reversed().map(unwritten) }
        let count = tail.written
        guard count > 0 else { return [] }
        do {
            let file = try segment.files.index(kind)
            var (low, high) = (0, min(count, try file.size() / bytes))
            if high < count { segment.files.isIndexDamaged = true }
            while low < high {
                let middle = (low + high) / 2
                let isBelow = holds(try file.read(bytes, at: middle * bytes))
                if isBelow { low = middle + 1 } else { high = middle }
            }
            let found = min(wanted, low)
            let run = try file.read(found * bytes, at: (low - found) * bytes)
            return (0..<found).reversed().map { run[$0 * bytes..<($0 + 1) * bytes] }.filter(holds)
        } catch {
            guard SegmentDamage.isDamage(error) else { throw error }
            segment.files.isIndexDamaged = true
            return []
        }
    }
}

extension File {
    /// Exactly `count` bytes; a file that ends before them is damaged.
    func read(_ count: Int, at offset: Int) throws(FileError) -> ByteSlice {
        let storage = ByteStorage(capacity: count)
        let n = try read(
            into: UnsafeMutableRawBufferPointer(start: storage.start, count: count),
            at: offset
        )
        guard n == count else { throw FileError(.inputOutput, operation: "read", path: path) }
        return storage.slice(0..<count)
    }
}
