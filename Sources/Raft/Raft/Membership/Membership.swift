/// The members of a group: one set of voters, or two during a change (thesis, 4.3).
///
/// In a joint configuration, every decision needs a majority of `voters` and a majority of
/// `outgoingVoters`. All arrays are sorted. Voters and learners are disjoint; `learnersNext` are
/// outgoing voters that become learners when the joint configuration ends.
public struct Membership: Sendable, Equatable {
    public internal(set) var voters: [ReplicaID]
    public internal(set) var outgoingVoters: [ReplicaID]
    public internal(set) var learners: [ReplicaID]
    public internal(set) var learnersNext: [ReplicaID]

    /// Whether the leader leaves the joint configuration automatically.
    public internal(set) var autoLeave: Bool

    public init(
        voters: [ReplicaID] = [],
        outgoingVoters: [ReplicaID] = [],
        learners: [ReplicaID] = [],
        learnersNext: [ReplicaID] = [],
        autoLeave: Bool = false
    ) {
        self.voters = voters.sortedUnique()
        self.outgoingVoters = outgoingVoters.sortedUnique()
        self.learners = learners.sortedUnique()
        self.learnersNext = learnersNext.sortedUnique()
        self.autoLeave = autoLeave
    }

    public var isJoint: Bool { !outgoingVoters.isEmpty }

    /// Returns whether the replica is a voter in either set.
    public func isVoter(_ id: ReplicaID) -> Bool {
        voters.containsSorted(id) || outgoingVoters.containsSorted(id)
    }

    public func contains(_ id: ReplicaID) -> Bool {
        isVoter(id) || learners.containsSorted(id) || learnersNext.containsSorted(id)
    }

    /// All replicas, sorted.
    public var members: [ReplicaID] {
        (voters + outgoingVoters + learners + learnersNext).sortedUnique()
    }

    /// The voters of both sets, sorted.
    var allVoters: [ReplicaID] {
        isJoint ? (voters + outgoingVoters).sortedUnique() : voters
    }

    /// Whether the sets satisfy the type's invariants, which decoded input may violate.
    var isConsistent: Bool {
        !learners.contains(where: isVoter)
            && learnersNext.allSatisfy { outgoingVoters.containsSorted($0) }
            && !learnersNext.contains(where: voters.containsSorted)
            && (isJoint || (learnersNext.isEmpty && !autoLeave))
            && (!voters.isEmpty || !isJoint)
    }
}

extension [ReplicaID] {
    func sortedUnique() -> [ReplicaID] {
        var result: [ReplicaID] = []
        for id in sorted() where result.last != id { result.append(id) }
        return result
    }

    /// Returns whether a sorted array contains `id`; the search is linear, as groups are small.
    func containsSorted(_ id: ReplicaID) -> Bool {
        for other in self where other >= id { return other == id }
        return false
    }

    mutating func insertSorted(_ id: ReplicaID) {
        let slot = firstIndex { $0 >= id } ?? endIndex
        if slot == endIndex || self[slot] != id { insert(id, at: slot) }
    }

    mutating func removeSorted(_ id: ReplicaID) {
        if let slot = firstIndex(of: id) { remove(at: slot) }
    }
}
