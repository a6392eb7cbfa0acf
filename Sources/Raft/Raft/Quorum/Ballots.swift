/// The votes that a candidate has received; only each replica's first vote counts.
struct Ballots {
    enum Vote {
        case refused
        case granted
        /// The vote of a replica that may have lost acknowledged entries.
        ///
        /// It counts only if every voter grants its vote, in which case the candidate has the
        /// longest remaining log.
        case conditional
    }

    private var votes: [(id: ReplicaID, vote: Vote)] = []

    subscript(id: ReplicaID) -> Vote? { votes.first { $0.id == id }?.vote }

    mutating func record(_ vote: Vote, of id: ReplicaID) {
        if self[id] == nil { votes.append((id, vote)) }
    }

    mutating func removeAll() { votes.removeAll(keepingCapacity: true) }

    func result(in membership: Membership) -> VoteResult {
        let result = membership.voteResult { self[$0].map { $0 == .granted } }
        guard result != .won, votes.contains(where: { $0.vote == .conditional }) else {
            return result
        }
        let all = membership.allVoters.map { self[$0] }
        if all.contains(.refused) { return result }
        return all.contains(nil) ? .pending : .won
    }

    /// Whether the conditional voters could have committed an entry among themselves.
    func mayMissCommittedEntries(in membership: Membership) -> Bool {
        [membership.voters, membership.outgoingVoters].contains { voters in
            2 * voters.count { self[$0] == .conditional } > voters.count
        }
    }
}

extension Ballots.Vote {
    /// A vote that is granted together with a commit point is conditional.
    init(granted: Bool, commit: Message.CommitPoint?) {
        self = !granted ? .refused : commit == nil ? .granted : .conditional
    }
}

/// The candidates for which an abstaining replica votes.
enum AbstainersChoice: Equatable {
    case nobody
    /// The other of two voters, which has everything that was ever committed.
    case only(ReplicaID)
    /// Any candidate whose log is at least as up to date as its own, including itself.
    case longestLog

    init(other: ReplicaID?) { self = other.map(Self.only) ?? .nobody }
}
