import Synchronization

/// Counts what has arrived of requests that are not whole yet, and limits it.
///
/// At the limit only one request goes on, that with the least to come: connections that hold a part
/// each never wait for one another. One that stalls meanwhile is closed by its reader.
package final class ArrivalPool: Sendable {
    private struct Waiting {
        let arrival: ObjectIdentifier
        let bytesToCome: Int
        let signal: Signal
    }

    private struct Arrivals {
        var bytes = 0
        /// The lengths of the requests that got their whole block before they arrived.
        var reserved = 0
        /// Who may go on although the account is full.
        var privileged: ObjectIdentifier?
        var waiting: [Waiting] = []
    }

    private let limit: Int
    private let arrivals = Mutex(Arrivals())

    init(limit: Int) { self.limit = limit }

    /// A large request on its way in, confined to the loop of its connection.
    package final class Arrival {
        package let length: Int
        package fileprivate(set) var bytes = 0
        fileprivate var reserved = 0
        /// It goes on although there is no room.
        fileprivate(set) var isPrivileged = false

        package init(length: Int) { self.length = length }
    }

    private static let leastRead = 64 << 10

    /// How large a block to allocate for a request at first; it grows as more arrives.
    ///
    /// The whole length spares a copy, and untouched pages cost no memory. They do count against a
    /// limit on the address space, so only requests within the pool's limit, or one alone, get it.
    package func firstCapacity(for arrival: Arrival) -> Int {
        let length = arrival.length
        guard length > Self.leastRead else { return length }
        let isReserved = arrivals.withLock { arrivals in
            guard arrivals.reserved == 0 || arrivals.reserved + length <= limit else {
                return false
            }
            arrivals.reserved += length
            return true
        }
        guard isReserved else { return Self.leastRead }
        arrival.reserved = length
        return length
    }

    /// Counts what has arrived of a request and returns, once more of it may be read, how much.
    package func received(_ bytes: Int, of arrival: Arrival) async -> Int {
        arrival.bytes += bytes
        let (freeSpace, signal): (Int, Signal?) = arrivals.withLock { arrivals in
            arrivals.bytes += bytes
            let freeSpace = limit - arrivals.bytes
            guard freeSpace <= 0 else { return (freeSpace, nil) }
            let identity = ObjectIdentifier(arrival)
            if arrivals.privileged == nil { arrivals.privileged = identity }
            if arrivals.privileged == identity { return (freeSpace, nil) }
            let signal = Signal()
            arrivals.waiting.append(
                Waiting(
                    arrival: identity,
                    bytesToCome: arrival.length - arrival.bytes,
                    signal: signal
                )
            )
            return (freeSpace, signal)
        }
        await signal?.wait()
        arrival.isPrivileged = freeSpace <= 0
        // A share of the room only, for others may be reading too.
        return max(Self.leastRead, freeSpace / 8)
    }

    /// Whether somebody waits until other requests are whole.
    package var hasWaiting: Bool { arrivals.withLock { !$0.waiting.isEmpty } }

    /// The request is whole, or its connection gone.
    package func end(_ arrival: Arrival) {
        let identity = ObjectIdentifier(arrival)
        let ready: [Signal] = arrivals.withLock { arrivals in
            arrivals.bytes -= arrival.bytes
            arrivals.reserved -= arrival.reserved
            if arrivals.privileged == identity { arrivals.privileged = nil }
            guard arrivals.bytes >= limit else {
                defer { arrivals.waiting = [] }
                return arrivals.waiting.map(\.signal)
            }
            guard arrivals.privileged == nil,
                let next = arrivals.waiting.indices.min(by: {
                    arrivals.waiting[$0].bytesToCome < arrivals.waiting[$1].bytesToCome
                })
            else { return [] }
            let chosen = arrivals.waiting.remove(at: next)
            arrivals.privileged = chosen.arrival
            return [chosen.signal]
        }
        (arrival.bytes, arrival.reserved) = (0, 0)
        for signal in ready { signal.fire() }
    }
}
