import Admin
import Platform
import Synchronization

/// Enforces the deadline of every request that waits.
///
/// It runs on a thread of its own, because a deadline must fire even if an event loop is stuck. All
/// requests have the same timeout, so the oldest always expires next.
final class Deadlines: Sendable {
    private struct State {
        var queue: ArraySlice<(moment: Int64, suspension: Suspension)> = []
        var isScheduled = false
        var isStopped = false
    }

    private let worker: Worker
    private let clock: any Clock
    private let nanoseconds: Int64
    private let state = Mutex(State())

    init(_ nanoseconds: Int64, on worker: Worker, clock: any Clock) {
        self.nanoseconds = nanoseconds
        self.worker = worker
        self.clock = clock
    }

    func begin(_ suspension: Suspension) {
        let moment = clock.monotonicNanoseconds + nanoseconds
        state.withLock { state in
            guard !state.isStopped else { return }
            state.queue.append((moment, suspension))
            schedule(&state)
        }
    }

    func stop() {
        state.withLock { state in
            state.isStopped = true
            state.queue = []
        }
    }

    private func schedule(_ state: inout State) {
        guard !state.isScheduled, let next = state.queue.first else { return }
        state.isScheduled = true
        let left = max(0, next.moment - clock.monotonicNanoseconds)
        worker.execute(after: left) { [weak self] in self?.sweep() }
    }

    private func sweep() {
        let now = clock.monotonicNanoseconds
        let expired = state.withLock { state in
            state.isScheduled = false
            guard !state.isStopped else { return [Suspension]() }
            let due = state.queue.prefix { $0.moment <= now }.map(\.suspension)
            state.queue.removeFirst(due.count)
            schedule(&state)
            return due
        }
        for suspension in expired {
            suspension.settle { .now(.error(503, "the node did not respond in time")) }
        }
    }
}
