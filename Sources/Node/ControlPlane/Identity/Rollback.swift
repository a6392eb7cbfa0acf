import ClusterMetadata
import KafkaProtocol
import NodeCore
import Raft

/// Protects a rolled-back data directory from contradicting votes and acknowledgements that it
/// lost.
///
/// Each replica raises its term to the fence and abstains, as after damage to the WAL. The term
/// then shows that the replica has done so, which is why this record can be kept permanently.
package struct Rollback: Sendable, Equatable {
    /// Allows for elections in a group that neither the old copy nor its witness has seen.
    private static let termMargin: UInt64 = 4_096

    /// Above every term in which the node may have voted or acknowledged.
    let fence: Term
    /// The other node of a cluster of two.
    let onlyPeer: NodeID?
    /// Groups from this number on were created afterwards; `nil` until the metadata is current.
    var firstLaterGroup: UInt64?
    /// The node had registered with the copy, among nodes that could not detect it.
    var hadServed = false

    var ofMetadata: RollbackAbstention { RollbackAbstention(fence: fence, otherVoter: onlyPeer) }

    /// Whether a replica whose stored term is `term` has yet to abstain.
    func concerns(group: UInt64, at term: Term) -> Bool {
        group < firstLaterGroup ?? .max && term < fence
    }

    /// The assignment must be current: the old copy's own log may name outdated voters.
    func abstention(of node: NodeID, in assignment: ReplicaAssignment) -> RollbackAbstention {
        let areTwo = assignment.replicas.count == 2 && !assignment.isMoving
        return RollbackAbstention(
            fence: fence,
            otherVoter: areTwo ? assignment.replicas.first { $0 != node } : nil
        )
    }

    /// The fence for a node that knows of no term above `term`; it stays a valid leader epoch.
    static func fence(above term: UInt64) -> Term {
        Term(min(term, UInt64(Int32.max) - 2 * termMargin) + termMargin)
    }
}
