extension RaftNode {
    enum CampaignKind {
        case preVote
        case election
        /// An election that the leader requested.
        case transfer
    }

    /// Starts an election, as if the election timeout had passed.
    ///
    /// The call has no effect if the replica is already the leader, may not lead, or has committed
    /// membership changes that are not yet applied, with which it would count the wrong majority.
    ///
    /// - Parameter asksFirst: Whether to hold a pre-vote first, if the configuration enables it.
    ///   Skipping the pre-vote always uses up a term but saves a round trip, which suits a group
    ///   that cannot have had a leader yet.
    public mutating func campaign(asksFirst: Bool = true) {
        wake()
        startCampaign(asksFirst && configuration.preVote ? .preVote : .election)
    }

    /// Makes a leader of term `floor` or earlier campaign in the term after `floor`.
    ///
    /// As in a transfer, the voters ignore the lease, since it belongs to the candidate.
    package mutating func campaign(above floor: Term) {
        guard role == .leader, term <= floor, !isForcingLeadership else { return }
        wake()
        becomeFollower(term: floor, leader: nil)
        startCampaign(.transfer)
    }

    mutating func startCampaign(_ kind: CampaignKind) {
        guard role != .leader, mayCampaign, !isForcingLeadership else { return }
        runCampaign(kind)
    }

    private mutating func runCampaign(_ kind: CampaignKind) {
        let isPreVote = kind == .preVote
        if isPreVote { becomePreCandidate() } else { becomeCandidate() }
        let request = Message.VoteRequest(
            lastIndex: log.lastIndex,
            lastTerm: log.lastTerm,
            isTransfer: kind == .transfer
        )
        let term = isPreVote ? self.term.next : self.term
        for voter in membership.allVoters where voter != id {
            send(isPreVote ? .preVote(request) : .vote(request), to: voter, term: term)
        }
        // A pre-vote is not binding, so the replica's own pre-vote counts at once. Its real vote
        // counts in onPersisted.
        if isPreVote { record(ownVote, of: id) }
    }

    /// Whether the replica is promotable and would count votes against the current membership.
    private var mayCampaign: Bool { isPromotable && !hasUnappliedChange }

    private var hasUnappliedChange: Bool {
        var index = log.applied + 1
        while index <= log.commit {
            guard
                let entries = try? log.entries(
                    in: index..<(log.commit + 1),
                    maxBytes: configuration.maxMessageBytes
                )
            else { return true }
            if entries.contains(where: { $0.kind == .configuration }) { return true }
            index = index + entries.count
        }
        return false
    }

    func hasVoted(_ id: ReplicaID) -> Bool { ballots[id] != nil }

    /// The kind of vote that this replica casts.
    ///
    /// Two voters always need both votes, so there a conditional vote only marks the replica that
    /// may lack entries.
    var ownVote: Ballots.Vote {
        guard isAbstaining else { return .granted }
        let isConditional = abstainersChoice == .longestLog || membership.allVoters.count == 2
        return isConditional ? .conditional : .granted
    }

    /// Counts a vote, unless the voter has already voted, and acts on the outcome.
    mutating func record(_ vote: Ballots.Vote, of voter: ReplicaID) {
        ballots.record(vote, of: voter)
        if isForcingLeadership { return becomeLeader() }
        switch (ballots.result(in: membership), role) {
        case (.pending, _): break
        // The replica learned of a membership change during the campaign, or is no longer a voter.
        case (.won, .preCandidate) where !mayCampaign, (.won, .candidate) where !mayCampaign:
            becomeFollower(term: term, leader: nil)
        case (.won, .preCandidate): runCampaign(.election)
        case (.won, .candidate):
            // Its own vote must be durable too, even if the others suffice: a leader that forgot
            // its term over a crash could be elected in it again, with another log.
            if hasVoted(id) { becomeLeader() }
        case (.lost, _): becomeFollower(term: term, leader: nil)
        case (.won, _): break
        }
    }

    /// Decides on a request for a vote (3.4, 3.6.1) or a pre-vote (9.6).
    mutating func respond(_ request: Message.VoteRequest, of message: Message, isPreVote: Bool) {
        // Learners respond too, because the candidate's membership may be newer than ours (4.2.1).
        let isFree =
            vote == message.from || (vote == nil && leader == nil)
            || (isPreVote && message.term > term)
        let grants = isFree && hasEnough(request, of: message.from)
        if !isPreVote && grants {
            electionElapsed = 0
            vote = message.from
        }
        let commit = grants && ownVote == .granted ? nil : commitPoint
        send(
            isPreVote
                ? .preVoteResponse(granted: grants, commit: commit)
                : .voteResponse(granted: grants, commit: commit),
            to: message.from,
            term: grants ? message.term : term
        )
    }

    /// Whether the candidate has every entry that this replica may have helped to commit.
    ///
    /// An abstaining replica cannot decide that from its own log. In a group of two, the other
    /// voter has every committed entry, and entries beyond its log were never committed.
    private func hasEnough(_ request: Message.VoteRequest, of candidate: ReplicaID) -> Bool {
        let end = LogPosition(term: request.lastTerm, index: request.lastIndex)
        guard isAbstaining else { return end >= max(log.end, earlierEnd) }
        // The commit point marks the vote as conditional.
        guard end >= earlierEnd, let commitPoint else { return false }
        switch abstainersChoice {
        case .nobody: return false
        case .longestLog: return end >= log.end
        case .only(let other):
            return candidate == other
                && end >= LogPosition(term: commitPoint.term, index: commitPoint.index)
        }
    }

    var commitPoint: Message.CommitPoint? {
        guard let term = try? log.term(at: log.commit) else { return nil }
        return Message.CommitPoint(index: log.commit, term: term)
    }

    /// Advances the commit index to a peer's commit point if the log has that entry, in any term.
    mutating func learn(_ commit: Message.CommitPoint) {
        guard role != .leader, commit.index > log.commit, commit.index <= log.lastIndex,
            (try? log.term(at: commit.index)) == commit.term
        else { return }
        log.commit(through: commit.index)
    }

    /// Whether the leader was in contact so recently that candidates are ignored (9.6, 4.2.3).
    var hasLeaderLease: Bool {
        if tickCount < leaseExpiry { return true }
        return configuration.checkQuorum && leader != nil
            && electionElapsed < configuration.electionTicks
    }

    // MARK: - Time

    mutating func drawElectionTimeout() {
        let ticks = configuration.electionTicks
        switch configuration.priority {
        case 0: electionTimeout = 2 * ticks + Int.random(in: 0..<ticks, using: &generator)
        case 1: electionTimeout = ticks + Int.random(in: 0..<ticks, using: &generator)
        default: electionTimeout = ticks + Int.random(in: 0..<(ticks + 1) / 2, using: &generator)
        }
    }

    /// Sets the current election timeout, for tests that need a known value.
    public mutating func setElectionTimeout(ticks: Int) { electionTimeout = ticks }

    /// Advances the node's logical clock by one tick.
    public mutating func tick() {
        guard !isQuiescent, !isForcingLeadership else { return }
        tickCount += 1
        if role == .leader { tickLeader() } else { tickElection() }
    }

    private mutating func tickElection() {
        electionElapsed += 1
        guard electionElapsed >= electionTimeout, isPromotable else { return }
        electionElapsed = 0
        startCampaign(configuration.preVote ? .preVote : .election)
    }

    private mutating func tickLeader() {
        heartbeatElapsed += 1
        electionElapsed += 1
        if electionElapsed >= configuration.electionTicks {
            electionElapsed = 0
            if configuration.checkQuorum { checkQuorum() }
            // The transferee had an election timeout to take over (3.10).
            if role == .leader { transferee = nil }
        }
        guard role == .leader, heartbeatElapsed >= configuration.heartbeatTicks else { return }
        heartbeatElapsed = 0
        if configuration.readMode == .lease { reads.beginRound(at: tickCount) }
        broadcastHeartbeats()
        repeatTransfer()
    }

    /// Steps down unless a majority has been active since the last check (6.2).
    private mutating func checkQuorum() {
        let result = membership.voteResult { voter in
            voter == id || progress.of(voter)?.isRecentlyActive == true
        }
        if result != .won {
            becomeFollower(term: term, leader: nil)
            return
        }
        for slot in progress.replicas.indices where progress[slot].id != id {
            progress[slot].quorumChecked()
        }
    }
}
