import KafkaProtocol
import Platform
import Synchronization

/// The nodes that run but cannot hold replicas, this one among them, as each reports of itself.
///
/// It is not in the metadata, since such a node may be unable to write there, or even be its leader.
package final class FailedDisks: Sendable {
    package struct Failure: Sendable, Equatable {
        /// Completes "the disk has failed: ".
        package let reason: String
        package let since: MonotonicTime

        package func condition(of node: NodeID) -> NodeCondition {
            NodeCondition(
                severity: .error,
                kind: "disk_failed",
                message:
                    "the disk has failed: \(reason); repair it and restart the node, or stop the"
                    + " node and run `chronik cluster replace \(node)`"
            )
        }
    }

    /// A node repeats its report every second; without that it has recovered, or is down.
    private static let lifetime = Nanoseconds.seconds(4)

    private let clock: any Clock
    private let reports = Mutex<[NodeID: (failure: Failure, at: MonotonicTime)]>([:])

    package init(clock: any Clock) { self.clock = clock }

    /// Notes that the node's disk has been unusable for so long.
    package func note(_ reason: String, of node: NodeID, lasting nanoseconds: Nanoseconds) {
        let now = clock.monotonic
        reports.withLock { $0[node] = (Failure(reason: reason, since: now - nanoseconds), now) }
    }

    package var all: [NodeID: Failure] {
        reports.withLock { reports in
            guard !reports.isEmpty else { return [:] }
            let now = clock.monotonic
            reports = reports.filter { now - $0.value.at < Self.lifetime }
            return reports.mapValues(\.failure)
        }
    }

    package var nodes: Set<NodeID> { Set(all.keys) }

    package func contains(_ node: NodeID) -> Bool { all[node] != nil }
}
