/// The votes that a candidate has received, the first of each replica.
struct Ballots {
    enum Vote {
        case refused
        case granted
        /// Of a replica that may lack entries which it acknowledged; it counts only if no voter
        /// refuses or is silent. The candidate then has the longest log that is left.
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

/// Who gets the vote of a replica that abstains.
enum AbstainersChoice: Equatable {
    case nobody
    /// The other of two voters, which has everything that was ever committed.
    case only(ReplicaID)
    /// Any log that is not shorter, its own included.
    case longestLog

    init(other: ReplicaID?) { self = other.map(Self.only) ?? .nobody }
}
