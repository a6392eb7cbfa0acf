import Admin
import CMicroHTTPD
import Platform
import Synchronization

/// One wait of a request: for its login, or for the node.
///
/// It is settled once: by its task, its deadline, its client's leaving or the server's stop.
final class Suspension: Sendable {
    private enum State {
        case waiting(MHDConnection)
        case settled(@Sendable () -> AdminOutcome)
        case over
    }

    private let state: Mutex<State>

    init(of connection: MHDConnection) { state = Mutex(.waiting(connection)) }

    /// Sets how the request goes on; the first call counts, and later ones are ignored.
    ///
    /// The connection is resumed under the lock: after ``settle(_:)`` returned on one thread no
    /// other touches it, so the daemon may be stopped.
    func settle(_ next: @escaping @Sendable () -> AdminOutcome) {
        state.withLock { state in
            guard case .waiting(let connection) = state else { return }
            state = .settled(next)
            MHD_resume_connection(connection.pointer)
        }
    }

    /// Renders the outcome, and forgets it, because a task may hold this object for longer.
    func takeOutcome() -> AdminOutcome? {
        let next = state.withLock { state -> (@Sendable () -> AdminOutcome)? in
            guard case .settled(let next) = state else { return nil }
            state = .over
            return next
        }
        return next?()
    }
}

/// A connection of the daemon, valid until its request is completed.
struct MHDConnection: @unchecked Sendable {
    // Unchecked: the daemon's thread owns it; others only resume it, which is allowed from any
    // thread.
    let pointer: OpaquePointer
}
