import Bytes
import KafkaProtocol
import Platform

/// A partition's log as of its last checkpoint, for sending to another node (``SnapshotLayout``).
///
/// Its bytes stay the same whatever the log does meanwhile: batches below a checkpoint's end never
/// change, and the files are pinned until ``release()``.
package final class LogSnapshot: @unchecked Sendable {
    // Unchecked: read on one worker, one call at a time.
    package let raftIndex: UInt64
    package let raftTerm: LeaderEpoch
    /// Identifies the content on any node, because the header lists the segments with their sizes,
    /// generations and compaction state.
    package let contentID: UInt64
    private let header: ByteSlice
    private let checkpoint: Checkpoint
    private let layout: SnapshotLayout

    /// The batch in which the last read ended, and the reader positioned after it.
    private struct Progress {
        let segment: Int
        var reader: SegmentReader
        var batch = ByteSlice()
    }
    private var progress: Progress?

    init(_ checkpoint: Checkpoint, format: LogFormat) {
        self.checkpoint = checkpoint
        raftIndex = checkpoint.raftIndex
        raftTerm = checkpoint.raftTerm
        header = SnapshotLayout.header(checkpoint, format: format)
        layout = SnapshotLayout(checkpoint.segments, headerBytes: header.count, format: format)
        for segment in checkpoint.segments { segment.files.pin() }
        let checksum = header.withUnsafeBytes { CRC32C.checksum($0) }
        contentID = UInt64(checksum) << 32 | layout.byteCount & 0xffff_ffff
    }

    package var byteCount: UInt64 { layout.byteCount }

    /// Reads `count` bytes at an offset, both within the content; blocks.
    ///
    /// - Throws: ``SegmentDamage`` or `FileError`; no part of a batch is returned unchecked.
    package func read(at offset: UInt64, count: Int) throws -> ByteSlice {
        precondition(offset + UInt64(count) <= byteCount, "\(offset) + \(count) of \(byteCount)")
        var out = ByteWriter(capacity: max(count, 1))
        while out.count < count {
            let piece = try piece(at: offset + UInt64(out.count), limit: count - out.count)
            piece.prefix(count - out.count).withUnsafeBytes { out.write(contentsOf: $0) }
        }
        return out.finishContiguous()
    }

    /// Some bytes from a position on, at least one.
    private func piece(at position: UInt64, limit: Int) throws -> ByteSlice {
        if position < UInt64(header.count) { return header.dropFirst(Int(position)) }
        if let progress, layout.batches[progress.segment].contains(position) {
            return try batches(of: progress.segment, at: position)
        }
        if let index = layout.batches.firstIndex(where: { $0.contains(position) }) {
            return try batches(of: index, at: position)
        }
        guard let index = layout.indexes.firstIndex(where: { $0.contains(position) }) else {
            preconditionFailure("byte \(position) lies in no part of the snapshot")
        }
        let range = layout.indexes[index]
        let (segment, start) = (checkpoint.segments[index], Int(position - range.lowerBound))
        let tail = segment.indexTail(.offsets)
        let inFile = tail.written * SegmentIndex.entryBytes
        guard start < inFile else { return tail.bytes.dropFirst(start - inFile) }
        let count = min(limit, inFile - start)
        // The receiver checks the one entry that it uses, and also works without an index.
        let entries = try? segment.files.index(.offsets).read(count, at: start)
        return entries ?? ByteSlice([UInt8](repeating: 0xff, count: count))
    }

    /// The rest of the batch that holds a position.
    private func batches(of index: Int, at position: UInt64) throws -> ByteSlice {
        let wanted = Int(position - layout.batches[index].lowerBound)
        var current: Progress
        if let known = progress.take(), known.segment == index,
            (known.reader.position - known.batch.count...known.reader.position).contains(wanted)
        {
            current = known
        } else {
            let segment = checkpoint.segments[index]
            let reader = try SegmentReader(segment, holding: wanted, epochs: checkpoint.epochs)
            current = Progress(segment: index, reader: reader)
        }
        if current.reader.position <= wanted {
            guard let batch = try current.reader.next() else {
                preconditionFailure("byte \(wanted) lies beyond its segment")
            }
            current.batch = batch.bytes
        }
        progress = current
        return current.batch.dropFirst(wanted - (current.reader.position - current.batch.count))
    }

    /// Unpins the files after the last read; blocks if the log has dropped some of them meanwhile.
    package func release() throws(FileError) {
        var failure: FileError?
        for segment in checkpoint.segments {
            do { try segment.files.unpin() } catch { failure = error }
        }
        if let failure { throw failure }
    }
}

/// A log that has replaced another on disk; pass it to ``PartitionLog/finishReplacing(with:)``.
package struct LogReplacement: Sendable {
    let checkpoint: Checkpoint
}
