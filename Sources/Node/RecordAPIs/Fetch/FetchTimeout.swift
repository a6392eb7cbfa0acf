import NodeCore
import Platform

/// Fires a signal at the deadline of a wait, with one timer for many consecutive waits.
///
/// Records end most waits early. The timer then keeps running, and when it fires it is set again
/// for the current wait. Confined to its loop.
final class FetchTimeout {
    private let loop: EventLoop
    private let signal: Signal
    /// The deadline of the current wait.
    private var deadline: MonotonicTime?
    private var scheduled: (timer: LoopTimer, due: MonotonicTime)?

    init(firing signal: Signal, on loop: EventLoop) {
        self.loop = loop
        self.signal = signal
    }

    func start(until deadline: MonotonicTime) {
        self.deadline = deadline
        if let scheduled, scheduled.due <= deadline { return }
        scheduled?.timer.cancel()
        let delay = max(0, deadline - loop.clock.monotonic)
        scheduled = (loop.schedule(in: delay) { [weak self] in self?.check() }, deadline)
    }

    func stop() { deadline = nil }

    private func check() {
        let due = scheduled.take()?.due ?? .max
        guard let deadline else { return }
        if deadline <= due { signal.fire() } else { start(until: deadline) }
    }
}
