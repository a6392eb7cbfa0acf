import KafkaProtocol
import Raft

/// How a replica abstains if its data directory is an old copy.
package struct RollbackAbstention: Sendable {
    package let fence: Term
    /// In a group of exactly two voters, the other voter, which has every committed entry.
    package let otherVoter: NodeID?

    package init(fence: Term, otherVoter: NodeID?) {
        self.fence = fence
        self.otherVoter = otherVoter
    }
}
