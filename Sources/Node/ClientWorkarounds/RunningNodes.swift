import ClusterMetadata
import ControlPlane
import KafkaProtocol
import Platform

/// Which nodes run, by this node's connections to them.
///
/// A closed connection shows the end of a process an election timeout before the metadata does.
struct RunningNodes: Sendable {
    /// How often a waiting request looks at the nodes and their leaders again.
    static let pollInterval = Nanoseconds.milliseconds(25)

    let cache: MetadataCache
    /// `nil` on a standalone node.
    let network: ClusterNetwork?

    func contains(_ node: NodeID) -> Bool {
        guard node != cache.nodeID else { return true }
        guard let network, let broker = cache.image.broker(node) else { return false }
        return network.isLive(node) && network.hasHeartbeat(broker, within: .max)
    }

    /// Whether the node's last heartbeat is at most this old.
    func hasRun(_ node: NodeID, within nanoseconds: Nanoseconds) -> Bool {
        node == cache.nodeID || network?.silence(of: node) ?? .max <= nanoseconds
    }

    /// Whether any node that does not run now has run in this time.
    func oneHasStopped(within nanoseconds: Nanoseconds) -> Bool {
        cache.image.brokers.contains { !contains($0.id) && hasRun($0.id, within: nanoseconds) }
    }
}
