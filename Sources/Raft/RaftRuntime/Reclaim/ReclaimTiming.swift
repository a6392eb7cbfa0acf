import Platform

/// Estimates how long the next WAL file takes to become free, and notices when reclaiming stalls.
struct ReclaimTiming {
    /// A longer estimate would slow producers long before the WAL is near its limit.
    static let maxExpectedWait = Int64.seconds(5)

    /// The start of the wait for the next release; `nil` while no file is being reclaimed.
    private var waitingSince: Int64?
    private var lastProgress: Int64 = 0
    /// The longest of the recent waits; it fades by a quarter per release.
    private var recentWait: Int64 = 0

    mutating func requested(at now: Int64) {
        if waitingSince == nil { waitingSince = now }
        lastProgress = now
    }

    /// Records that a group no longer needs a file that is being reclaimed.
    mutating func advanced(at now: Int64) { lastProgress = now }

    mutating func released(at now: Int64, wantsMore: Bool) {
        let waited = min(now - (waitingSince ?? now), Self.maxExpectedWait)
        recentWait = max(waited, recentWait - recentWait / 4)
        waitingSince = wantsMore ? now : nil
        lastProgress = now
    }

    /// The expected wait: the time waited so far, and at least as long as recent waits.
    func expectedWait(at now: Int64) -> Int64 {
        guard let waitingSince else { return 0 }
        return min(max(now - waitingSince, recentWait), Self.maxExpectedWait)
    }

    func stall(at now: Int64) -> Int64 { waitingSince == nil ? 0 : now - lastProgress }
}
