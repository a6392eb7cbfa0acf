import Admin
import Glibc
import Platform
import Synchronization

/// The socket of a connection, which the daemon owns: it notices a shutdown, and closes it.
struct DaemonSocket: ClosableConnection {
    let descriptor: Int32

    func close() { shutdown(descriptor, Int32(SHUT_RDWR)) }

    var hasPeerClosed: Bool {
        var entry = pollfd(fd: descriptor, events: WaitingRequests.peerHasClosed, revents: 0)
        return poll(&entry, 1, 0) > 0
    }

    /// Whether the peer has closed, and all of its bytes have been read.
    var isAtEnd: Bool {
        var byte: UInt8 = 0
        return recv(descriptor, &byte, 1, Int32(MSG_PEEK | MSG_DONTWAIT)) == 0
    }
}

/// One request from its first line to the last byte of its response.
final class Exchange: HTTPExchange {
    private enum State {
        case open(reserved: Int, onEnd: (@Sendable () -> Void)?)
        /// The server responds in place of the request's task, which may still hold memory.
        case ended
        /// `onEnd` is due if the response is not sent whole.
        case responded(onEnd: (@Sendable () -> Void)?)
    }

    /// The request without its body.
    let head: AdminRequest
    let socket: DaemonSocket
    let body: Mutex<RequestBody>
    /// Counts the body and the reservations, and later the response.
    let lease: PortMemory.Lease?
    private let state = Mutex(State.open(reserved: 0, onEnd: nil))

    init(
        _ head: AdminRequest,
        on socket: DaemonSocket,
        length: Int?,
        limit: Int,
        lease: PortMemory.Lease?
    ) {
        (self.head, self.socket, self.lease) = (head, socket, lease)
        body = Mutex(RequestBody(length: length, limit: limit, lease: lease))
    }

    /// Adds a piece of the body; false once the connection is to be closed.
    func receive(_ piece: UnsafeRawBufferPointer, drain: UploadDrain) -> Bool {
        body.withLock { body in
            // The daemon misses a close that arrives together with data, until its idle timeout.
            body.append(piece, drain: drain) && !(body.isBelowAnnouncedLength && socket.isAtEnd)
        }
    }

    var hasEnded: Bool { state.withLock { if case .ended = $0 { true } else { false } } }

    func onEnd(_ body: @escaping @Sendable () -> Void) {
        let isLate = state.withLock { state in
            if case .open(let reserved, _) = state {
                state = .open(reserved: reserved, onEnd: body)
            }
            return if case .ended = state { true } else { false }
        }
        if isLate { body() }
    }

    func reserve(_ bytes: Int) -> Bool {
        state.withLock { state in
            guard case .open(let reserved, let onEnd) = state, bytes >= 0,
                lease?.grow(by: bytes) != false
            else { return false }
            state = .open(reserved: reserved + bytes, onEnd: onEnd)
            return true
        }
    }

    /// Once the exchange has ended, everything is returned together, when its task is done.
    func release(_ bytes: Int) {
        state.withLock { state in
            guard case .open(let reserved, let onEnd) = state else { return }
            let freed = min(max(0, bytes), reserved)
            lease?.shrink(by: freed)
            state = .open(reserved: reserved - freed, onEnd: onEnd)
        }
    }

    /// Notifies the request's task that its response is not needed; false if it has responded.
    func end() -> Bool {
        let old = state.withLock { state in
            defer { if case .open = state { state = .ended } }
            return state
        }
        if case .open(_, let onEnd) = old { onEnd?() }
        return if case .responded = old { false } else { true }
    }

    /// Counts the response in place of the body and the reservations; false if it comes too late.
    ///
    /// A response is sent even if it does not fit, since it may confirm a change.
    func respond(with response: AdminResponse) -> Bool {
        state.withLock { state in
            if case .ended = state { return false }
            if case .open(_, let onEnd) = state { state = .responded(onEnd: onEnd) }
            lease?.resize(to: response.body.utf8.count)
            return true
        }
    }

    /// Notifies the request's task if its response has failed, or would go to a client that has left.
    ///
    /// A write to a socket that its client has closed succeeds, so that is checked before the response.
    func reportLoss(isCertain: Bool) {
        let onEnd = state.withLock { state -> (@Sendable () -> Void)? in
            guard case .responded(let onEnd?) = state, isCertain || socket.hasPeerClosed else {
                return nil
            }
            state = .responded(onEnd: nil)
            return onEnd
        }
        onEnd?()
    }
}
