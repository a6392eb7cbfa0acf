import KafkaProtocol
import Platform
import Raft

extension ReplicaID {
    /// The Raft id of a node: its node id, and 2^32 for node 0.
    ///
    /// Raft id 0 means "none" in the write-ahead log and on the wire. The low 32 bits of a Raft id
    /// are always the node id.
    package init(node: NodeID) { self.init(node == 0 ? 1 << 32 : UInt64(node.rawValue)) }

    package var node: NodeID { NodeID(Int32(truncatingIfNeeded: rawValue)) }
}
