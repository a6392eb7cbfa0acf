import Platform
import Synchronization

/// SIGINT and SIGTERM, which end the process at once unless the command has asked to handle them.
///
/// A second signal always ends it.
final class Interrupt: Sendable {
    private enum State {
        case unhandled
        case handled([@Sendable () -> Void])
        case requested
    }

    private let state = Mutex(State.unhandled)

    /// Makes the first signal set ``isRequested`` and call `body` on the loop.
    func handle(_ body: @escaping @Sendable () -> Void = {}) {
        let isLate = state.withLock { state in
            switch state {
            case .unhandled: state = .handled([body])
            case .handled(let bodies): state = .handled(bodies + [body])
            case .requested: return true
            }
            return false
        }
        if isLate { body() }
    }

    var isRequested: Bool {
        state.withLock { if case .requested = $0 { true } else { false } }
    }

    /// Sleeps, but returns soon after a handled signal.
    func sleep(for nanoseconds: Nanoseconds, on loop: EventLoop) async {
        let end = loop.clock.monotonic + nanoseconds
        while !isRequested, case let rest = end - loop.clock.monotonic, rest > 0 {
            await loop.sleep(for: min(rest, .milliseconds(50)))
        }
    }

    /// Delivers a signal; false if the process must end now.
    func deliver() -> Bool {
        let bodies: [@Sendable () -> Void]? = state.withLock { state in
            guard case .handled(let bodies) = state else { return nil }
            state = .requested
            return bodies
        }
        for body in bodies ?? [] { body() }
        return bodies != nil
    }
}
