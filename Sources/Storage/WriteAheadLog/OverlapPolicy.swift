/// Decides when a commit may overlap others, on a disk with a high latency.
///
/// Starts are spread evenly over the latency, so that a burst does not take all slots at once. A
/// disk at its limit of operations or bytes only queues overlapping commits. If they keep taking
/// longer than waiting for the previous commit would, the log returns to one commit at a time.
struct OverlapPolicy {
    /// The maximum number of commits in flight.
    static let depth = 3
    /// Overlapping pauses when the slow commits outnumber the others by this many.
    static let slowLimit = 16
    /// The length of that pause, in commits.
    static let pauseCommits = 1_024

    /// The average time of the commits that started alone.
    private var alone: Int64?
    private var slowExcess = 0
    private var pauseLeft = 0
    private var lastStart: Int64 = 0

    var isPaused: Bool { pauseLeft > 0 }

    /// How long the next commit has to wait; 0 or less if it may start.
    func delay(latency: Int64, now: Int64) -> Int64 {
        lastStart + latency / Int64(Self.depth) - now
    }

    mutating func started(now: Int64) { lastStart = now }

    mutating func record(_ timing: CommitTiming) {
        let (time, typical) = (timing.nanoseconds, alone ?? timing.nanoseconds)
        guard timing.isOverlapped else {
            // One stall must not make every overlapping commit look fast.
            alone = typical + (min(time, 2 * typical + 1_000) - typical) / 8
            pauseLeft = max(0, pauseLeft - 1)
            return
        }
        slowExcess = max(0, slowExcess + (time > typical + typical / 2 ? 1 : -1))
        if slowExcess >= Self.slowLimit { (slowExcess, pauseLeft) = (0, Self.pauseCommits) }
    }
}

/// How long a commit took, write and fdatasync together.
struct CommitTiming {
    let nanoseconds: Int64
    /// Whether the commit started while an earlier one was in flight.
    let isOverlapped: Bool
}
