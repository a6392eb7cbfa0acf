import Platform
import WriteAheadLog

/// How far a round of flushes yields to the WAL's commits; less as memory and WAL space run out.
///
/// | pace | from | rounds | writes | between rounds |
/// |---|---|---|---|---|
/// | slow | | small | in pieces | a pause, if the round has delayed commits |
/// | steady | half of the WAL, or three quarters of the cache | small | in pieces | |
/// | full | the pacing of produces, all of the cache, or anything that waits | large | whole | |
enum FlushPace {
    case slow, steady, full

    private static let longestPause = Nanoseconds.milliseconds(250)

    /// The shares are those of the WAL's limit that is in use, and of the cache that is unflushed.
    ///
    /// On a saturated disk each piece waits behind the WAL's queue, so steady flushes would fall
    /// behind.
    init(
        pressure: WritePressure,
        walShare: Double,
        cacheShare: Double,
        isSaturated: @autoclosure () -> Bool
    ) {
        if pressure != .normal || cacheShare >= 1 {
            self = .full
        } else if walShare > 0.5 || cacheShare > 0.75 {
            self = isSaturated() ? .full : .steady
        } else {
            self = .slow
        }
    }

    /// A round takes no more partitions once it reaches either limit.
    ///
    /// It frees memory and WAL space only at its end, and a commit may wait for all that its shared
    /// syncs write.
    var roundBytes: Int { self == .full ? 16 << 20 : 4 << 20 }
    var roundPartitions: Int { self == .full ? 512 : 32 }

    /// The rounds at the worker: with two, it never idles.
    ///
    /// More would delay other users of the worker, and a waiting partition's flush includes the
    /// batches that arrive meanwhile.
    var mostRounds: Int { self == .slow ? 1 : 2 }

    func pause(afterDelayingCommitsBy delay: Nanoseconds) -> Nanoseconds {
        self == .slow ? min(DiskBudget.yieldFactor * delay, Self.longestPause) : 0
    }
}
