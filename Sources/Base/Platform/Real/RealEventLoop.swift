import CLibUV
import CLinux
import Glibc
import Synchronization

/// An event loop thread over libuv.
///
/// Which thread that is changes when a blocking call takes long: see ``StandbyThread``.
final class RealEventLoop: EventLoop, @unchecked Sendable {
    // Unchecked: `inbox` is guarded; everything else is confined to the thread.
    private enum Work {
        case job(UnownedJob)
        case closure(@Sendable () -> Void)
    }

    /// The maximum rounds of ready work before the network is polled again.
    private static let roundsPerTurn = 32

    let uv = UnsafeMutablePointer<uv_loop_t>.allocate(capacity: 1)
    /// An eventfd that wakes the loop, used instead of libuv's `uv_async_send`.
    ///
    /// That call lets the woken thread spin if it preempts its waker, and makes a system call even
    /// when the loop is not sleeping.
    private let wakeDescriptor = clinux_eventfd()
    private let wake = UnsafeMutablePointer<uv_poll_t>.allocate(capacity: 1)
    private let isAsleep = Atomic(false)
    private let alarm = UnsafeMutablePointer<uv_timer_t>.allocate(capacity: 1)
    private let inbox = Mutex<[Work]>([])
    private let inboxFilled = Atomic(false)
    private var local: [Work] = []
    private var running: [Work] = []
    private var timers = TimerQueue()
    private var armedDeadline = Int64.max
    private var waits: ShortWaits
    /// The thread that runs the loop; 0 during a blocking call.
    private let threadID = Atomic<pthread_t>(0)
    private let standby: StandbyThread
    private var blockingCall: (@Sendable () -> Void)?

    init(index: Int, clock: any Clock, hasSpareCore: Bool = true) {
        waits = ShortWaits(hasSpareCore: hasSpareCore)
        standby = StandbyThread(loopIndex: index)
        super.init(index: index, clock: clock)
        precondition(uv_loop_init(uv) == 0, "no event loop could be made")
        precondition(wakeDescriptor >= 0, "no event descriptor could be made: error \(errno)")
        uv_poll_init(uv, wake, wakeDescriptor)
        uv_poll_start(wake, Int32(UV_READABLE.rawValue)) { handle, _, _ in
            var descriptor: uv_os_fd_t = -1
            uv_fileno(
                UnsafeMutableRawPointer(handle)?.assumingMemoryBound(to: uv_handle_t.self),
                &descriptor
            )
            var count: UInt64 = 0
            _ = read(descriptor, &count, 8)
        }
        uv_timer_init(uv, alarm)
        var handle = pthread_t()
        let started = pthread_create(
            &handle,
            nil,
            { context in
                guard let context else { return nil }
                Unmanaged<RealEventLoop>.fromOpaque(context).takeRetainedValue().run()
                return nil
            },
            Unmanaged.passRetained(self).toOpaque()
        )
        precondition(started == 0, "no thread for event loop \(index): error \(started)")
    }

    override var isCurrent: Bool { pthread_self() == threadID.load(ordering: .relaxed) }

    override func execute(_ body: @escaping @Sendable () -> Void) { submit(.closure(body)) }

    override func enqueue(_ job: consuming ExecutorJob) { submit(.job(UnownedJob(job))) }

    override func executeBlocking(orOn worker: Worker, _ call: @escaping @Sendable () -> Void) {
        precondition(isCurrent, "a blocking call from outside the loop")
        if blockingCall == nil && standby.isAvailable(runLoop: { [self] in run() }) {
            blockingCall = call
        } else {
            worker.execute(call)
        }
    }

    private func submit(_ work: Work) {
        if isCurrent {
            local.append(work)
            return
        }
        let wasEmpty = inbox.withLock { pending in
            pending.append(work)
            return pending.count == 1
        }
        if wasEmpty {
            inboxFilled.store(true, ordering: .sequentiallyConsistent)
            if isAsleep.exchange(false, ordering: .sequentiallyConsistent) { wakeUp() }
        }
    }

    private func wakeUp() {
        var one: UInt64 = 1
        _ = write(wakeDescriptor, &one, 8)
    }

    override func schedule(after nanoseconds: Int64, _ body: @escaping () -> Void) -> LoopTimer {
        precondition(isCurrent, "a timer set from outside the loop")
        let timer = LoopTimer(deadline: clock.monotonicNanoseconds + nanoseconds, body: body)
        timers.insert(timer)
        return timer
    }

    override func bind(_ address: SocketAddress) throws(NetworkError) -> Listener {
        try RealListener(address, on: self)
    }

    override func adopt(_ connection: AcceptedConnection) throws(NetworkError) -> Socket {
        RealSocket(descriptor: connection.descriptor, on: self)
    }

    override func connect(_ address: SocketAddress) async throws(NetworkError) -> Socket {
        try await RealSocket.connect(to: address, on: self)
    }

    func watchSignal(_ number: Int32, _ body: @escaping @Sendable () -> Void) {
        let handle = UnsafeMutablePointer<uv_signal_t>.allocate(capacity: 1)
        uv_signal_init(uv, handle)
        handle.pointee.data = Unmanaged.passRetained(SignalHandler(body)).toOpaque()
        uv_signal_start(
            handle,
            { handle, _ in
                guard let data = handle?.pointee.data else { return }
                Unmanaged<SignalHandler>.fromOpaque(data).takeUnretainedValue().body()
            },
            number
        )
    }

    // MARK: The turn

    private func run() {
        threadID.store(pthread_self(), ordering: .relaxed)
        clinux_set_thread_name("loop-\(index)")
        while true {
            let idle = runReady()
            armAlarm()
            if !idle {
                uv_run(uv, UV_RUN_NOWAIT)
            } else if waits.looksAgain(at: clock.monotonicNanoseconds) {
                // The thread that will respond may need this core.
                sched_yield()
                uv_run(uv, UV_RUN_NOWAIT)
            } else {
                sleep()
            }
            pollCount &+= 1
            fireTimers()
        }
    }

    /// Waits for the network, a timer or work; either a submitter sees `isAsleep`, or this sees its
    /// work.
    private func sleep() {
        isAsleep.store(true, ordering: .sequentiallyConsistent)
        let hasWork = inboxFilled.load(ordering: .sequentiallyConsistent)
        uv_run(uv, hasWork ? UV_RUN_NOWAIT : UV_RUN_ONCE)
        isAsleep.store(false, ordering: .relaxed)
    }

    /// Runs ready work until none is left or the turn's limit is reached; true if none is left.
    private func runReady() -> Bool {
        let serial = asUnownedSerialExecutor()
        let task = asUnownedTaskExecutor()
        for _ in 0..<Self.roundsPerTurn {
            if inboxFilled.load(ordering: .acquiring) { takeInbox() }
            if local.isEmpty {
                endTurn()
                if local.isEmpty && !inboxFilled.load(ordering: .acquiring) {
                    guard blockingCall != nil else { return true }
                    runBlockingCall()
                }
                continue
            }
            if waits.isWaiting { waits.ended(at: clock.monotonicNanoseconds) }
            swap(&local, &running)
            for work in running {
                switch work {
                case .job(let job): job.runSynchronously(isolatedTo: serial, taskExecutor: task)
                case .closure(let body): body()
                }
            }
            running.removeAll(keepingCapacity: true)
        }
        endTurn()
        runBlockingCall()
        return false
    }

    /// The other thread may run any number of turns before this returns, so the callers must hold
    /// nothing of the loop's state across it.
    private func runBlockingCall() {
        guard let call = blockingCall else { return }
        blockingCall = nil
        threadID.store(0, ordering: .relaxed)
        standby.perform(call)
        threadID.store(pthread_self(), ordering: .relaxed)
    }

    private func takeInbox() {
        inbox.withLock { pending in
            inboxFilled.store(false, ordering: .relaxed)
            if local.isEmpty {
                swap(&local, &pending)
            } else {
                local.append(contentsOf: pending)
                pending.removeAll(keepingCapacity: true)
            }
        }
    }

    private func fireTimers() {
        guard timers.nextDeadline != nil else { return }
        let now = clock.monotonicNanoseconds
        while let timer = timers.popDue(at: now) { timer.fire() }
    }

    private func armAlarm() {
        guard let next = timers.nextDeadline else { return }
        let now = clock.monotonicNanoseconds
        // libuv counts in whole milliseconds and may wake a little early: then it is armed again.
        let isArmed =
            uv_is_active(UnsafeMutableRawPointer(alarm).assumingMemoryBound(to: uv_handle_t.self))
            != 0
        if isArmed && next == armedDeadline { return }
        armedDeadline = next
        uv_update_time(uv)
        // Timers run before the poll: the alarm must keep that poll from blocking.
        uv_timer_start(
            alarm,
            { uv_stop($0?.pointee.loop) },
            UInt64(max(0, (next - now + 999_999) / 1_000_000)),
            0
        )
    }
}

private final class SignalHandler {
    let body: @Sendable () -> Void
    init(_ body: @escaping @Sendable () -> Void) { self.body = body }
}
