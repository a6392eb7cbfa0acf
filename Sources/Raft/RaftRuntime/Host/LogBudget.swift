/// Decides when to compact a group on a program's storage; the WAL decides for other groups.
///
/// It counts applied entries, so the replay after a restart restores the count.
struct LogBudget {
    private let limit: Int
    /// The size of the applied entries that no image covers yet.
    private(set) var bytes = 0
    private var nextCompaction: Int

    init(limit: Int) {
        self.limit = limit
        nextCompaction = limit / 2
    }

    /// Whether proposals must wait for a compaction.
    var isExhausted: Bool { bytes >= limit }

    mutating func applied(_ count: Int) { bytes += count }

    /// Returns whether to compact now; a retry is due after another eighth of the limit.
    mutating func takeDueCompaction() -> Bool {
        guard bytes >= nextCompaction else { return false }
        nextCompaction = bytes + limit / 8
        return true
    }

    /// Records that an image covers the first `count` bytes.
    mutating func compacted(_ count: Int) {
        bytes = max(0, bytes - count)
        nextCompaction = limit / 2
    }
}
