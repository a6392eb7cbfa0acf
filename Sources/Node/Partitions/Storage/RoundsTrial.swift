import Platform

/// Compares rounds with the WAL, so that a node does not stay with the slower of the two.
///
/// The WAL writes each byte twice, but in large pieces and over old blocks, which some disks take
/// several times as fast. What it sustains shows only once its flushes have begun. So rounds that are
/// well below the WAL's last rate give way, and return as soon as the WAL falls below theirs. That rate
/// says nothing once the disk has become faster, so rounds with a short queue give way too.
struct RoundsTrial {
    private enum Stage {
        /// Rounds are off, and nothing is known about them.
        case untried
        /// Rounds give way if they carry less than `leastRate` from that time on.
        case rounds(leastRate: Int, judgedFrom: MonotonicTime)
        /// The WAL goes on until that time, unless it falls behind the rounds' rate.
        case wal(roundsRate: Int, aheadAt: MonotonicTime, until: MonotonicTime)
    }

    /// Rounds reach their rate only after they have written the batches that went through the WAL.
    private static let shortestInterval = Nanoseconds.seconds(4)
    private static let longestInterval = Nanoseconds.seconds(256)
    /// A dip of the WAL's rate that is shorter does not count.
    private static let dipTime = Nanoseconds.seconds(1)

    private var stage = Stage.untried
    /// How long the winner goes on before the other is tried, since a change costs some writing.
    private var interval = RoundsTrial.shortestInterval

    /// Whether rounds begin behind a saturated WAL with that rate.
    mutating func beginsRounds(walRate: Int, now: MonotonicTime) -> Bool {
        guard case .wal(let roundsRate, let aheadAt, let until) = stage else {
            // The WAL may have had no flushes yet, and would then lose at least a quarter.
            stage = .rounds(leastRate: walRate / 4 * 3, judgedFrom: now + Self.shortestInterval)
            return true
        }
        let hasWALWon = now >= until
        if !hasWALWon, walRate >= roundsRate || now - aheadAt < Self.dipTime {
            if walRate >= roundsRate {
                stage = .wal(roundsRate: roundsRate, aheadAt: now, until: until)
            }
            return false
        }
        let stay = hasWALWon ? Self.shortestInterval : interval
        stage = .rounds(leastRate: walRate, judgedFrom: now + stay)
        return true
    }

    /// Whether rounds with that recent rate give way to the WAL.
    mutating func endsRounds(rate: Int, isQueueShort: Bool, now: MonotonicTime) -> Bool {
        guard case .rounds(let leastRate, let judgedFrom) = stage, now >= judgedFrom,
            rate < leastRate || isQueueShort
        else { return false }
        interval = min(4 * interval, Self.longestInterval)
        stage = .wal(roundsRate: rate, aheadAt: now, until: now + interval)
        return true
    }

    /// The load has changed, so earlier results say nothing.
    mutating func forget() { self = RoundsTrial() }
}
