import Admin
import CMicroHTTPD
import Glibc
import Platform
import Synchronization

/// The suspended requests; it ends those whose deadline has passed, or whose client has left.
///
/// It looks on a thread of its own, because a deadline must fire even if an event loop is stuck. The
/// daemon does not watch the socket of a suspended connection.
final class WaitingRequests: Sendable {
    private struct Entry {
        let suspension: Suspension
        let deadline: MonotonicTime
        /// Set if the request's task learns of its end.
        let served: Exchange?
    }

    private struct State {
        var entries: [ObjectIdentifier: Entry] = [:]
        var isScheduled = false
        var isStopped = false
    }

    private static let interval = Nanoseconds.milliseconds(100)
    /// `POLLRDHUP`, which Glibc's module lacks.
    static let peerHasClosed: Int16 = 0x2000

    private let routes: any HTTPRoutes
    private let worker: Worker
    private let clock: any Clock
    private let state = Mutex(State())

    init(of routes: any HTTPRoutes, on worker: Worker, clock: any Clock) {
        (self.routes, self.worker, self.clock) = (routes, worker, clock)
    }

    var isEmpty: Bool { state.withLock { $0.entries.isEmpty } }

    /// Suspends the connection; `nil` once the server stops.
    func begin(
        _ exchange: Exchange,
        _ connection: OpaquePointer,
        timeout: Nanoseconds,
        isServed: Bool
    ) -> Suspension? {
        let entry = Entry(
            suspension: Suspension(of: MHDConnection(pointer: connection)),
            deadline: clock.monotonic + timeout,
            served: isServed ? exchange : nil
        )
        return state.withLock { state in
            guard !state.isStopped else { return nil }
            MHD_suspend_connection(connection)
            state.entries[ObjectIdentifier(exchange)] = entry
            schedule(&state)
            return entry.suspension
        }
    }

    /// Forgets a request whose connection was resumed, and returns its wait.
    @discardableResult func remove(_ exchange: Exchange) -> Suspension? {
        state.withLock { $0.entries.removeValue(forKey: ObjectIdentifier(exchange)) }?.suspension
    }

    /// Resumes every connection, as the daemon's stop requires.
    func stop() {
        let entries = state.withLock { state in
            state.isStopped = true
            return Array(state.entries.values)
        }
        for entry in entries {
            _ = entry.served?.end()
            refuse(entry, "the node is stopping")
        }
        worker.stop()
    }

    private func schedule(_ state: inout State) {
        guard !state.isScheduled, !state.isStopped, !state.entries.isEmpty else { return }
        state.isScheduled = true
        worker.execute(after: Self.interval.rawValue) { [weak self] in self?.sweep() }
    }

    private func sweep() {
        let entries = state.withLock { state in
            state.isScheduled = false
            schedule(&state)
            return Array(state.entries.values)
        }
        // A descriptor may have been closed and reused since, but only after its request's response.
        var sockets = entries.map {
            pollfd(fd: $0.served?.socket.descriptor ?? -1, events: Self.peerHasClosed, revents: 0)
        }
        poll(&sockets, nfds_t(sockets.count), 0)
        let now = clock.monotonic
        for (entry, socket) in zip(entries, sockets) {
            let hasLeft = socket.revents != 0
            guard hasLeft || entry.deadline <= now, entry.served?.end() != false else { continue }
            refuse(
                entry,
                hasLeft
                    ? "the client closed its side of the connection; keep it open for the response"
                    : "the node did not respond in time"
            )
        }
    }

    private func refuse(_ entry: Entry, _ message: String) {
        entry.suspension.settle { [routes] in .now(routes.error(503, message)) }
    }
}
