/// The role of a replica in its group.
public enum RaftRole: UInt8, Sendable {
    case follower
    case preCandidate
    case candidate
    case leader
}

/// The volatile state of a node, which is not persisted.
public struct SoftState: Sendable, Equatable {
    public var role: RaftRole
    public var leader: ReplicaID?

    public init(role: RaftRole, leader: ReplicaID?) {
        self.role = role
        self.leader = leader
    }
}

/// The result of `RaftNode.readIndex`: the read may be served once `index` is applied.
public struct ReadState: Sendable, Equatable {
    public var index: LogIndex
    public var context: UInt64

    public init(index: LogIndex, context: UInt64) {
        self.index = index
        self.context = context
    }
}

/// A numbered batch of work that the caller must perform for a node.
///
/// Raft's safety depends on this order:
/// 1. Send `messages`, now or at any later time.
/// 2. Write `snapshot`, then `entries`, then `hardState`: in this order or in one atomic batch,
///    and after the writes of all earlier Readies. If `mustSync`, make them durable.
/// 3. Once this and every earlier Ready is written (and synced where required), send
///    `persistedMessages`, install `snapshot` in the state machine, and call
///    `RaftNode.onPersisted(number)`. A later number covers the earlier ones.
/// 4. Apply `committedEntries`, in order, and call `RaftNode.onApplied`.
///
/// Further Readies may be taken while writes are in flight. If a write fails, acknowledge none of
/// it and stop using the node.
public struct Ready: Sendable {
    /// The sequence number, which is one higher than that of the previous Ready.
    public var number: UInt64

    /// Role and leader, if they changed.
    public var softState: SoftState?

    /// The term, vote and commit index, if any of them changed.
    ///
    /// Write it before sending `persistedMessages`, and sync it if `mustSync` is set.
    public var hardState: HardState?

    /// Entries to write, which replace any stored entries from the first one's index on.
    public var entries: [RaftEntry] = []

    /// A snapshot that replaces the whole log; `entries`, if any, follow it.
    public var snapshot: Snapshot?

    /// Entries to apply, which are committed, durable on this replica, and delivered once.
    ///
    /// With `appliesWithinReady`, they are durable only once this Ready is written. They include
    /// empty entries and entries of kind `configuration`. The node itself applies a configuration
    /// entry when `onApplied` reaches its index.
    public var committedEntries: [RaftEntry] = []

    /// Reads that may be served once their index is applied.
    public var readStates: [ReadState] = []

    /// Messages that may be sent before this Ready is written.
    ///
    /// They include a leader's appends, so that it replicates in parallel with its own disk write
    /// (thesis, 10.2.1). They also include vote requests, since a candidate's own vote counts only
    /// once it is durable.
    public var messages: [Message] = []

    /// Messages that depend on durable state, such as votes and acknowledgements.
    ///
    /// Send them only after this Ready and all earlier ones are durable.
    public var persistedMessages: [Message] = []

    /// Whether the writes must be synced; false if only the commit index changed.
    public var mustSync = false

    public init(number: UInt64) { self.number = number }

    /// Whether something has to be written.
    public var hasWrites: Bool { hardState != nil || !entries.isEmpty || snapshot != nil }
}
