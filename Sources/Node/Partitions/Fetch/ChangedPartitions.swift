import NodeCore
import Platform
import Synchronization

/// A fetch's request to be notified of the next change of one partition.
package struct PartitionWatch: Sendable, Equatable {
    /// The partition's slot in the fetch session.
    package let slot: Int
    /// Distinguishes this watch from earlier watches of the slot, which may still be in flight.
    package let serial: Int

    package init(slot: Int, serial: Int) {
        self.slot = slot
        self.serial = serial
    }
}

/// The watches of one fetch session whose partitions have changed; the loops of all shards add to it.
///
/// A watch is added once, so the list is no longer than the session.
package final class ChangedPartitions: Sendable {
    private struct State {
        var watches: [PartitionWatch] = []
        var waiting: Signal?
    }

    private let state = Mutex(State())

    package init() {}

    func add(_ watch: PartitionWatch) {
        let waiting = state.withLock { state in
            state.watches.append(watch)
            return state.waiting.take()
        }
        waiting?.fire()
    }

    /// Fires `signal` as soon as the list is not empty, unless ``take(into:)`` is called first.
    package func notify(_ signal: Signal) {
        let isDue = state.withLock { state in
            if state.watches.isEmpty { state.waiting = signal }
            return !state.watches.isEmpty
        }
        if isDue { signal.fire() }
    }

    /// Exchanges the list for `watches`, which must be empty.
    package func take(into watches: inout [PartitionWatch]) {
        precondition(watches.isEmpty, "\(watches.count) watches would fire a second time")
        state.withLock { state in
            swap(&state.watches, &watches)
            state.waiting = nil
        }
    }

    /// Withdraws watches from partitions of one shard, without waiting for it.
    package func cancel(
        _ watches: [(groupID: UInt64, watch: PartitionWatch)],
        on shard: PartitionShard
    ) {
        shard.loop.execute { [self] in
            shard.onLoop { shard in
                for (group, watch) in watches {
                    shard.partition(ofGroup: group)?.fetches.remove(watch, for: self)
                }
            }
        }
    }
}
