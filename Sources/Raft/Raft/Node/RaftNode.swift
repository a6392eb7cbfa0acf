/// One replica of a Raft group, as a deterministic state machine without I/O.
///
/// A node has no clock, socket, file, thread or external source of randomness. The caller feeds it
/// events (`step`, `tick`, `propose`, …), performs the work in each `Ready`, and reports the
/// progress of that work (`onPersisted`, `onApplied`). The same calls in the same order always have
/// the same outcome. A node has one owner and is noncopyable, because a copy could vote twice.
///
/// Section numbers in comments refer to Ongaro's thesis, "Consensus: Bridging Theory and Practice".
///
/// | role | becomes | when |
/// |---|---|---|
/// | follower | pre-candidate | no leader for an election timeout |
/// | pre-candidate | candidate | a majority would vote for it |
/// | candidate | leader | a majority has voted, including its own durable vote |
/// | any | follower | a higher term; a leader of this term; a majority refuses |
/// | leader | follower | no majority responds (check-quorum); removed from the group |
public struct RaftNode: ~Copyable {
    public let configuration: Configuration
    public internal(set) var role = RaftRole.follower
    public internal(set) var term: Term
    public internal(set) var vote: ReplicaID?
    public internal(set) var leader: ReplicaID?

    /// The membership as of the last entry applied.
    public internal(set) var membership: Membership

    var log: RaftLog
    var progress = ProgressTable()
    var generator: SeededGenerator

    // MARK: Elections

    var electionElapsed = 0
    var heartbeatElapsed = 0
    /// The current randomized election timeout, in ticks.
    var electionTimeout = 0
    var tickCount: UInt64 = 0
    var ballots = Ballots()

    /// The tick until which the node honors a leader lease that it may have granted before a
    /// restart.
    var leaseExpiry: UInt64 = 0

    /// See `init(…, abstainUntil:)`.
    var abstainUntil: LogIndex?
    var abstainUntilTerm: Term?
    /// See `init(…, votingFor:)` and `voteForLongestLog()`.
    var abstainersChoice: AbstainersChoice
    /// The payload of a new leader's first entry if committed entries may have been lost.
    package var lossNotice = RaftPayload.empty
    let earlierEnd: LogPosition
    /// The term in which the group was created; a replica that lost its log may be far below it.
    package var firstTerm = Term.zero
    /// See `forceLeadership(in:)`.
    package internal(set) var isForcingLeadership = false

    // MARK: Leading

    /// The index of the leader's first entry in its term, from which majorities commit (3.6.2).
    var termStart = LogIndex.zero
    /// No change of membership is proposed until this index is applied.
    var pendingChangeIndex = LogIndex.zero
    /// The target of the leadership transfer in progress, during which proposals are refused.
    var transferee: ReplicaID?
    /// Bytes of payload proposed in this term and not yet committed and handed out.
    package internal(set) var uncommittedBytes = 0
    var reads = ReadQueue()

    /// Whether the next Ready must send entries or a new commit index to followers.
    var owesAppends = false

    /// Whether learners get entries only through `sendEntries(to:maxBytes:)`.
    package var pacesLearners = false
    /// Whether the same applies to replicas that have not yet been sent all committed entries.
    package var pacesCatchUp = false
    /// The latest consecutive entries whose commit no follower waits for.
    var unannounced = LogIndex.zero..<LogIndex.zero
    /// Multiplies `maxInflightMessages`, for a transport with a long round trip.
    package var inflightMessagesFactor = 1 {
        didSet { for slot in progress.replicas.indices { progress[slot].resize(to: newWindow()) } }
    }

    // MARK: Output

    var messages: [Message] = []
    var persistedMessages: [Message] = []
    var readStates: [ReadState] = []
    var readyNumber: UInt64 = 0
    var handedHardState: HardState
    var handedSoftState: SoftState
    var durableTerm: Term
    var durableVote: ReplicaID?

    /// Changes of membership handed out to be applied, oldest first.
    var handedChanges: [(index: LogIndex, change: ConfigurationChange)] = []

    public internal(set) var isQuiescent = false

    /// Creates a node from its durable state, or a new node from empty state.
    ///
    /// The initial members of a group must agree on its membership without a log. If other replicas
    /// are to join later, the initial members' logs must start from the same snapshot at an index
    /// above 0. A replica that joins later starts with an empty log and an empty membership, and
    /// receives both from the leader.
    ///
    /// - Parameters:
    ///   - configuration: The node's settings.
    ///   - reader: The durable log.
    ///   - hardState: The durable term, vote and commit index.
    ///   - membership: The membership as of `applied`, as stored by the state machine or its
    ///     snapshot.
    ///   - applied: The last index that the state machine has applied. Later entries are
    ///     delivered again.
    ///   - abstainUntil: If entries are lost or damaged, the last index that this replica may have
    ///     acknowledged. The replica neither votes nor campaigns until a leader has advanced its
    ///     commit index that far, because its vote would vouch for entries that it has lost.
    ///   - abstainUntilTerm: Replaces `abstainUntil` if that index is unknown. It is a term above
    ///     all terms in which this replica may have voted or acknowledged, and `hardState` must
    ///     have reached it. A leader of that term or a later one was elected without this replica,
    ///     so it has every entry that this replica helped to commit. The replica abstains until an
    ///     entry of such a term is committed locally.
    ///   - other: In a group of two voters, the other voter, for which this replica votes even
    ///     while it abstains. The other voter has every committed entry and needs this vote.
    ///   - earlierEnd: For a replica that returns to the group with only its term and vote, the
    ///     position at which its log ended when it left. If only the term is known, pass a
    ///     position in that term. The replica does not campaign until its log reaches this
    ///     position, because it replays past memberships, in one of which it may have been the
    ///     only voter. It also never votes for a log that ends before this position.
    /// - Throws: `RaftConfigurationError` if the arguments are inconsistent.
    public init(
        configuration: Configuration,
        log reader: any RaftLogReader,
        hardState: HardState = HardState(),
        membership: Membership,
        applied: LogIndex = .zero,
        abstainUntil: LogIndex? = nil,
        abstainUntilTerm: Term? = nil,
        votingFor other: ReplicaID? = nil,
        earlierEnd: LogPosition = .zero
    ) throws(RaftConfigurationError) {
        try configuration.validate()
        guard membership.isConsistent else { throw .invalid("the membership is \(membership)") }
        let first = reader.firstIndex
        let last = reader.lastIndex
        let applied = max(applied, first - 1)
        // The commit index need not be durable, but every applied entry is committed.
        var commit = max(hardState.commit, applied)
        guard commit <= last else { throw .invalid("commit \(commit) is beyond last \(last)") }
        let log: RaftLog
        do throws(RaftLogReadError) {
            if !configuration.disableChangeValidation {
                commit = try reader.lastChangeKnownCommitted(after: commit)
            }
            log = try RaftLog(reader: reader, commit: commit, applied: applied)
        } catch {
            throw .log(error)
        }
        self.configuration = configuration
        self.log = log
        // Entries are written before the hard state. If a crash came between them, no vote of the
        // entries' term was ever durable, so none was sent.
        let isBehind = hardState.term != .zero && log.lastTerm > hardState.term
        term = isBehind ? log.lastTerm : hardState.term
        vote = isBehind ? nil : hardState.vote
        self.membership = membership
        self.abstainUntil = abstainUntil
        self.abstainUntilTerm = abstainUntilTerm
        abstainersChoice = AbstainersChoice(other: other)
        self.earlierEnd = earlierEnd
        if configuration.readMode == .lease && hardState.term > .zero {
            leaseExpiry = UInt64(configuration.electionTicks)
        }
        generator = SeededGenerator(seed: configuration.randomSeed)
        handedHardState = HardState(
            term: hardState.term,
            vote: hardState.vote,
            commit: commit
        )
        handedSoftState = SoftState(role: .follower, leader: nil)
        durableTerm = hardState.term
        durableVote = hardState.vote
        followMembership()
        drawElectionTimeout()
    }

    public var id: ReplicaID { configuration.id }
    public var commit: LogIndex { log.commit }
    public var applied: LogIndex { log.applied }
    public var lastIndex: LogIndex { log.lastIndex }
    public var firstIndex: LogIndex { log.firstIndex }

    /// Whether the replica abstains from elections because it has lost part of its log.
    ///
    /// It does not campaign, and it votes only for the other voter of a group of two.
    public var isAbstaining: Bool { abstainUntil != nil || abstainUntilTerm != nil }

    /// Whether the replica's log is still shorter than it was when the replica left the group.
    public var isCatchingUp: Bool { log.end < earlierEnd }

    /// Whether the replica may lead and has no snapshot waiting to be installed.
    var isPromotable: Bool { mayLead && log.pendingSnapshot == nil }

    /// Whether the replica is a voter whose log allows it to campaign.
    package var mayLead: Bool {
        membership.isVoter(id) && (!isAbstaining || abstainersChoice == .longestLog)
            && !isCatchingUp
    }

    /// Lets an abstaining replica take part in elections that are unanimous.
    ///
    /// Call this only if the log has lost nothing but entries that were never synced.
    package mutating func voteForLongestLog() { abstainersChoice = .longestLog }

    // MARK: - Sending

    mutating func send(_ body: Message.Body, to: ReplicaID) {
        send(body, to: to, term: term)
    }

    /// Queues a message, either for immediate sending or for sending once the Ready is durable.
    ///
    /// Votes and acknowledgements wait for the disk, and so does `lostEntries`, which retracts
    /// acknowledgements. Every response in a term that is not yet durable waits too, because a
    /// crash could make the replica forget that term. Requests may be sent earlier, since a
    /// candidate's own vote counts only once it is durable.
    mutating func send(_ body: Message.Body, to: ReplicaID, term: Term) {
        if isForcingLeadership { return }
        let message = Message(from: id, to: to, term: term, body: body)
        switch body {
        case .appendResponse, .voteResponse, .preVoteResponse, .lostEntries:
            persistedMessages.append(message)
        case .heartbeatResponse where durableTerm < self.term:
            persistedMessages.append(message)
        default:
            messages.append(message)
        }
    }

    // MARK: - Changing roles

    mutating func becomeFollower(term: Term, leader: ReplicaID?) {
        reset(to: term)
        role = .follower
        isForcingLeadership = false
        self.leader = leader
    }

    mutating func becomePreCandidate() {
        precondition(role != .leader, "a leader of term \(term) became a pre-candidate")
        role = .preCandidate
        leader = nil
        ballots.removeAll()
    }

    mutating func becomeCandidate() {
        precondition(role != .leader, "a leader of term \(term) became a candidate")
        reset(to: term.next)
        role = .candidate
        vote = id
    }

    mutating func becomeLeader() {
        precondition(role == .candidate, "a \(role) of term \(term) became the leader")
        precondition(durableTerm == term && durableVote == id, "its vote in \(term) is not durable")
        let mayMissEntries =
            isForcingLeadership
            ? abstainersChoice == .longestLog : ballots.mayMissCommittedEntries(in: membership)
        let firstEntry = mayMissEntries ? lossNotice : .empty
        reset(to: term)
        role = .leader
        leader = id
        if let own = progress.slot(of: id) {
            progress[own].becomeReplicate()
            progress[own].isRecentlyActive = true
        }
        // A membership change in the log may be uncommitted, so no new one is allowed until the log
        // is applied.
        pendingChangeIndex = log.lastIndex
        termStart = log.lastIndex + 1
        log.append(RaftEntry(index: termStart, term: term, payload: firstEntry))
        broadcastAppends()
    }

    /// Starts a term, or another role in the same one.
    mutating func reset(to term: Term) {
        precondition(term >= self.term, "term \(term) after \(self.term)")
        unannounced = .zero..<LogIndex.zero
        if term != self.term {
            self.term = term
            vote = nil
        }
        leader = nil
        electionElapsed = 0
        heartbeatElapsed = 0
        drawElectionTimeout()
        ballots.removeAll()
        transferee = nil
        uncommittedBytes = 0
        termStart = .zero
        pendingChangeIndex = .zero
        owesAppends = false
        reads.reset()
        let next = log.lastIndex + 1
        for slot in progress.replicas.indices {
            let match = progress[slot].id == id ? log.stable : .zero
            progress[slot].reset(match: match, next: next)
        }
    }

    func newWindow() -> InflightWindow {
        InflightWindow(
            maxMessages: configuration.maxInflightMessages * inflightMessagesFactor,
            maxBytes: configuration.maxInflightBytes
        )
    }

    /// Updates the progress table to match the membership.
    mutating func followMembership() {
        let next = max(log.lastIndex, LogIndex(1))
        progress.follow(membership, next: next, window: newWindow())
    }
}
