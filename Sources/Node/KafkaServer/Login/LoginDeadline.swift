import Platform

/// Ends a login whose client takes too long; the time of the node's own checks does not count.
final class LoginDeadline {
    private let loop: EventLoop
    private let expire: @Sendable () -> Void
    private var remaining: Nanoseconds
    private var running: (timer: LoopTimer, since: MonotonicTime)?

    init(
        after nanoseconds: Nanoseconds,
        on loop: EventLoop,
        _ expire: @escaping @Sendable () -> Void
    ) {
        self.loop = loop
        self.expire = expire
        remaining = nanoseconds
        start()
    }

    func paused<Value>(during body: () async -> Value) async -> Value {
        stop()
        defer { start() }
        return await body()
    }

    func stop() {
        guard let (timer, since) = running.take() else { return }
        timer.cancel()
        remaining -= loop.clock.monotonic - since
    }

    private func start() {
        running = (loop.schedule(in: max(1, remaining), expire), loop.clock.monotonic)
    }
}
