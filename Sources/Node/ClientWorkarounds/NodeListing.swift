import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import KafkaServer
import Platform
import Synchronization

/// Adapts the brokers and the controller in a Metadata response to a node that has just stopped.
package struct NodeListing: Sendable {
    /// Long enough for a busy client to notice the stop, and to find the next coordinator.
    private static let brieflyListed = Nanoseconds.seconds(5)
    /// Long enough for a restart, and for a monitor that asks once a minute.
    private static let longListed = Nanoseconds.seconds(120)

    let nodes: RunningNodes
    let metrics: WorkaroundMetrics

    /// Adds the nodes that have stopped lately to the `running` ones, for librdkafka.
    ///
    /// librdkafka ends the thread of a broker that is not listed. It then waits forever for a group
    /// coordinator that it remembers there, and a consumer with partitions there can deadlock.
    ///
    /// A program that names neither topics nor groups may be asking which nodes run, so it learns
    /// of the stop much sooner.
    package func brokers(
        besides running: [MetadataImage.Broker],
        for request: MetadataRequest,
        of client: ClientConnection
    ) -> [MetadataImage.Broker] {
        let all = nodes.cache.image.brokers
        guard running.count < all.count, ClientLibrary(of: client) == .librdkafka else {
            return running
        }
        let isAtRisk = request.topics?.isEmpty == false || client.state(GroupUse.self).isNoted
        let time = isAtRisk ? Self.longListed : Self.brieflyListed
        let listed = all.filter { broker in
            running.contains { $0.id == broker.id } || nodes.hasRun(broker.id, within: time)
        }
        if listed.count > running.count { metrics.listedNodes.increment() }
        return listed
    }

    /// The metadata's leader, or `nil` if it has stopped and this node is to name itself instead.
    ///
    /// An admin client that has lost its last connection asks before the election, and keeps the
    /// controller that it gets.
    package func controller(_ leader: NodeID?, for client: ClientConnection) -> NodeID? {
        guard let leader, !nodes.contains(leader), ClientLibrary(of: client) != nil else {
            return leader
        }
        metrics.replacedControllers.increment()
        return nil
    }
}

/// Whether a connection has asked about a group, so that its client may remember a coordinator.
final class GroupUse: ConnectionState {
    private let hasAsked = Atomic(false)

    var isNoted: Bool { hasAsked.load(ordering: .relaxed) }

    func note() { hasAsked.store(true, ordering: .relaxed) }
}
