import NodeCore
import Platform
import RaftRuntime
import Synchronization
import WriteAheadLog

/// Slows produces down as the WAL nears its limit, and holds them while it is at the limit.
///
/// It also holds them while data kept for undo is deleted from a nearly full disk.
///
/// A produce passes the gate before it starts, and its connection reads nothing meanwhile, so a
/// connection's requests stay in order. The gate decides once: an admitted produce is not refused
/// later for the WAL's limit.
package final class ProduceGate: ProduceAdmitting {
    /// Bounds of a wait at the limit; between them the request's own timeout applies.
    static let waitLimits = ProduceWait.diskTimeout...Nanoseconds.seconds(120)
    /// A standalone node cannot send clients elsewhere, so on a slow disk it is best to wait long.
    package static let standaloneStallTimeout = Nanoseconds.seconds(30)
    /// How soon a waiting produce notices any change other than a released WAL file.
    private static let checkInterval = Nanoseconds.milliseconds(250)
    private static let holdInterval = Nanoseconds.milliseconds(10)

    private let wal: GroupCommitWAL
    private let reclaimer: WALReclaimer
    private let flushes: FlushMeter
    private let budget: MemoryBudget
    private let stallTimeout: Nanoseconds
    private let pacer = Mutex(ProducePacer())
    /// The end of the hold for free space, on the monotonic clock; 0 while produces are not held.
    private let heldUntil = Atomic<Int64>(0)
    private let waits: LatencyHistogram

    /// Produces stop waiting once reclaiming has made no progress for `stallTimeout` nanoseconds.
    package init(
        wal: GroupCommitWAL,
        reclaimer: WALReclaimer,
        flushes: FlushMeter,
        budget: MemoryBudget,
        stallTimeout: Nanoseconds,
        metrics: MetricsRegistry
    ) {
        self.wal = wal
        self.reclaimer = reclaimer
        self.flushes = flushes
        self.budget = budget
        self.stallTimeout = stallTimeout
        waits = metrics.histogram(
            "chronik_wal_produce_wait_seconds",
            "Time a produce was paced or waited for space, while the WAL was over two thirds full."
        )
    }

    package var isOpen: Bool {
        let admission = admission
        return admission != .pace && admission != .wait && heldUntil.load(ordering: .relaxed) == 0
    }

    /// Holds produces for free space, at most until `deadline`; `nil` ends
    /// the hold.
    package func hold(until deadline: MonotonicTime?) {
        heldUntil.store(deadline?.rawValue ?? 0, ordering: .relaxed)
    }

    private var admission: WriteAdmission { wal.pressure.admission(of: .produce) }

    package func admit(
        bytes: Int,
        timeoutMs: @Sendable () -> Int32,
        since arrival: MonotonicTime,
        from client: (any RequestOrigin)?,
        on loop: EventLoop
    ) async -> Bool {
        defer { waits.record(loop.clock.monotonic - arrival) }
        while loop.clock.monotonic < MonotonicTime(heldUntil.load(ordering: .relaxed)) {
            await loop.sleep(for: Self.holdInterval)
        }
        if admission == .pace { await pace(bytes, on: loop) }
        guard admission == .wait else { return true }
        let (limits, timeout) = (Self.waitLimits, Nanoseconds.milliseconds(Int64(timeoutMs())))
        let deadline = arrival + min(max(timeout, limits.lowerBound), limits.upperBound)
        while true {
            // In this order, or a release between the two reads would be missed.
            let status = reclaimer.status
            guard admission == .wait else { return true }
            let left = deadline - loop.clock.monotonic
            let isHopeless = Nanoseconds(status.stalledFor) >= stallTimeout || budget.isStuck
            guard left > 0, !isHopeless, client?.hasEnded != true else { return false }
            let interval = min(left, Self.checkInterval)
            await reclaimer.waitForRelease(after: status, atMost: interval.rawValue, on: loop)
        }
    }

    private func pace(_ bytes: Int, on loop: EventLoop) async {
        let (status, now) = (reclaimer.status, loop.clock.monotonic)
        let cost = ProducePacer.cost(
            ofBytes: bytes,
            in: (wal.totalBytes, wal.liveBytes, wal.fileBytes),
            expectedWait: Nanoseconds(status.expectedWait),
            flushedPerSecond: flushes.bytesPerSecond(at: now)
        )
        let delay = pacer.withLock { $0.reserve(cost, oldestFile: status.oldestFile, at: now) }
        if delay > 0 {
            await reclaimer.waitForRelease(after: status, atMost: delay.rawValue, on: loop)
        }
    }
}

/// Paces the produces of all connections, so that the WAL's free space lasts until the next release.
struct ProducePacer {
    static let maxDelay = Nanoseconds.seconds(1)
    /// Shorter delays are not worth a timer; they add up until they are.
    static let minDelay = Nanoseconds.milliseconds(2)

    private var nextStart = MonotonicTime.min
    private var oldestFile: UInt64 = 0

    /// The nanoseconds that a produce takes at the higher of two rates, which both fall with the
    /// free space.
    ///
    /// One follows the flushes, which run evenly although files are released in bursts. The other
    /// keeps producers going while flushes write little: it fills half of the free space by the
    /// next release.
    static func cost(
        ofBytes bytes: Int,
        in wal: (totalBytes: Int, liveBytes: Int, fileBytes: Int),
        expectedWait: Nanoseconds,
        flushedPerSecond: Double
    ) -> Nanoseconds {
        let free = wal.totalBytes - wal.liveBytes
        // With this floor a WAL that cannot be reclaimed reaches its limit, where stuck entries are
        // moved and health reports it.
        let share = Double(bytes) / Double(max(free, wal.totalBytes / 16) / 2)
        let untilRelease = min(share, 1) * Double(expectedWait.rawValue)
        // The WAL reaches its limit as it begins the last file but one.
        let perFlushedByte = Double(free - 2 * wal.fileBytes) / Double(wal.totalBytes / 6)
        let rate = flushedPerSecond * perFlushedByte
        let wait = rate > 0 ? min(untilRelease, Double(bytes) * 1e9 / rate) : untilRelease
        return Nanoseconds(Int64(wait))
    }

    /// Reserves the next `cost` nanoseconds, and returns the delay until they begin.
    mutating func reserve(
        _ cost: Nanoseconds,
        oldestFile: UInt64,
        at now: MonotonicTime
    ) -> Nanoseconds {
        // The release of a WAL file has woken every produce that held a reservation.
        if oldestFile > self.oldestFile { (self.oldestFile, nextStart) = (oldestFile, now) }
        let delay = min(max(nextStart, now) - now, Self.maxDelay)
        nextStart = now + delay + cost
        return delay < Self.minDelay ? 0 : delay
    }
}
