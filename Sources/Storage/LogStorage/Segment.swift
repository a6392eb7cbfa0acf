import KafkaProtocol
import Platform

/// A part of a partition's log on disk, in Kafka's format.
///
/// The log file holds record batches one after the other, each beginning at the offset where the
/// last ended. ``SegmentIndexBuilder`` describes the two index files.
package struct Segment: Sendable, Equatable {
    /// The offset after the last batch.
    package var nextOffset: Offset
    /// The bytes of batches in the log file; any further bytes are padding, unfinished or old.
    package var size = 0
    package var maxTimestamp = RecordBatch.noTimestamp
    /// The last offset of the batch with the largest timestamp.
    package var maxTimestampOffset = Offset(-1)
    /// The newest entries may be in memory only (``UnwrittenIndexes``).
    package var indexEntries = 0
    package var timeIndexEntries = 0
    package var created: ClusterTime
    package var files: SegmentFiles

    /// An empty segment.
    package init(files: SegmentFiles, created: ClusterTime) {
        nextOffset = files.baseOffset
        self.created = created
        self.files = files
    }

    package var baseOffset: Offset { files.baseOffset }
    /// 0 for a segment written by flushes or a snapshot; each rewrite has a higher one.
    package var generation: UInt32 { files.generation }
    package var offsets: Range<Offset> { baseOffset..<nextOffset }

    package static func == (left: Segment, right: Segment) -> Bool {
        left.offsets == right.offsets && left.generation == right.generation
            && left.size == right.size && left.maxTimestamp == right.maxTimestamp
            && left.indexEntries == right.indexEntries
            && left.timeIndexEntries == right.timeIndexEntries
    }
}
