import Raft

/// The memberships that a replica's log has passed through, and the rules for changing them.
struct MembershipTracker {
    private let id: ReplicaID
    /// From the log's base on, each with the index of the entry that made it.
    private var history: [(index: LogIndex, membership: Membership)]
    private(set) var isAlone = false
    private(set) var hasLearners = false
    /// On a leader, the index whose commit shows that a majority knows the last change as committed.
    ///
    /// A follower that has only the change would, after a restart, ask removed members for votes. It
    /// stores the commit index with the next entry that it appends.
    private(set) var settledFrom = LogIndex.zero

    init(_ membership: Membership, at index: LogIndex, of id: ReplicaID) {
        self.id = id
        history = [(index, membership)]
        summarize(membership)
    }

    /// Whether a change in the log has left this replica as the only member.
    var isLastMember: Bool { isAlone && history.count > 1 }

    func membership(at index: LogIndex) -> Membership {
        (history.last { $0.index <= index } ?? history[0]).membership
    }

    /// Has the core apply the configuration entry at `index`; false if the membership stays the same.
    mutating func applyChange(at index: LogIndex, to node: inout RaftNode) -> Bool {
        let before = node.membership
        node.onApplied(index)
        guard node.membership != before else { return false }
        settledFrom = node.role == .leader ? node.lastIndex + 1 : .zero
        history.append((index, node.membership))
        summarize(node.membership)
        return true
    }

    /// Starts the history again from a snapshot; `current` is the core's membership.
    mutating func restore(_ snapshot: SnapshotMetadata, current: Membership) {
        history = [(snapshot.index, snapshot.membership)]
        summarize(current)
    }

    /// Drops the memberships that were replaced at or before the log's new base.
    mutating func forget(before base: LogIndex) {
        while history.count > 1, history[1].index <= base { history.removeFirst() }
    }

    private mutating func summarize(_ membership: Membership) {
        let members = membership.members
        isAlone = members.count == 1 && members[0] == id
        hasLearners = !membership.learners.isEmpty
    }

    /// Proposes a change to the core, and returns the index of its entry.
    ///
    /// A change that results in two voters is always joint. A joint configuration is left only once
    /// both voters have all committed entries, and a voter that loses entries later relies on the
    /// other one having them.
    static func propose(
        _ change: ConfigurationChange,
        to node: inout RaftNode,
        logBase: LogIndex
    ) throws(RaftError) -> LogIndex {
        var change = change
        let now = node.membership
        if !now.isJoint, let next = try? now.applying(change), !next.isJoint,
            next.voters.count == 2, next.voters != now.voters
        {
            change.transition = .jointImplicit
        }
        let addsMember = change.steps.contains {
            $0.kind != .removeReplica && !now.contains($0.replica)
        }
        if addsMember && logBase == .zero { throw .logHasNoBase }
        do { return try node.propose(change).first } catch { throw RaftError(error) }
    }
}
