/// The reason why a proposal, read or transfer was refused; a refused call has no effect.
public enum RaftProposalError: Error, Sendable, Equatable {
    /// This replica is not the leader; `leader` is the last known leader, if any.
    case notLeader(leader: ReplicaID?)
    /// A leadership transfer is in progress; proposals are accepted again if it fails.
    case transferInProgress(to: ReplicaID)
    /// This replica is no longer a member of the group it leads.
    case removed
    /// Uncommitted proposals have reached `maxUncommittedBytes`.
    case tooManyUncommittedBytes(Int)
    /// Another membership change is pending, and only one is allowed at a time (thesis, 4.1).
    case changePending(through: LogIndex)
    /// A joint configuration must be left before anything else changes.
    case mustLeaveJoint
    /// There is no joint configuration to leave.
    case notJoint
    case invalidChange(MembershipError)
    /// Pending reads have reached `maxPendingReads`.
    case tooManyPendingReads(Int)
    /// The replica is not a voter, or not known at all.
    case notAVoter(ReplicaID)
    /// The target is the leader itself, or a transfer to it is already in progress.
    case nothingToTransfer
}

/// The reason why a message was not accepted; the node's state has not changed.
public enum RaftStepError: Error, Sendable, Equatable {
    /// The message is addressed to another replica.
    case notAddressedHere(ReplicaID)
    /// The message is a response from a replica that is not a member.
    case unknownPeer(ReplicaID)
    /// The message is inconsistent.
    case malformed(String)
    /// The part of the log needed to respond is still being loaded; the sender retries.
    case logUnavailable
    /// This replica has lost entries that the leader believes it has.
    ///
    /// The replica must not continue as a voter; see
    /// ``RaftNode/goOnWithoutLostEntries(in:votingFor:)``.
    case commitBeyondLog(commit: LogIndex, last: LogIndex)
    /// The leader's log contradicts a committed entry, so one of the two logs is damaged.
    case conflictsWithCommitted(index: LogIndex, commit: LogIndex)
    /// A proposal forwarded by a peer was refused.
    case proposal(RaftProposalError)
}

/// The reason why a node cannot be created from a configuration or a log.
public enum RaftConfigurationError: Error, Sendable, Equatable {
    case invalid(String)
    case log(RaftLogReadError)
}
