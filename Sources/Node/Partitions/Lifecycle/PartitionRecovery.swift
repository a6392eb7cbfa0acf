import Bytes
import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Platform
import Raft
import RaftRuntime
import WriteAheadLog

/// How a replica starts when the node has no stored state for it.
package typealias PartitionBeginning = MetadataImage.Partition.Beginning

/// A group's state as recovered from the WAL, before it is handed to its loop.
package typealias RecoveredGroup = WALRaftStorage

/// Reconciles a partition's directory with its group's state in the WAL; runs on the shard's loop.
struct PartitionRecovery: Sendable {
    let loop: EventLoop
    let localNode: LocalNode
    let dataDisk: DataDisk
    let raft: ShardRaft
    let expiry: ExpirySettings
    let manager: RaftReplicaManager

    /// Returns the partition's log, and the Raft log to start it with.
    ///
    /// | the WAL has | the directory has | the replica starts |
    /// |---|---|---|
    /// | nothing | nothing | as an initial voter or an added replica |
    /// | nothing, and damage | | alone in its group: not at all; else abstaining, above every lost term |
    /// | nothing | data, also damaged | alone in its group: with the data; else abstaining, until it is added anew |
    /// | the initial voters' base, and all known entries | nothing | as the initial voter that it was |
    /// | a tombstone | nothing, or files due for removal | as an added replica that knows its vote and its old log end |
    /// | entries that start beyond the data, or none | less, and peers have more | empty and abstaining; the directory is quarantined |
    /// | entries that start beyond the data, and damage | less, and peers have more | with the data, abstaining |
    /// | entries that start beyond the data, or none | less, and no peer has more | not at all |
    /// | references | not their batches, and peers have them | with the earlier entries, abstaining |
    /// | references | not their batches, and no peer has them | not at all |
    /// | anything else | | where it stopped |
    func recover(
        _ start: PartitionStart,
        cache: TailCache,
        remoteStorage: (any RemoteStorage)?
    ) async throws -> (OpenedPartition, WALRaftStorage) {
        let opener = PartitionOpener(
            loop: loop,
            start: start,
            localNode: localNode,
            dataDisk: dataDisk,
            raft: raft,
            expiry: expiry,
            cache: cache,
            remoteStorage: remoteStorage,
            hasPeers: hasPeers(start)
        )
        let opened = try await opener.open()
        let log = opened.log
        if start.recovered == nil {
            // The files remain from a removal, unless the WAL that knew the replica was lost.
            let explained: PartitionOpener.Explained =
                dataDisk.wal.isNew ? .nothing : .obsoleteAndUnflushed
            try await opener.clear(log, explained: explained)
        }
        let storage = takeStorage(for: start, log)
        let (wasInDoubt, firstIndex) = (storage.isInDoubt, storage.firstIndex)
        if try continues(storage, from: log) {
            if isJournalOutdated(in: storage, by: log) { storage.discardJournalRecords() }
            let hasUnflushed =
                max(storage.lastIndex.rawValue, storage.journalRecords.last?.index ?? 0)
                > log.appliedRaftIndex
            // After WAL damage, a replica may start from a checkpoint that its entries do not
            // continue.
            let mayBeOld = wasInDoubt || firstIndex.rawValue > log.appliedRaftIndex + 1
            guard start.recovered != nil else { return (opened, storage) }
            let references = ReferenceRecovery(opener: opener, log: log, storage: storage)
            let outcome = try await references.run(cutsRest: !mayBeOld)
            if let loss = outcome.loss {
                try await takeLoss(loss, references)
            } else {
                try await opener.clear(
                    log,
                    explained: mayBeOld
                        ? .nothing : hasUnflushed ? .obsoleteAndUnflushed : .obsolete
                )
            }
            // This follows every step that can fail, because a retry must find the references
            // again.
            storage.loadStoredEntries(outcome.payloads)
            return (opened, storage)
        }
        let finding =
            "its directory or checkpoint is missing or old: the segments end with entry"
            + " \(log.appliedRaftIndex), and the write-ahead log has \(storage.firstIndex) to"
            + " \(storage.lastIndex) and knows \(storage.hardState.commit) as committed"
        guard opener.hasPeers else { throw opener.refusal(because: finding) }
        // Move the files first, so that a restart after a crash here detects the missing entries
        // again.
        let empty = try await opener.startOver(because: finding)
        storage.startOverWithoutState()
        try storage.finishRecovery(applied: .zero, term: .zero)
        return (empty, storage)
    }

    /// Whether a repair has given the offsets of the cached batches up.
    private func isJournalOutdated(in storage: WALRaftStorage, by log: PartitionLog) -> Bool {
        guard
            let next = storage.journalRecords.first(where: { $0.index > storage.lastIndex.rawValue }
            ),
            LeaderEpoch(Term(next.previousTerm)) == log.appliedTerm,
            let batch = RecordBatch(entry: next.payload)
        else { return false }
        return batch.baseOffset < log.logEndOffset
    }

    private func takeLoss(_ loss: ReferenceRecovery.Loss, _ found: ReferenceRecovery) async throws {
        let opener = found.opener
        guard opener.hasPeers else { throw opener.refusal(because: loss.finding) }
        // Move the files first, so that a restart after a crash here detects the missing entries
        // again.
        try await opener.clear(found.log, explained: .nothing)
        found.storage.loseEntries(from: loss.index)
        localNode.log.error(
            "a partition's newest records are damaged; its replica abstains until it is refilled",
            ["partition": "\(opener.start.id)", "reason": loss.finding]
        )
    }

    /// Whether peers can refill the replica.
    ///
    /// False for an initial voter that the WAL does not know, which would start without its earlier
    /// votes and acknowledgements.
    private func hasPeers(_ start: PartitionStart) -> Bool {
        if let recovered = start.recovered {
            return recovered.hasOtherVoters(than: manager.replicaID)
                || recovered.base.membership.members.isEmpty
        }
        if case .addedReplica = start.beginning { return true }
        return false
    }

    private func takeStorage(for start: PartitionStart, _ log: PartitionLog) -> WALRaftStorage {
        if let tombstone = manager.takeRemoved(start.groupID) {
            tombstone.comeBack(as: Membership())
            return tombstone
        }
        guard let recovered = start.recovered else { return newStorage(for: start, log) }
        if recovered.isRemoved { recovered.comeBack(as: Membership()) }
        return recovered
    }

    /// Ends the Raft log's recovery; false if entries are missing between it and the segments.
    private func continues(_ storage: WALRaftStorage, from log: PartitionLog) throws -> Bool {
        // Check this before an older checkpoint's membership can replace the one in the WAL.
        if storage.leavesAllToStateMachine, storage.hardState.commit.rawValue > log.appliedRaftIndex
        {
            return false
        }
        let base = storage.base
        if log.appliedRaftIndex == 0, base.index == WALRaftStorage.bootstrapBase.index,
            base.term == WALRaftStorage.bootstrapBase.term
        {
            log.begin(
                raftIndex: base.index.rawValue,
                term: LeaderEpoch(base.term)
            )
        }
        // The WAL may lack this membership: a snapshot may have replaced the log, or damage may
        // have destroyed a change.
        let membership =
            log.membership.isEmpty ? nil : try MembershipCoding.decoded(log.membership)
        do {
            try storage.finishRecovery(
                applied: LogIndex(log.appliedRaftIndex),
                term: log.appliedTerm.term,
                membership: membership
            )
            return true
        } catch {
            return false
        }
    }

    private func newStorage(for start: PartitionStart, _ log: PartitionLog) -> WALRaftStorage {
        let group = start.groupID
        let own = manager.replicaID
        switch start.beginning {
        case .initialVoter(let voters):
            let membership = Membership(voters: voters.map { ReplicaID(node: $0) })
            if log.appliedRaftIndex == 0 {
                let storage = WALRaftStorage.bootstrapped(
                    group: group,
                    membership: membership,
                    votedUpTo: start.votedUpTo,
                    as: own
                )
                storage.deferPending()
                return storage
            }
            // This is the only voter, so its segments hold all the data that exists.
            if membership.voters == [own] {
                return WALRaftStorage(group: group, membership: membership)
            }
        case .addedReplica(let epoch, let index):
            if log.appliedRaftIndex == 0 {
                let end = LogPosition(term: epoch.term, index: LogIndex(index))
                return .joining(group: group, after: end)
            }
        }
        let storage = WALRaftStorage(group: group, membership: Membership())
        storage.abstain(until: .unreachable, .missingLog)
        storage.stageState()
        return storage
    }
}
