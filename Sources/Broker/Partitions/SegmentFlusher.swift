import KafkaProtocol
import LogStorage
import Platform
import Raft
import RaftRuntime
import WriteAheadLog

/// Moves committed batches of one loop's partitions from memory into segments.
///
/// A partition is flushed when it holds enough to make a large write, when memory is short, or when
/// the WAL wants its files back. Once flushed and synced, its part of the WAL is dropped.
///
/// A flush that fails is tried again, later each time; the WAL has the batches until one succeeds.
/// When the disk is full, one partition tries for all.
final class SegmentFlusher {
    /// Unflushed bytes of a partition at which it is flushed.
    static let flushBytes = 8 << 20
    /// Bytes of a partition's entries that are kept at most for replicas that lag.
    private static let keptBytesOfOne = 16 << 20
    private static let firstRetry = Int64.milliseconds(100)
    private static let lastRetry = Int64.seconds(2)

    private let loop: EventLoop
    private let worker: Worker
    private let manager: RaftReplicaManager
    private let cache: TailCache
    private let budget: MemoryBudget
    private let log: Logger
    private let wal: GroupCommitWAL
    private let limiter: LogLimiter
    private let recoveryLimiter: LogLimiter
    private let keptBytesLimit: Int
    private var followed: [UInt64: Followed] = [:]
    /// Bytes of entries that are in segments and kept all the same.
    private var keptBytes = 0
    private var reportedUnflushed = 0
    /// Unflushed bytes from which the largest are looked for again.
    private var looksFrom = 0
    /// Memory of the batches of flushes under way or in the queue.
    private var flushingBytes = 0
    /// Flushes at the worker: no more, so that others who need it have their turn, and a flush that
    /// waits takes along what comes meanwhile.
    private static let mostAtOnce = 2
    private var underWay = 0
    private var expiry = ExpiryClock()
    private var queue: [Followed] = []
    /// The last flush found no room; true until one succeeds.
    private(set) var isDiskFull = false
    /// Who finds out whether there is room again.
    private var probe: Followed?

    private final class Followed {
        let partition: Partition
        var isFlushing = false
        var isQueued = false
        var flushingBytes = 0
        /// When the flush under way, or the last, was handed to the worker.
        var began: Int64 = 0
        var isWanted = false
        /// It failed, and the time of the next attempt has not come.
        var isBackingOff = false
        var retryDelay = SegmentFlusher.firstRetry
        var waiting: [UnsafeContinuation<Void, Never>] = []
        /// The WAL wants its space back, whoever else may need the entries.
        var mustRelease = false
        /// Ends of flushes whose entries are kept for replicas that lag, and what had been flushed
        /// by then.
        var kept: [(index: UInt64, flushedBytes: Int)] = []
        /// What was flushed when the last entry that is kept no more was.
        var droppedAt = 0
        /// Removed once a checkpoint has been written without them.
        var removals: [PartitionLog.Removal] = []
        /// Retention came while it was being flushed.
        var isRetentionDue = false

        init(_ partition: Partition) { self.partition = partition }
    }

    init(
        loop: EventLoop,
        worker: Worker,
        manager: RaftReplicaManager,
        cache: TailCache,
        budget: MemoryBudget,
        keptBytesLimit: Int,
        log: Logger,
        wal: GroupCommitWAL
    ) {
        self.keptBytesLimit = keptBytesLimit
        self.loop = loop
        self.worker = worker
        self.manager = manager
        self.cache = cache
        self.budget = budget
        self.log = log
        self.wal = wal
        limiter = LogLimiter(every: .seconds(5), clock: loop.clock)
        recoveryLimiter = LogLimiter(every: .seconds(5), clock: loop.clock)
    }

    func follow(_ partition: Partition) {
        followed[partition.groupID] = Followed(partition)
    }

    func committed(_ partition: Partition) {
        if let entry = followed[partition.groupID] { committed(entry) }
    }

    func releaseWanted(_ partition: Partition) {
        guard let entry = followed[partition.groupID] else { return }
        entry.mustRelease = true
        // It is asked again if that does not suffice.
        if !entry.isFlushing { want(entry) }
    }

    func forget(_ partition: Partition) {
        guard let entry = followed.removeValue(forKey: partition.groupID) else { return }
        if entry.isQueued {
            queue.removeAll { $0 === entry }
            dequeued(entry)
        }
        forgetKept(entry)
        finishWaiting(entry)
        reportMemory()
    }

    /// Returns once the partition is in its segments, or could not be written to them.
    func flushAndWait(_ partition: Partition) async {
        guard let entry = followed[partition.groupID] else { return }
        await withUnsafeContinuation { continuation in
            entry.waiting.append(continuation)
            want(entry)
        }
    }

    /// Drops what is deleted, too much, or too old.
    func applyRetention(to partitions: [Partition]) {
        let newest = partitions.lazy.compactMap { $0.log.maxTimestamp?.timestamp }
        let expires = expiry.mayExpire(by: loop.clock, newest: newest.max()) {
            log.warning(
                "the clock is far from where it was when records were last written: none expires for"
                    + " an hour; see that it is right"
            )
        }
        let now = loop.clock.wallMilliseconds
        for partition in partitions {
            guard let entry = followed[partition.groupID] else { continue }
            entry.isRetentionDue = entry.isFlushing
            if let removal = partition.log.applyRetention(now: now, expires: expires) {
                entry.removals.append(removal)
            } else if !isDiskFull || entry.removals.isEmpty || entry.isFlushing {
                continue
            }
            if isDiskFull { beginRemoving(entry) } else { want(entry) }
        }
    }

    /// The checkpoint no longer names them.
    private func performRemovals(_ entry: Followed) {
        let removals = entry.removals
        entry.removals = []
        // The files of a partition that is gone go with its directory; others may have their names.
        guard !removals.isEmpty, followed[entry.partition.groupID] === entry else { return }
        // What is left is tried again after the next flush.
        let keep = LoopCompletion<PartitionLog.Removal> { entry.removals.append($0) }
        worker.execute { [log, loop] in
            for removal in removals {
                guard let (left, error) = removal.perform() else { continue }
                log.warning("old segments could not be removed", ["error": "\(error)"])
                loop.execute { keep.run(left) }
            }
        }
    }

    private func committed(_ entry: Followed) {
        reportMemory()
        if entry.partition.log.unflushedBytes >= Self.flushBytes { want(entry) }
        if isDiskFull || entry.partition.replica.cannotRelease { holdBack(entry) }
        // What is being written will not be there much longer.
        if cache.isOverBudget(without: flushingBytes) { flushLargest() }
    }

    /// While segments cannot be written, a replica takes in no more than is written at once: it would
    /// be in memory for as long.
    private func holdBack(_ entry: Followed) {
        let (log, replica) = (entry.partition.log, entry.partition.replica)
        // A snapshot has taken the place of what could not be written.
        if log.unflushedBytes == 0 {
            replica.cannotRelease = false
            entry.isBackingOff = false
        }
        let isMuch = log.unflushedBytes >= Self.flushBytes
        // On a full disk all of them wait, and together hold more than each may.
        let lacksRoom = isDiskFull && !replica.usesReserve && (isMuch || cache.isOverBudget)
        replica.isHeldBack = lacksRoom || (replica.cannotRelease && isMuch)
    }

    /// Tells the node how much memory cannot be given back before it is flushed.
    private func reportMemory() {
        let now = cache.unflushedBytes
        looksFrom = min(looksFrom, now + cache.budget / 16)
        budget.addBatches(now - reportedUnflushed)
        reportedUnflushed = now
    }

    /// Flushes enough for a while: there may be very many partitions to look at.
    private func flushLargest() {
        guard !isDiskFull, flushingBytes == 0 || cache.unflushedBytes >= looksFrom else { return }
        let idle = followed.values.filter { !$0.isFlushing && !$0.isQueued && !$0.isBackingOff }
            .map { (bytes: $0.partition.log.unflushedMemory, id: $0.partition.groupID, entry: $0) }
            .filter { $0.bytes > 0 }
            .sorted { ($1.bytes, $0.id) < ($0.bytes, $1.id) }
        for next in idle {
            want(next.entry)
            guard cache.isOverBudget(without: flushingBytes - cache.budget / 8) else { break }
        }
        looksFrom = cache.unflushedBytes + cache.budget / 16
    }

    private func want(_ entry: Followed) {
        guard !entry.isFlushing else {
            entry.isWanted = true
            return
        }
        guard !entry.isBackingOff && !isDiskFull else {
            entry.isWanted = true
            finishWaiting(entry)
            return
        }
        guard underWay >= Self.mostAtOnce else { return begin(entry) }
        guard !entry.isQueued else { return }
        entry.isQueued = true
        entry.flushingBytes = entry.partition.log.unflushedMemory
        flushingBytes += entry.flushingBytes
        queue.append(entry)
    }

    private func dequeued(_ entry: Followed) {
        entry.isQueued = false
        flushingBytes -= entry.flushingBytes
        entry.flushingBytes = 0
    }

    private func beginNext() {
        var count = 0
        while underWay < Self.mostAtOnce, count < queue.count {
            let entry = queue[count]
            count += 1
            dequeued(entry)
            want(entry)
        }
        queue.removeFirst(count)
    }

    private func begin(_ entry: Followed) {
        if entry.isQueued {
            queue.removeAll { $0 === entry }
            dequeued(entry)
        }
        let (log, replica) = (entry.partition.log, entry.partition.replica)
        // In the log the record of a change may be damaged.
        let work = log.beginFlush(
            now: loop.clock.wallMilliseconds,
            membership: MembershipCoding.encoded(
                replica.membership(at: LogIndex(log.appliedRaftIndex))
            )
        )
        guard let work else {
            finishWaiting(entry)
            dropPrefix(entry)
            return
        }
        entry.isWanted = false
        perform(work, for: entry)
    }

    /// Removes what retention has dropped, without writing what comes after: on a full disk that is
    /// what makes room.
    private func beginRemoving(_ entry: Followed) {
        guard let work = entry.partition.log.beginRemoval(now: loop.clock.wallMilliseconds) else {
            return
        }
        entry.isWanted = true
        perform(work, for: entry)
    }

    private func perform(_ work: FlushWork, for entry: Followed) {
        entry.isFlushing = true
        entry.began = loop.clock.monotonicNanoseconds
        underWay += 1
        entry.flushingBytes = entry.partition.log.unflushedMemory
        flushingBytes += entry.flushingBytes
        let loop = loop
        let completion = LoopCompletion<FlushResult> { [unowned self] result in
            finished(entry, result)
        }
        worker.execute {
            let result = work.perform()
            loop.execute { completion.run(result) }
        }
    }

    private func finished(_ entry: Followed, _ result: FlushResult) {
        entry.isFlushing = false
        flushingBytes -= entry.flushingBytes
        underWay -= 1
        defer {
            beginNext()
            // No commit may follow that would see it.
            if cache.isOverBudget(without: flushingBytes) { flushLargest() }
        }
        do {
            try entry.partition.log.finishFlush(result)
        } catch {
            failed(entry, error)
            return
        }
        entry.retryDelay = Self.firstRetry
        entry.partition.replica.cannotRelease = false
        holdBack(entry)
        performRemovals(entry)
        dropPrefix(entry)
        finishWaiting(entry)
        reportMemory()
        if isDiskFull && (probe == nil || probe === entry) { diskHasRoom() }
        // Whoever waits comes before this one's next.
        beginNext()
        // Under load the next flush begins at once.
        if entry.isRetentionDue { applyRetention(to: [entry.partition]) }
        if entry.isWanted { want(entry) }
    }

    // MARK: What cannot be written

    private func failed(_ entry: Followed, _ error: FileError) {
        let isCurrent = followed[entry.partition.groupID] === entry
        finishWaiting(entry)
        reportMemory()
        guard isCurrent || error.reason == .noSpace else {
            if probe === entry { diskHasRoom() }
            return
        }
        limiter.limited { suppressed in
            log.error(
                "a partition could not be written to its segments; it is tried again",
                [
                    "partition": "\(entry.partition.id)", "error": "\(error)",
                    "suppressed": "\(suppressed)",
                ]
            )
        }
        entry.isWanted = true
        if error.reason == .noSpace {
            if !isDiskFull { budget.setStuck(true) }
            isDiskFull = true
            guard probe == nil || probe === entry else { return }
            probe = entry
        } else {
            entry.partition.replica.cannotRelease = true
        }
        backOff(entry)
        // A full disk stays full for a while; other errors often do not come twice.
        if error.reason == .noSpace {
            entry.retryDelay = min(2 * entry.retryDelay, Self.lastRetry)
        } else if probe === entry {
            // It failed of something else: another finds out.
            diskHasRoom()
        }
    }

    private func backOff(_ entry: Followed) {
        entry.isBackingOff = true
        // A disk that takes long to fail would keep the worker from all others.
        let took = loop.clock.monotonicNanoseconds - entry.began
        let delay = max(entry.retryDelay, min(10 * took, .seconds(60)))
        _ = loop.schedule(after: isDiskFull ? entry.retryDelay : delay) { [unowned self] in
            retry(entry)
        }
    }

    private func retry(_ entry: Followed) {
        entry.isBackingOff = false
        let isCurrent = followed[entry.partition.groupID] === entry
        // What retention has dropped makes room.
        if isCurrent && !entry.isFlushing && isDiskFull && !entry.removals.isEmpty {
            beginRemoving(entry)
        }
        if isCurrent && !entry.isFlushing { begin(entry) }
        // A snapshot was about to take the place of the log: nothing else would ask again.
        if isCurrent && !entry.isFlushing && entry.partition.replica.isHeldBack {
            entry.began = loop.clock.monotonicNanoseconds
            backOff(entry)
        }
        // Its topic was deleted, or nothing is left to write: another finds out.
        if probe === entry && !entry.isFlushing { diskHasRoom() }
    }

    /// Everybody who waited for room has a try.
    private func diskHasRoom() {
        if isDiskFull { budget.setStuck(false) }
        isDiskFull = false
        probe = nil
        for entry in followed.values where entry.partition.replica.isHeldBack { holdBack(entry) }
        let waiting = followed.values.filter { $0.isWanted && !$0.isFlushing && !$0.isBackingOff }
        for entry in waiting.sorted(by: { $0.partition.groupID < $1.partition.groupID }) {
            entry.isWanted = false
            want(entry)
        }
        recoveryLimiter.limited { _ in log.info("the disk may have room for segments again") }
    }

    /// Drops entries that are in segments, but for the last few if somebody may need them: to bring
    /// those costs less than a snapshot.
    private func dropPrefix(_ entry: Followed) {
        let (log, replica) = (entry.partition.log, entry.partition.replica)
        let flushed = log.flushedRaftIndex
        if replica.isAlone || entry.mustRelease || replica.lowestMatch >= .init(flushed) {
            entry.mustRelease = false
            forgetKept(entry)
            replica.truncatePrefix(through: .init(flushed))
        } else {
            keep(entry, upTo: flushed)
        }
        manager.reportRelief()
    }

    private func keep(_ entry: Followed, upTo flushed: UInt64) {
        let (log, replica) = (entry.partition.log, entry.partition.replica)
        if entry.kept.last?.index ?? 0 < flushed {
            let before = entry.kept.last?.flushedBytes ?? entry.droppedAt
            keptBytes += log.flushedBytes - before
            entry.kept.append((flushed, log.flushedBytes))
        }
        let needed = replica.lowestMatch.rawValue
        while let first = entry.kept.first {
            let isTooMuch =
                log.flushedBytes - entry.droppedAt > Self.keptBytesOfOne
                || keptBytes > keptBytesLimit
            guard isTooMuch || first.index <= needed else { break }
            keptBytes -= first.flushedBytes - entry.droppedAt
            entry.droppedAt = first.flushedBytes
            entry.kept.removeFirst()
            replica.truncatePrefix(through: .init(first.index))
        }
    }

    private func forgetKept(_ entry: Followed) {
        if let last = entry.kept.last { keptBytes -= last.flushedBytes - entry.droppedAt }
        entry.kept = []
        entry.droppedAt = entry.partition.log.flushedBytes
    }

    private func finishWaiting(_ entry: Followed) {
        let waiting = entry.waiting
        entry.waiting = []
        for waiter in waiting { waiter.resume() }
    }
}

/// Carries a loop-confined completion through a worker and back.
private final class LoopCompletion<Value>: @unchecked Sendable {
    // Unchecked: made and run on the same loop.
    let run: (Value) -> Void

    init(_ run: @escaping (Value) -> Void) { self.run = run }
}
