import NodeCore
import Platform
import RaftRuntime
import RaftTransport

/// What a node must know of its cluster before it has met it.
package struct ClusterSettings: Sendable {
    package struct Node: Sendable, Equatable {
        package let id: Int32
        /// Where its Raft port is reached.
        package let raft: SocketAddress

        package init(id: Int32, raft: SocketAddress) {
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
    /// Members to join by; a node that has any never founds a cluster, and learns `clusterID`.
    package var seeds: [SocketAddress] = []
    /// The only cluster that such a node may join; `nil` for whichever the seeds are of.
    package var expectedID: String?
    /// Whether such a node takes `defaultReplicationFactor` from the cluster.
    package var inheritsReplicationFactor = true
    /// What such a node has learned before its start.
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
    /// Pass produces on to the nodes that lead, for clients that cannot reach every node.
    package var proxiesProduces = false
    /// See `EmptyDiskReplacement`.
    package var replacesEmptyDisk = false
    /// What the nodes speak through, TLS for one; without it they speak in the clear.
    package var stage: (any StreamStage)?
    /// Makes what carries the cluster; frames, unless another is given.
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

/// Whoever runs a node; called on the first event loop.
package protocol MembershipObserver: Sendable {
    /// The node has no part in the cluster any more, and is to be stopped.
    func nodeWasRemoved()

    /// The data directory is the wrong one or unreadable: the node is to be ended at once.
    func nodeWasRefused(_ failure: NodeError)

    /// The node is to be ended at once and started again: its directory is an old copy.
    func nodeMustRestart()
}
