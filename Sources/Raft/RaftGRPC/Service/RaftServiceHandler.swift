import Bytes
import Raft
import RaftRuntime

/// Executes the calls of a node's `RaftService`.
///
/// It is called on one of the service's event loops, and must itself switch to any other loop that
/// it needs.
package protocol RaftServiceHandler: AnyObject, Sendable {
    /// Refuses a node that does not belong to the cluster.
    func admit(_ node: ReplicaID) async throws(RaftCallError)

    /// Resolves a route to a group that has a replica on this node.
    ///
    /// Throws `unknownPartition`, or `staleGroup` if the topic and the group disagree.
    func group(at route: GroupRoute) async throws(RaftCallError) -> UInt64

    /// The term of the replica.
    func term(of group: UInt64) async throws(RaftCallError) -> Term

    /// Steps a message into its replica, whose response is sent through the transport as usual.
    func step(_ message: GroupMessage) async throws(RaftCallError)

    /// Returns a read index from the local leader, once it has confirmed its leadership.
    func readIndex(of group: UInt64) async throws(RaftCallError) -> ReadIndexResponse

    /// Proposes bytes to the local leader, and returns when they are applied.
    func write(
        _ payload: ByteSlice,
        to group: UInt64
    ) async throws(RaftCallError) -> ForwardWriteResponse

    func metadata(
        _ request: QueryMetadataRequest
    ) async throws(RaftCallError) -> QueryMetadataResponse
}
