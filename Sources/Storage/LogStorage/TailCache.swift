/// The memory in which the partitions of one event loop keep their newest batches.
///
/// An unflushed batch always stays. Flushed batches are evicted, oldest first, only when the budget
/// is exceeded, so that a slightly lagging consumer is still served from memory.
package final class TailCache: @unchecked Sendable {
    // Unchecked: a worker only passes it to the log that it opens; one loop has all its logs.
    package let budget: Int
    package private(set) var bytes = 0
    package private(set) var unflushedBytes = 0
    private var reservedBytes = 0
    private var evictable: [(log: ObjectIdentifier, evict: () -> Int)] = []
    private var firstEvictable = 0

    /// The number of flushes whose batches may still be cached.
    var evictableCount: Int { evictable.count - firstEvictable }

    package init(budget: Int) {
        precondition(budget > 0, "a cache of \(budget) bytes")
        self.budget = budget
    }

    /// Whether too many bytes are unflushed, so that the owner should flush and accept less.
    package var isOverBudget: Bool { isOverBudget(without: 0) }

    /// Whether too many bytes would still be unflushed after `flushing` bytes are flushed.
    package func isOverBudget(without flushing: Int) -> Bool {
        unflushedBytes - flushing > budget / 2
    }

    /// Leaves this much of the budget to another use, in the place of any earlier reservation.
    ///
    /// It is at most half of the budget, because unflushed batches may need the other half.
    package func reserve(_ count: Int) {
        reservedBytes = min(count, budget / 2)
        evictIfNeeded()
    }

    func added(_ count: Int) {
        bytes += count
        unflushedBytes += count
        evictIfNeeded()
    }

    /// Records that batches of a log were flushed; `evict` drops them and returns their size.
    ///
    /// They are evicted at once unless they are `wanted`.
    func flushed(
        _ count: Int,
        of log: ObjectIdentifier,
        wanted: Bool = true,
        evict: @escaping () -> Int
    ) {
        unflushedBytes -= count
        checkCounts()
        guard wanted else { return evicted(evict()) }
        evictable.append((log, evict))
        evictIfNeeded()
    }

    /// Records that a log has dropped flushed batches before the cache evicted them.
    func evicted(_ count: Int) {
        bytes -= count
        checkCounts()
    }

    /// Records that a log is gone, with the bytes that it had cached.
    func removed(_ log: ObjectIdentifier, bytes gone: Int, unflushed: Int) {
        bytes -= gone
        unflushedBytes -= unflushed
        checkCounts()
        evictable.removeFirst(firstEvictable)
        firstEvictable = 0
        evictable.removeAll { $0.log == log }
    }

    private func checkCounts() {
        precondition(
            unflushedBytes >= 0 && unflushedBytes <= bytes,
            "\(unflushedBytes) of \(bytes) cached bytes are unflushed"
        )
    }

    private func evictIfNeeded() {
        // Also limit the entry count: if rewrites evict the batches, the budget is never reached
        // and no entry is removed.
        let mostEntries = budget / BatchWindow.overhead
        let mostBytes = budget - reservedBytes
        while firstEvictable < evictable.count, bytes > mostBytes || evictableCount > mostEntries {
            bytes -= evictable[firstEvictable].evict()
            firstEvictable += 1
        }
        if firstEvictable > 256 && firstEvictable > evictable.count / 2 {
            evictable.removeFirst(firstEvictable)
            firstEvictable = 0
        }
    }
}
