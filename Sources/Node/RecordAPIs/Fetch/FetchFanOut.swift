import NodeCore
import Partitions
import Platform
import Synchronization

/// Sends the reads of one connection's fetch to all their shards at once.
///
/// A round costs one hand-over out and one back, however many loops take part.
final class FetchFanOut: @unchecked Sendable {
    // Unchecked: except for `running` and `done`, it is confined to the connection's loop.
    private let shards: [PartitionShard]
    private let loop: EventLoop
    private let charge: RecordsCharge
    /// One ``ShardFetch`` per loop, each created on first use.
    private var byLoop: [ShardFetch?]
    /// The shard fetches of the next round.
    private var due: [ShardFetch] = []
    private let running = Atomic(0)
    private let done = Signal()

    init(to shards: [PartitionShard], from loop: EventLoop, charge: RecordsCharge) {
        self.shards = shards
        self.loop = loop
        self.charge = charge
        byLoop = shards.map { _ in nil }
    }

    /// Adds a read to the next round, which has at most `count` reads.
    func add(
        _ item: consuming ReadItem,
        at position: Int,
        of count: Int = 1,
        watch: PartitionWatch? = nil
    ) {
        let index = Placement.loop(of: item.groupID, of: shards.count)
        let part = byLoop[index] ?? ShardFetch(of: shards[index], charging: charge)
        if part.isEmpty {
            byLoop[index] = part
            part.reserveCapacity(count / shards.count)
            due.append(part)
        }
        part.add(item, at: position, watch: watch)
    }

    /// Performs a round; the watches that it sets report to `list`.
    func read(_ watching: ShardFetch.Watching, for list: ChangedPartitions) async {
        loop.preconditionInEventLoop()
        // The caller's task does one part itself, so that a fetch from one loop needs no other.
        let own = due.count == 1 ? due[0] : due.first { $0.shard.loop === loop }
        let others = due.count - (own == nil ? 0 : 1)
        if others > 0 {
            done.reset()
            running.store(others, ordering: .relaxed)
            for part in due where part !== own { start(part, watching, list) }
        }
        if let own { await own.perform(watching, for: list, on: own.shard) }
        if others > 0 { await done.wait() }
    }

    private func start(
        _ part: ShardFetch,
        _ watching: ShardFetch.Watching,
        _ list: ChangedPartitions
    ) {
        Task(executorPreference: part.shard.loop) { [self] in
            await part.perform(watching, for: list, on: part.shard)
            if running.subtract(1, ordering: .acquiringAndReleasing).newValue == 0 { done.fire() }
        }
    }

    /// Hands over the outcomes of the last round.
    func drain(_ body: (ShardFetch.Tag, inout ReadOutcome) -> Void) {
        for part in due { part.drain(body) }
        due.removeAll(keepingCapacity: true)
    }

    func end() {
        precondition(due.isEmpty, "a fetch ends without the outcomes of \(due.count) shards")
        for part in byLoop { part?.end() }
    }
}
