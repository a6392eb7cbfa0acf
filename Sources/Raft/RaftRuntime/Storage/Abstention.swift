package import Raft

/// The reason why a replica abstains from elections, and the term until which it does.
///
/// An abstaining replica does not campaign, and votes for at most one other replica. It may have
/// lost votes or acknowledged entries, all in terms below `until`. A leader of that term or a later
/// one was elected without this replica's vote, so it has every entry that this replica helped to
/// commit. Once an entry of such a term is committed locally, this log is complete again. Passed to
/// `RaftNode.init(…, abstainUntilTerm:)`.
package struct Abstention: Equatable, Sendable {
    /// Never renumber: the values are on disk.
    package enum Reason: UInt8, Sendable {
        /// A part of the WAL that may have held records of the group is damaged.
        case damagedLog = 1
        /// Other nodes list the replica as a member, but it has no log.
        case missingLog = 2
        /// The state machine's data for the group is lost, although the WAL is not.
        case lostState = 3
        /// Entries that were acknowledged without a sync may be lost; synced entries are intact.
        case cachedEntries = 4
    }

    package let until: Term
    package let reason: Reason
    /// In a group of two voters, the other voter, which has every committed entry and needs this
    /// vote.
    ///
    /// That voter must be the leader: if both lost entries, neither knows what is missing.
    package let votesFor: ReplicaID?

    package init(until: Term, reason: Reason, votesFor: ReplicaID? = nil) {
        self.until = until
        self.reason = reason
        self.votesFor = votesFor
    }

    /// Whether entries that were synced may be gone.
    package var mayLackSyncedEntries: Bool { reason != .cachedEntries }

    /// Whether the replica's past terms are unknown, so that it must rejoin under a new id.
    package var isForGood: Bool { until == .unreachable }
}

extension Term {
    /// A term that no replica ever reaches.
    package static var unreachable: Term { Term(.max) }

    /// The next term, saturating so that no value read from disk can overflow.
    var fence: Term { self < .unreachable ? next : .unreachable }
}
