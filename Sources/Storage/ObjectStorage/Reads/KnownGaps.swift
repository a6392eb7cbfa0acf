import KafkaProtocol
import LogStorage

/// Offsets at which fetches have found only gap batches in the bucket.
///
/// A fetch restarts at its offset after each download. Without this table it would need all blocks
/// up to the next record in the cache at once. An extent's content never changes, so no entry goes
/// stale.
struct KnownGaps {
    private static let limit = 4_096

    private var gaps: [RemoteExtent.Content: Range<Offset>] = [:]

    /// The end of the known gap that holds `offset`.
    func end(ofGapAt offset: Offset, in content: RemoteExtent.Content) -> Offset? {
        gaps[content].flatMap { $0.contains(offset) ? $0.upperBound : nil }
    }

    /// Extends the content's gap if `offsets` follow it, and else replaces it.
    mutating func insert(_ offsets: Range<Offset>, in content: RemoteExtent.Content) {
        if gaps.count >= Self.limit { gaps = [:] }
        let earlier = gaps[content].flatMap { $0.upperBound == offsets.lowerBound ? $0 : nil }
        gaps[content] = (earlier ?? offsets).lowerBound..<offsets.upperBound
    }
}
