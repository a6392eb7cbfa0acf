import Synchronization

/// Wakes one waiting task once, from any thread.
package final class Signal: Sendable {
    private enum State {
        case idle
        case waiting(UnsafeContinuation<Void, Never>)
        case fired
    }

    private let state = Mutex(State.idle)

    package init() {}

    var hasFired: Bool {
        state.withLock { if case .fired = $0 { true } else { false } }
    }

    package func fire() {
        let waiting: UnsafeContinuation<Void, Never>? = state.withLock { state in
            defer { state = .fired }
            if case .waiting(let continuation) = state { return continuation }
            return nil
        }
        waiting?.resume()
    }

    /// Resets the signal for the next wait; call it only while no task waits.
    ///
    /// A late `fire` for the earlier wait ends the next one, so check the awaited condition.
    package func reset() {
        state.withLock { state in
            if case .waiting = state { preconditionFailure("a signal is reset while a task waits") }
            state = .idle
        }
    }

    /// Returns once `fire` has been called, whether before or after this call.
    package func wait() async {
        await withUnsafeContinuation { continuation in
            let hasFired = state.withLock { state in
                switch state {
                case .fired: return true
                case .waiting: preconditionFailure("two tasks wait for one signal")
                case .idle:
                    state = .waiting(continuation)
                    return false
                }
            }
            if hasFired { continuation.resume() }
        }
    }
}
