package import Raft

extension WALRaftStorage {
    /// Creates the log of a new group, whose initial members all start with the same membership.
    ///
    /// The log begins after an entry 1 that was never written. A replica that joins later with an
    /// empty log is therefore sent a snapshot, which includes the membership.
    ///
    /// If an earlier incarnation of the replica may have voted in terms up to `voted`, for unknown
    /// candidates, the replica cannot vote again in those terms.
    package static func bootstrapped(
        group: UInt64,
        membership: Membership,
        votedUpTo voted: Term = .zero,
        as replica: ReplicaID? = nil
    ) -> WALRaftStorage {
        let storage = WALRaftStorage(group: group, membership: membership)
        let (index, term) = bootstrapBase
        storage.hardState = HardState(
            term: max(term, voted),
            vote: voted > term ? replica : nil,
            commit: index
        )
        storage.reset(to: SnapshotMetadata(index: index, term: term, membership: membership))
        return storage
    }

    /// The index and term after which the logs of a group's initial members start.
    package static var bootstrapBase: (index: LogIndex, term: Term) { (LogIndex(1), Term(1)) }

    /// Whether this is an initial member's log unchanged: the replica may have voted, but has
    /// acknowledged nothing.
    package var isAsBootstrapped: Bool {
        base.index == Self.bootstrapBase.index && lastIndex == base.index
            && hardState.commit <= base.index && abstention == nil && !isInDoubt
    }

    /// Creates the empty log of a replica that joins a group, which the leader then fills.
    ///
    /// An earlier incarnation of the replica may have taken part in the group up to `end`, with a
    /// log that is lost. The replica then ignores leaders of earlier terms, and does not campaign
    /// before its log reaches `end`.
    package static func joining(group: UInt64, after end: LogPosition = .zero) -> WALRaftStorage {
        let storage = WALRaftStorage(group: group, membership: Membership())
        storage.hardState.term = end.term
        storage.earlierEnd = end
        return storage
    }
}
