import ClusterMetadata
import ControlPlane
import KafkaProtocol
import KafkaServer
import Platform

/// Adapts the brokers and the controller in a Metadata response to a node that has just stopped.
package struct NodeListing: Sendable {
    /// Long enough for a busy client to notice the stop, and to find the next coordinator.
    private static let brieflyListed = Int64.seconds(5)
    /// Long enough for a restart, and for a monitor that asks once a minute.
    private static let listedWithTopics = Int64.seconds(120)

    let nodes: RunningNodes
    let metrics: WorkaroundMetrics

    /// Adds the nodes that have stopped lately to the `running` ones, for librdkafka.
    ///
    /// librdkafka ends the thread of a broker that is not listed. It then waits forever for a group
    /// coordinator that it remembers there, and a consumer with partitions there can deadlock.
    ///
    /// A request that names no topic may come from a program that asks which nodes run, so it
    /// learns of the stop much sooner.
    package func brokers(
        besides running: [MetadataImage.Broker],
        for client: ClientConnection,
        namesTopics: Bool
    ) -> [MetadataImage.Broker] {
        let all = nodes.cache.image.brokers
        guard running.count < all.count, ClientLibrary(of: client) == .librdkafka else {
            return running
        }
        let time = namesTopics ? Self.listedWithTopics : Self.brieflyListed
        let listed = all.filter { broker in
            running.contains { $0.id == broker.id } || nodes.hasRun(broker.id, within: time)
        }
        if listed.count > running.count { metrics.listedNodes.increment() }
        return listed
    }

    /// The metadata's leader, unless it has stopped and the client would keep it as its controller.
    ///
    /// Both libraries ask again as soon as they lose a connection, which is before the election.
    package func controller(_ leader: NodeID?, for client: ClientConnection) -> NodeID? {
        guard let leader, !nodes.contains(leader), ClientLibrary(of: client) != nil else {
            return leader
        }
        metrics.replacedControllers.increment()
        return nil
    }
}
