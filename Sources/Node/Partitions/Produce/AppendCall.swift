import KafkaProtocol
import NodeCore
import Platform

/// Batches for one shard, from their hand-over until their results are known.
///
/// A call is filled on any loop, and confined to the shard's loop from its start until `done` is
/// called. A closure that captures only the call needs no allocation.
package final class AppendCall: ProduceWait, @unchecked Sendable {
    // Unchecked: handed from loop to loop, and used by one at a time.
    package var shard: PartitionShard
    package var items: [AppendItem]
    /// Lets the caller distinguish its calls.
    package var tag = 0
    private(set) var point = AppendPoint.committed
    private(set) var verification: SharedVerification?
    private let origin: EventLoop
    private var done: (@Sendable (AppendCall) -> Void)?

    package init(_ items: [AppendItem] = [], from origin: EventLoop, to shard: PartitionShard) {
        self.items = items
        self.origin = origin
        self.shard = shard
        super.init(count: 0, deadline: 0)
    }

    /// Appends the batches in order, after those of earlier calls from the same loop.
    ///
    /// Call it on the origin loop. `done` is called on that loop once all batches have reached
    /// `point`, possibly before this returns. The call can then be filled and started again.
    package func start(
        until point: AppendPoint,
        timeoutMilliseconds: Int32,
        sharing verification: SharedVerification? = nil,
        done: @escaping @Sendable (AppendCall) -> Void
    ) {
        precondition(self.done == nil, "a call is started while it is in progress")
        self.point = point
        self.verification = verification
        self.done = done
        let timeout = Nanoseconds.milliseconds(Int64(max(0, timeoutMilliseconds)))
        reset(count: items.count, deadline: origin.clock.monotonic + timeout)
        guard shard.loop !== origin else { return appendItems() }
        origin.handOver(to: shard.loop) { self.appendItems() }
    }

    private func appendItems() { shard.onLoop { $0.append(self) } }

    override func completed() {
        if results.indices.contains(where: { results[$0].error == .notLeaderOrFollower }) {
            shard.onLoop { $0.addLeaders(to: self) }
        }
        guard shard.loop !== origin else { return report() }
        shard.loop.handOver(to: origin) { self.report() }
    }

    private func report() {
        guard let done else { preconditionFailure("a call is completed twice") }
        self.done = nil
        verification = nil
        items.removeAll(keepingCapacity: true)
        done(self)
    }
}
