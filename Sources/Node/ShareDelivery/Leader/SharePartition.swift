import Bytes
import ClusterMetadata
import Coordinators
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime
import WriteAheadLog

/// Runs one ``ShareQueue`` on a partition's leader: its reads, proposals, timer and waiting fetches.
///
/// It lasts for one leader epoch and one state epoch at most. Whatever it cannot continue from
/// retires it, and its successor begins at the committed state, as a new leader would.
final class SharePartition: @unchecked Sendable {
    // Unchecked: confined to the partition's loop.
    private enum State {
        case serving
        /// It takes no request; its proposals may still be committed.
        case retiring
        case retired
    }

    private static let readBytes = 1 << 20
    private static let cacheBytes = 8 << 20
    /// What is left of those and of the window while the memory is full.
    private static let leastBytes = 64 << 10
    private static let leastRecords = 128
    /// For all groups of a partition, whose checkpoint holds their ranges.
    private static let maxCommittedBytes = 8 << 20
    private static let retryInterval = Int64.milliseconds(100)
    /// Each timeout scans the window.
    ///
    /// The longest one bounds the effect of a step of the wall clock.
    private static let timeoutMilliseconds: ClosedRange<Int64> = 10...1_000

    let group: String
    let partition: Partition
    let context: ShareContext
    private let stateEpoch: Int64
    private let leaderEpoch: Int32
    private var state = State.serving
    private var queue: ShareQueue
    private var imageVersion: UInt64
    private let charge: MemoryCharge
    private var leadership = LeadershipCheck()
    private lazy var deadLetters = DeadLetterWriter(of: self)

    /// In the order of their arrival; only the first is woken, and keeps its place until it is served.
    private var fetches: [Signal] = []
    /// Those whose updates are not proposed yet.
    private var acknowledgements: [AcknowledgementWait.Slot] = []
    private var proposalCount = 0
    private var timer: (timer: LoopTimer, due: Int64)?
    private var readError: ShareError?
    private var (isReading, isConfirming, isProposalDue) = (false, false, false)
    /// Of the last acquisition or acknowledgement, by the monotonic clock.
    private var lastUse: Int64

    init(
        _ group: String,
        _ progress: ShareProgress,
        in partition: Partition,
        leaderEpoch: Int32,
        _ context: ShareContext
    ) {
        self.group = group
        self.partition = partition
        self.leaderEpoch = leaderEpoch
        self.context = context
        stateEpoch = progress.stateEpoch
        imageVersion = context.environment.published.version
        queue = ShareQueue(progress, context.configurations[group])
        charge = MemoryCharge(to: context.memory)
        lastUse = context.loop.clock.monotonicNanoseconds
        if !progress.ranges.isEmpty { CoverageMark.shareRangesResumed.hit() }
        deadLetters.start()
    }

    var isRetired: Bool { state == .retired }
    var window: RecordWindow { queue.window }
    var withheldCount: Int64 { queue.withheld.reduce(0) { $0 + $1.length } }
    var deadLetterProblem: String? { deadLetters.problem }

    /// The committed state; `nil` once this object no longer serves it.
    var progress: ShareProgress? {
        guard state == .serving, partition.leaderEpoch == leaderEpoch else { return nil }
        return committedProgress
    }

    private var committedProgress: ShareProgress? {
        partition.log.shares.groups[group].flatMap { $0.stateEpoch == stateEpoch ? $0 : nil }
    }

    private var clock: Int64 { context.loop.clock.monotonicNanoseconds }

    /// Follows the leadership, the log's start and the group's configuration.
    func refresh() {
        guard let progress else { return retire() }
        let version = context.environment.published.version
        if version != imageVersion {
            imageVersion = version
            let configuration = context.configurations[group]
            guard queue.isValid(under: configuration) else { return retire() }
            queue.configuration = configuration
        }
        // After an undo, the successor finds the withheld records in the committed state.
        let visibleStart = partition.log.visibleStartOffset.rawValue
        guard visibleStart >= queue.visibleStart else { return retire() }
        queue.expire(before: partition.log.logStartOffset.rawValue, progress)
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
        guard let place = fetches.firstIndex(where: { $0 === signal }) else { return }
        fetches.remove(at: place)
        proceed()
    }

    func acknowledge(
        _ items: [Acknowledgement],
        by member: ShareMember,
        _ slot: AcknowledgementWait.Slot
    ) {
        guard state == .serving else { return slot.finish(.notAcquired) }
        guard context.environment.wal.pressure.admission(of: .internalRecord) != .refuse else {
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

    /// Frees what has not been used for a while; a cached batch may hold a larger buffer alive.
    func freeIfIdle() {
        refresh()
        let idle = clock - lastUse
        if idle > .seconds(5) || queue.window.deliverableCount == 0 { queue.dropBatches() }
        if idle > .seconds(60), fetches.isEmpty, queue.window.lockedCount == 0,
            !deadLetters.isWriting
        {
            retire()
        }
        proceed()
    }

    /// Starts whatever the last change of the queue calls for.
    private func proceed() {
        guard state == .serving else { return }
        charge.bytes = queue.byteCount
        if !isProposalDue, queue.hasUpdates || !acknowledgements.isEmpty {
            isProposalDue = true
            // After the other requests of this turn, so that they share one entry.
            context.loop.execute { self.proposeUpdates() }
        }
        scheduleTimer()
        guard let first = fetches.first, !isConfirming else { return }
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
        guard progress != nil, partition.replica.takesProposals(in: Term(UInt64(leaderEpoch)))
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
                return completion(ShareError(AppendProblem(proposing: error).code))
            }
            self.committed(updates, proposedAt: start)
            completion(self.committedProgress == nil ? .notAcquired : nil)
        }
    }

    private func committed(_ updates: [ShareUpdate], proposedAt start: Int64) {
        guard progress != nil else { return retire() }
        leadership.confirmed(byRoundFrom: start, now: clock)
        queue.committed(updates, now: context.now)
        if updates.contains(where: \.isArchiving) { deadLetters.start() }
        proceed()
    }

    /// A successor must wait for the proposals in flight: it would deliver their records again.
    func retire() {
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
                await self.context.loop.sleep(nanoseconds: Self.retryInterval)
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
        let scheduled = context.loop.schedule(after: .milliseconds(delay)) { [weak self] in
            guard let self else { return }
            timer = nil
            refresh()
            queue.advance(to: context.now)
            proceed()
        }
        timer = (scheduled, now.monotonic + delay)
    }

    // MARK: Reading

    private var isShortOfMemory: Bool {
        context.memory.isFull || partition.log.shares.byteCount > Self.maxCommittedBytes
    }

    private var windowLimit: Int {
        isShortOfMemory
            ? Self.leastRecords : queue.configuration.maxRecordLocks + ShareQueue.maxWaitingRecords
    }

    /// Begins a read, unless one is under way or none would help.
    private func read() {
        guard !isReading, let progress else { return }
        let (log, configuration) = (partition.log, queue.configuration)
        let end = configuration.readsCommitted ? log.lastStableOffset : log.logEndOffset
        var offset = queue.offsetToReread()
        if offset != nil {
            CoverageMark.shareBatchReread.hit()
        } else if queue.window.deliverableCount < configuration.maxRecordLocks {
            offset = queue.offsetToRead(progress, before: end.rawValue, windowLimit: windowLimit)
        }
        guard let offset else { return }
        isReading = true
        Task(executorPreference: context.loop) {
            if !(await self.admitRecords(from: offset)) {
                await self.context.loop.sleep(nanoseconds: Self.retryInterval)
            }
            self.isReading = false
            self.refresh()
            self.proceed()
        }
    }

    /// - Returns: False if nothing could be read.
    private func admitRecords(from offset: Int64) async -> Bool {
        let fields = queue.fields
        var excerpt: LogExcerpt
        do {
            let found = try await context.read(
                partition,
                from: offset,
                maxBytes: isShortOfMemory ? Self.leastBytes : Self.readBytes,
                committed: queue.configuration.readsCommitted
            )
            guard let found else { return false }
            excerpt = found
        } catch {
            readError = error
            return false
        }
        if excerpt.needsIndex(for: fields) {
            excerpt = await context.environment.codecWorker.run { [excerpt] decoder in
                var indexed = excerpt
                indexed.index(fields, with: decoder)
                return indexed
            }
        }
        guard let progress else { return true }
        readError = nil
        queue.admit(
            excerpt,
            progress,
            windowLimit: windowLimit,
            cacheLimit: isShortOfMemory ? Self.leastBytes : Self.cacheBytes,
            now: context.now
        )
        return true
    }
}

extension ShareUpdate {
    var isArchiving: Bool { if case .archiving = outcome { true } else { false } }
}
