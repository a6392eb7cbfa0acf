import Bytes
import ClusterMetadata
import Coordinators
import KafkaProtocol
import KafkaWire
import LogStorage
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime
import WriteAheadLog

/// Runs one ``ShareQueue`` on a partition's leader: its reads, proposals, timer and waiting
/// fetches.
///
/// It lasts for one leader epoch and one state epoch at most. It retires after any change that it
/// cannot continue from, and its successor begins at the committed state, as a new leader would.
final class SharePartition: @unchecked Sendable {
    // Unchecked: confined to the partition's loop.
    private enum State {
        case serving
        /// It takes no request; its proposals may still be committed.
        case retiring
        case retired
    }

    private static let idleAfter = Nanoseconds.seconds(5)
    private static let retryInterval = Nanoseconds.milliseconds(100)
    /// Each timeout scans the window.
    ///
    /// The longest one bounds the effect of a step of the wall clock.
    private static let timeoutMilliseconds: ClosedRange<Milliseconds> = 10...1_000

    let group: String
    let partition: Partition
    let context: ShareContext
    private let stateEpoch: ShareStateEpoch
    private let leaderEpoch: LeaderEpoch
    private var state = State.serving
    private let source: QueueSource
    private var queue: ShareQueue
    private var imageVersion: UInt64
    private let charge: MemoryCharge
    private var leadership = LeadershipCheck()
    private lazy var deadLetters = DeadLetterWriter(of: self)

    /// In the order of their arrival; only the first is woken, and keeps its place until it is served.
    private var fetches: [Signal] = []
    /// The acknowledgements whose updates are not proposed yet.
    private var acknowledgements: [AcknowledgementWait.Slot] = []
    private var proposalCount = 0
    private var timer: (timer: LoopTimer, due: Uptime)?
    private var readError: ShareError?
    private var (isReading, isConfirming, isProposalDue) = (false, false, false)
    /// Its start, and the last acquisition or acknowledgement.
    private let startTime: MonotonicTime
    private var lastUse: MonotonicTime?

    init(
        _ group: String,
        _ progress: ShareProgress,
        in partition: Partition,
        leaderEpoch: LeaderEpoch,
        _ context: ShareContext
    ) {
        self.group = group
        self.partition = partition
        self.leaderEpoch = leaderEpoch
        self.context = context
        stateEpoch = progress.stateEpoch
        imageVersion = context.localNode.published.version
        let configuration = context.configurations[group]
        source = QueueSource(partition: partition, context: context)
        queue = ShareQueue(progress, configuration, source.limits(for: configuration))
        charge = MemoryCharge(to: context.memory)
        startTime = context.loop.clock.monotonic
        if !progress.ranges.isEmpty { CoverageMark.shareRangesResumed.hit() }
        deadLetters.start()
    }

    var isRetired: Bool { state == .retired }
    var window: RecordWindow { queue.window }
    var deadLetterFailure: String? { deadLetters.stallReason }

    /// The committed state; `nil` once this object no longer serves it.
    var progress: ShareProgress? {
        guard state == .serving, partition.leaderEpoch == leaderEpoch else { return nil }
        return committedProgress
    }

    private var committedProgress: ShareProgress? {
        partition.log.shares.groups[group].flatMap { $0.stateEpoch == stateEpoch ? $0 : nil }
    }

    private var clock: MonotonicTime { context.loop.clock.monotonic }

    /// Whether a member has used it; without members it retires after a minute.
    var isInUse: Bool { lastUse != nil || !fetches.isEmpty }

    private var isIdle: Bool {
        fetches.isEmpty && lastUse.map { clock - $0 > Self.idleAfter } ?? true
    }

    /// Why due records may not be reached.
    var stall: String? {
        guard let progress, queue.reader.isStalled(progress, queue.limits) else { return nil }
        return
            "share group \(group.wireText.prefix(255).debugDescription) reads no further in"
            + " \(partition.id): too many waiting jobs or owed dead letters lie between settled jobs;"
            + " add partitions, keep far-off jobs in a topic of their own, or raise memory.bytes"
    }

    /// Follows the leadership, the log's start and the group's configuration.
    func refresh() {
        guard let progress else { return retire() }
        let version = context.localNode.published.version
        if version != imageVersion {
            imageVersion = version
            let configuration = context.configurations[group]
            guard queue.isValid(under: configuration) else { return retire() }
            // The bound of retention is set again if it still holds.
            if configuration != queue.configuration { queue.archiveOverdue(before: 0) }
            queue.configuration = configuration
            queue.limits = source.limits(for: configuration)
        }
        // After an undo, the successor finds the withheld records in the committed state.
        let visibleStart = partition.log.visibleStartOffset
        guard visibleStart >= queue.visibleStart else { return retire() }
        queue.expire(before: partition.log.logStartOffset, progress)
        queue.withhold(before: visibleStart, progress)
    }

    // MARK: Requests

    /// Without records, the fetch waits here until ``endWait(of:)``.
    func acquire(_ fetch: inout ShareFetchRound) throws(ShareError) -> Delivery? {
        defer { proceed() }
        lastUse = clock
        if state == .serving, queue.canDeliver() {
            if partition.replica.isAlone || leadership.covers(fetchFrom: fetch.arrival, now: clock)
            {
                let delivery = queue.acquire(for: fetch.member.id, &fetch.limits, now: context.now)
                if queue.window.deliverableCount < 2 * delivery.recordCount { read() }
                return delivery.recordCount > 0 ? delivery : nil
            }
            confirmLeadership()
        } else if let error = readError.take() {
            throw error
        } else {
            read()
        }
        if isReading || isConfirming { fetch.expectsRecords = true }
        if !fetches.contains(where: { $0 === fetch.signal }) { fetches.append(fetch.signal) }
        return nil
    }

    func endWait(of signal: Signal) {
        guard let index = fetches.firstIndex(where: { $0 === signal }) else { return }
        fetches.remove(at: index)
        proceed()
    }

    func acknowledge(
        _ items: [Acknowledgement],
        by member: ShareMember,
        _ slot: AcknowledgementWait.Slot
    ) {
        guard state == .serving else { return slot.finish(.notAcquired) }
        guard context.dataDisk.wal.pressure.admission(of: .internalRecord) != .refuse else {
            return slot.finish(ShareError(.kafkaStorageError, "the disk is full"))
        }
        lastUse = clock
        do { try queue.acknowledge(items, by: member.id, now: context.now) } catch {
            return slot.finish(error)
        }
        acknowledgements.append(slot)
        proceed()
    }

    func releaseAll(of member: ShareMember) {
        guard state == .serving else { return }
        queue.releaseAll(of: member.id)
        proceed()
    }

    /// The partition has committed entries.
    func logChanged() {
        guard !fetches.isEmpty else { return }
        refresh()
        proceed()
    }

    /// Has the unsettled records below `offset` become dead letters; needs feature level 4.
    func archiveOverdue(before offset: Offset) {
        guard state == .serving else { return }
        queue.archiveOverdue(before: offset)
        proceed()
    }

    /// Starts on the letters that have waited for an act to become final or to be undone.
    func resumeDeadLetters() { deadLetters.start() }

    /// Frees state that has not been used for a while; a cached batch may keep a larger buffer
    /// alive.
    ///
    /// A group with waiting records stays, as its successor would have to read them all again.
    func freeIfIdle() {
        refresh()
        if isIdle || queue.window.deliverableCount == 0 { queue.dropBatches() }
        // Without a fetch to take the error, a failed read is repeated only this often.
        if isIdle { readError = nil }
        let mayWait =
            queue.configuration.hasWaits
            && progress?.start ?? .max < source.end(for: queue.configuration)
        if clock - (lastUse ?? startTime) > .seconds(60), fetches.isEmpty,
            queue.window.lockedCount == 0,
            !deadLetters.isWriting, !isReading, !mayWait
        {
            retire()
        }
        proceed()
    }

    // MARK: Waiting records

    /// Reads up to `end` without a fetch, as far as the window has space; waits for a tenth of a second at most.
    func readAhead(to end: Offset) async {
        read()
        for _ in 0..<20 where isReading && queue.reader.cursor < end {
            await context.loop.sleep(for: .milliseconds(5))
        }
    }

    /// Whether it is still reading towards `end`, and has found nothing for a member so far.
    func isSearching(before end: Offset) -> Bool {
        isReading && queue.reader.cursor < end && window.deliverableCount + window.lockedCount == 0
    }

    /// Counts the waiting records among those that have been read.
    func waitingCount(before end: Offset) -> Int64 {
        progress.map { queue.waiting($0, now: context.now).count(before: end) } ?? 0
    }

    /// Returns the oldest waiting jobs; not all of them if they lie far apart.
    func waitingJobs(limit: Int) async throws(ShareError) -> [WaitingJob] {
        await readAhead(to: source.end(for: queue.configuration))
        var (jobs, next) = ([WaitingJob](), Offset(0))
        for _ in 0..<64 where jobs.count < limit {
            guard let before = progress,
                let first = queue.waiting(before, now: context.now).firstOffset(from: next),
                let excerpt = try await source.read(
                    first..<first + Int64(limit),
                    for: queue.configuration
                ),
                let progress
            else { break }
            jobs += queue.waiting(progress, now: context.now).jobs(
                in: excerpt,
                limit: limit - jobs.count
            )
            next = excerpt.offsets.upperBound
        }
        return jobs
    }

    /// Starts whatever the last change of the queue calls for.
    private func proceed() {
        context.loop.preconditionInEventLoop()
        guard state == .serving else { return }
        charge.bytes = queue.byteCount
        if !isProposalDue, queue.hasUpdates || !acknowledgements.isEmpty {
            isProposalDue = true
            // After the other requests of this turn, so that they share one entry.
            context.loop.execute { self.proposeUpdates() }
        }
        scheduleTimer()
        guard let first = fetches.first else {
            if isIdle && readError == nil || queue.reader.hasUnreadOverdue { read() }
            return
        }
        guard !isConfirming else { return }
        if readError != nil || queue.canDeliver() { first.fire() } else { read() }
    }

    // MARK: Committing

    private func proposeUpdates() {
        isProposalDue = false
        guard state == .serving else { return }
        let (updates, slots) = (queue.takeUpdates(), acknowledgements)
        acknowledgements = []
        // Renewals change only this memory.
        guard !updates.isEmpty else { return slots.forEach { $0.finish(nil) } }
        CoverageMark.shareUpdatesProposed.hit()
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .acknowledgementNotAwaited {
            for slot in slots { slot.finish(nil) }
            return propose(updates) { _ in }
        }
        #endif
        propose(updates) { error in for slot in slots { slot.finish(error) } }
    }

    /// Calls `completion` on the loop, with `nil` once the updates are committed and have applied.
    func propose(_ updates: [ShareUpdate], _ completion: @escaping (ShareError?) -> Void) {
        context.loop.preconditionInEventLoop()
        guard progress != nil, partition.replica.takesProposals(in: leaderEpoch.term)
        else {
            retire()
            return completion(ShareError(.notLeaderOrFollower))
        }
        let command = ShareCommand(group: group, stateEpoch: stateEpoch, .update(updates))
        let start = clock
        proposalCount += 1
        partition.replica.propose(RaftPayload(PartitionCommand.share(command).encoded())) {
            result in
            precondition(
                self.proposalCount > 0 && self.state != .retired,
                "one of \(self.proposalCount) proposals ends in the state \(self.state)"
            )
            self.proposalCount -= 1
            if case .failure(let error) = result {
                self.retire()
                return completion(ShareError(AppendError(proposing: error).code))
            }
            self.committed(updates, proposedAt: start)
            completion(self.committedProgress == nil ? .notAcquired : nil)
        }
    }

    private func committed(_ updates: [ShareUpdate], proposedAt start: MonotonicTime) {
        guard progress != nil else { return retire() }
        leadership.confirmed(byRoundFrom: start, now: clock)
        queue.committed(updates, now: context.now)
        if updates.contains(where: \.isArchiving) { deadLetters.start() }
        proceed()
    }

    /// A successor must wait for the proposals in flight: it would deliver their records again.
    func retire() {
        context.loop.preconditionInEventLoop()
        // A fetch that waits for the successor calls this again, and must not be woken by that.
        guard state == .serving || state == .retiring && proposalCount == 0 else { return }
        if state == .serving, queue.window.lockedCount > 0 {
            CoverageMark.shareLocksDropped.hit(partition.groupID)
        }
        state = proposalCount == 0 ? .retired : .retiring
        timer.take()?.timer.cancel()
        charge.bytes = 0
        let isLeader = partition.leaderEpoch == leaderEpoch
        for slot in acknowledgements {
            slot.finish(isLeader ? .notAcquired : ShareError(.notLeaderOrFollower))
        }
        for fetch in fetches { fetch.fire() }
        (acknowledgements, fetches) = ([], [])
    }

    private func confirmLeadership() {
        guard !isConfirming else { return }
        isConfirming = true
        let start = clock
        Task(executorPreference: context.loop) {
            if await self.partition.confirmsLead() {
                self.leadership.confirmed(byRoundFrom: start, now: self.clock)
            } else {
                await self.context.loop.sleep(for: Self.retryInterval)
            }
            self.isConfirming = false
            self.proceed()
        }
    }

    private func scheduleTimer() {
        let now = context.now
        guard let timeout = queue.timeout(from: now) else { return }
        let limits = Self.timeoutMilliseconds
        let delay = min(max(timeout, limits.lowerBound), limits.upperBound)
        guard now.monotonic + delay < timer?.due ?? .max else { return }
        timer?.timer.cancel()
        let scheduled = context.loop.schedule(in: delay.inNanoseconds) { [weak self] in
            guard let self else { return }
            timer = nil
            refresh()
            queue.advance(to: context.now)
            proceed()
        }
        timer = (scheduled, now.monotonic + delay)
    }

    // MARK: Reading

    /// Begins a read, unless one is under way or none would help.
    private func read() {
        guard !isReading, let progress else { return }
        updateLimits(progress)
        let end = source.end(for: queue.configuration)
        guard let offsets = queue.nextRead(progress, end: end, now: context.now) else { return }
        isReading = true
        Task(executorPreference: context.loop) {
            if !(await self.admitRecords(at: offsets)) {
                await self.context.loop.sleep(for: Self.retryInterval)
            }
            self.isReading = false
            self.refresh()
            self.proceed()
        }
    }

    private func updateLimits(_ progress: ShareProgress) {
        queue.limits = source.limits(
            for: queue.configuration,
            stateBytes: progress.ranges.byteCount,
            keyBytes: queue.reader.keyBytes,
            isIdle: isIdle
        )
    }

    /// - Returns: False if nothing could be read.
    private func admitRecords(at offsets: Range<Offset>) async -> Bool {
        let excerpt: LogExcerpt
        do {
            guard let found = try await source.read(offsets, for: queue.configuration) else {
                return false
            }
            excerpt = found
        } catch {
            readError = error
            return false
        }
        guard let progress else { return true }
        readError = nil
        updateLimits(progress)
        queue.admit(excerpt, progress, compactedEnd: source.compactedEnd, now: context.now)
        return true
    }
}
