import Platform
import Security

/// The checked configuration of a node of a cluster, with its addresses and defaults resolved.
package struct ClusterConfiguration: Sendable {
    /// A voter of the metadata group, as others reach it.
    package struct Node: Sendable, Equatable {
        package var id: Int
        package var raftAddress: SocketAddress
        /// Set only for nodes listed in the file; every broker also registers its own address.
        package var kafkaAddress: SocketAddress?
        package var rack: String?
    }

    package var name: String
    package var nodeID: Int
    package var rack: String?
    /// All nodes, including this one, sorted by id.
    package var nodes: [Node]

    package var kafkaListenAddress: SocketAddress
    package var raftListenAddress: SocketAddress
    package var raftAdvertisedAddress: SocketAddress

    package var tls: KeyStoreOptions?
    package var defaultReplicationFactor: Int
    package var minInSyncReplicas: Int

    /// The values of all settings.
    package var server: ServerConfiguration

    /// The other nodes, sorted by id.
    package var peers: [Node] { nodes.filter { $0.id != nodeID } }
}
