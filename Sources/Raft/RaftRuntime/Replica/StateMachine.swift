public import Bytes
public import Raft

/// The replicated state to which a group's committed entries are applied.
///
/// The methods are called on the replica's event loop, once per entry, in log order. They must be
/// deterministic, so that replicas which have applied the same entries have the same state: use no
/// clock, no randomness and no input other than the entry.
public protocol StateMachine: AnyObject, SendableMetatype {
    /// The index of the last applied entry, after which the replica continues on a restart.
    var lastApplied: LogIndex { get }

    /// Applies a committed entry, and returns the result for its proposer.
    ///
    /// No-ops (with an empty payload) and configuration entries are passed too. They must advance
    /// `lastApplied` and change nothing else.
    func apply(_ entry: RaftEntry) -> ByteSlice

    /// Returns whether this version of the state machine understands an entry; `true` by default.
    ///
    /// An entry that a later version of the program wrote must not be skipped, or this replica's
    /// state would diverge. If the result is `false`, the replica stops at the entry, and continues
    /// once the program is upgraded.
    func canApply(_ entry: RaftEntry) -> Bool

    /// Returns the whole state as of the last applied entry.
    func snapshot(lastIndex: LogIndex, lastTerm: Term) throws -> ByteSlice

    /// Replaces the whole state with a snapshot.
    func restore(_ snapshot: ByteSlice, lastIndex: LogIndex, lastTerm: Term) throws

    /// Opens a snapshot for a follower that is too far behind to catch up from the log.
    ///
    /// The snapshot is of the last applied entry, or of an earlier entry at or after the log's
    /// base. The default implementation builds it in memory with `snapshot`.
    func openSnapshot(lastIndex: LogIndex, lastTerm: Term) throws -> any SnapshotSource

    /// Creates the sink that receives a snapshot from the leader.
    ///
    /// The default implementation collects the snapshot in memory and passes it to `restore`. A
    /// persistent state machine must store the metadata's membership with its state, because a
    /// crash before the log records that membership would otherwise lose it.
    func makeSnapshotSink(_ metadata: SnapshotMetadata) throws -> any SnapshotSink
}

extension StateMachine {
    public func canApply(_ entry: RaftEntry) -> Bool { true }
}
