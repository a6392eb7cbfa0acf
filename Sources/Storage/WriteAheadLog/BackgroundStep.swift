package import Platform

/// Reports how much longer a log's commits have taken than they would on an idle disk.
package protocol CommitDelaySource: Sendable {
    /// The sum over all commits so far, in nanoseconds.
    var commitDelay: Int64 { get }
}

/// Measures how long a step of background I/O delays the log's commits; its owner then pauses in
/// proportion.
///
/// So background work has the whole disk while nothing is committed, or while the disk serves both
/// at once.
package struct BackgroundStep: Sendable {
    private let log: any CommitDelaySource
    private let clock: any Clock
    private let delayBefore: Int64
    package let began: MonotonicTime

    /// The step begins now.
    package init(beside log: any CommitDelaySource, clock: any Clock) {
        self.log = log
        self.clock = clock
        delayBefore = log.commitDelay
        began = clock.monotonic
    }

    package var duration: Nanoseconds { clock.monotonic - began }

    /// The delay of the commits since the step began; it cannot have caused more than its duration.
    package var commitDelay: Nanoseconds {
        min(Nanoseconds(log.commitDelay - delayBefore), duration)
    }
}
