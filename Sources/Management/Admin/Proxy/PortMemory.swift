import Platform
import Synchronization

/// A connection that can be closed to free its memory.
package protocol ClosableConnection: Sendable {
    /// Called on any thread, and only while a lease waits for this connection's client.
    func close()
}

/// The HTTP port's share of the memory, for connections, bodies, reservations and responses.
///
/// When it is full, clients that the port has waited for are closed, the longest wait first: those
/// amid a body or a response, and then idle ones. Otherwise a few slow clients could hold it all.
package final class PortMemory: Sendable {
    /// What the port waits for from a client, in the order in which such clients are closed.
    package enum Wait: Int, CaseIterable, Sendable {
        case transfer, nextRequest
    }

    /// Bytes of one connection or request, counted until this object is deallocated.
    package final class Lease: Sendable {
        private let memory: PortMemory
        private let clock: any Clock
        private var id: Int { Int(bitPattern: ObjectIdentifier(self)) }

        package init(of memory: PortMemory, clock: any Clock) {
            (self.memory, self.clock) = (memory, clock)
            memory.state.withLock { $0.held[id] = 0 }
        }

        deinit { memory.state.withLock { $0.end(id) } }

        /// False if the bytes do not fit, or the lease's connection was closed for others.
        package func grow(by bytes: Int) -> Bool {
            memory.state.withLock { state in
                guard let held = state.held[id], bytes <= memory.requestLimit - held,
                    state.shrink(to: memory.requestLimit - bytes, for: id, clock)
                else { return false }
                state.set(id, to: held + bytes)
                return true
            }
        }

        package func shrink(by bytes: Int) {
            memory.state.withLock { $0.set(id, to: ($0.held[id] ?? 0) - bytes) }
        }

        /// Counts bytes that exist already, even if they do not fit.
        package func resize(to bytes: Int) {
            memory.state.withLock { state in
                state.set(id, to: bytes)
                _ = state.shrink(to: memory.limit, for: id, clock)
            }
        }

        /// Lets others close `connection` for this lease's bytes, until ``stopWaiting()``.
        package func wait(for wait: Wait, on connection: any ClosableConnection) {
            let now = clock.monotonic
            memory.state.withLock { state in
                state.stopWaiting(id)
                state.waits[id] = (wait, now, connection)
                state.lines[wait.rawValue].append(id)
            }
        }

        /// False if the connection was closed meanwhile.
        @discardableResult package func stopWaiting() -> Bool {
            memory.state.withLock { state in
                state.stopWaiting(id)
                return state.held[id] != nil
            }
        }
    }

    private struct State {
        var used = 0
        /// Without the leases whose connections were closed; the server frees those at once.
        var held: [Int: Int] = [:]
        var waits: [Int: (kind: Wait, since: MonotonicTime, on: any ClosableConnection)] = [:]
        var lines = Wait.allCases.map { _ in OldestFirst() }

        mutating func set(_ id: Int, to bytes: Int) {
            guard let old = held[id] else { return }
            held[id] = bytes
            used += bytes - old
        }

        mutating func stopWaiting(_ id: Int) {
            if let wait = waits.removeValue(forKey: id) { lines[wait.kind.rawValue].remove(id) }
        }

        mutating func end(_ id: Int) {
            stopWaiting(id)
            used -= held.removeValue(forKey: id) ?? 0
            precondition(!held.isEmpty || used == 0, "\(used) bytes are in use without a lease")
        }

        /// Closes only clients that are slower than `own`.
        mutating func shrink(to bytes: Int, for own: Int, _ clock: any Clock) -> Bool {
            for index in lines.indices {
                while used > bytes, let id = lines[index].oldest, id != own, let wait = waits[id],
                    clock.monotonic - wait.since >= PortMemory.minWait
                {
                    wait.on.close()
                    end(id)
                }
            }
            return used <= bytes
        }
    }

    /// A client is not closed for a shorter wait, so that a burst gets 503s rather than resets.
    static let minWait = Nanoseconds.milliseconds(250)

    package let limit: Int
    private let state = Mutex(State())

    package init(limit: Int) { self.limit = limit }

    /// The rest is for new connections, which are accepted also when requests have filled it.
    package var requestLimit: Int { limit - limit / 32 }

    package var usedBytes: Int { state.withLock { $0.used } }
}
