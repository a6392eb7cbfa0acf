package import Bytes
package import Platform
import Synchronization

/// The write-ahead log that all Raft groups of a node share.
///
/// All batches that were submitted during one fdatasync are written with one write and made durable
/// with the next fdatasync. Blocking work runs on the given worker, except that on a fast disk a
/// small group is written by the thread of the event loop that submits it (decision 14). Another
/// worker, the preparer, creates and recycles files. On a disk with a high latency several commits
/// are in flight, in a ``CommitPipeline`` (decision 14).
///
/// | state | batches | left when |
/// |---|---|---|
/// | writing | are written | – |
/// | short | are written into the last allocated space, or refused if they are deferrable | the disk has free space again |
/// | full | wait; no part of them was written | the disk has free space again |
/// | poisoned | fail | never: a write or fdatasync failed, and the disk's content is unknown |
/// | closed | fail | never |
package final class GroupCommitWAL: CommitDelaySource {
    package enum State: UInt8, Sendable {
        case writing
        case short
        case full
        case poisoned
        case closed
    }

    package typealias PressureHandler = @Sendable (_ below: UInt64) -> Void

    /// A log on a fast disk never starts the pipeline's threads.
    private enum LazyPipeline {
        case forbidden
        case allowed(makeWorker: @Sendable () -> Worker)
        case made(CommitPipeline)
    }

    private let configuration: WALConfiguration
    private let worker: Worker
    private let clock: any Clock
    package let metrics: WALMetrics
    private let maker: FileMaker
    let inventory: FileInventory
    package let reserve: ReserveBudget
    package let journals: JournalDirectory
    private let writer: GroupWriter
    /// Whether the log did not exist before it was opened.
    package let isNew: Bool
    /// The names of damaged files without records, which were deleted when the log was opened.
    package let discardedFiles: [String]
    private let intake: Mutex<Intake>
    private let completions = CompletionQueues()
    private let visibleState = Atomic(State.writing.rawValue)
    private let durableTerm: Atomic<UInt64>
    private let nextBatch = Atomic<UInt64>(0)
    private let inlineSync: Int64
    private let expectedCommit = Atomic(Int64.max)
    private let mayOverlap = Atomic(false)
    private let pipeline = Mutex(LazyPipeline.forbidden)
    private let leastSync = Atomic(DiskCosts().syncNanoseconds)
    private let bandwidth = Atomic(DiskCosts().bytesPerSecond)
    private let delay = Atomic<Int64>(0)
    private let backlogMeter = Mutex(BacklogMeter())
    private let backlogWait = Atomic<Int64>(0)
    private let poisonHandler = Mutex(LockedHandler<@Sendable () -> Void>())
    private let pressureHandler = Mutex(LockedHandler<PressureHandler>())
    private let closeCompletion = Mutex<(@Sendable (WALError?) -> Void)?>(nil)

    private init(
        _ configuration: WALConfiguration,
        maker: FileMaker,
        workers: (writing: Worker, preparing: Worker),
        clock: any Clock,
        metrics: WALMetrics,
        found: RecoveredLog?,
        resumed: ResumedLog,
        generator: SeededGenerator
    ) {
        var generator = generator
        self.configuration = configuration
        isNew = found == nil
        discardedFiles = found?.discarded ?? []
        worker = workers.writing
        self.clock = clock
        self.metrics = metrics
        self.maker = maker
        inlineSync = configuration.inlineSyncNanoseconds
        durableTerm = Atomic(resumed.end.highestTerm)
        intake = Mutex(Intake(configuration.profile))
        inventory = FileInventory(
            configuration,
            maker: maker,
            preparer: workers.preparing,
            clock: clock,
            metrics: metrics,
            found: resumed.files,
            bounds: resumed.bounds,
            generator: generator.fork()
        )
        reserve = ReserveBudget(inventory.reserve)
        journals = JournalDirectory(
            configuration,
            maker: maker,
            worker: workers.preparing,
            clock: clock
        )
        writer = GroupWriter(
            configuration,
            inventory: inventory,
            maker: maker,
            clock: clock,
            metrics: metrics,
            resuming: resumed,
            incarnation: generator.next()
        )
        inventory.setAvailabilityHandler { [weak self] in self?.retry() }
    }

    /// No durable record has a higher term.
    package var highestTerm: UInt64 { durableTerm.load(ordering: .relaxed) }

    /// Rises with each group commit; 0 before the first of this process.
    package var commitCount: UInt64 { nextBatch.load(ordering: .relaxed) }

    // MARK: Opening

    /// Recovers the log and makes it ready to be written; blocks.
    ///
    /// `generator` salts the files, so that no client can forge a batch. `onRecord` gets every
    /// record in write order. A payload shares memory with its neighbours, so copy any that is
    /// kept. An error that `onRecord` throws ends recovery.
    ///
    /// If records that were once durable are damaged, `onDamage` is called at their position in the
    /// order, and recovery continues. Without `onDamage`, or if the extent of the loss cannot be
    /// determined, the log refuses to open.
    package static func open(
        _ configuration: WALConfiguration,
        files: FileSystem,
        worker: Worker,
        preparer: Worker,
        clock: any Clock,
        generator: SeededGenerator,
        metrics: WALMetrics = WALMetrics(),
        onDamage: ((WALDamage) throws -> Void)? = nil,
        onRecord: (WALRecordHeader, ByteSlice, WALPosition) throws -> Void
    ) throws(WALError) -> GroupCommitWAL {
        var generator = generator
        let maker = FileMaker(files: files, directory: configuration.directory)
        do {
            try files.createDirectory(configuration.directory)
            // A process that was killed may have left files under names that are not durable.
            try files.syncDirectory(configuration.directory)
        } catch {
            throw .file(error)
        }
        let found = try WALRecovery.run(files, configuration.directory, onDamage, onRecord)
        let resumed: ResumedLog
        do {
            resumed = try (found ?? RecoveredLog()).resume(configuration, maker) {
                generator.next()
            }
        } catch {
            throw .file(error)
        }
        return GroupCommitWAL(
            configuration,
            maker: maker,
            workers: (worker, preparer),
            clock: clock,
            metrics: metrics,
            found: found,
            resumed: resumed,
            generator: generator.fork()
        )
    }

    // MARK: Writing

    /// Submits a batch; batches become durable in submission order.
    ///
    /// It never blocks, and may be called from any thread.
    package func submit(_ batch: WALBatch) {
        guard batch.bytes <= WALConfiguration.maxBatchBytes else {
            batch.loop.execute { batch.completion(.failure(.tooLarge(bytes: batch.bytes))) }
            return
        }
        var stamped = batch
        stamped.submittedAt = clock.monotonicNanoseconds
        let action = intake.withLock { $0.accept(stamped) }
        if case .runNow = action, mayWriteInline(batch) {
            runInline(nil, on: batch.loop)
            return
        }
        perform(action) { error in
            batch.loop.execute { batch.completion(.failure(error)) }
        }
    }

    private func retry() { perform(intake.withLock { $0.retry() }) { _ in } }

    private func perform(_ action: Intake.Action, orRefuse refuse: (WALError) -> Void) {
        switch action {
        case .nothing: return
        // A closure that captures one object and nothing else is not allocated.
        case .runNow: worker.execute { [self] in run(nil) }
        case .run(let ticket, 0): worker.execute { [self] in run(ticket) }
        case .run(let ticket, let delay):
            worker.execute(after: delay) { [self] in run(ticket) }
        case .refuse(let error): refuse(error)
        }
    }

    private func run(_ ticket: UInt64?) {
        let now = clock.monotonicNanoseconds
        let latency = overlapLatency
        switch intake.withLock({ $0.next(ticket, now: now, overlapLatency: latency) }) {
        case .nothing: return
        case .wait(let ticket, let nanoseconds):
            worker.execute(after: nanoseconds) { [self] in run(ticket) }
        case .commit: commit()
        case .start(let overlap): start(overlap: overlap, now: now)
        case .fail(let error): fail([], error)
        case .close: finishClosing()
        }
    }

    // MARK: Overlapping

    /// Lets commits overlap from now on, if the disk's latency is high.
    ///
    /// Releases before 0.4.0 would truncate such batches, so call it only once those releases
    /// refuse the data directory.
    package func allowOverlap(makeWorker: @escaping @Sendable () -> Worker) {
        pipeline.withLock { if case .forbidden = $0 { $0 = .allowed(makeWorker: makeWorker) } }
        mayOverlap.store(configuration.syncs, ordering: .relaxed)
    }

    private var overlapLatency: Int64? {
        let latency = leastSync.load(ordering: .relaxed)
        guard latency >= configuration.overlapNanoseconds else { return nil }
        return mayOverlap.load(ordering: .relaxed) && state == .writing ? latency : nil
    }

    private func makePipeline() -> CommitPipeline? {
        pipeline.withLock { pipeline in
            switch pipeline {
            case .forbidden: return nil
            case .made(let made): return made
            case .allowed(let makeWorker):
                let bytes = configuration.maxWriteBytes
                let made = CommitPipeline(
                    maxWriteBytes: bytes,
                    clock: clock,
                    makeWorker: makeWorker
                )
                pipeline = .made(made)
                return made
            }
        }
    }

    private func start(overlap: Int, now: Int64) {
        var group = intake.withLock { $0.takeGroup() }
        guard let pipeline = makePipeline(), let placed = writer.place(group, overlap: overlap)
        else {
            if overlap == 0 { return commit(&group) }
            return perform(intake.withLock { $0.postpone(group) }) { _ in }
        }
        if overlap > 0 { CoverageMark.walCommitsOverlap.hit() }
        // The next run is on this worker too, so it cannot enter the pipeline first.
        let next = intake.withLock { $0.started(now: now) }
        pipeline.start(placed, for: self)
        perform(next) { _ in }
    }

    // MARK: Writing on the loop

    private var isDiskFast: Bool { expectedCommit.load(ordering: .relaxed) < inlineSync }

    private func mayWriteInline(_ batch: WALBatch) -> Bool {
        isDiskFast && !batch.hasReferences && batch.bytes <= WALConfiguration.maxInlineBytes
            && overlapLatency == nil && batch.loop.isCurrent
    }

    /// Like ``run(_:)``, but on a loop; work that would block the loop for long goes to the worker.
    private func runInline(_ ticket: UInt64?, on loop: EventLoop) {
        let now = clock.monotonicNanoseconds
        switch intake.withLock({ $0.next(ticket, now: now) }) {
        case .nothing: return
        case .wait(let ticket, let nanoseconds):
            _ = loop.schedule(after: nanoseconds) { [self] in runInline(ticket, on: loop) }
        case .commit(isSmall: true): loop.executeBlocking(orOn: worker) { [self] in commit() }
        case .commit(isSmall: false): worker.execute { [self] in commit() }
        case .start: preconditionFailure("a loop was asked to start an overlapping commit")
        case .fail(let error): worker.execute { [self] in fail([], error) }
        case .close: worker.execute { [self] in finishClosing() }
        }
    }

    private func commit() {
        var group = intake.withLock { $0.takeGroup() }
        commit(&group)
    }

    /// After a refusal the log is short, or the refused records would be submitted again at once.
    private func commit(_ group: inout [WALBatch], isAfterRefusal: Bool = false) {
        precondition(!isPoisoned, "a commit of \(group.count) batches after a failed write or sync")
        writer.refuse(in: &group, deferrable: inventory.reserve.isLacking, to: completions)
        switch writer.commit(group) {
        case .durable(let timing):
            let isShort = !writer.hasReserve { intake.withLock { $0.bytes } } || isAfterRefusal
            reserve.committed(remainingBytes: writer.remainingBytes, isShort: isShort)
            // Read the writer's state first: it belongs to the next run as soon as the intake is
            // notified.
            let mustAsk = writer.takeHasGrown() || (isShort && pressure < .diskLow)
            setState(isShort ? .short : .writing)
            publishDurable(group, term: writer.highestTerm, nextNumber: writer.nextNumber)
            var records = 0
            for index in group.indices {
                completions.add(.success(writer.positions[index]), for: group[index])
                records += group[index].gatheredRecords
            }
            // Release the batches first, so that their submitters can reuse their arrays without a
            // copy.
            group.removeAll(keepingCapacity: true)
            completions.deliver()
            let now = clock.monotonicNanoseconds
            let next = intake.withLock {
                $0.committed(
                    records: records,
                    timing: timing,
                    emptied: group,
                    isShort: isShort,
                    now: now
                )
            }
            perform(next) { _ in }
            if mustAsk { askForSpace() }
        case .full(let error):
            let mustAsk = pressure < .diskLow
            if writer.refuse(in: &group, deferrable: true, to: completions) {
                return commit(&group, isAfterRefusal: true)
            }
            setState(inventory.wantReserve() ? .short : .full)
            completions.deliver()
            let retry = intake.withLock { $0.isClosing ? nil : $0.stall(group) }
            guard let retry else {
                fail(group, .file(error))
                return
            }
            perform(retry) { _ in }
            if mustAsk { askForSpace() }
        case .failed(let error): fail(group, .poisoned(error))
        }
    }

    private func publishDurable(_ group: [WALBatch], term: UInt64, nextNumber: UInt64) {
        // Only this order lets recovery distinguish damage from a torn tail.
        precondition(
            nextNumber >= commitCount,
            "the batches below \(nextNumber) are acknowledged after those below \(commitCount)"
        )
        let now = clock.monotonicNanoseconds
        let wait = backlogMeter.withLock { meter in
            for batch in group {
                meter.record(bytes: batch.bytes, submittedAt: batch.submittedAt, now: now)
            }
            return meter.lasting?.nanoseconds ?? 0
        }
        backlogWait.store(wait, ordering: .relaxed)
        durableTerm.store(term, ordering: .relaxed)
        nextBatch.store(nextNumber, ordering: .relaxed)
        expectedCommit.store(writer.estimator.expectedNanoseconds, ordering: .relaxed)
        leastSync.store(writer.estimator.costs.syncNanoseconds, ordering: .relaxed)
        bandwidth.store(writer.estimator.costs.bytesPerSecond, ordering: .relaxed)
        delay.store(writer.estimator.delay, ordering: .relaxed)
    }

    /// Fails `group` and all later batches; nothing is ever written again.
    private func fail(_ group: [WALBatch], _ error: WALError) {
        if case .poisoned = error { setState(.poisoned) } else { setState(.closed) }
        if isPoisoned { CoverageMark.walPoisoned.hit() }
        let all = group + intake.withLock { $0.end(error) }
        for batch in all { completions.add(.failure(error), for: batch) }
        completions.deliver()
        if isPoisoned, let handler = poisonHandler.withLock({ $0.call }) { handler() }
        finishClose(error)
    }

    // MARK: State

    package var state: State {
        State(rawValue: visibleState.load(ordering: .relaxed)) ?? .poisoned
    }

    package var isPoisoned: Bool { state == .poisoned }

    /// The latest measurements of the disk; takes no lock.
    package var diskCosts: DiskCosts {
        DiskCosts(
            syncNanoseconds: leastSync.load(ordering: .relaxed),
            bytesPerSecond: bandwidth.load(ordering: .relaxed)
        )
    }

    /// See ``BacklogMeter/lasting``.
    package var backlog: WALBacklog? { backlogMeter.withLock { $0.lasting } }

    /// The ``WALBacklog/nanoseconds`` of the ``backlog``; takes no lock.
    package var backlogNanoseconds: Int64 { backlogWait.load(ordering: .relaxed) }

    package var commitDelay: Int64 { delay.load(ordering: .relaxed) }

    /// Whether a batch is synced before its completion runs.
    package var syncs: Bool { configuration.syncs }

    /// Sets a handler that is called, on any thread, once the log is poisoned.
    package func onPoisoned(_ handler: @escaping @Sendable () -> Void) {
        poisonHandler.withLock { $0.call = handler }
        if isPoisoned { handler() }
    }

    /// The bytes that may be rewritten at the limit so that files can be released; the log may grow
    /// to twice its limit.
    ///
    /// The growth of the oldest file does not count, since only a rewrite can release it.
    package var bytesLeftToMove: Int {
        max(0, 2 * configuration.totalBytes - inventory.liveBytes + inventory.growthOfOldest)
    }

    /// The bytes that the disk allows to be rewritten at once.
    ///
    /// If no next file can be created, it is what certainly fits into the current file.
    package var freeSpaceForMoves: Int {
        if pressure >= .diskLow { return reserve.bytesForMoves }
        return inventory.cannotMakeNext ? configuration.reserveBytes / 2 : .max
    }

    private func setState(_ state: State) {
        if visibleState.load(ordering: .relaxed) != state.rawValue {
            visibleState.store(state.rawValue, ordering: .relaxed)
        }
    }

    // MARK: Space

    /// Sets the handler that moves needed records out of the files below a sequence and then calls
    /// ``release(before:)``.
    ///
    /// It is called on the worker: each time a file is begun or grows while more than a third of
    /// the log's space is in use, after a release that leaves the log over its limit, and when the
    /// disk gets full.
    package func onPressure(_ handler: @escaping PressureHandler) {
        pressureHandler.withLock { $0.call = handler }
        worker.execute { [self] in askForSpace() }
    }

    private func askForSpace() {
        guard let below = inventory.pressure(onFullDisk: pressure >= .diskLow),
            let handler = pressureHandler.withLock({ $0.call })
        else { return }
        handler(below)
    }

    /// Releases the files below `file`, which are not needed any more; callable from any thread.
    package func release(before file: UInt64) {
        // Over the limit no file may be begun, so nothing else would call the pressure handler
        // again.
        if inventory.release(before: file) && inventory.excessBytes > 0 {
            worker.execute { [self] in askForSpace() }
        }
    }

    /// Frees half of the reserve for some seconds, for other files that a deletion depends on.
    package func lendReserve() { inventory.lendReserve() }

    /// Sequence of the oldest file in use.
    package var oldestFile: UInt64 { inventory.oldestSequence }

    /// The limit on the total size of the files; see ``WritePressure/walAtLimit``.
    package var totalBytes: Int { configuration.totalBytes }

    /// Size of one file.
    package var fileBytes: Int { configuration.fileBytes }

    /// Size of the files in use.
    package var liveBytes: Int { inventory.liveBytes }

    // MARK: Erasing

    /// Begins to remove every byte that was written so far from the log's files and the journals.
    ///
    /// The log continues in a zeroed file, asks its owner to release the earlier files as it does
    /// under pressure, and overwrites them. Records that the owner still needs are rewritten, so
    /// drop the records to be erased first. A restart cancels the erasure.
    ///
    /// - Returns: The sequence for ``continueErasure(below:)``.
    package func beginErasure() async throws(WALError) -> UInt64 {
        journals.beginErasure()
        let result: Result<UInt64, WALError> = await withUnsafeContinuation { continuation in
            inventory.beginErasure { continuation.resume(returning: $0) }
        }
        return try result.get()
    }

    /// Advances an erasure without blocking; call it until it is done.
    package func continueErasure(below file: UInt64) -> WALErasure {
        let progress = inventory.continueErasure(below: file)
        if progress == .releasing { worker.execute { [self] in askForSpace() } }
        return progress == .done && !journals.isErased ? .releasingJournals : progress
    }

    // MARK: Closing

    /// Writes the submitted batches and then the clean-shutdown marker.
    ///
    /// It calls `completion` once, on a worker, after the last file access.
    package func close(_ completion: @escaping @Sendable (WALError?) -> Void) {
        let action = intake.withLock { intake in
            let action = intake.close()
            if case .refuse = action { return action }
            closeCompletion.withLock { $0 = completion }
            return action
        }
        perform(action) { [self] error in end(error, completion) }
    }

    private func end(_ error: WALError?, _ completion: @escaping @Sendable (WALError?) -> Void) {
        inventory.close { [self] in
            forgetHandlers()
            completion(error)
        }
    }

    /// Drops the handlers, which may retain the log's owner.
    private func forgetHandlers() {
        let handlers = (
            pressureHandler.withLock { $0.call.take() }, poisonHandler.withLock { $0.call.take() }
        )
        // The objects that they retain must not be deinitialized under a lock.
        withExtendedLifetime(handlers) {}
    }

    /// Like ``close(_:)``.
    package func close() async throws(WALError) {
        let error = await withUnsafeContinuation { continuation in
            close { continuation.resume(returning: $0) }
        }
        if let error { throw error }
    }

    private func finishClosing() {
        var failure: WALError?
        do {
            try maker.files.replaceAtomically(
                maker.path(FileName.cleanShutdown),
                with: writer.marker.encoded()
            )
        } catch {
            failure = .file(error)
        }
        setState(.closed)
        let left = intake.withLock { $0.end(.closed) }
        precondition(left.isEmpty, "\(left.count) batches behind the end of the log")
        finishClose(failure)
    }

    private func finishClose(_ error: WALError?) {
        let completion = closeCompletion.withLock { waiting in
            defer { waiting = nil }
            return waiting
        }
        guard let completion else { return }
        end(error, completion)
    }
}

extension GroupCommitWAL: CommitPipelineOwner {
    func commitEnded(_ commit: PipelinedCommit, failure: WALError?, isLast: Bool) {
        let result: Result<CommitTiming, WALError>
        if let failure {
            if case .poisoned = failure { setState(.poisoned) }
            for batch in commit.group { completions.add(.failure(failure), for: batch) }
            result = .failure(failure)
        } else {
            let header = commit.header
            result = .success(writer.record(header, batches: commit.group.count, commit.times))
            publishDurable(commit.group, term: header.highestTerm, nextNumber: header.number + 1)
            if isLast { setState(.writing) }
            for (batch, positions) in zip(commit.group, commit.positions) {
                completions.add(.success(positions), for: batch)
            }
        }
        commit.group = []
        completions.deliver()
        perform(intake.withLock { $0.ended(result) }) { _ in }
    }

    func commitFoundDiskFull() -> Bool {
        let mustAsk = pressure < .diskLow
        setState(.full)
        if mustAsk { worker.execute { [self] in askForSpace() } }
        return intake.withLock { !$0.isClosing }
    }
}
