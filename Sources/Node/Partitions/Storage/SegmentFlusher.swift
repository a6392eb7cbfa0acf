import KafkaProtocol
import LogStorage
import NodeCore
import Platform
import Raft
import RaftRuntime
import WriteAheadLog

/// Moves committed batches of one loop's partitions from memory into segments, in rounds.
///
/// A partition is flushed when it holds enough for a large write, when memory is short, or when the
/// WAL needs to release files. Once it is flushed and synced, its part of the WAL is dropped. Until
/// a flush succeeds, the WAL has the batches, or references to those that ``DirectWriter`` has
/// already written; a flush only adopts those. Rounds go at a ``FlushPace``, but a flush that
/// something waits for goes first, and at once.
///
/// | state | effect of a flush request | the state ends |
/// |---|---|---|
/// | idle | queues a flush | |
/// | queued | none needed | when a round takes the partition |
/// | behind a direct write | none needed | with that write, which queues the flush again |
/// | flushing | queues another flush afterwards | with its round |
/// | backing off | none needed | after a delay, with a retry |
/// | waiting for space | none needed | when the one partition that retries on a full disk succeeds |
package final class SegmentFlusher: @unchecked Sendable {
    // Unchecked: confined to its loop.

    /// A partition is flushed at the latest when it has this many unflushed bytes.
    static let flushBytes = 8 << 20
    /// Commits report added memory in steps of this size, because all loops share the node's
    /// counter.
    private static let reportBytes = 64 << 10
    private static let firstRetry = Nanoseconds.milliseconds(100)
    private static let lastRetry = Nanoseconds.seconds(2)

    private enum Scope {
        case everything
        /// Writes only a checkpoint without the segments that retention has dropped, which frees
        /// space on a full disk.
        case retiredSegments
    }

    private enum State: Equatable {
        case idle
        case queued(Scope)
        case behindDirectWrite(Scope)
        case flushing(isRequestedAgain: Bool)
        case backingOff
        case waitingForSpace
        case forgotten

        /// Whether a flush is running, or begins as soon as it can.
        var isFlushDue: Bool {
            switch self {
            case .queued, .behindDirectWrite, .flushing: true
            case .idle, .backingOff, .waitingForSpace, .forgotten: false
            }
        }
    }

    private final class Entry: @unchecked Sendable {
        // Unchecked: confined to the flusher's loop.
        let partition: Partition
        var state = State.idle { didSet { partition.loop.preconditionInEventLoop() } }
        /// The scope of its running or last flush.
        var scope = Scope.everything
        /// The memory that its queued or running flush will free.
        var flushingBytes = 0
        var retryDelay = SegmentFlusher.firstRetry
        /// Whether the WAL needs its space back, even if followers still need the entries.
        var mustRelease = false
        /// Whether something waits for its queued flush.
        var isUrgent = false
        /// Whether the last flush failed for a reason other than lack of space.
        var hasFailed = false
        /// The bytes that consumers had fetched from this replica as of its last flush.
        var fetchedBytes: Int64 = 0
        /// Callers that wait for the next flush, and for the running one.
        var waiting: [Signal] = []
        var waitingInRound: [Signal] = []

        init(_ partition: Partition) { self.partition = partition }
    }

    private let manager: RaftReplicaManager
    private let loop: EventLoop
    private let scheduler: StorageScheduler
    private let cache: TailCache
    private let localNode: LocalNode
    private let dataDisk: DataDisk
    private let memory: NodeMemory
    private let writing: SegmentWriting
    private let limiter: LogLimiter
    private let recoveryLimiter: LogLimiter
    private var entries: [UInt64: Entry] = [:]
    private var retained: RetainedEntries
    /// The entries to flush; some may since have left the state `queued`.
    private var queue = Queue<Entry>()
    /// The entries whose flush something waits for; they may be in `queue` too.
    private var urgent = Queue<Entry>()
    private var isRoundPlanned = false
    /// Set during a pause between rounds.
    private var pauseTimer: LoopTimer?
    private var reportedUnflushed = 0
    /// The number of unflushed bytes at which the largest partitions are next searched for.
    private var nextSearchBytes = 0
    private var flushingBytes = 0
    /// While the disk is full, the one partition that retries, to detect free space.
    private var probe: Entry?
    /// Direct writes wait for every flush of their partition that does more than adopt batches.
    weak var directWriter: DirectWriter?

    init(
        manager: RaftReplicaManager,
        scheduler: StorageScheduler,
        cache: TailCache,
        localNode: LocalNode,
        dataDisk: DataDisk,
        memory: NodeMemory,
        writing: SegmentWriting
    ) {
        self.manager = manager
        loop = manager.loop
        self.scheduler = scheduler
        self.cache = cache
        self.localNode = localNode
        self.dataDisk = dataDisk
        self.memory = memory
        self.writing = writing
        retained = RetainedEntries(
            limit: memory.keptBytesPerLoop ?? memory.cacheBytesPerLoop / 8
        )
        limiter = LogLimiter(every: .seconds(5), clock: loop.clock)
        recoveryLimiter = LogLimiter(every: .seconds(5), clock: loop.clock)
    }

    /// A flush found no free space, and none has succeeded since.
    package var isDiskFull: Bool { probe != nil }

    func follow(_ partition: Partition) { entries[partition.groupID] = Entry(partition) }

    func forget(_ partition: Partition) {
        guard let entry = entries.removeValue(forKey: partition.groupID) else { return }
        enter(.forgotten, entry)
        retained.forget(partition)
        finishWaiting(entry)
        reportMemory()
        if probe === entry { endDiskFull() }
    }

    // MARK: Requests

    func committed(_ partition: Partition) {
        let unreported = abs(cache.unflushedBytes - reportedUnflushed)
        if unreported >= min(Self.reportBytes, cache.budget / 64) { reportMemory() }
        if Self.hasEnoughToFlush(partition), let entry = entries[partition.groupID],
            !entry.state.isFlushDue
        {
            request(entry)
        }
        if partition.log.isRetentionDue,
            partition.log.applyDeferredRetention(now: localNode.clusterClock.now)
        {
            requestFlush(partition)
        }
        if isDiskFull || partition.replica.flushPressure != .normal,
            let entry = entries[partition.groupID]
        {
            updatePressure(entry)
        }
        if cache.isOverBudget(without: flushingBytes) { flushLargest() }
        // A pause ends early if space runs short.
        if pauseTimer != nil { planRounds() }
    }

    /// The threshold varies by group, so that partitions that grow at the same rate are not flushed
    /// together.
    private static func hasEnoughToFlush(_ partition: Partition) -> Bool {
        partition.log.unflushedBytes >= flushBytes - Int(partition.groupID % 7) * (flushBytes / 32)
    }

    /// Whether the partition's next direct write must wait for a flush that is running or due.
    func holdsBackWrites(of partition: Partition) -> Bool {
        guard let entry = entries[partition.groupID], entry.state.isFlushDue else { return false }
        return !partition.log.isAdopting && !overlapsWrites(entry)
    }

    /// The same for a write in a round, which may pass a queued flush that is not urgent.
    ///
    /// On a saturated disk most partitions have one, and after the write it only has to adopt.
    func holdsBackRounds(of partition: Partition) -> Bool {
        guard let entry = entries[partition.groupID] else { return false }
        if entry.state == .queued(.everything), !entry.isUrgent { return false }
        return holdsBackWrites(of: partition)
    }

    /// Makes the partition's queued flush the next, because something waits for it.
    func hurry(_ partition: Partition) {
        guard let entry = entries[partition.groupID], case .queued = entry.state, !entry.isUrgent
        else { return }
        entry.isUrgent = true
        urgent.append(entry)
        planRounds()
    }

    /// Whether the flush may run during direct writes.
    ///
    /// A waiting caller gets an exclusive flush, which also replaces lost files.
    private func overlapsWrites(_ entry: Entry) -> Bool {
        entry.state == .queued(.everything) && entry.waiting.isEmpty
            && entry.partition.log.canFlushBesideWrites
    }

    func directWriteEnded(of partition: Partition) {
        guard let entry = entries[partition.groupID],
            case .behindDirectWrite(let scope) = entry.state
        else { return }
        enter(.queued(scope), entry)
        hurry(partition)
    }

    /// Requests a flush because the WAL needs to release the files with the partition's oldest
    /// entries.
    func releaseWanted(_ partition: Partition) {
        guard let entry = entries[partition.groupID] else { return }
        entry.mustRelease = true
        // The WAL asks again if the running flush is not enough.
        if case .flushing = entry.state { return }
        request(entry)
    }

    /// Requests a flush, which updates the partition's segments and checkpoint and removes retired
    /// files.
    package func requestFlush(_ partition: Partition) {
        loop.preconditionInEventLoop()
        guard let entry = entries[partition.groupID] else { return }
        request(entry)
        guard entry.state == .waitingForSpace else { return }
        if partition.log.hasRetiredSegments {
            enter(.queued(.retiredSegments), entry)
        } else if partition.log.hasWrittenAhead {
            // Adopting takes no space, and retention can drop the newest segment only afterwards.
            enter(.queued(.everything), entry)
        }
    }

    /// Returns once the partition's flush has succeeded or failed.
    package func flushAndWait(_ partition: Partition) async { await flushAndWait([partition]) }

    /// Flushes several partitions in order, and skips the remaining ones when the time is up.
    func flushAndWait(_ partitions: [Partition], within nanoseconds: Nanoseconds = .max) async {
        loop.preconditionInEventLoop()
        guard nanoseconds > 0 else { return }
        let wanted = partitions.compactMap { entries[$0.groupID] }
        let signals = wanted.map { entry in
            let signal = Signal()
            entry.waiting.append(signal)
            request(entry)
            hurry(entry.partition)
            return signal
        }
        var timer: LoopTimer?
        if nanoseconds < .max {
            timer = loop.schedule(in: nanoseconds) { [weak self] in
                for entry in wanted { self?.withdrawRequest(entry) }
            }
        }
        for signal in signals { await signal.wait() }
        timer?.cancel()
    }

    private func withdrawRequest(_ entry: Entry) {
        switch entry.state {
        case .queued, .behindDirectWrite: enter(.idle, entry)
        case .flushing:
            entry.state = .flushing(isRequestedAgain: false)
            entry.waitingInRound += entry.waiting
            entry.waiting = []
        case .idle, .backingOff, .waitingForSpace, .forgotten: break
        }
        finishWaiting(entry)
    }

    private func request(_ entry: Entry) {
        switch entry.state {
        case .idle where isDiskFull:
            enter(.waitingForSpace, entry)
            finishWaiting(entry)
        case .idle: enter(.queued(.everything), entry)
        case .queued, .behindDirectWrite: break
        case .flushing: entry.state = .flushing(isRequestedAgain: true)
        case .backingOff, .waitingForSpace, .forgotten: finishWaiting(entry)
        }
    }

    /// Flushes the largest partitions, and more than needed, because searching many partitions is
    /// costly.
    private func flushLargest() {
        guard !isDiskFull, flushingBytes == 0 || cache.unflushedBytes >= nextSearchBytes else {
            return
        }
        let idle = entries.values.filter { $0.state == .idle }
            .map { (bytes: $0.partition.log.unflushedMemory, id: $0.partition.groupID, entry: $0) }
            .filter { $0.bytes > 0 }
            .sorted { ($1.bytes, $0.id) < ($0.bytes, $1.id) }
        for next in idle {
            request(next.entry)
            guard cache.isOverBudget(without: flushingBytes - cache.budget / 8) else { break }
        }
        nextSearchBytes = cache.unflushedBytes + cache.budget / 16
    }

    // MARK: Rounds

    private func enter(_ state: State, _ entry: Entry) {
        precondition(entry.state != .forgotten, "removed \(entry.partition.id) becomes \(state)")
        entry.state = state
        flushingBytes -= entry.flushingBytes
        entry.flushingBytes = state.isFlushDue ? entry.partition.log.unflushedMemory : 0
        flushingBytes += entry.flushingBytes
        if !state.isFlushDue { directWriter?.flushEnded(of: entry.partition) }
        entry.isUrgent = false
        guard case .queued = state else { return }
        guard entry.waiting.isEmpty else { return hurry(entry.partition) }
        queue.append(entry)
        planRounds()
    }

    /// The pace that the free memory and the WAL's free space allow.
    private var pace: FlushPace {
        guard !isDiskFull, manager.waitingReplays == 0 else { return .full }
        let wal = dataDisk.wal
        return FlushPace(
            pressure: wal.pressure,
            walShare: Double(wal.liveBytes) / Double(wal.totalBytes),
            cacheShare: Double(cache.unflushedBytes) / Double(cache.budget),
            isSaturated: writing.writeRounds.isSaturated(wal.backlog, pressure: wal.pressure)
        )
    }

    /// The pace of a round that may begin now.
    private var nextPace: FlushPace? {
        guard !urgent.isEmpty || !queue.isEmpty else { return nil }
        let pace = urgent.isEmpty ? pace : .full
        let isDue = scheduler.flushRounds < pace.mostRounds && (pace != .slow || pauseTimer == nil)
        return isDue ? pace : nil
    }

    /// Begins rounds after this turn, so that the requests of one turn share a round.
    private func planRounds() {
        guard !isRoundPlanned, nextPace != nil else { return }
        isRoundPlanned = true
        loop.execute { [self] in
            while let pace = nextPace { beginRound(at: pace) }
            isRoundPlanned = false
        }
    }

    private func pause(for nanoseconds: Nanoseconds) {
        guard nanoseconds > 0, pauseTimer == nil else { return }
        pauseTimer = loop.schedule(in: nanoseconds) { [weak self] in
            self?.pauseTimer = nil
            self?.planRounds()
        }
    }

    private func beginRound(at pace: FlushPace) {
        var members: [Entry] = []
        var work: [FlushWork] = []
        var bytes = 0
        let (now, format) = (localNode.clusterClock.now, localNode.logFormat())
        // Other flushes would delay the urgent ones, but must not starve while space is short.
        let takesOthers = urgent.isEmpty || self.pace == .full
        while bytes < pace.roundBytes, work.count < pace.roundPartitions,
            let entry = urgent.popFirst() ?? (takesOthers ? queue.popFirst() : nil)
        {
            guard case .queued(let scope) = entry.state else { continue }
            if entry.partition.log.isWritingDirectly, !overlapsWrites(entry) {
                enter(.behindDirectWrite(scope), entry)
                continue
            }
            guard let flush = begin(scope, of: entry, now: now, format) else {
                skip(entry)
                continue
            }
            entry.scope = scope
            enter(.flushing(isRequestedAgain: scope == .retiredSegments), entry)
            if scope == .everything { swap(&entry.waiting, &entry.waitingInRound) }
            members.append(entry)
            work.append(flush)
            bytes += flush.byteCount
        }
        guard !work.isEmpty else { return }
        let step = BackgroundStep(beside: dataDisk.wal, clock: loop.clock)
        let sizes = work.map(\.byteCount)
        scheduler.flush(work, isPaced: pace != .full) { [self, members] results in
            let duration = step.duration / Int64(members.count)
            pause(for: pace.pause(afterDelayingCommitsBy: step.commitDelay))
            for (entry, result) in zip(members, results) { finish(entry, result, duration) }
            let written = zip(sizes, results).reduce(0) { $0 + ($1.1.error == nil ? $1.0 : 0) }
            writing.flushMeter.record(bytes: written, at: loop.clock.monotonic)
            reportMemory()
            // Check here, because there may be no later commit to notice that the cache is over
            // budget.
            if cache.isOverBudget(without: flushingBytes) { flushLargest() }
            planRounds()
        }
    }

    private func begin(
        _ scope: Scope,
        of entry: Entry,
        now: ClusterTime,
        _ format: LogFormat
    ) -> FlushWork? {
        let (partition, log) = (entry.partition, entry.partition.log)
        // The metadata is read from the snapshot at its log's start, so its older segments must
        // stay until that snapshot is in a segment.
        let isStartUnflushed =
            partition.groupID == MetadataPartition.groupID
            && log.logStartOffset >= log.flushedOffset
        if scope == .retiredSegments, !isStartUnflushed, !log.isRetiredReferenced {
            return log.beginRemoval(now: now, format: format)
        }
        // Store the membership too, because the WAL's record of a membership change may get
        // damaged.
        return log.beginFlush(
            now: now,
            membership: MembershipCoding.encoded(
                partition.replica.membership(at: LogIndex(log.appliedRaftIndex))
            ),
            format: format,
            besideWrites: overlapsWrites(entry),
            servesConsumers: partition.servesConsumers
        )
    }

    /// Skips a flush, because the partition has nothing to write or a snapshot is about to replace
    /// its log.
    private func skip(_ entry: Entry) {
        enter(.idle, entry)
        finishWaiting(entry)
        truncateRaftLog(entry)
        if probe === entry { endDiskFull() }
        updatePressure(entry)
        // Under this pressure the partition commits nothing, so nothing else would request a flush.
        if entry.partition.replica.flushPressure >= .segmentDiskFull, entry.state == .idle {
            backOff(entry, Self.firstRetry)
        }
    }

    private func finish(_ entry: Entry, _ result: FlushResult, _ duration: Nanoseconds) {
        for signal in entry.waitingInRound { signal.fire() }
        entry.waitingInRound = []
        var failure: FileError?
        let wanted = hasReaders(entry)
        do { try entry.partition.log.finishFlush(result, wanted: wanted) } catch { failure = error }
        if entry.state == .forgotten { return }
        guard case .flushing(let isRequestedAgain) = entry.state else {
            preconditionFailure("a flush of \(entry.partition.id) ends while \(entry.state)")
        }
        if let failure { return fail(entry, failure, duration) }
        if let error = result.removalError {
            localNode.log.warning("old segments could not be removed", ["error": "\(error)"])
        }
        enter(.idle, entry)
        entry.retryDelay = Self.firstRetry
        entry.hasFailed = false
        truncateRaftLog(entry)
        if probe === entry { endDiskFull() }
        updatePressure(entry)
        let hasDropped = entry.partition.log.applyDeferredRetention(
            now: localNode.clusterClock.now
        )
        if hasDropped {
            requestFlush(entry.partition)
        } else if isRequestedAgain || Self.hasEnoughToFlush(entry.partition) {
            request(entry)
        }
    }

    /// Whether flushed batches are worth caching; on a follower, only while consumers fetch from
    /// it.
    private func hasReaders(_ entry: Entry) -> Bool {
        let partition = entry.partition
        let fetched = partition.traffic.current.bytesOut
        defer { entry.fetchedBytes = fetched }
        return partition.leaderEpoch != nil || partition.isInternal || fetched != entry.fetchedBytes
    }

    private func truncateRaftLog(_ entry: Entry) {
        retained.truncate(entry.partition, releasingAll: entry.mustRelease)
        entry.mustRelease = false
    }

    private func finishWaiting(_ entry: Entry) {
        for signal in entry.waiting { signal.fire() }
        entry.waiting = []
    }

    /// Reports to the node's budget the memory that only a flush can free.
    private func reportMemory() {
        let now = cache.unflushedBytes
        nextSearchBytes = min(nextSearchBytes, now + cache.budget / 16)
        memory.budget.addBatches(now - reportedUnflushed)
        reportedUnflushed = now
    }

    // MARK: Failures

    private func fail(_ entry: Entry, _ error: FileError, _ duration: Nanoseconds) {
        limiter.limited { suppressed in
            localNode.log.error(
                "a partition could not be written to its segments; it is tried again",
                [
                    "partition": "\(entry.partition.id)", "error": "\(error)",
                    "suppressed": "\(suppressed)",
                ]
            )
        }
        finishWaiting(entry)
        guard error.reason == .noSpace else {
            entry.hasFailed = true
            updatePressure(entry)
            // Back off in proportion, or a disk that fails slowly would keep the worker from other
            // partitions.
            backOff(entry, max(entry.retryDelay, min(10 * duration, .seconds(60))))
            if probe === entry { endDiskFull() }
            return
        }
        guard probe == nil || probe === entry else {
            let removes = entry.scope == .everything && entry.partition.log.hasRetiredSegments
            return enter(removes ? .queued(.retiredSegments) : .waitingForSpace, entry)
        }
        if probe == nil { memory.budget.setStuck(true) }
        probe = entry
        backOff(entry, entry.retryDelay)
        // A full disk stays full for a while, whereas other errors are often transient.
        entry.retryDelay = min(2 * entry.retryDelay, Self.lastRetry)
    }

    private func backOff(_ entry: Entry, _ delay: Nanoseconds) {
        enter(.backingOff, entry)
        _ = loop.schedule(in: delay) { [weak self] in
            guard let self, entry.state == .backingOff else { return }
            let removes = isDiskFull && entry.partition.log.hasRetiredSegments
            enter(.queued(removes ? .retiredSegments : .everything), entry)
        }
    }

    /// Retries all partitions that waited for free space.
    private func endDiskFull() {
        probe = nil
        memory.budget.setStuck(false)
        for entry in entries.values.sorted(by: { $0.partition.groupID < $1.partition.groupID }) {
            if entry.partition.replica.flushPressure == .segmentDiskFull { updatePressure(entry) }
            if entry.state == .waitingForSpace { enter(.queued(.everything), entry) }
        }
        recoveryLimiter.limited { _ in
            localNode.log.info("the disk may have free space for segments again")
        }
    }

    /// While segments cannot be written, limits a replica to one flush of data, since it all stays
    /// in memory.
    private func updatePressure(_ entry: Entry) {
        let (log, replica) = (entry.partition.log, entry.partition.replica)
        // A snapshot has replaced the batches that could not be written.
        if log.unflushedBytes == 0 { entry.hasFailed = false }
        let isMuch = log.unflushedBytes >= Self.flushBytes
        if entry.hasFailed && isMuch {
            replica.flushPressure = .flushBlocked
        } else if isDiskFull && (isMuch || cache.isOverBudget) {
            // On a full disk all partitions wait, and together they can exceed the cache's budget.
            replica.flushPressure = .segmentDiskFull
        } else {
            replica.flushPressure = entry.hasFailed ? .flushFailing : .normal
        }
    }
}
