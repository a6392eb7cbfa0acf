import ClusterMetadata
import ControlPlane
import KafkaProtocol
import KafkaServer
import Platform
import Security

/// The addresses at which one listener's clients reach the brokers: each broker's listener of the
/// same name.
///
/// To these clients a broker without that listener is offline, as in Kafka.
package struct ClientAddresses: Sendable {
    package let image: MetadataImage
    /// The registered brokers that lack the listener; empty unless a listener is being added or
    /// removed.
    package let unreachable: [NodeID]
    private let nodeID: NodeID
    private let listener: ListenerSettings
    private let isInsideNode: Bool

    package init(for client: ClientConnection, in cache: MetadataCache) {
        let (nodeID, listener) = (cache.nodeID, client.listener)
        self.nodeID = nodeID
        self.listener = listener
        isInsideNode = client.isInsideNode
        image = cache.image
        unreachable = image.brokers.compactMap {
            client.isInsideNode || $0.id == nodeID || $0.address(ofListener: listener.name) != nil
                ? nil : $0.id
        }
    }

    /// A broker's address; this node knows its own even at feature level 1, where the metadata
    /// lacks it.
    package func address(of id: NodeID) -> BrokerEndpoint? {
        if isInsideNode { return BrokerEndpoint(SocketAddress(insideNode: id)) }
        return id == nodeID
            ? BrokerEndpoint(listener.advertisedAddress)
            : image.broker(id)?.address(ofListener: listener.name)
    }
}

extension SocketAddress {
    private static let nodePrefix = "node "

    /// The name by which a client inside a node reaches a broker; nothing listens there.
    package init(insideNode id: NodeID) { self.init(host: "\(Self.nodePrefix)\(id)", port: 0) }

    /// The inverse of ``init(insideNode:)``.
    package var insideNode: NodeID? {
        Int32(host.dropFirst(Self.nodePrefix.count)).map { NodeID($0) }
    }
}
