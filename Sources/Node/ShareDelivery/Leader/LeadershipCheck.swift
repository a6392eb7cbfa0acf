import Platform

/// When a majority last confirmed that this replica leads.
///
/// A deposed leader would deliver records whose acceptance its successor has confirmed. So a fetch
/// acquires only after a round that began after the fetch arrived: a commit, or Raft's read index.
struct LeadershipCheck {
    /// Bounds how stale a confirmation can be after a long wait for records, or a pause of the
    /// process.
    private static let validity = Nanoseconds.milliseconds(100)

    private var began = MonotonicTime.min
    private var validUntil = MonotonicTime.min

    mutating func confirmed(byRoundFrom start: MonotonicTime, now: MonotonicTime) {
        began = max(began, start)
        validUntil = now + Self.validity
    }

    func covers(fetchFrom arrival: MonotonicTime, now: MonotonicTime) -> Bool {
        began >= arrival && now <= validUntil
    }
}
