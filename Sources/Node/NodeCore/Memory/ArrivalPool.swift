import Synchronization

/// Counts and limits the received bytes of incomplete requests.
///
/// At the limit only one request continues, the one with the fewest bytes to come, so connections
/// with partial requests never deadlock. If that request stalls, its reader closes the connection.
package final class ArrivalPool: Sendable {
    private struct Waiting {
        let arrival: ObjectIdentifier
        let bytesToCome: Int
        let signal: Signal
    }

    private struct Arrivals {
        var bytes = 0
        /// The total length of the requests whose whole block was allocated before they arrived.
        var reserved = 0
        /// The request that may continue although the pool is full.
        var privileged: ObjectIdentifier?
        var waiting: [Waiting] = []
    }

    private let limit: Int
    private let arrivals = Mutex(Arrivals())

    init(limit: Int) { self.limit = limit }

    /// A large request that is being received, confined to the loop of its connection.
    package final class Arrival {
        package let length: Int
        package fileprivate(set) var bytes = 0
        fileprivate var reserved = 0
        /// Whether the request continues although the pool is full.
        fileprivate(set) var isPrivileged = false

        package init(length: Int) { self.length = length }
    }

    private static let leastRead = 64 << 10

    /// The size of a request's first block, which grows as more arrives.
    ///
    /// Allocating the whole length avoids a copy, and untouched pages cost no memory. But they
    /// count against an address-space limit, so only requests within the pool's limit, or a single
    /// request, get their whole length.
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

    /// Counts received bytes of a request, waits until more may be read, and returns how many.
    package func received(_ bytes: Int, of arrival: Arrival) async -> Int {
        arrival.bytes += bytes
        precondition(
            arrival.bytes <= arrival.length,
            "\(arrival.bytes) bytes of a request of \(arrival.length) have arrived"
        )
        let (remainingBytes, signal): (Int, Signal?) = arrivals.withLock { arrivals in
            arrivals.bytes += bytes
            let remainingBytes = limit - arrivals.bytes
            guard remainingBytes <= 0 else { return (remainingBytes, nil) }
            let identity = ObjectIdentifier(arrival)
            if arrivals.privileged == nil { arrivals.privileged = identity }
            if arrivals.privileged == identity { return (remainingBytes, nil) }
            let signal = Signal()
            arrivals.waiting.append(
                Waiting(
                    arrival: identity,
                    bytesToCome: arrival.length - arrival.bytes,
                    signal: signal
                )
            )
            return (remainingBytes, signal)
        }
        await signal?.wait()
        arrival.isPrivileged = remainingBytes <= 0
        // Allow only a share of the free space, because other connections may be reading too.
        return max(Self.leastRead, remainingBytes / 8)
    }

    /// Whether a request is waiting for others to complete.
    package var hasWaiting: Bool { arrivals.withLock { !$0.waiting.isEmpty } }

    /// Releases a request that is complete, or whose connection is closed.
    package func end(_ arrival: Arrival) {
        let identity = ObjectIdentifier(arrival)
        let ready: [Signal] = arrivals.withLock { arrivals in
            arrivals.bytes -= arrival.bytes
            arrivals.reserved -= arrival.reserved
            precondition(
                arrivals.bytes >= 0 && arrivals.reserved >= 0,
                "the pool counts \(arrivals.bytes) received and \(arrivals.reserved) reserved bytes"
            )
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
