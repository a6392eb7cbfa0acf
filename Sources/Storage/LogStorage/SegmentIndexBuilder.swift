import Bytes
import KafkaProtocol
import Platform

/// Derives a segment's description and index entries from its batches, in Kafka's formats.
///
/// `.index` holds pairs of (offset - base offset u32, position u32): the last offset of a batch and
/// where it begins. `.timeindex` holds pairs of (timestamp i64, offset - base offset u32): the
/// largest timestamp so far and the last offset of its batch. Integers are big-endian.
package struct SegmentIndexBuilder: Sendable {
    /// The entries added so far.
    package private(set) var index: [UInt8] = []
    package private(set) var timeIndex: [UInt8] = []
    /// Bytes of batches since the last entry.
    private(set) var bytesSinceEntry: Int
    private let intervalBytes: Int

    /// By default the first batch gets an entry, as that of a new segment does.
    package init(intervalBytes: Int, bytesSinceEntry: Int? = nil) {
        self.intervalBytes = intervalBytes
        self.bytesSinceEntry = bytesSinceEntry ?? intervalBytes
    }

    /// Whether the batch's last offset fits into an index entry's 31 bits.
    package static func reaches(_ batch: RecordBatch, from segment: Segment) -> Bool {
        batch.lastOffset - segment.baseOffset <= Int64(Int32.max)
    }

    /// Accounts for a batch at the end of the segment.
    package mutating func add(_ batch: RecordBatch, to segment: inout Segment) {
        add(batch, to: &segment, isIndexed: bytesSinceEntry >= intervalBytes)
    }

    mutating func add(_ batch: RecordBatch, to segment: inout Segment, isIndexed: Bool) {
        let relative = UInt32(clamping: batch.lastOffset - segment.baseOffset)
        if isIndexed {
            Self.append(relative, to: &index)
            Self.append(UInt32(clamping: segment.size), to: &index)
            segment.indexEntries += 1
            bytesSinceEntry = 0
        }
        if batch.maxTimestamp > segment.maxTimestamp {
            segment.maxTimestamp = batch.maxTimestamp
            segment.maxTimestampOffset = batch.lastOffset
            if isIndexed {
                Self.append(batch.maxTimestamp, to: &timeIndex)
                Self.append(relative, to: &timeIndex)
                segment.timeIndexEntries += 1
            }
        }
        bytesSinceEntry += batch.bytes.count
        segment.size += batch.bytes.count
        segment.nextOffset = batch.nextOffset
    }

    private static func append(_ number: some FixedWidthInteger, to entries: inout [UInt8]) {
        withUnsafeBytes(of: number.bigEndian) { entries.append(contentsOf: $0) }
    }
}
