import Bytes
import KafkaProtocol

/// The batches that one read for a consumer found in memory, in one segment or in the bucket.
///
/// Gap batches are left out, unless the read found nothing else (decision 31).
package struct ReadBatches: Sendable {
    /// Whole batches; none if the first with records does not fit.
    package let records: ByteRope
    /// The offset after the batches, or the read's start if there are none.
    package let end: Offset
    /// Whether no offset before ``end`` has a record; then ``records`` is one gap batch.
    package let isGap: Bool
    /// The size of the last batch if some of its offsets have no record, and otherwise 0.
    package let thinnedTailBytes: Int

    package init(_ records: ByteRope, end: Offset, isGap: Bool = false, thinnedTailBytes: Int = 0) {
        self.records = records
        self.end = end
        self.isGap = isGap
        self.thinnedTailBytes = isGap ? records.count : thinnedTailBytes
    }
}
