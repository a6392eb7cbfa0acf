/// One entry of the replicated log.
///
/// An entry with an empty payload is the no-op that a leader appends at the start of its term
/// (thesis, 6.4). It is committed and delivered like any other entry, and a state machine skips it.
@frozen
public struct RaftEntry: Sendable, Equatable {
    public enum Kind: UInt8, Sendable {
        /// Application data, or an empty no-op.
        case normal = 0
        /// A `ConfigurationChange`, which takes effect in the node when the entry is applied.
        case configuration = 1
    }

    public var index: LogIndex
    public var term: Term
    public var kind: Kind
    public var payload: RaftPayload

    @inlinable
    public init(index: LogIndex, term: Term, kind: Kind = .normal, payload: RaftPayload) {
        self.index = index
        self.term = term
        self.kind = kind
        self.payload = payload
    }

    /// The bytes that an entry counts toward byte limits, in addition to its payload.
    static let overhead = 16

    /// The size of the entry for byte limits; never 0.
    @inlinable
    public var byteCount: Int { payload.count &+ 16 }
}

extension [RaftEntry] {
    /// The total size of the entries for byte limits.
    @inlinable
    package var byteCount: Int {
        var bytes = 0
        for slot in indices { bytes += self[slot].byteCount }
        return bytes
    }
}

/// The state that a replica persists in addition to its log (thesis, figure 3.1).
///
/// The term and vote must be durable before any message that depends on them is sent. The commit
/// index need not be durable; it only saves work after a restart.
public struct HardState: Sendable, Equatable {
    public var term: Term
    public var vote: ReplicaID?
    public var commit: LogIndex

    public init(term: Term = .zero, vote: ReplicaID? = nil, commit: LogIndex = .zero) {
        self.term = term
        self.vote = vote
        self.commit = commit
    }
}

/// The index and term of a snapshot, and the group's membership at that index.
public struct SnapshotMetadata: Sendable, Equatable {
    public var index: LogIndex
    public var term: Term
    public var membership: Membership

    public init(index: LogIndex, term: Term, membership: Membership) {
        self.index = index
        self.term = term
        self.membership = membership
    }
}

/// The state of the state machine at an index, which replaces the log up to it (thesis, 5).
///
/// The state machine defines the payload, which may be just a handle to data that is transferred
/// separately.
public struct Snapshot: Sendable, Equatable {
    /// Boxed, because every Ready has a snapshot field and it is almost always nil.
    private indirect enum Box: Equatable {
        case of(SnapshotMetadata, RaftPayload)
    }

    private var box: Box

    public init(metadata: SnapshotMetadata, payload: RaftPayload) { box = .of(metadata, payload) }

    public var metadata: SnapshotMetadata {
        get {
            switch box {
            case .of(let metadata, _): metadata
            }
        }
        set { box = .of(newValue, payload) }
    }

    public var payload: RaftPayload {
        get {
            switch box {
            case .of(_, let payload): payload
            }
        }
        set { box = .of(metadata, newValue) }
    }
}

extension Snapshot: CustomStringConvertible {
    /// A description that omits the box, whose reflected name contains a memory address.
    public var description: String { "Snapshot(metadata: \(metadata), payload: \(payload))" }
}
