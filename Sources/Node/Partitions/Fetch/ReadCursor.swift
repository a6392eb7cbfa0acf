import KafkaProtocol
import LogStorage
import Platform

/// The position of a read in its search for the first record at or after a consumer's offset.
///
/// Some clients cannot advance past a response that has only a gap batch, so a read continues over
/// gaps: from the bucket to the segments, from one segment to the next, and to memory (decision
/// 31).
struct ReadCursor {
    /// Enough for 2,048 segments or half a million gap batches; compaction merges both long before.
    private static let maxCost = 32 << 20
    /// The cost of opening a segment, in bytes.
    private static let segmentCost = 16 << 10

    /// No record lies between the consumer's offset and this one.
    private(set) var offset: Offset
    private var cost = 0

    init(at offset: Offset) { self.offset = offset }

    /// Advances past `found` if it is a gap and more may follow before `end`.
    ///
    /// - Returns: False if the search ends with `found`.
    mutating func skip(_ found: ReadBatches, in segment: Segment? = nil, before end: Offset) -> Bool
    {
        guard found.isGap, found.end < end else { return false }
        if let segment {
            cost += Self.segmentCost + (offset <= segment.baseOffset ? segment.size : 0)
        }
        offset = found.end
        return cost <= Self.maxCost
    }
}
