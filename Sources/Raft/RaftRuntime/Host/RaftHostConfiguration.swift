public import Raft

/// The identity, directory, network and settings of a ``RaftHost``.
public struct RaftHostConfiguration: Sendable {
    /// The cluster's name: at most 255 bytes of UTF-8, without line breaks.
    ///
    /// Nodes of other clusters are refused.
    public var cluster: String
    /// The id of this node, which is also its replica id in every group; never 0.
    public var node: ReplicaID
    /// The data directory, which is created if necessary and used by only one host.
    public var directory: String
    /// The network to the other nodes, or `nil` if every group has only this replica.
    public var network: (any RaftNetwork)?
    /// The Raft settings, which must be the same on all nodes of a cluster.
    public var raft = RaftConfig()
    /// The size limit of the write-ahead log in bytes; at least twice `logFileBytes`.
    ///
    /// Groups are compacted at half the limit. Above the limit, proposals are refused until
    /// compaction has finished. The same limit applies separately to each group that has its own
    /// ``RaftLogStorage``.
    public var logBytes = 1 << 30
    /// Size of a file of the write-ahead log in bytes; from 64 KiB to 1 GiB.
    public var logFileBytes = 64 << 20

    public init(
        cluster: String,
        node: ReplicaID,
        directory: String,
        network: (any RaftNetwork)? = nil
    ) {
        self.cluster = cluster
        self.node = node
        self.directory = directory
        self.network = network
    }

    /// Checks that the settings are in range and consistent with each other.
    public func validate() throws(RaftHostError) {
        do {
            try raft.validate()
        } catch {
            throw .invalidConfiguration(error.description)
        }
        let isNameGood = !cluster.isEmpty && cluster.utf8.count <= 255
        guard isNameGood, !cluster.contains(where: \.isNewline) else {
            throw .invalidConfiguration("a cluster's name has 1 to 255 bytes and no line breaks")
        }
        guard node.rawValue != 0 else { throw .invalidConfiguration("no node has the id 0") }
        guard (64 << 10...1 << 30).contains(logFileBytes) else {
            throw .invalidConfiguration("log files of \(logFileBytes) bytes")
        }
        guard logBytes / 2 >= logFileBytes else {
            throw .invalidConfiguration("\(logBytes) bytes for log files of \(logFileBytes)")
        }
    }
}
