import Bytes
import Platform

/// A batch without records, which covers offsets whose records were compacted away or lost.
///
/// A CRC does not cover the base offset, so a log with implicit gaps could not be distinguished
/// from one with a flipped bit (docs/decisions/0031-gaps-are-explicit-in-segments.md).
extension RecordBatch {
    /// The most offsets that one batch can cover.
    package static let longestGap = Int64(Int32.max) + 1

    package var isGap: Bool { recordCount == 0 }

    /// Whether a fetch has made it up, to stand for an offset without a record (decision 31).
    package var isGapMarker: Bool { isControl && !hasProducer }

    /// A copy without the offsets after `last`, which must have no records.
    package func ending(at last: Offset) -> RecordBatch {
        let copy = RecordBatch(committed: bytes.copied())
        copy.bytes.patchBigEndian(Int32(last - baseOffset), at: 23)
        copy.updateChecksum()
        return copy
    }

    /// Its size if it is thinned or a gap, and otherwise 0.
    package var thinnedBytes: Int { recordCount <= lastOffsetDelta ? bytes.count : 0 }

    /// `leaderEpoch` is that of the last offset.
    package static func gap(_ offsets: Range<Offset>, leaderEpoch: LeaderEpoch) -> RecordBatch {
        let count = offsets.upperBound - offsets.lowerBound
        precondition((1...longestGap).contains(count), "a gap of \(count) offsets")
        var writer = ByteWriter(capacity: headerBytes)
        writer.write(offsets.lowerBound.rawValue)
        writer.write(Int32(headerBytes - lengthPrefixBytes))
        writer.write(leaderEpoch.rawValue)
        writer.write(Int8(2))  // magic
        writer.write(UInt32(0))  // CRC
        writer.write(Int16(0))  // attributes
        writer.write(Int32(count - 1))
        writer.write(noTimestamp)
        writer.write(noTimestamp)
        writer.write(Int64(-1))  // producer id
        writer.write(Int16(-1))  // producer epoch
        writer.write(Int32(-1))  // base sequence
        writer.write(Int32(0))  // record count
        let batch = RecordBatch(committed: writer.finishContiguous())
        batch.updateChecksum()
        return batch
    }
}
