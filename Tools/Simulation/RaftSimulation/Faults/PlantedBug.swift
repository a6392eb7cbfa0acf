#if CHRONIK_PLANT
import Raft
#endif

/// Bugs that can be planted on purpose, to show that the simulator finds them.
///
/// Some are outside the core, in its storage or its network. Those within the core exist only in
/// builds with `CHRONIK_PLANT`, so released code has no trace of them.
package enum PlantedBug: String, CaseIterable, Sendable {
    /// The disk keeps the term, but not the vote given in it.
    case voteNotPersisted = "vote-not-persisted"
    /// A leader counts replicas of an entry of an earlier term.
    case commitOfOldTerm = "commit-of-old-term"
    /// Heartbeats carry the leader's commit index, whatever the follower has.
    case commitBeyondMatch = "commit-beyond-match"
    /// Acknowledgements are sent before the sync completes.
    case acknowledgementBeforeSync = "acknowledgement-before-sync"
    /// Any append cuts the log after its last entry.
    case staleAppendTruncates = "stale-append-truncates"
    /// A change of membership is taken while another is pending.
    case changeDuringPending = "change-during-pending"
    /// A snapshot installed leaves the entries after it on disk.
    case snapshotKeepsTail = "snapshot-keeps-tail"
    /// A new leader serves reads before it has committed in its term.
    case readBeforeNoOp = "read-before-no-op"
    /// A failed sync is retried, and the retry's success is trusted.
    case syncRetried = "sync-retried"
    /// Half of the voters make a majority.
    case quorumOffByOne = "quorum-off-by-one"

    /// Whether the bug exists only in builds with `CHRONIK_PLANT`.
    package var isWithinCore: Bool {
        switch self {
        case .commitOfOldTerm, .staleAppendTruncates, .readBeforeNoOp, .quorumOffByOne: true
        default: false
        }
    }

    /// Whether this build can plant the bug.
    package var isAvailable: Bool {
        #if CHRONIK_PLANT
        true
        #else
        !isWithinCore
        #endif
    }

    /// Plants the bug in the core, if it is one of the core's; nil plants none.
    static func plant(_ bug: PlantedBug?) {
        #if CHRONIK_PLANT
        switch bug {
        case .commitOfOldTerm: PlantedFault.inForce = .commitOfOldTerm
        case .staleAppendTruncates: PlantedFault.inForce = .staleAppendTruncates
        case .readBeforeNoOp: PlantedFault.inForce = .readBeforeNoOp
        case .quorumOffByOne: PlantedFault.inForce = .quorumOffByOne
        default: PlantedFault.inForce = nil
        }
        #endif
    }
}
