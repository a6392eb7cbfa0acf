import KafkaClient
import KafkaProtocol

/// Finds where the last offsets of a partition begin, without counting a long gap that they reach.
///
/// A repair, or a loss of cached writes, skips so many offsets that the last ones hold no record.
struct LastOffsets {
    /// Shorter gaps count, as they do for Kafka's tools.
    private static let longGap: Int64 = 100_000
    /// Each gap costs a binary search.
    private static let maxGaps = 16

    let partition: TopicPartition
    let cluster: ClusterClient

    func start(
        ofLast count: Int64,
        from first: Int64,
        to end: Int64
    ) async throws(ClientError) -> Int64 {
        var (start, end) = (max(first, end - count), end)
        for _ in 0..<Self.maxGaps {
            guard start > first, end - first > Self.longGap else { break }
            let next = try await firstRecord(from: start, to: end) ?? end
            let gapStart = min(start, max(first, next - Self.longGap))
            guard next > start, try await firstRecord(from: gapStart, to: start) == nil else {
                break
            }
            end = try await endOfRecords(from: first, to: gapStart)
            start = max(first, end - (next - start))
        }
        return start
    }

    private func endOfRecords(from first: Int64, to end: Int64) async throws(ClientError) -> Int64 {
        var (low, high) = (first, end)
        while low < high {
            let middle = low + (high - low) / 2
            if let found = try await firstRecord(from: middle, to: high) {
                low = found + 1
            } else {
                high = middle
            }
        }
        return low
    }

    private func firstRecord(from start: Int64, to end: Int64) async throws(ClientError) -> Int64? {
        var found: Int64?
        let reader = TopicReader(
            ranges: [partition: start..<end],
            readCommitted: false,
            in: cluster
        )
        try await reader.read { event in
            if case .records(let records, _) = event { found = records.first?.offset.rawValue }
            return found == nil
        }
        return found
    }
}
