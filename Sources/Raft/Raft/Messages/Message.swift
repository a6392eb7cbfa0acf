/// A message between two replicas of a group.
///
/// Messages may be lost, duplicated and reordered; a transport that preserves their order per peer
/// saves retries. A message carries its sender's term. The term is 0 only if the sender acts for a
/// client (`propose`, `readIndex`, `transferLeader`).
public struct Message: Sendable, Equatable {
    public var from: ReplicaID
    public var to: ReplicaID
    public var term: Term
    public var body: Body

    public init(from: ReplicaID, to: ReplicaID, term: Term, body: Body) {
        self.from = from
        self.to = to
        self.term = term
        self.body = body
    }

    public enum Body: Sendable, Equatable {
        /// Entries to append, from the leader (thesis, 3.5).
        case append(Append)
        case appendResponse(AppendResponse)
        /// A candidate asks for a vote (thesis, 3.4).
        case vote(VoteRequest)
        /// The response to a vote request; a refusal includes the voter's `CommitPoint`.
        ///
        /// An abstaining replica also includes it when it grants its vote. Such a vote counts only
        /// if all voters grant theirs.
        case voteResponse(granted: Bool, commit: CommitPoint? = nil)
        /// Asks whether the receiver would grant its vote, without changing any term (thesis, 9.6).
        case preVote(VoteRequest)
        case preVoteResponse(granted: Bool, commit: CommitPoint? = nil)
        case heartbeat(Heartbeat)
        case heartbeatResponse(round: UInt64)
        /// Reports that the follower lost entries it had acknowledged, and that its log ends at
        /// `last`.
        case lostEntries(last: LogIndex)
        /// A snapshot, sent in place of entries that the leader has compacted (thesis, 5).
        case snapshot(Snapshot)
        /// Asks the target of a leadership transfer to campaign immediately (thesis, 3.10).
        case timeoutNow
        /// A request to transfer leadership, which a follower forwards to its leader.
        case transferLeader(to: ReplicaID)
        /// A linearizable read that a follower forwards to its leader (thesis, 6.4).
        case readIndex(context: UInt64)
        case readIndexResponse(index: LogIndex, context: UInt64)
        /// Proposals that a follower forwards to its leader.
        case propose([Proposal])
    }

    public struct Append: Sendable, Equatable {
        /// The index of the entry that precedes `entries`, which the follower must have.
        public var previousIndex: LogIndex
        public var previousTerm: Term
        /// Contiguous entries that start at `previousIndex + 1`.
        public var entries: [RaftEntry]
        /// The leader's commit index, possibly beyond these entries.
        public var commit: LogIndex

        public init(
            previousIndex: LogIndex,
            previousTerm: Term,
            entries: [RaftEntry],
            commit: LogIndex
        ) {
            self.previousIndex = previousIndex
            self.previousTerm = previousTerm
            self.entries = entries
            self.commit = commit
        }
    }

    public struct AppendResponse: Sendable, Equatable {
        /// The index up to which the follower's log is durable and matches the leader's.
        ///
        /// In a rejection, this is the `previousIndex` that did not match.
        public var index: LogIndex
        public var rejection: Rejection?

        public init(index: LogIndex, rejection: Rejection? = nil) {
            self.index = index
            self.rejection = rejection
        }
    }

    /// A hint that the logs may match at `index`, if the leader's term there is not above `term`.
    public struct Rejection: Sendable, Equatable {
        public var index: LogIndex
        /// The follower's term at `index`, or zero if it is unknown.
        public var term: Term

        public init(index: LogIndex, term: Term) {
            self.index = index
            self.term = term
        }
    }

    public struct VoteRequest: Sendable, Equatable {
        public var lastIndex: LogIndex
        public var lastTerm: Term
        /// Whether the leader requested this election, in which case voters ignore its lease.
        public var isTransfer: Bool

        public init(lastIndex: LogIndex, lastTerm: Term, isTransfer: Bool = false) {
            self.lastIndex = lastIndex
            self.lastTerm = lastTerm
            self.isTransfer = isTransfer
        }
    }

    /// The position of an entry that is known to be committed.
    ///
    /// A membership takes effect when it is applied. A replica that has applied its own removal
    /// cannot lead, and if its log is longer it also refuses to vote. Candidates that do not know
    /// that the removal is committed still need that vote, so the refusal carries this commit
    /// point.
    public struct CommitPoint: Sendable, Equatable {
        public var index: LogIndex
        public var term: Term

        public init(index: LogIndex, term: Term) {
            self.index = index
            self.term = term
        }
    }

    public struct Heartbeat: Sendable, Equatable {
        /// The commit index, capped at the last entry that the follower is known to have.
        public var commit: LogIndex
        /// A number that the response echoes, which confirms reads begun before this heartbeat.
        public var round: UInt64
        /// Whether the leader is quiescing; a follower that has the whole log then quiesces too.
        public var quiesce: Bool

        public init(commit: LogIndex, round: UInt64 = 0, quiesce: Bool = false) {
            self.commit = commit
            self.round = round
            self.quiesce = quiesce
        }
    }

    /// A proposed entry that has no index or term yet.
    public struct Proposal: Sendable, Equatable {
        public var kind: RaftEntry.Kind
        public var payload: RaftPayload

        public init(kind: RaftEntry.Kind = .normal, payload: RaftPayload) {
            self.kind = kind
            self.payload = payload
        }
    }
}
