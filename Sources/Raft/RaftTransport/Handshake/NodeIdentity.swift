package import Raft

/// The identity of a node's process: its cluster, node id, incarnation and data directory.
package struct NodeIdentity: Hashable, Sendable, CustomStringConvertible {
    /// At most 255 bytes of UTF-8.
    package var cluster: String
    package var node: ReplicaID
    /// When the process started, in nanoseconds of the wall clock.
    package var incarnation: UInt64
    /// The id of the data directory, at most 255 bytes of UTF-8; empty if the node sends none.
    package var directory: String

    package init(
        cluster: String,
        node: ReplicaID,
        incarnation: UInt64,
        directory: String = ""
    ) {
        precondition(cluster.utf8.count <= 255, "a cluster id of \(cluster.utf8.count) bytes")
        precondition(directory.utf8.count <= 255, "an id of \(directory.utf8.count) bytes")
        self.cluster = cluster
        self.node = node
        self.incarnation = incarnation
        self.directory = directory
    }

    var peerIncarnation: PeerIncarnation {
        PeerIncarnation(incarnation: incarnation, directory: directory)
    }

    package var description: String { "node \(node) of cluster \(cluster)" }
}

/// One process of a node: when it started, and on which disk.
package struct PeerIncarnation: Hashable, Sendable, CustomStringConvertible {
    /// 0 if it is not known.
    package var incarnation: UInt64
    /// Empty if it is not known.
    package var directory: String

    package init(incarnation: UInt64 = 0, directory: String = "") {
        self.incarnation = incarnation
        self.directory = directory
    }

    package var description: String {
        let start = incarnation == 0 ? nil : "started at \(incarnation)"
        let disk = directory.isEmpty ? nil : "with data directory \(directory)"
        return [start, disk].compactMap(\.self).joined(separator: " ")
    }
}

/// The reason why a node refuses a connection, with the identities of both sides.
package struct HandshakeRefusal: Error, Equatable, Sendable, CustomStringConvertible {
    /// The numbers are on the wire.
    package enum Reason: UInt8, Sendable, CaseIterable {
        case wrongCluster = 1
        /// The responder is not the node that was called.
        case wrongNode = 2
        /// The responder does not know the caller.
        case unknownPeer = 3
        /// Another process uses the caller's id.
        ///
        /// It is an earlier caller that is still responsive, the process with the data directory
        /// that the cluster has recorded, or the responder itself.
        case duplicateNode = 4
        case unsupportedVersion = 5
        case unknownStream = 6
        /// See ``StampExchange``; sent only to a caller that took part in it.
        case wrongDirectory = 7
    }

    package var reason: Reason
    package var caller: NodeIdentity
    /// The node that the caller meant to reach.
    package var called: ReplicaID
    package var responder: NodeIdentity
    /// The protocol versions that the caller and the responder support.
    package var callerVersions: ClosedRange<UInt8>
    package var responderVersions: ClosedRange<UInt8>
    /// For a duplicate, the process that the responder knows under the caller's id.
    package var conflicting: PeerIncarnation?

    package var description: String {
        switch reason {
        case .wrongCluster:
            "node \(caller.node) is of cluster \(caller.cluster), but node \(responder.node) of "
                + "cluster \(responder.cluster)"
        case .wrongNode:
            "node \(caller.node) called node \(called), but node \(responder.node) responded"
        case .unknownPeer:
            "node \(caller.node) is not known to node \(responder.node) of cluster "
                + responder.cluster
        case .duplicateNode:
            "node \(caller.node) \(caller.peerIncarnation) called node \(responder.node), but another process "
                + "uses its id" + (conflicting.map { ": node \(caller.node) \($0)" } ?? "")
        case .unsupportedVersion:
            "node \(caller.node) speaks versions \(callerVersions) of the protocol, node "
                + "\(responder.node) \(responderVersions)"
        case .wrongDirectory:
            "node \(responder.node) refuses the data directory of node \(caller.node)"
        case .unknownStream:
            "node \(caller.node) wants a stream that node \(responder.node) does not know"
        }
    }
}
