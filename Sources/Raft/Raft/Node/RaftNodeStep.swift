extension RaftNode {
    /// Processes a message from another replica.
    ///
    /// - Parameter message: A message from the network, which is validated before use.
    /// - Throws: `RaftStepError`, after which the node continues as if the message had been lost.
    public mutating func step(_ message: Message) throws(RaftStepError) {
        guard message.to == id else { throw .notAddressedHere(message.to) }
        // A node counts its own vote and entries only in onPersisted, never from a message.
        guard message.from != id else { throw .malformed("from itself") }
        try message.validate()
        if isForcingLeadership { return }
        guard message.term.rawValue <= max(term, firstTerm).rawValue + Term.greatestLead else {
            throw .malformed("term \(message.term) after \(term)")
        }
        if isQuiescent && !message.isQuiescing { wake() }
        if try stepClientMessage(message) { return }
        if let commit = message.commitPoint { learn(commit) }
        if message.term > term {
            guard adoptTerm(of: message) else { return }
        } else if message.term < term {
            respondToStaleTerm(message)
            return
        }
        switch message.body {
        case .vote(let request): respond(request, of: message, isPreVote: false)
        case .preVote(let request): respond(request, of: message, isPreVote: true)
        case .voteResponse(let granted, let commit):
            guard role == .candidate else { break }
            record(Ballots.Vote(granted: granted, commit: commit), of: message.from)
        case .preVoteResponse(let granted, let commit):
            guard role == .preCandidate else { break }
            record(Ballots.Vote(granted: granted, commit: commit), of: message.from)
        case .append(let append):
            try follow(message.from)
            try accept(append, from: message.from)
        case .heartbeat(let heartbeat):
            try follow(message.from)
            try accept(heartbeat, from: message.from)
        case .snapshot(let snapshot):
            try follow(message.from)
            try accept(snapshot, from: message.from)
        case .timeoutNow:
            if role == .follower { startCampaign(.transfer) }
        case .readIndexResponse(let index, let context):
            if role == .follower { readStates.append(ReadState(index: index, context: context)) }
        case .appendResponse, .heartbeatResponse, .lostEntries:
            try stepLeader(message)
        case .propose, .readIndex, .transferLeader:
            break
        }
    }

    /// Messages on behalf of clients have no term.
    private mutating func stepClientMessage(_ message: Message) throws(RaftStepError) -> Bool {
        switch message.body {
        case .propose(let proposals):
            do throws(RaftProposalError) {
                try take(proposals)
            } catch {
                throw .proposal(error)
            }
        case .readIndex(let context):
            if role == .leader { takeRead(context: context, from: message.from) }
        case .transferLeader(let target):
            do throws(RaftProposalError) {
                try transferLeadership(to: target)
            } catch {
                throw .proposal(error)
            }
        default:
            return false
        }
        return true
    }

    /// Moves to the message's higher term if required, and returns false to ignore the message.
    private mutating func adoptTerm(of message: Message) -> Bool {
        switch message.body {
        case .vote(let request), .preVote(let request):
            // The leader is alive, so ignore a replica that was removed or partitioned (4.2.3).
            if hasLeaderLease && !request.isTransfer { return false }
            if case .vote = message.body { followTerm(of: message) }
        case .preVoteResponse(granted: true, _):
            // The response carries the proposed term, which no replica has entered yet.
            break
        case .append, .heartbeat, .snapshot:
            becomeFollower(term: message.term, leader: message.from)
        default:
            becomeFollower(term: message.term, leader: nil)
        }
        return true
    }

    /// Moves to a candidate's term without resetting the election timer.
    ///
    /// Only granting a vote resets the timer. Otherwise, candidates that cannot win could keep the
    /// replica that can win from ever campaigning.
    private mutating func followTerm(of message: Message) {
        let elapsed = role == .leader ? 0 : electionElapsed
        becomeFollower(term: message.term, leader: nil)
        electionElapsed = elapsed
    }

    /// Responds to a message from an earlier term, if its sender needs to learn the current term.
    private mutating func respondToStaleTerm(_ message: Message) {
        switch message.body {
        case .append, .heartbeat:
            // With check-quorum, a replica in a higher term cannot rejoin by campaigning: the
            // others ignore it, and it ignores their leader. This response makes the leader step
            // down. With pre-vote, it frees a replica that came back with a higher term. A replica
            // that may not campaign has no other way to announce its term.
            guard configuration.checkQuorum || configuration.preVote || !isPromotable else {
                return
            }
            send(.appendResponse(Message.AppendResponse(index: .zero)), to: message.from)
        case .vote:
            // The candidate may need this replica's vote and have no other source for its term.
            // Without this response, it would fall behind again with every election here (3.3).
            send(.voteResponse(granted: false, commit: commitPoint), to: message.from)
        case .preVote:
            send(.preVoteResponse(granted: false, commit: commitPoint), to: message.from)
        default:
            break
        }
    }

    /// Accepts the sender as the leader of this term.
    private mutating func follow(_ sender: ReplicaID) throws(RaftStepError) {
        switch role {
        case .leader:
            throw .malformed("replica \(sender) leads term \(term) too")
        case .candidate, .preCandidate:
            becomeFollower(term: term, leader: sender)
        case .follower:
            electionElapsed = 0
            leader = sender
        }
    }
}

extension Message {
    var isQuiescing: Bool {
        if case .heartbeat(let heartbeat) = body { return heartbeat.quiesce }
        return false
    }

    var commitPoint: CommitPoint? {
        switch body {
        case .voteResponse(_, let commit), .preVoteResponse(_, let commit): commit
        default: nil
        }
    }

    /// Rejects messages that no correct replica sends, and values that could overflow later.
    func validate() throws(RaftStepError) {
        guard from.rawValue != 0, term < .limit else {
            throw .malformed("from \(from) in term \(term)")
        }
        switch body {
        case .propose, .readIndex, .transferLeader: return
        default: break
        }
        guard term > .zero else { throw .malformed("a message without a term") }
        switch body {
        case .append(let append):
            try append.validate(in: term)
        case .appendResponse(let response):
            guard response.index < .limit, (response.rejection?.index ?? .zero) < .limit else {
                throw .malformed("index \(response.index)")
            }
        case .heartbeat(let heartbeat):
            guard heartbeat.commit < .limit else { throw .malformed("commit \(heartbeat.commit)") }
        case .snapshot(let snapshot):
            let metadata = snapshot.metadata
            guard metadata.index > .zero, metadata.index < .limit, metadata.term <= term,
                !metadata.membership.voters.isEmpty, metadata.membership.isConsistent
            else { throw .malformed("snapshot \(metadata)") }
        default:
            break
        }
    }
}

extension Message.Append {
    func validate(in term: Term) throws(RaftStepError) {
        guard previousIndex < .limit, commit < .limit, previousTerm <= term else {
            throw .malformed("append after \(previousIndex) of term \(previousTerm) in \(term)")
        }
        var index = previousIndex
        var last = previousTerm
        for entry in entries {
            index = index + 1
            guard entry.index == index, entry.term >= last, entry.term <= term else {
                throw .malformed(
                    "entry \(entry.index) of term \(entry.term) where \(index), \(last)...\(term)"
                )
            }
            last = entry.term
        }
    }
}
