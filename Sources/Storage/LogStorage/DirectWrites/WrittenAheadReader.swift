import Bytes
import KafkaProtocol
import Platform

/// Reads and checks batches that lie beyond the checkpoint; blocks.
///
/// No checkpoint describes them, so each is checked against its own reference, or against the next
/// one.
struct WrittenAheadReader {
    private let path: String
    private let files: FileSystem
    private var file: UncachedFile

    /// Nothing is read beyond the byte `end`.
    init(_ path: String, through end: Int = .max, _ files: FileSystem) throws(FileError) {
        self.path = path
        self.files = files
        file = try UncachedFile(path, expectedSize: end, files)
    }

    /// The batch that a reference names.
    mutating func batch(
        at location: BatchLocation,
        epoch: LeaderEpoch
    ) throws(FileError) -> Result<RecordBatch, SegmentDamage> {
        try batch(in: location.bytes, offsets: location.offsets, epochs: epoch...epoch).flatMap {
            $0.checksum == location.checksum && $0.nextOffset == location.offsets.upperBound
                ? .success($0)
                : damage("not the batch that was written", location.offsets, location.bytes)
        }
    }

    /// The batch at the end of `segment`, which must end before the referenced batch `next`.
    mutating func batch(
        after segment: Segment,
        before next: BatchLocation,
        epochs: ClosedRange<LeaderEpoch>
    ) throws(FileError) -> Result<RecordBatch, SegmentDamage> {
        let offsets = segment.nextOffset..<next.offsets.lowerBound
        let start = segment.size..<segment.size + RecordBatch.headerBytes
        guard let header = try file.bytes(at: start.lowerBound, count: start.count) else {
            return unreadable(offsets, start)
        }
        let count = Int(header.loadBigEndian(at: 8, as: Int32.self)) + RecordBatch.lengthPrefixBytes
        guard count >= RecordBatch.headerBytes, count <= next.bytes.lowerBound - segment.size else {
            return damage("no valid batch header", offsets, start)
        }
        return try batch(in: segment.size..<segment.size + count, offsets: offsets, epochs: epochs)
    }

    /// A batch that fills `range`, begins with the first of `offsets` and ends within them.
    private mutating func batch(
        in range: Range<Int>,
        offsets: Range<Offset>,
        epochs: ClosedRange<LeaderEpoch>
    ) throws(FileError) -> Result<RecordBatch, SegmentDamage> {
        guard let bytes = try file.bytes(at: range.lowerBound, count: range.count) else {
            return unreadable(offsets, range)
        }
        guard let batch = try? RecordBatch.framed(bytes), batch.bytes.count == range.count else {
            return damage("no valid batch header", offsets, range)
        }
        guard batch.baseOffset == offsets.lowerBound, offsets.contains(batch.lastOffset) else {
            return damage("a batch with wrong offsets", offsets, range)
        }
        guard batch.isIntact else { return damage("a batch with a wrong CRC", offsets, range) }
        guard epochs.contains(batch.partitionLeaderEpoch) else {
            return damage("a batch with a wrong leader epoch", offsets, range)
        }
        return .success(batch)
    }

    private func unreadable(
        _ offsets: Range<Offset>,
        _ range: Range<Int>
    ) -> Result<RecordBatch, SegmentDamage> {
        guard file.exists || files.exists(path) else {
            return damage("the file is missing", offsets, range)
        }
        let isShort = file.exists && range.upperBound > file.size
        if isShort { return damage("the file ends too early", offsets, range) }
        return .failure(
            SegmentDamage(
                path: path,
                offsets: offsets,
                position: range.lowerBound,
                cause: .readError
            )
        )
    }

    private func damage(
        _ reason: String,
        _ offsets: Range<Offset>,
        _ range: Range<Int>
    ) -> Result<RecordBatch, SegmentDamage> {
        .failure(
            SegmentDamage(path: path, offsets: offsets, position: range.lowerBound, reason: reason)
        )
    }
}
