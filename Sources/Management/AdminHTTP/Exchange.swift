import Admin
import CMicroHTTPD
import Platform
import Synchronization

/// One request from its first line to the last byte of its response.
///
/// | state | means | next |
/// |---|---|---|
/// | reading | the body is collected | responded, waiting |
/// | waiting | the connection is suspended, a task asks the node | responded, once: by the task, the deadline or the stop |
/// | responded | the response is, or can be, written | – |
final class Exchange: Sendable {
    private enum State {
        case reading
        case waiting(MHDConnection)
        case responded(@Sendable () -> AdminResponse)
    }

    private let state = Mutex(State.reading)
    let body = Mutex(RequestBody())

    /// Records the connection to resume once there is a response.
    func wait(_ connection: MHDConnection) {
        state.withLock { state in
            if case .reading = state { state = .waiting(connection) }
        }
    }

    /// Sets the response; the first call counts, and later ones are ignored.
    ///
    /// The connection is resumed under the lock: after ``settle(_:)`` returned on one thread no
    /// other touches it, so the daemon may be stopped.
    func settle(_ render: @escaping @Sendable () -> AdminResponse) {
        state.withLock { state in
            guard case .waiting(let connection) = state else { return }
            state = .responded(render)
            MHD_resume_connection(connection.pointer)
        }
    }

    /// Renders the response, if there is one.
    var response: AdminResponse? {
        let render = state.withLock { state in
            if case .responded(let render) = state { return Optional(render) }
            return nil
        }
        return render?()
    }
}

/// A connection of the daemon, valid until its request is completed.
struct MHDConnection: @unchecked Sendable {
    // Unchecked: the daemon's thread owns it; others only resume it, which is allowed from any
    // thread.
    let pointer: OpaquePointer
}
