import Bytes
package import Platform
import Raft
import WriteAheadLog

/// Hands the cached entries of one loop's replicas to the kernel, before they are acknowledged.
///
/// The entries of a turn share one write, without a sync. One job runs at a time.
///
/// | state | new entries | left when |
/// |---|---|---|
/// | suspended | go to the WAL | the journal exists, and the disk has space for it to grow |
/// | open | are written here, up to the limit | a write fails; its entries go to the WAL |
/// | closed | go to the WAL | never |
package final class CacheJournal: @unchecked Sendable {
    // Unchecked: confined to its loop, except that a running job has `job`, `writing` and `writer`.
    private enum State { case suspended, open, closed }

    private struct Batch {
        var records: [JournalRecord] = []
        var bytes = 0
        /// Each replica's ``CacheLedger/count`` with these records.
        var replicas: [(replica: PartitionReplica, count: UInt64)] = []

        mutating func removeAll() {
            records.removeAll(keepingCapacity: true)
            replicas.removeAll(keepingCapacity: true)
            bytes = 0
        }
    }

    private struct Job {
        var generation: UInt64 = 0
        var oldestGeneration: UInt64 = 0
        var isCheck = false
        var resumes = false
        var failure: FileError?
    }

    private static let checkInterval = Int64.milliseconds(250)
    /// A generation ends after this many checks, so that no file stays for long under a light load.
    private static let generationChecks = 8
    /// Up to this size, a write costs the loop less than the round trip to the worker.
    private static let maxInlineBytes = 128 << 10

    private let loop: EventLoop
    private let worker: Worker
    private let writer: JournalWriter
    private let fileBytes: Int
    private let maxBytes: Int
    private let onFailure: (FileError) -> Void
    private var state = State.suspended
    private var filling = Batch()
    private var writing = Batch()
    private var job = Job()
    private var isBusy = false
    private var isCheckDue = true
    private var timer: LoopTimer?
    private var runs: UInt64 = 0
    /// The generation of the batch that is being filled.
    private var generation: UInt64 = 0
    private var generationBytes = 0
    private var generationAge = 0
    /// The sizes of the earlier generations that are still needed, oldest first.
    private var earlier = Queue<Int>()
    private var totalBytes = 0
    /// The replicas whose logs pin a generation.
    private var holders: [PartitionReplica] = []

    /// Begins the journal of the manager's replicas; `id` must be random.
    package init(
        of manager: RaftReplicaManager,
        id: UInt64,
        worker: Worker,
        maxBytes: Int,
        onFailure: @escaping (FileError) -> Void
    ) {
        loop = manager.loop
        writer = JournalWriter(id: id, in: manager.wal.journals)
        fileBytes = manager.wal.journals.fileBytes
        self.worker = worker
        self.maxBytes = maxBytes
        self.onFailure = onFailure
        submit()
    }

    var acceptsEntries: Bool { state == .open && totalBytes + filling.bytes < maxBytes }

    private var oldestGeneration: UInt64 { generation - UInt64(earlier.count) }

    func nextMark() -> CacheMark {
        runs += 1
        return .journal(id: writer.id, run: runs)
    }

    /// Adds entries that are about to extend a marked log to the turn's write.
    func add(
        _ entries: [RaftEntry],
        to log: WALRaftStorage,
        of replica: PartitionReplica,
        flushed: LogIndex
    ) {
        guard case .journal(writer.id, let run) = log.cache.mark else {
            preconditionFailure("group \(log.group) caches without a mark of journal \(writer.id)")
        }
        var previousTerm = log.lastTerm
        for entry in entries {
            let record = JournalRecord(
                run: run,
                index: entry.index.rawValue,
                term: entry.term.rawValue,
                previousTerm: previousTerm.rawValue,
                flushedIndex: flushed.rawValue,
                payload: ByteSlice(entry.payload)
            )
            filling.bytes += record.encodedBytes
            filling.records.append(record)
            previousTerm = entry.term
        }
        if !replica.writer.pinsJournal {
            replica.writer.pinsJournal = true
            holders.append(replica)
        }
        log.cache.add(entries.count, through: log.lastIndex + entries.count, generation: generation)
        filling.replicas.append((replica, log.cache.count))
    }

    // MARK: Writing

    /// Begins the next job, if one is due; called at the end of each turn.
    func submit() {
        guard !isBusy, filling.bytes > 0 || isCheckDue, state != .closed else { return }
        swap(&filling, &writing)
        job = Job(generation: generation, isCheck: isCheckDue, resumes: state == .suspended)
        (isBusy, isCheckDue) = (true, false)
        generationBytes += writing.bytes
        totalBytes += writing.bytes
        let isPlainWrite = !job.isCheck && writer.hasFile(for: generation)
        if generationBytes >= fileBytes || generationAge >= Self.generationChecks {
            endGeneration()
        }
        if !isPlainWrite {
            releaseGenerations()
            job.oldestGeneration = oldestGeneration
        }
        if isPlainWrite && writing.bytes <= Self.maxInlineBytes {
            loop.executeBlocking(orOn: worker) { [self] in perform() }
        } else {
            worker.execute { [self] in perform() }
        }
    }

    private func perform() {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .cachedOnlyInMemory { writing.records = [] }
        #endif
        do {
            defer { if job.isCheck { writer.removeSpares() } }
            try writer.release(below: job.oldestGeneration)
            if job.resumes { try writer.prepare() }
            if writing.bytes > 0 { try writer.append(writing.records, generation: job.generation) }
        } catch {
            job.failure = error
        }
        loop.execute { [self] in finish() }
    }

    private func finish() {
        isBusy = false
        if let failure = job.failure {
            suspend(after: failure)
        } else {
            if state == .suspended { state = .open }
            for (replica, count) in writing.replicas {
                replica.walStorage?.cache.written(through: count)
                replica.acknowledgeWritten()
            }
        }
        writing.removeAll()
        if totalBytes > maxBytes / 2, job.generation < generation { relieve() }
        guard timer == nil, state != .closed, state == .suspended || writer.hasFiles else { return }
        timer = loop.schedule(after: Self.checkInterval) { [weak self] in
            guard let self else { return }
            (timer, isCheckDue) = (nil, true)
            generationAge += 1
            submit()
        }
    }

    private func suspend(after failure: FileError) {
        CoverageMark.journalSuspended.hit()
        if state == .open { state = .suspended }
        // The later entries fail too, because they would follow a gap.
        for (replica, _) in writing.replicas + filling.replicas {
            replica.walStorage?.cache.writeFailed()
            replica.clearCacheMark()
        }
        filling.removeAll()
        onFailure(failure)
    }

    // MARK: Releasing

    private func endGeneration() {
        earlier.append(generationBytes)
        (generation, generationBytes, generationAge) = (generation + 1, 0, 0)
    }

    private func oldestGeneration(of holder: PartitionReplica) -> UInt64? {
        guard let log = holder.walStorage else { return nil }
        // A replica that stops without a tombstone belongs to a deleted group.
        guard !holder.isStopped || log.isRemoved else { return nil }
        return log.cache.oldestGeneration(flushed: holder.writer.cachePolicy?.flushedIndex ?? .zero)
    }

    private func releaseGenerations() {
        var oldest = generation
        holders.removeAll { holder in
            let needed = oldestGeneration(of: holder)
            oldest = min(oldest, needed ?? oldest)
            holder.writer.pinsJournal = needed != nil
            return needed == nil
        }
        while oldestGeneration < oldest, let bytes = earlier.popFirst() { totalBytes -= bytes }
    }

    /// Keeps slow groups, whose few entries pin the oldest files, from filling the journal.
    private func relieve() {
        let old = oldestGeneration + UInt64(earlier.count / 4)
        for holder in holders where oldestGeneration(of: holder) ?? .max <= old {
            holder.writer.cachePolicy?.makeEntriesDurable()
        }
    }

    /// Whether an entry is durable nowhere else.
    var isNeeded: Bool { holders.contains { oldestGeneration(of: $0) != nil } }

    /// Syncs the entries that are still needed, for the next start.
    func close() async {
        state = .closed
        while isBusy { await loop.sleep(nanoseconds: .milliseconds(1)) }
        endGeneration()
        releaseGenerations()
        await worker.run { [writer, oldest = oldestGeneration] in
            writer.close(releasingBelow: oldest)
        }
    }
}
