public import Raft

/// The reason why an operation on a replica failed.
///
/// The operation has had no effect, unless the case says otherwise.
public enum RaftError: Error, Equatable, Sendable {
    /// This replica is not the leader; `leader` is the last known leader, if any.
    case notLeader(leader: ReplicaID?)
    /// Too many proposals or reads are pending, or the log is full; retry later.
    case overloaded
    /// The command is larger than `limit` bytes.
    case tooLarge(limit: Int)
    /// The entry may or may not be committed.
    ///
    /// The replica lost leadership or was stopped before it knew the outcome.
    case outcomeUnknown
    /// A read was not confirmed in time, and may be retried.
    case timedOut
    /// The log could not be written, so this replica no longer takes part in its group.
    case storageFailed
    /// The leader's log contradicts an entry this replica knows to be committed.
    case logConflict(index: LogIndex, commit: LogIndex)
    /// A snapshot could not be created, written or restored.
    case snapshotFailed(String)
    /// This node has no replica of the group.
    case unknownGroup(UInt64)
    /// Another membership change is in progress; retry once it has completed.
    case changePending
    /// No replica can be added, because the group's log does not start from a snapshot.
    ///
    /// A new replica would not learn the group's initial membership.
    case logHasNoBase
    /// The replica was stopped or removed.
    case stopped
    case rejected(RaftProposalError)

    init(_ error: RaftProposalError) {
        self =
            switch error {
            case .notLeader(let leader): .notLeader(leader: leader)
            // Nothing was appended, and the transfer's target is about to lead.
            case .transferInProgress(let target): .notLeader(leader: target)
            case .tooManyUncommittedBytes, .tooManyPendingReads: .overloaded
            case .changePending: .changePending
            default: .rejected(error)
            }
    }
}
