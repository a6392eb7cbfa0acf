/// The memory that the partitions of one event loop keep their newest batches in.
///
/// A batch that is not yet in a segment stays; those that are leave oldest first when the budget
/// is exceeded, so that a consumer a little behind is still served from memory.
package final class TailCache: @unchecked Sendable {
    // Unchecked: confined to the loop whose partitions use it.
    package let budget: Int
    package private(set) var bytes = 0
    package private(set) var unflushedBytes = 0
    private var evictable: [(log: ObjectIdentifier, evict: () -> Int)] = []
    private var firstEvictable = 0

    /// Flushes whose batches may still be here.
    var evictableCount: Int { evictable.count - firstEvictable }

    package init(budget: Int) {
        precondition(budget > 0, "a cache of \(budget) bytes")
        self.budget = budget
    }

    /// Whether more is unflushed than should be: flush, and take in less.
    package var isOverBudget: Bool { isOverBudget(without: 0) }

    /// The same once so many bytes are flushed.
    package func isOverBudget(without flushing: Int) -> Bool {
        unflushedBytes - flushing > budget / 2
    }

    func added(_ count: Int) {
        bytes += count
        unflushedBytes += count
        evictIfNeeded()
    }

    /// Batches of a log have reached their segment; `evict` drops them and returns their size.
    ///
    /// Unless they are `wanted`, that is at once.
    func flushed(
        _ count: Int,
        of log: ObjectIdentifier,
        wanted: Bool = true,
        evict: @escaping () -> Int
    ) {
        unflushedBytes -= count
        guard wanted else { return evicted(evict()) }
        evictable.append((log, evict))
        evictIfNeeded()
    }

    /// A log has dropped batches that are in segments, ahead of their turn.
    func evicted(_ count: Int) { bytes -= count }

    /// A log is gone, with so much of it here.
    func removed(_ log: ObjectIdentifier, bytes gone: Int, unflushed: Int) {
        bytes -= gone
        unflushedBytes -= unflushed
        evictable.removeFirst(firstEvictable)
        firstEvictable = 0
        evictable.removeAll { $0.log == log }
    }

    private func evictIfNeeded() {
        // Where rewrites evict the batches, the budget is never reached and would end no entry.
        let mostEntries = budget / BatchWindow.overhead
        while firstEvictable < evictable.count, bytes > budget || evictableCount > mostEntries {
            bytes -= evictable[firstEvictable].evict()
            firstEvictable += 1
        }
        if firstEvictable > 256 && firstEvictable > evictable.count / 2 {
            evictable.removeFirst(firstEvictable)
            firstEvictable = 0
        }
    }
}
