import Bytes
import KafkaProtocol
import Platform

/// The location of a batch in a segment, which the write-ahead log holds in place of its bytes.
///
/// Layout, integers most significant byte first:
///
///      0 version u8                   17 length u32
///      1 segment's base offset i64    21 base offset i64
///      9 segment's generation u32     29 offset count u32
///     13 position u32                 33 the batch's own CRC u32
package struct BatchLocation: Sendable, Equatable {
    private static let version: UInt8 = 1

    let segmentOffset: Offset
    let generation: UInt32
    /// The batch's bytes in the segment's log file.
    package let bytes: Range<Int>
    package let offsets: Range<Offset>
    let checksum: UInt32

    init(of batch: WrittenAhead.Batch) {
        segmentOffset = batch.segment.baseOffset
        generation = batch.segment.generation
        bytes = batch.segment.size - batch.byteCount..<batch.segment.size
        offsets = batch.baseOffset..<batch.segment.nextOffset
        checksum = batch.checksum
    }

    package init(decoding encoded: ByteSlice) throws(MalformedBytes) {
        var reader = ByteReader(encoded)
        let version: UInt8 = try reader.read()
        guard version == Self.version else { throw .unsupportedVersion(Int16(version)) }
        let segment = try reader.readInt64()
        generation = try reader.readUInt32()
        let position = Int(try reader.readUInt32())
        let length = Int(try reader.readUInt32())
        let base = try reader.readInt64()
        let count = Int64(try reader.readUInt32())
        checksum = try reader.readUInt32()
        guard reader.position == encoded.count else {
            throw .trailingBytes(encoded.count - reader.position)
        }
        guard length >= RecordBatch.headerBytes else { throw .invalidLength(Int64(length)) }
        guard segment >= 0, base >= segment else { throw .invalidLength(base) }
        guard count > 0, base <= .max - count else { throw .invalidLength(count) }
        segmentOffset = Offset(segment)
        bytes = position..<position + length
        offsets = Offset(base)..<Offset(base + count)
    }

    package func encoded() -> ByteSlice {
        var writer = ByteWriter(capacity: 64)
        writer.write(Self.version)
        writer.write(segmentOffset.rawValue)
        writer.write(generation)
        writer.write(UInt32(bytes.lowerBound))
        writer.write(UInt32(bytes.count))
        writer.write(offsets.lowerBound.rawValue)
        writer.write(UInt32(offsets.upperBound - offsets.lowerBound))
        writer.write(checksum)
        return writer.finishContiguous()
    }

    /// The segment's log file.
    package func path(in home: SegmentDirectory) -> String {
        home.segment(at: segmentOffset, generation: generation).logPath
    }

    func isIn(_ segment: Segment) -> Bool {
        segment.baseOffset == segmentOffset && segment.generation == generation
    }

    /// Reads the batch from the disk and checks it; blocks.
    ///
    /// `epoch` is the term of its entry.
    ///
    /// - Throws: ``SegmentDamage``, or `FileError` where the file is not at fault.
    package func read(in home: SegmentDirectory, epoch: LeaderEpoch) throws -> RecordBatch {
        var reader = try WrittenAheadReader(path(in: home), through: bytes.upperBound, home.files)
        return try reader.batch(at: self, epoch: epoch).get()
    }
}
