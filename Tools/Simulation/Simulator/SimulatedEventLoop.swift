import Platform

/// An event loop of a simulated machine: its turns are events of the simulation.
package final class SimulatedEventLoop: EventLoop, @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private enum Work {
        case job(UnownedJob)
        case closure(@Sendable () -> Void)
    }

    /// Rounds of ready work before a turn ends, as on a real loop.
    private static let roundsPerTurn = 32

    private let simulation: Simulation
    private let incarnation: MachineIncarnation
    private let machineClock: MachineClock
    private let strand: UInt64
    private var ready: [Work] = []
    /// The work of the current round; kept to reuse its storage.
    private var batch: [Work] = []
    private var timers = TimerQueue()
    private var hasTurn = false
    private var isInTurn = false {
        didSet { simulation.currentLoop = isInTurn ? self : nil }
    }
    /// How many closures and jobs the machine's other loops have handed to this one.
    package private(set) var handOverCount = 0
    /// Delays all work that comes from outside the loop, so that virtual time counts the hand-overs
    /// that follow one another.
    package var handOverNanoseconds: Int64 = 0

    init(
        index: Int,
        _ simulation: Simulation,
        _ incarnation: MachineIncarnation,
        _ clock: MachineClock
    ) {
        self.simulation = simulation
        self.incarnation = incarnation
        machineClock = clock
        strand = incarnation.nextStrand()
        super.init(index: index, clock: clock)
    }

    package override var isCurrent: Bool { isInTurn }

    package override func execute(_ body: @escaping @Sendable () -> Void) {
        countHandOver()
        submit(.closure(body))
    }

    package override func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        countHandOver()
        if let running = simulation.running, !delaysWork, Self.isTaskSwitching,
            // What was handed to this loop before comes first, as on a real one.
            ready.isEmpty || running.hasVisited(self)
        {
            simulation.running?.continuing.append((job, self))
            return
        }
        if !simulation.hasInterleaved, simulation.scheduling == .interleaving, isInTurn,
            !ready.isEmpty, Self.isTaskSwitching
        {
            simulation.hasInterleaved = true
            CoverageMark.awaitInterleaved.hit()
        }
        submit(.job(job))
    }

    /// Whether a task enqueues itself, and does not wake another: it has stopped being current.
    ///
    /// Only picks among valid schedules. With a runtime that differs, no task would continue first.
    private static var isTaskSwitching: Bool { withUnsafeCurrentTask { $0 == nil } }

    private func countHandOver() {
        guard let source = simulation.currentLoop else { return }
        if source !== self && source.incarnation === incarnation { handOverCount += 1 }
    }

    private var delaysWork: Bool { handOverNanoseconds > 0 && !isInTurn }

    private func submit(_ work: Work) {
        simulation.checkThread()
        if delaysWork {
            simulation.after(handOverNanoseconds) { [self] in accept(work) }
        } else {
            accept(work)
        }
    }

    private func accept(_ work: Work) {
        guard incarnation.isOn else { return }
        ready.append(work)
        if !isInTurn { planTurn(after: simulation.drawWakeDelay()) }
    }

    private func planTurn(after nanoseconds: Int64) {
        guard !hasTurn else { return }
        hasTurn = true
        simulation.after(max(nanoseconds, incarnation.busyUntil - simulation.clock.now)) { [self] in
            hasTurn = false
            turn()
        }
    }

    package override func schedule(
        after nanoseconds: Int64,
        _ body: @escaping () -> Void
    ) -> LoopTimer {
        precondition(isCurrent, "a timer set from outside the loop")
        let timer = LoopTimer(deadline: clock.monotonicNanoseconds + nanoseconds, body: body)
        timers.insert(timer)
        wakeUp(for: timer)
        return timer
    }

    private func wakeUp(for timer: LoopTimer) {
        let left = max(0, timer.deadline - machineClock.monotonicNanoseconds)
        simulation.after(machineClock.trueNanoseconds(left)) { [self] in
            guard timer.body != nil else { return }
            // The clock may run slower now than when this was planned.
            if timer.deadline > machineClock.monotonicNanoseconds { return wakeUp(for: timer) }
            if !hasTurn { turn() }
        }
    }

    // MARK: The turn

    private func turn() {
        guard incarnation.isOn else { return }
        let now = simulation.clock.now
        if incarnation.busyUntil > now { return planTurn(after: incarnation.busyUntil - now) }
        simulation.note(strand, ready.count)
        pollCount &+= 1
        isInTurn = true
        defer { isInTurn = false }
        simulation.spend(500 + Int64(simulation.generator.below(20_000)))
        while incarnation.isOn, let timer = timers.popDue(at: machineClock.monotonicNanoseconds) {
            timer.fire()
        }
        runReady(rounds: drawRounds())
        incarnation.busyUntil = max(incarnation.busyUntil, simulation.clock.now)
        if incarnation.isOn && !ready.isEmpty { planTurn(after: simulation.drawWakeDelay()) }
    }

    /// A short turn lets timers, the network and other loops in while tasks are ready.
    private func drawRounds() -> Int {
        switch simulation.scheduling {
        case .continuing: simulation.generator.chance(1, in: 6) ? 1 : Self.roundsPerTurn
        case .interleaving:
            simulation.generator.chance(1, in: 3)
                ? 1 + simulation.generator.below(6) : Self.roundsPerTurn
        }
    }

    private func runReady(rounds: Int) {
        for _ in 0..<rounds where incarnation.isOn {
            if ready.isEmpty {
                endTurn()
                if ready.isEmpty { return }
                continue
            }
            swap(&ready, &batch)
            for work in batch where incarnation.isOn {
                switch work {
                case .job(let job): run(job)
                case .closure(let body): body()
                }
            }
            batch.removeAll(keepingCapacity: true)
        }
        if incarnation.isOn { endTurn() }
    }

    private func run(_ job: UnownedJob) {
        switch simulation.scheduling {
        case .continuing: runToItsWait(job)
        // Without its task executor, every task looks to the runtime like one that prefers another
        // loop, which is enqueued even where it stays on its actor.
        case .interleaving: job.runSynchronously(on: asUnownedSerialExecutor())
        }
    }

    /// Runs a job until it suspends or ends, following it across loops.
    ///
    /// A change of loops takes no time, and only work that was handed to that loop earlier runs in
    /// between.
    private func runToItsWait(_ job: UnownedJob) {
        simulation.running = RunningJob(on: self)
        var next: (job: UnownedJob, loop: SimulatedEventLoop)? = (job, self)
        while let (job, here) = next {
            if here.incarnation.isOn {
                here.isInTurn = true
                job.runSynchronously(
                    isolatedTo: here.asUnownedSerialExecutor(),
                    taskExecutor: here.asUnownedTaskExecutor()
                )
                here.isInTurn = false
            }
            next = simulation.running?.takeNext()
        }
        let others = simulation.running?.others ?? []
        simulation.running = nil
        if !others.isEmpty {
            for loop in others.sorted(by: { $0.index < $1.index }) { loop.endVisit() }
        }
        isInTurn = true
    }

    /// Ends a turn of this loop after another loop's job has run here.
    private func endVisit() {
        guard incarnation.isOn else { return }
        isInTurn = true
        endTurn()
        isInTurn = false
        if !ready.isEmpty { planTurn(after: simulation.drawWakeDelay()) }
    }

    // MARK: The network

    package override func bind(_ address: SocketAddress) throws(NetworkError) -> Listener {
        precondition(isCurrent, "a listener made outside its loop")
        return try (incarnation.network ?? simulation.network).bind(
            address,
            on: incarnation,
            loop: self
        )
    }

    package override func adopt(_ connection: AcceptedConnection) throws(NetworkError) -> Socket {
        precondition(isCurrent, "a connection adopted outside the loop")
        guard let end = connection.endpoint as? ConnectionEnd else { throw .closed }
        return SimulatedSocket(end, on: self)
    }

    package override func connect(
        _ address: SocketAddress
    ) async throws(NetworkError) -> Socket {
        try await (incarnation.network ?? simulation.network).connect(
            to: address,
            from: incarnation,
            loop: self
        )
    }
}
