import KafkaProtocol
import Partitions

/// Caches the log's content at the start offsets of a partition's share groups, so that each is
/// read only once.
final class BacklogHeads {
    struct Head {
        /// False for a marker, a gap, and an aborted record that the group leaves out.
        let isJob: Bool
        /// The timestamp of the first batch with jobs, if that is near.
        let timestamp: Int64?
    }

    private struct Key: Hashable {
        let offset: Offset
        let readsCommitted: Bool
    }

    private let partition: Partition
    private let context: ShareContext
    private var known: [Key: Head] = [:]

    init(of partition: Partition, _ context: ShareContext) {
        self.partition = partition
        self.context = context
    }

    /// `nil` if the log cannot be read there now.
    func head(at offset: Offset, readsCommitted: Bool) async -> Head? {
        let key = Key(offset: offset, readsCommitted: readsCommitted)
        if let head = known[key] { return head }
        let excerpt = try? await context.read(
            partition,
            from: offset,
            maxBytes: 16 << 10,
            committed: readsCommitted,
            awaitsDownload: false
        )
        guard let excerpt else { return nil }
        let first = excerpt.batches.first { $0.batch.recordCount > 0 }
        known[key] = Head(
            isJob: first?.offsets.contains(offset) == true,
            timestamp: first.flatMap { $0.batch.maxTimestamp < 0 ? nil : $0.batch.maxTimestamp }
        )
        return known[key]
    }

    func keep(only offsets: Set<Offset>) {
        known = known.filter { offsets.contains($0.key.offset) }
    }
}
