/// A thread of execution to which actors and tasks are pinned.
///
/// A loop works in turns. It runs all ready work, then calls the end-of-turn hooks, which batch the
/// turn's output and may create more work. Then it waits for the network, a timer or another
/// thread. ``RealPlatform`` runs each loop on its own thread over libuv, and the simulator runs all
/// loops on one seeded scheduler.
///
/// Other work may run at any `await`, even one that has nothing to wait for.
open class EventLoop: SerialExecutor, TaskExecutor, @unchecked Sendable {
    // Unchecked: everything but `execute` and `enqueue` is confined to the loop's own thread.
    public let index: Int
    public let clock: any Clock
    private var endOfTurnHooks: [() -> Void] = []
    /// Indexed by the destination loop's index.
    private var mailboxes: [LoopMailbox] = []
    private var filledMailboxes: [LoopMailbox] = []
    /// The number of times that the implementation has polled the network and the timers.
    package final var pollCount: UInt64 = 0

    public init(index: Int, clock: any Clock) {
        self.index = index
        self.clock = clock
    }

    // MARK: Provided by implementations

    /// Whether the caller runs on this loop.
    open var isCurrent: Bool { preconditionFailure("an event loop without an implementation") }

    /// Runs `body` on this loop, after the calling thread's earlier work; callable from any thread.
    open func execute(_ body: @escaping @Sendable () -> Void) {
        preconditionFailure("an event loop without an implementation")
    }

    open func enqueue(_ job: consuming ExecutorJob) {
        preconditionFailure("an event loop without an implementation")
    }

    /// Runs `body` on this loop once `nanoseconds` have passed; only from the loop itself.
    open func schedule(after nanoseconds: Int64, _ body: @escaping () -> Void) -> LoopTimer {
        preconditionFailure("an event loop without an implementation")
    }

    /// Binds an address on this loop; connections are refused until ``Listener/listen()``.
    open func bind(_ address: SocketAddress) throws(NetworkError) -> Listener {
        preconditionFailure("an event loop without an implementation")
    }

    /// Takes over a connection that a listener of any loop accepted.
    open func adopt(_ connection: AcceptedConnection) throws(NetworkError) -> Socket {
        preconditionFailure("an event loop without an implementation")
    }

    open func connect(_ address: SocketAddress) async throws(NetworkError) -> Socket {
        preconditionFailure("an event loop without an implementation")
    }

    /// Runs a blocking call that usually returns within a millisecond, without waking another
    /// thread.
    ///
    /// Call this only from the loop. `call` must not touch the loop's state, because it runs on
    /// `worker` if the loop cannot afford it. A real loop runs it after the turn, and continues on
    /// another thread if it takes long. By default it runs at once, since no simulated call blocks.
    package func executeBlocking(orOn worker: Worker, _ call: @escaping @Sendable () -> Void) {
        call()
    }

    // MARK: Derived operations

    /// Binds an address on this loop and starts listening.
    public final func listen(_ address: SocketAddress) throws(NetworkError) -> Listener {
        let listener = try bind(address)
        do throws(NetworkError) {
            try listener.listen()
        } catch {
            listener.close()
            throw error
        }
        return listener
    }

    /// Adds a hook that runs at the end of every turn in which anything ran, in order of addition.
    public final func atEndOfTurn(_ hook: @escaping () -> Void) {
        precondition(isCurrent, "a hook added from outside the loop")
        endOfTurnHooks.append(hook)
    }

    /// For implementations: call after the ready work of a turn.
    public final func endTurn() {
        for hook in endOfTurnHooks { hook() }
        guard !filledMailboxes.isEmpty else { return }
        for mailbox in filledMailboxes { mailbox.send() }
        filledMailboxes.removeAll(keepingCapacity: true)
    }

    /// Runs `body` on another loop of the same platform after this turn; call it only from this
    /// loop.
    ///
    /// All of a turn's bodies for one loop share one wake-up. They keep their order, but work
    /// passed to ``execute(_:)`` may overtake them.
    package final func handOver(to loop: EventLoop, _ body: @escaping @Sendable () -> Void) {
        precondition(isCurrent, "a hand-over from outside the loop")
        while mailboxes.count <= loop.index { mailboxes.append(LoopMailbox()) }
        let mailbox = mailboxes[loop.index]
        if mailbox.isEmpty { filledMailboxes.append(mailbox) }
        mailbox.add(for: loop, body)
    }

    public final func sleep(nanoseconds: Int64) async {
        await withUnsafeContinuation { (continuation: UnsafeContinuation<Void, Never>) in
            execute { [self] in _ = schedule(after: nanoseconds) { continuation.resume() } }
        }
    }

    /// ``schedule(after:_:)`` for a typed duration; the released API takes a bare one.
    package final func schedule(in delay: Nanoseconds, _ body: @escaping () -> Void) -> LoopTimer {
        schedule(after: delay.rawValue, body)
    }

    /// ``sleep(nanoseconds:)`` for a typed duration.
    package final func sleep(for duration: Nanoseconds) async {
        await sleep(nanoseconds: duration.rawValue)
    }

    public final func asUnownedSerialExecutor() -> UnownedSerialExecutor {
        UnownedSerialExecutor(ordinary: self)
    }

    public final func asUnownedTaskExecutor() -> UnownedTaskExecutor {
        UnownedTaskExecutor(ordinary: self)
    }

    /// Traps unless the caller runs on this loop.
    ///
    /// ``checkIsolated()`` is only for Swift's runtime: in a file that does not import this module,
    /// that name means the standard library's version, which always traps.
    package final func preconditionInEventLoop() {
        precondition(isCurrent, "isolation to another loop")
    }

    public final func checkIsolated() { preconditionInEventLoop() }

    public final func isIsolatingCurrentContext() -> Bool? { isCurrent }
}

/// A scheduled piece of work; cancelling one that has run does nothing.
public final class LoopTimer: @unchecked Sendable {
    // Unchecked: confined to the loop that made it.
    public let deadline: Int64
    public internal(set) var body: (() -> Void)?

    public init(deadline: Int64, body: @escaping () -> Void) {
        self.deadline = deadline
        self.body = body
    }

    public func cancel() { body = nil }

    /// For implementations: runs the body unless cancelled, once.
    public func fire() {
        guard let body else { return }
        self.body = nil
        body()
    }
}
