import Bytes
import KafkaProtocol
import LogStorage
import NodeCore
import Platform
import Raft
import RaftRuntime
import WriteAheadLog

/// Writes the batches of one loop's partitions straight to their segments, before the commit.
///
/// After the segment's sync the WAL gets a reference in place of each batch, so the bytes are
/// written once. Whenever a direct write is declined, fails or waits too long, the batches go
/// through the WAL.
///
/// A partition with many waiting bytes gets a write of its own (``DirectWritePolicy``). While the
/// disk is the limit, all partitions write in rounds instead (``WriteRoundSwitch``).
///
/// | state of a partition | its replica's records | the state ends |
/// |---|---|---|
/// | idle | go to the WAL | when a policy takes the waiting bytes |
/// | queued | wait, and accumulate | when a writer thread is free and the partition has no exclusive flush due; or with the next round |
/// | writing | wait | with the segment's sync |
final class DirectWriter: @unchecked Sendable {
    // Unchecked: confined to its loop.

    /// A partition's part of the work of a writer thread.
    private struct Member: Sendable {
        let store: PartitionEntryStore
        let entries: [PartitionEntryStore.BatchEntry]
        let write: DirectWrite
    }

    private static let gatherInterval = Nanoseconds.milliseconds(1)
    /// How long direct writes pause after a write found too little free space.
    private static let lowSpacePause = Nanoseconds.seconds(1)
    /// The longest wait in the queue while the worker makes progress.
    ///
    /// It is long because on a saturated disk, writing the bytes twice would only add to the wait.
    private static let queueTimeout = Nanoseconds.seconds(2)
    private static let queueCheckInterval = Nanoseconds.milliseconds(50)
    /// Bytes beyond the checkpoint block retention, compaction and repair of their segment, so they
    /// are flushed after this time.
    static let holdTimeout = Nanoseconds.seconds(5)

    private let loop: EventLoop
    private let scheduler: StorageScheduler
    private let flusher: SegmentFlusher
    private let localNode: LocalNode
    private let dataDisk: DataDisk
    private let writing: SegmentWriting
    private let limiter: LogLimiter
    private var policy: DirectWritePolicy
    private var rounds: WriteRounds
    private var stores: [UInt64: PartitionEntryStore] = [:]
    /// The stores in the state `queued`, oldest first.
    private var queue: [PartitionEntryStore] = []
    /// The stores that have a `heldSince`.
    private var holders: [PartitionEntryStore] = []
    private var areWritesPlanned = false
    private var queueTimer: LoopTimer?
    /// Set while queued partitions wait for their round.
    private var gatherTimer: LoopTimer?
    private var lowOnSpaceUntil = MonotonicTime.min
    private var isStopped = false

    init(
        loop: EventLoop,
        scheduler: StorageScheduler,
        flusher: SegmentFlusher,
        localNode: LocalNode,
        dataDisk: DataDisk,
        writing: SegmentWriting
    ) {
        self.loop = loop
        self.scheduler = scheduler
        self.flusher = flusher
        self.localNode = localNode
        self.dataDisk = dataDisk
        self.writing = writing
        limiter = LogLimiter(every: .seconds(5), clock: loop.clock)
        policy = DirectWritePolicy(writing.directWrites, loops: localNode.loops)
        rounds = WriteRounds(localNode, dataDisk: dataDisk, writing: writing)
        flusher.directWriter = self
    }

    private var now: MonotonicTime { loop.clock.monotonic }

    /// Internal topics never write directly: they are loaded from checkpointed segments alone.
    func follow(_ partition: Partition) {
        guard !partition.isInternal else { return }
        let least = policy.limits.leastEntryBytes
        let store = PartitionEntryStore(partition, writer: self, leastEntryBytes: least)
        stores[partition.groupID] = store
        // Without syncs, a reference could survive a crash that loses the record that replaces it.
        if dataDisk.wal.syncs { partition.replica.writer.entryStore = store }
        noteHold(of: store)
    }

    func forget(_ partition: Partition) {
        guard let store = stores.removeValue(forKey: partition.groupID) else { return }
        partition.replica.writer.entryStore = nil
        if case .queued = store.state { cancelQueued { $0 === store } }
    }

    /// The node stops: no further direct write begins.
    func stop() {
        isStopped = true
        cancelQueued { _ in true }
    }

    // MARK: The queue

    /// Queues a partition for a direct write of the offered entries; false if they should go to the
    /// WAL.
    func enqueue(_ store: PartitionEntryStore, _ offer: EntryOffer) -> Bool {
        loop.preconditionInEventLoop()
        if queue.isEmpty { updateRounds() }
        guard store.state != .writing, rounds.areOn || isWorthOwnWrite(offer),
            isAvailable(at: now), localNode.logFormat() >= .level2
        else { return false }
        // After a term change the replica may offer entries again while it is still queued.
        if store.state == .idle {
            store.state = .queued(since: now)
            queue.append(store)
        }
        planWrites()
        return true
    }

    private func isWorthOwnWrite(_ offer: EntryOffer) -> Bool {
        guard policy.limits.mayTake(offer) else { return false }
        let (now, costs) = (now, dataDisk.wal.diskCosts)
        policy.count(offer, costs: costs, now: now)
        return policy.takes(offer, costs: costs, now: now)
    }

    private func updateRounds() {
        if rounds.followSwitch(now: now) { release(queue) }
    }

    private func isAvailable(at now: MonotonicTime) -> Bool {
        !isStopped && now >= lowOnSpaceUntil && !flusher.isDiskFull
            && dataDisk.wal.pressure < .diskLow && !isWorkerStalled(at: now)
    }

    /// On a saturated disk every flush and round takes long, and the WAL would be no quicker.
    private func isWorkerStalled(at now: MonotonicTime) -> Bool {
        rounds.areOn ? scheduler.areWritesStalled(at: now) : scheduler.isStalled(at: now)
    }

    /// Called when the partition has no flush queued or running any more.
    func flushEnded(of partition: Partition) {
        guard let store = stores[partition.groupID] else { return }
        if store.heldSince != nil { store.heldSince = now }
        if case .queued = store.state { planWrites() }
    }

    /// Begins writes after this turn, because the calling replica is in the middle of its own work.
    private func planWrites() {
        guard !areWritesPlanned, gatherTimer == nil else { return }
        areWritesPlanned = true
        loop.execute { [self] in
            areWritesPlanned = false
            beginWrites()
        }
    }

    private func beginWrites() {
        loop.preconditionInEventLoop()
        defer { planQueueCheck() }
        updateRounds()
        if rounds.areOn { return beginRounds() }
        while scheduler.takesDirectWrite,
            let index = queue.firstIndex(where: { !flusher.holdsBackWrites(of: $0.partition) })
        {
            guard let member = begin(queue.remove(at: index)) else { continue }
            scheduler.write(DirectWriteRound([member.write])) { [self] results in
                finish([member], results)
                beginWrites()
            }
        }
        for store in queue where flusher.holdsBackWrites(of: store.partition) {
            flusher.hurry(store.partition)
        }
    }

    private func planQueueCheck() {
        guard queueTimer == nil, !queue.isEmpty else { return }
        queueTimer = loop.schedule(in: Self.queueCheckInterval) { [weak self] in
            self?.checkQueue()
        }
    }

    private func checkQueue() {
        queueTimer = nil
        let now = now
        let isStalled = isWorkerStalled(at: now)
        cancelQueued { store in
            guard case .queued(let since) = store.state else {
                preconditionFailure("\(store.partition.id) is in the queue while \(store.state)")
            }
            return isStalled || now - since > Self.queueTimeout
        }
        planQueueCheck()
    }

    private func cancelQueued(where isCancelled: (PartitionEntryStore) -> Bool) {
        let cancelled = queue.filter(isCancelled)
        writing.directWriteMetrics.fallbacks.increment(by: cancelled.count)
        release(cancelled)
    }

    private func fallBack(_ store: PartitionEntryStore) {
        writing.directWriteMetrics.fallbacks.increment()
        release([store])
    }

    /// Sends the waiting records of these partitions through the WAL.
    private func release(_ stores: [PartitionEntryStore]) {
        for store in stores {
            store.state = .idle
            store.partition.replica.endStoreWrite([])
        }
        queue.removeAll { $0.state == .idle }
    }

    // MARK: Rounds

    /// Queued replicas make no further offers, so their waiting bytes are polled.
    private func beginRounds() {
        while beginRound() {}
        guard !queue.isEmpty, gatherTimer == nil else { return }
        gatherTimer = loop.schedule(in: Self.gatherInterval) { [weak self] in
            self?.gatherTimer = nil
            self?.beginWrites()
        }
    }

    /// Takes partitions from the queue, for a round or for the WAL; false if they all wait.
    private func beginRound() -> Bool {
        guard case .queued(let since)? = queue.first?.state else { return false }
        let waited = rounds.wait(since: since, now: now)
        // At the worker, a round would wait for an exclusive job however long that takes.
        guard !scheduler.holdsBackWrites else {
            if waited > StorageScheduler.stallTimeout { cancelQueued { _ in true } }
            return false
        }
        guard scheduler.takesDirectWrite, !rounds.isFull,
            case let candidates = queue.map(\.candidate),
            let choices = rounds.gather(candidates, after: waited)
        else { return false }
        var (chosen, others): ([PartitionEntryStore], [PartitionEntryStore]) = ([], [])
        var gatheredBytes = 0
        for (index, choice) in choices.enumerated() where choice != .laterRound {
            let store = queue[index]
            gatheredBytes += candidates[index].waitingBytes
            if choice == .round, !flusher.holdsBackRounds(of: store.partition) {
                store.state = .idle
                chosen.append(store)
            } else {
                others.append(store)
            }
        }
        release(others)
        writeRound(chosen.compactMap(begin), gatheredBytes: gatheredBytes)
        return true
    }

    private func writeRound(_ members: [Member], gatheredBytes: Int) {
        guard !members.isEmpty else { return }
        rounds.begin(gatheredBytes: gatheredBytes, now: now)
        scheduler.write(DirectWriteRound(members.map(\.write))) { [self] results in
            finish(members, results)
            let written = zip(members, results).filter { $1.error == nil }
            rounds.end(
                gatheredBytes: gatheredBytes,
                writtenBytes: written.reduce(0) { $0 + $1.0.write.byteCount },
                waitingBytes: queue.reduce(0) { $0 + $1.candidate.waitingBytes },
                now: now
            )
            beginWrites()
        }
    }

    // MARK: Writing

    /// `nil` if the partition's entries go through the WAL after all.
    private func begin(_ store: PartitionEntryStore) -> Member? {
        store.state = .idle
        guard let range = store.partition.replica.beginStoreWrite() else { return nil }
        let entries = store.largeEntries(in: range)
        guard !entries.isEmpty,
            let write = store.partition.log.beginDirectWrite(
                unappliedNewestFirst: store.unappliedBatches(downFrom: range.upperBound).lazy
                    .map(\.batch),
                // On a nearly full disk, the WAL must not lose its space to uncommitted batches.
                reserveBytes: 2 * dataDisk.wal.fileBytes,
                servesConsumers: store.partition.servesConsumers,
                now: localNode.clusterClock.now
            )
        else {
            fallBack(store)
            return nil
        }
        let now = now
        policy.countWrite(now: now, previous: store.lastWrite)
        (store.state, store.lastWrite) = (.writing, now)
        return Member(store: store, entries: entries, write: write)
    }

    private func finish(_ members: [Member], _ results: [DirectWriteResult]) {
        for (member, result) in zip(members, results) {
            finish(member.store, member.entries, result)
            // This precedes the next write, which a waiting flush then holds back.
            flusher.directWriteEnded(of: member.store.partition)
        }
    }

    private func finish(
        _ store: PartitionEntryStore,
        _ entries: [PartitionEntryStore.BatchEntry],
        _ result: DirectWriteResult
    ) {
        let partition = store.partition
        precondition(
            store.state == .writing,
            "a write of \(partition.id) ends while \(store.state)"
        )
        do {
            try partition.log.finishDirectWrite(result)
        } catch {
            fallBack(store)
            return fail(partition, error)
        }
        store.state = .idle
        noteHold(of: store)
        var stored: [StoredEntry] = []
        stored.reserveCapacity(entries.count)
        var bytes = 0
        for entry in entries {
            guard let locator = partition.log.location(of: entry.batch)?.encoded() else { continue }
            stored.append(StoredEntry(index: entry.index, term: entry.term, locator: locator))
            bytes += entry.batch.bytes.count
        }
        writing.directWriteMetrics.writes.increment()
        writing.directWriteMetrics.bytes.increment(by: bytes)
        CoverageMark.directWritten.hit(partition.groupID)
        partition.replica.endStoreWrite(stored)
    }

    private func fail(_ partition: Partition, _ error: DirectWriteError) {
        switch error {
        case .lowOnSpace:
            lowOnSpaceUntil = now + Self.lowSpacePause
            flushOverdue(at: now)
        case .file(let error):
            guard !partition.isRemoved else { return }
            limiter.limited { suppressed in
                localNode.log.warning(
                    "a direct write to a segment failed; its batches go through the write-ahead log",
                    [
                        "partition": "\(partition.id)", "error": "\(error)",
                        "suppressed": "\(suppressed)",
                    ]
                )
            }
            // The partition writes directly again only after a flush has succeeded.
            flusher.requestFlush(partition)
        }
    }

    // MARK: Ending holds

    private func noteHold(of store: PartitionEntryStore) {
        guard store.heldSince == nil, store.partition.log.hasWrittenAhead else { return }
        store.heldSince = now
        holders.append(store)
    }

    /// Requests a flush of the partitions that have had bytes beyond their checkpoints for a while.
    ///
    /// A disk that is low on space allows no delay. Once it is full, a flush cannot write the batches
    /// that came through the WAL meanwhile, and retention cannot drop a segment that is still held.
    func flushOverdue(at now: MonotonicTime) {
        loop.preconditionInEventLoop()
        let timeout = now < lowOnSpaceUntil ? 0 : Self.holdTimeout
        for store in holders {
            let log = store.partition.log
            if store.partition.isRemoved || !log.hasWrittenAhead { store.heldSince = nil }
            // A flush does nothing for a tail that is not committed.
            guard let since = store.heldSince, now - since >= timeout,
                log.appliedRaftIndex > log.flushedRaftIndex
            else { continue }
            store.heldSince = now
            flusher.requestFlush(store.partition)
        }
        holders.removeAll { $0.heldSince == nil }
    }
}
