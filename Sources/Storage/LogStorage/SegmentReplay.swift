import Bytes
import KafkaProtocol

/// Reads all segments of a partition, batch by batch, to load an internal topic.
package struct SegmentReplay: Sendable {
    let segments: [Segment]
    let epochs: LeaderEpochs
    let logStart: Offset

    package var isEmpty: Bool { segments.isEmpty }

    /// Calls `body` with each batch that has records.
    ///
    /// - Throws: ``SegmentDamage`` or `FileError`.
    package func forEachBatch(_ body: (RecordBatch) throws -> Void) throws {
        for segment in segments where segment.nextOffset > logStart {
            var reader = try SegmentReader(segment, from: logStart, epochs: epochs)
            while let batch = try reader.next() {
                // Copy, or each batch that is kept would retain the reader's whole chunk.
                if !batch.isGap { try body(RecordBatch(committed: batch.bytes.copied())) }
            }
        }
    }
}
