package import Raft
package import WriteAheadLog

/// The storage of a replica: a log, and a way to make its changes durable.
///
/// The two implementations are ``WALRaftStorage``, and ``ExternalLogStorage``, which wraps any
/// ``RaftLogStorage``.
package protocol ReplicaStorage: RaftLogStorage {
    /// Set while the replica must neither vote nor campaign.
    var abstention: Abstention? { get }
    /// The end of the log when the replica left this node, until the log reaches it again.
    var earlierEnd: LogPosition { get }
    /// Whether the next start will know of the replica.
    var hasDurableState: Bool { get }
    /// Whether there are changes that no write has taken yet.
    var hasPending: Bool { get }

    /// Makes the log start after the last entry that the state machine holds.
    func finishRecovery(
        applied index: LogIndex,
        term: Term,
        membership: Membership?
    ) throws(RaftLogReadError)

    /// Called once, with the replica that owns this storage.
    func attach(to replica: PartitionReplica)

    /// Records that an entry is committed, without waiting for the next append.
    func committed(_ index: LogIndex)

    /// Starts making the pending changes durable; those of all Readies through `ready` are among them.
    ///
    /// A storage in the WAL adds records to the turn's batch, and returns how many. Another starts
    /// a write of its own and returns 0. Either way ``PartitionReplica/persisted(_:)`` or
    /// ``PartitionReplica/storageFailed(_:)`` follows.
    func beginWrite(through ready: UInt64, into records: inout [WALRecord]) -> Int
}

extension WALRaftStorage: ReplicaStorage {
    package func attach(to replica: PartitionReplica) {
        fetch = { [unowned self, unowned replica] range, positions in
            replica.manager.fetch(range, positions, into: self, for: replica)
        }
    }

    package func beginWrite(through ready: UInt64, into records: inout [WALRecord]) -> Int {
        takePending(into: &records)
    }

    /// Offers the staged entries to `store`, and returns false if they must go to the WAL instead.
    func offerPending(to store: any EntryStore) -> Bool {
        guard let offer = staged.offer(ofEntriesFrom: store.leastEntryBytes) else { return false }
        return store.takes(offer)
    }
}
