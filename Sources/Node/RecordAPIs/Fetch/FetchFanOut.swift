import NodeCore
import Partitions
import Platform
import Synchronization

/// Sends the reads of one connection's fetch to all their shards at once.
///
/// A round costs one hand-over out and one back, however many loops take part.
final class FetchFanOut: @unchecked Sendable {
    // Unchecked: but for `running` and `done`, it is confined to the connection's loop.
    private let shards: [PartitionShard]
    private let loop: EventLoop
    private let signal: Signal
    private let charge: RecordsCharge
    /// By loop, each made at its first use.
    private var byLoop: [ShardFetch?]
    /// Those of this fetch, and those of its next round.
    private var used: [ShardFetch] = []
    private var due: [ShardFetch] = []
    private let running = Atomic(0)
    private let done = Signal()

    /// The shards fire `signal` when a registered partition changes.
    init(to shards: [PartitionShard], from loop: EventLoop, signal: Signal, charge: RecordsCharge) {
        self.shards = shards
        self.loop = loop
        self.signal = signal
        self.charge = charge
        byLoop = shards.map { _ in nil }
    }

    var isRegistered: Bool { used.allSatisfy { $0.isRegistered } }

    /// Adds a read to the next round, which has at most `count`.
    func add(_ item: ReadItem, at place: Int, of count: Int) {
        let index = Placement.loop(of: item.groupID, of: shards.count)
        let part = byLoop[index] ?? ShardFetch(of: shards[index], firing: signal, charging: charge)
        if part.isEmpty {
            byLoop[index] = part
            part.reserveCapacity(count / shards.count)
            due.append(part)
        }
        part.add(item, at: place)
    }

    /// Performs a round; the first of a fetch must name all its partitions.
    func read(_ registration: ShardFetch.Registration) async {
        if used.isEmpty { used.append(contentsOf: due) }
        // The caller's task does one part itself, so that a fetch from one loop needs no other.
        let own = due.count == 1 ? due[0] : due.first { $0.shard.loop === loop }
        let others = due.count - (own == nil ? 0 : 1)
        if others > 0 {
            done.reset()
            running.store(others, ordering: .relaxed)
            for part in due where part !== own { start(part, registration) }
        }
        if let own { await own.perform(registration, on: own.shard) }
        if others > 0 { await done.wait() }
    }

    private func start(_ part: ShardFetch, _ registration: ShardFetch.Registration) {
        Task(executorPreference: part.shard.loop) { [self] in
            await part.perform(registration, on: part.shard)
            if running.subtract(1, ordering: .acquiringAndReleasing).newValue == 0 { done.fire() }
        }
    }

    /// Hands over the outcomes of the last round.
    func drain(_ body: (_ place: Int, ReadItem, ReadOutcome) -> Void) {
        for part in due { part.drain(body) }
        due.removeAll(keepingCapacity: true)
    }

    func end() {
        for part in used { part.end() }
        used.removeAll(keepingCapacity: true)
    }
}
