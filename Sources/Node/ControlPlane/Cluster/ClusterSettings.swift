import KafkaProtocol
import NodeCore
import Platform
import RaftRuntime
import RaftTransport

/// The settings that a node needs before its first contact with its cluster.
package struct ClusterSettings: Sendable {
    package struct Node: Sendable, Equatable {
        package let id: NodeID
        /// The address of the node's Raft port.
        package let raft: SocketAddress

        package init(id: NodeID, raft: SocketAddress) {
            self.id = id
            self.raft = raft
        }
    }

    /// The cluster's name: the same on every node.
    package var clusterID: String
    /// False if the name is the default; a new cluster then shows clients its random id.
    package var isNamed = true
    /// The configured nodes, this one among them.
    package var nodes: [Node]
    /// Members to join through; a node with seeds never forms a cluster, and learns `clusterID`.
    package var seeds: [SocketAddress] = []
    /// The only cluster that a node with seeds may join; `nil` accepts the seeds' cluster.
    package var expectedID: String?
    /// Whether a node with seeds takes `defaultReplicationFactor` from the cluster.
    package var inheritsReplicationFactor = true
    /// The member list that a node with seeds learned before it started.
    package var knownMembers: MemberList?
    /// False if clients may have certificates of the nodes' authority, and no secret keeps them out.
    package var admitsByCertificate = true
    package var dialer: any MemberDialer = FramedMemberDialer()
    package var observer: (any MembershipObserver)?
    package var raftListen: SocketAddress
    package var raftAdvertised: SocketAddress
    package var defaultReplicationFactor: Int16
    package var raft: RaftConfig
    package var metadataAcknowledgement = MetadataAcknowledgement.quorum
    /// Whether to forward produces to the leaders, for clients that cannot reach every node.
    package var proxiesProduces = false
    /// See `EmptyDiskReplacement`.
    package var replacesEmptyDisk = false
    /// The stream stage between nodes, such as TLS; `nil` for plaintext.
    package var stage: (any StreamStage)?
    /// Creates the transport between nodes; the default is the framed protocol.
    package var makeWire: @Sendable (WireSettings) -> any ClusterWire = { FramedWire($0) }

    package init(
        clusterID: String,
        nodes: [Node],
        raftListen: SocketAddress,
        raftAdvertised: SocketAddress,
        defaultReplicationFactor: Int16,
        raft: RaftConfig
    ) {
        self.clusterID = clusterID
        self.nodes = nodes
        self.raftListen = raftListen
        self.raftAdvertised = raftAdvertised
        self.defaultReplicationFactor = defaultReplicationFactor
        self.raft = raft
    }
}

/// The host of a node, which is notified on the first event loop when the node must stop.
package protocol MembershipObserver: Sendable {
    /// The node has been removed from the cluster and must be stopped.
    func nodeWasRemoved()

    /// The data directory is the wrong one or unreadable: the process must exit at once.
    func nodeWasRefused(_ failure: NodeError)

    /// The data directory is an old copy: the node must restart at once.
    func nodeMustRestart()
}
