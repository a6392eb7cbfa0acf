import Coordination
import KafkaProtocol
import KafkaServer
import Platform
import Synchronization

/// Closes the connection of a librdkafka producer that may never send its transaction's offsets.
///
/// After AddOffsetsToTxn, librdkafka can wait for the group's coordinator without looking for it.
/// It looks again when any of its connections closes. It then reconnects, and its transaction goes on.
package final class StalledTransactions: Sendable {
    private static let timeout = Nanoseconds.seconds(2)
    /// For a producer whose connection was closed under the same coordinator before.
    ///
    /// It is probably just slow to commit. This is still well within a transaction's default timeout.
    private static let repeatedTimeout = Nanoseconds.seconds(20)
    private static let checkInterval = Nanoseconds.milliseconds(500)
    private static let maxRemembered = 10_000

    private final class Watch: ConnectionState, @unchecked Sendable {
        // Unchecked: confined to the connection's loop.
        private var timer: LoopTimer?

        /// Cancels the earlier timer.
        func replaceTimer(with next: LoopTimer?, on loop: EventLoop) {
            loop.preconditionInEventLoop()
            timer?.cancel()
            timer = next
        }
    }

    private struct Transaction {
        /// A hash of the transactional id, which may be long; a collision only delays a close.
        let key: Int
        let group: String
        let offsetsAdded: MonotonicTime
    }

    private let groups: GroupService
    private let nodes: RunningNodes
    private let metrics: WorkaroundMetrics
    /// The epoch of the group's coordinator when each producer's connection was last closed.
    private let closed = Mutex<[Int: LeaderEpoch]>([:])

    init(groups: GroupService, nodes: RunningNodes, metrics: WorkaroundMetrics) {
        self.groups = groups
        self.nodes = nodes
        self.metrics = metrics
    }

    /// Called on the connection's loop when an AddOffsetsToTxn has succeeded.
    package func offsetsAdded(of group: String, to id: String, by client: ClientConnection) {
        guard ClientLibrary(of: client) == .librdkafka else { return }
        let now = client.loop.clock.monotonic
        let transaction = Transaction(key: id.hashValue, group: group, offsetsAdded: now)
        check(transaction, of: client, after: Self.timeout)
    }

    /// Called on the connection's loop for each EndTxn.
    package func transactionEnds(on client: ClientConnection) {
        client.state(Watch.self).replaceTimer(with: nil, on: client.loop)
    }

    private func check(
        _ transaction: Transaction,
        of client: ClientConnection,
        after delay: Nanoseconds
    ) {
        let timer = client.loop.schedule(in: delay) { [self, weak client] in
            guard let client, !client.hasEnded else { return }
            guard isDue(transaction, at: client.loop.clock.monotonic) else {
                return check(transaction, of: client, after: Self.checkInterval)
            }
            metrics.closedTransactions.increment()
            client.close(
                because: "its transaction has not ended soon after AddOffsetsToTxn; librdkafka"
                    + " reconnects, and looks for the group's coordinator again"
            )
        }
        client.state(Watch.self).replaceTimer(with: timer, on: client.loop)
    }

    /// Whether to close the connection now; if so, that is remembered.
    private func isDue(_ transaction: Transaction, at now: MonotonicTime) -> Bool {
        // The client looks only once, so there must be a coordinator to find.
        guard groups.coordinator(of: transaction.group).map(nodes.contains) == true,
            let epoch = groups.epoch(of: transaction.group)
        else { return false }
        return closed.withLock { closed in
            if closed[transaction.key] == epoch {
                return now - transaction.offsetsAdded >= Self.repeatedTimeout
            }
            if closed.count >= Self.maxRemembered { closed = [:] }
            closed[transaction.key] = epoch
            return true
        }
    }
}
