package import Platform
package import Raft
import Synchronization

/// The bytes that a transport has sent to each peer, on all streams.
package final class PeerByteCounters: Sendable {
    private let counters = Mutex<[ReplicaID: Counter]>([:])

    package init() {}

    /// A stream requests its counter once, so that sending takes no lock.
    package func counter(for peer: ReplicaID) -> Counter {
        counters.withLock { counters in
            let counter = counters[peer] ?? Counter()
            counters[peer] = counter
            return counter
        }
    }

    package var totals: [ReplicaID: UInt64] { counters.withLock { $0.mapValues(\.current) } }
}
