import CLinux
import Glibc
import Synchronization

/// Hands an event loop to a second thread when the first stays in a blocking call for too long.
///
/// One of the two threads runs the loop and the other stands by. They swap roles only during a
/// blocking call, which touches nothing of the loop, so the loop's state needs no lock. A call that
/// returns in time costs no system call, unless it is the first after a pause.
final class StandbyThread: @unchecked Sendable {
    // Unchecked: the semaphore is the C library's; `isStarted` is confined to the loop.

    /// The standby takes over when it sees the same call at two checks in a row.
    ///
    /// Each check is a wake-up, so under a light load it should span several calls.
    static let checkMicroseconds: UInt32 = 8000

    private let loopIndex: Int
    /// Counts the starts and ends of blocking calls, so it is odd during one.
    ///
    /// The thread that makes it even again runs the loop.
    private let phase = Atomic<UInt64>(0)
    /// 0 while a thread that was replaced is still in its call.
    private let standbyCount = Atomic(0)
    private let isParked = Atomic(false)
    private let wake = UnsafeMutablePointer<sem_t>.allocate(capacity: 1)
    private var isStarted = false

    init(loopIndex: Int) {
        self.loopIndex = loopIndex
        sem_init(wake, 0, 0)
    }

    deinit {
        sem_destroy(wake)
        wake.deallocate()
    }

    /// Whether a thread could take over during a call; only from the loop.
    ///
    /// Starts the second thread at first use, which calls `runLoop` when it first takes over.
    func isAvailable(runLoop: @escaping () -> Void) -> Bool {
        if !isStarted {
            isStarted = true
            let isRunning = Self.startThread { [self] in
                standBy()
                runLoop()
            }
            if isRunning { standbyCount.add(1, ordering: .relaxed) }
        }
        return standbyCount.load(ordering: .relaxed) > 0
    }

    /// Runs `call` on the loop's thread, and returns when this thread runs the loop again.
    ///
    /// That is at once, unless the other thread has taken over: then this one stands by.
    func perform(_ call: () -> Void) {
        let blocking = phase.add(1, ordering: .sequentiallyConsistent).newValue
        if isParked.load(ordering: .sequentiallyConsistent) { sem_post(wake) }
        call()
        guard !claimLoop(blocking) else { return }
        standbyCount.add(1, ordering: .relaxed)
        standBy()
    }

    private func claimLoop(_ blocking: UInt64) -> Bool {
        phase.compareExchange(
            expected: blocking,
            desired: blocking + 1,
            ordering: .sequentiallyConsistent
        ).exchanged
    }

    /// Returns when this thread has taken the loop over.
    private func standBy() {
        clinux_set_thread_name("standby-\(loopIndex)")
        while true {
            let seen = phase.load(ordering: .sequentiallyConsistent)
            usleep(Self.checkMicroseconds)
            if seen.isMultiple(of: 2) {
                park(at: seen)
            } else if claimLoop(seen) {
                break
            }
        }
        standbyCount.subtract(1, ordering: .relaxed)
        clinux_set_thread_name("loop-\(loopIndex)")
    }

    /// Sleeps until the next call, unless there was one since `seen`.
    private func park(at seen: UInt64) {
        guard phase.load(ordering: .relaxed) == seen else { return }
        // Either the caller of `perform` sees the flag, or this sees its call.
        isParked.store(true, ordering: .sequentiallyConsistent)
        if phase.load(ordering: .sequentiallyConsistent) == seen { sem_wait(wake) }
        isParked.store(false, ordering: .sequentiallyConsistent)
        while sem_trywait(wake) == 0 {}
    }

    private static func startThread(_ body: @escaping () -> Void) -> Bool {
        let context = Unmanaged.passRetained(ThreadBody(body))
        var handle = pthread_t()
        let started = pthread_create(
            &handle,
            nil,
            { context in
                guard let context else { return nil }
                Unmanaged<ThreadBody>.fromOpaque(context).takeRetainedValue().run()
                return nil
            },
            context.toOpaque()
        )
        if started != 0 { context.release() }
        return started == 0
    }
}

private final class ThreadBody {
    let run: () -> Void
    init(_ run: @escaping () -> Void) { self.run = run }
}
