import NodeCore
import Platform
import RaftRuntime
import WriteAheadLog

/// Decides, for one loop, when a partition has enough waiting bytes for a direct write with its own
/// sync.
///
/// The threshold is the number of bytes whose second write takes as long as one appending sync,
/// which costs about twice the WAL's overwriting sync. While few partitions write directly, a
/// single large batch also qualifies, unless the disk has spare bandwidth: the WAL acknowledges
/// after one sync, not two.
struct DirectWritePolicy {
    /// The period in which the partitions that write directly are counted.
    private static let window = Nanoseconds.seconds(1)

    /// The disk counts as busy once writing the entries offered in one period would take an eighth
    /// of the period.
    private static let loadPeriod = Nanoseconds.milliseconds(100)
    /// How long the disk then counts as busy; the first direct write also carries the batches that
    /// went to the WAL.
    private static let busyTime = Nanoseconds.seconds(5)

    let limits: DirectWriteLimits
    private let loops: Int
    private var load = (period: Int64(0), bytes: 0)
    private var busyUntil = MonotonicTime.min
    private var currentWindow: Int64 = 0
    private var currentWriters = 0
    private var previousWriters = 0

    init(_ limits: DirectWriteLimits, loops: Int = 1) {
        self.limits = limits
        self.loops = loops
    }

    /// Counts an offer towards the load; a loop has an equal share of the disk.
    mutating func count(_ offer: EntryOffer, costs: DiskCosts, now: MonotonicTime) {
        let period = now.rawValue / Self.loadPeriod.rawValue
        load = (period, offer.bytes + (period == load.period ? load.bytes : 0))
        let share =
            costs.bytesPerSecond / Int(Nanoseconds.seconds(1).divided(by: Self.loadPeriod)) / loops
        if load.bytes >= share / 8 || offer.bytes >= threshold(for: costs) {
            busyUntil = now + Self.busyTime
        }
    }

    func takes(_ offer: EntryOffer, costs: DiskCosts, now: MonotonicTime) -> Bool {
        offer.bytes >= threshold(for: costs)
            || (offer.largestEntryBytes >= limits.largeEntryBytes
                && (now < busyUntil || !limits.prefersWALWhileIdle)
                && recentWriters(now: now) <= limits.fewPartitions)
    }

    func threshold(for costs: DiskCosts) -> Int {
        let microseconds = Int(min(costs.syncNanoseconds, .seconds(10)) / 1_000)
        let bytesPerMillisecond = min(costs.bytesPerSecond, 1 << 40) / 1_000
        let breakEven = 2 * microseconds * bytesPerMillisecond / 1_000
        return min(max(breakEven, limits.threshold.lowerBound), limits.threshold.upperBound)
    }

    /// Counts a partition that begins a direct write; `previous` is when its last one began.
    mutating func countWrite(now: MonotonicTime, previous: MonotonicTime?) {
        let window = now.rawValue / Self.window.rawValue
        if window != currentWindow {
            previousWriters = window == currentWindow + 1 ? currentWriters : 0
            (currentWindow, currentWriters) = (window, 0)
        }
        if previous.map({ $0.rawValue / Self.window.rawValue }) != window { currentWriters += 1 }
    }

    private func recentWriters(now: MonotonicTime) -> Int {
        switch now.rawValue / Self.window.rawValue - currentWindow {
        case 0: max(currentWriters, previousWriters)
        case 1: currentWriters
        default: 0
        }
    }
}

extension DirectWriteLimits {
    /// False if no measurement could make the entries worth a direct write.
    func mayTake(_ offer: EntryOffer) -> Bool {
        offer.bytes >= threshold.lowerBound || offer.largestEntryBytes >= largeEntryBytes
    }
}
