import LogStorage
import Platform
import Synchronization
import WriteAheadLog

/// Orders all work on the segments of one loop's partitions, on that loop's writer.
///
/// Direct writes and flushes, which also carry out retention, go to the worker at once: producers
/// depend on them. Repairs, cleaning and scrubbing run between them, one bounded step at a time, within the
/// node's ``DiskBudget``. One ``SegmentWorker`` does it all, so changes to a directory keep their order.
package final class StorageScheduler: @unchecked Sendable {
    // Unchecked: confined to its loop.
    package enum Priority: Int, CaseIterable {
        case repair, cleaning, scrubbing
    }

    private enum State {
        case idle
        /// The next step waits for the disk budget.
        case waiting
        case running
        case stopped
    }

    /// A step does its work, and returns the bytes read and written and a completion to run on the
    /// loop.
    private typealias Step = @Sendable () -> (bytes: Int, completion: @Sendable () -> Void)

    /// A worker that completes no flush and no direct write for this long is stalled.
    static let stallTimeout = Nanoseconds.milliseconds(250)
    /// How long a step yields to flushes that keep the worker busy.
    private static let flushPrecedence = Nanoseconds.milliseconds(100)

    private let loop: EventLoop
    private let worker: SegmentWorker
    private let budget: DiskBudget
    private let wal: any CommitDelaySource
    /// The number of flush rounds at the worker.
    private(set) var flushRounds = 0
    private var directWrites = 0
    private let syncOrder = DirectWriteRound.SyncOrder()
    /// When the worker last completed a flush round or a direct write, or received one while idle.
    private var lastProgress: MonotonicTime = 0
    private var steps = Priority.allCases.map { _ in Queue<Step>() }
    private var state = State.idle

    init(loop: EventLoop, worker: SegmentWorker, budget: DiskBudget, wal: any CommitDelaySource) {
        self.wal = wal
        self.loop = loop
        self.worker = worker
        self.budget = budget
    }

    /// Whether a writer thread is free; a waiting partition's write includes the batches that
    /// arrive meanwhile.
    var takesDirectWrite: Bool { directWrites < worker.writerCount }

    /// Whether a direct write would have to wait for an exclusive job.
    var holdsBackWrites: Bool { worker.holdsBackWrites }

    /// Whether something slow holds up the worker, such as the removal of a large file.
    func isStalled(at now: MonotonicTime) -> Bool {
        flushRounds + directWrites > 0 && now - lastProgress > Self.stallTimeout
    }

    /// The same, but a slow flush does not count, since direct writes run beside it.
    func areWritesStalled(at now: MonotonicTime) -> Bool { isStalled(at: now) && holdsBackWrites }

    /// Hands a round to the worker at once; `completion` is called on the loop.
    func flush(
        _ work: [FlushWork],
        isPaced: Bool,
        completion: @escaping @Sendable ([FlushResult]) -> Void
    ) {
        let round = FlushRound(work, isPaced: isPaced)
        let job = job({ round.perform() }) { [self] results in
            flushRounds -= 1
            completion(results)
        }
        worker.executeBesideWrites(job)
        flushRounds += 1
    }

    /// Hands direct writes to one writer thread at once; `completion` is called on the loop.
    func write(
        _ round: DirectWriteRound,
        completion: @escaping @Sendable ([DirectWriteResult]) -> Void
    ) {
        loop.preconditionInEventLoop()
        precondition(takesDirectWrite, "\(directWrites) direct writes already have all threads")
        let sync = job({ [syncOrder] in round.sync(in: syncOrder) }) { [self] results in
            directWrites -= 1
            completion(results)
        }
        worker.executeDirectWrite({ round.write() }) {
            sync()
            round.dropCache()
        }
        directWrites += 1
    }

    private func job<Result: Sendable>(
        _ work: @escaping @Sendable () -> Result,
        completion: @escaping @Sendable (Result) -> Void
    ) -> @Sendable () -> Void {
        if flushRounds + directWrites == 0 { lastProgress = loop.clock.monotonic }
        return { [self] in
            let result = work()
            loop.execute { [self] in
                lastProgress = loop.clock.monotonic
                completion(result)
            }
        }
    }

    /// Runs one step of background work, a few megabytes of I/O at most, when its turn comes.
    ///
    /// Must be called on the loop. After ``stop()`` it never returns.
    package func run<Result: Sendable>(
        _ priority: Priority,
        _ step: @escaping @Sendable () -> (result: Result, bytes: Int)
    ) async -> Result {
        loop.preconditionInEventLoop()
        return await withUnsafeContinuation { continuation in
            steps[priority.rawValue].append {
                let (result, bytes) = step()
                return (bytes, { continuation.resume(returning: result) })
            }
            planNextStep()
        }
    }

    /// The node stops: no further step begins.
    func stop() { state = .stopped }

    private func planNextStep() {
        guard state == .idle, steps.contains(where: { !$0.isEmpty }) else { return }
        state = .waiting
        let delay = max(
            budget.delay(now: loop.clock.monotonic),
            flushRounds < FlushPace.full.mostRounds && takesDirectWrite ? 0 : Self.flushPrecedence
        )
        _ = loop.schedule(in: delay) { [weak self] in self?.runNextStep() }
    }

    private func runNextStep() {
        if state == .stopped { return }
        guard state == .waiting, let priority = steps.firstIndex(where: { !$0.isEmpty }),
            let step = steps[priority].popFirst()
        else { preconditionFailure("no step waits for its turn; the scheduler is \(state)") }
        state = .running
        let body: @Sendable () -> Void = { [self] in
            let measured = BackgroundStep(beside: wal, clock: loop.clock)
            let (bytes, completion) = step()
            budget.charge(bytes, for: measured)
            loop.execute { [self] in
                if state == .running { state = .idle }
                completion()
                planNextStep()
            }
        }
        if priority == Priority.repair.rawValue {
            worker.execute(body)
        } else {
            worker.executeBesideWrites(body)
        }
    }
}

/// Limits the disk bandwidth and CPU time of a whole node's background work.
package final class DiskBudget: Sendable {
    /// Work that nobody waits for pauses this many times as long as it has delayed the WAL's commits.
    static let yieldFactor: Int64 = 3

    private let bytesPerSecond: Int
    /// The time until which past steps have used up the budget.
    private let paidUntil = Mutex(MonotonicTime(0))

    package init(bytesPerSecond: Int) {
        precondition(bytesPerSecond > 0, "a budget of \(bytesPerSecond) bytes per second")
        self.bytesPerSecond = bytesPerSecond
    }

    func delay(now: MonotonicTime) -> Nanoseconds { max(0, paidUntil.withLock { $0 } - now) }

    /// Charges a step for its bytes, for the commits that it has delayed, and for at least twice its
    /// duration, because decompression moves few bytes.
    func charge(_ bytes: Int, for step: BackgroundStep) {
        let transfer = Nanoseconds(Int64(Double(bytes) / Double(bytesPerSecond) * 1e9))
        let duration = step.duration
        let cost = max(transfer, duration + max(duration, Self.yieldFactor * step.commitDelay))
        paidUntil.withLock { $0 = max($0, step.began) + cost }
    }
}
