package import Bytes
package import Platform
package import Raft
package import WriteAheadLog

/// The groups recovered from a node's WAL, until each is handed to the loop that will own it.
///
/// | the group's records in the WAL | with other voters | without other voters |
/// |---|---|---|
/// | complete | continues | continues |
/// | possibly incomplete because of damage | abstains until repaired | refused |
/// | none, and nothing was lost | continues: it never voted or acknowledged | continues |
/// | none, because the whole WAL is gone | abstains permanently | refused |
package final class RecoveredGroups: @unchecked Sendable {
    // Unchecked: filled while the node starts, then confined to the loop that hands the groups out.
    private let replica: ReplicaID
    private var storages: [UInt64: WALRaftStorage] = [:]
    /// The storage that was looked up last, since a group's records come in runs.
    private var latest: WALRaftStorage?
    /// In log order.
    package private(set) var damage: [WALDamage] = []
    /// Per group, the log end in its last state record, if the entries up to it were not found.
    private var unseenEnds: [UInt64: LogIndex] = [:]
    private var isLogNew = false
    private var memoryLeft: Int

    /// Up to this size an entry costs less to keep than to read again.
    private static let smallBytes = 16 << 10
    /// The memory overhead of a copied payload.
    private static let copyOverhead = 64

    /// - Parameters:
    ///   - replica: The id of this node.
    ///   - memoryBytes: The budget for keeping small entries in memory. All other entries are read
    ///     again when they are needed.
    package init(replica: ReplicaID, memoryBytes: Int = 0) {
        self.replica = replica
        memoryLeft = memoryBytes
    }

    // MARK: While the WAL is read

    package func take(
        _ record: WALRecordHeader,
        _ payload: ByteSlice,
        at position: WALPosition
    ) throws(MalformedBytes) {
        let cost = payload.count + Self.copyOverhead
        let keeps = record.kind == .entry && payload.count <= Self.smallBytes && cost <= memoryLeft
        if keeps { memoryLeft -= cost }
        let unseenEnd = try storage(record.group).recover(
            kind: record.kind,
            term: record.term,
            index: record.index,
            payload: payload,
            at: position,
            keepsPayload: keeps
        )
        unseenEnds[record.group] = unseenEnd
    }

    private func storage(_ group: UInt64) -> WALRaftStorage {
        if let latest, latest.group == group { return latest }
        if let known = storages[group] {
            latest = known
            return known
        }
        let new = WALRaftStorage(group: group, membership: Membership())
        new.replica = replica
        // The group's first records may have been lost in earlier damage.
        if let last = damage.last { new.recoverDamage(highestTerm: Term(last.highestTerm)) }
        storages[group] = new
        latest = new
        return new
    }

    /// Records a damaged part of the WAL, in which any group may have lost records.
    package func take(_ damage: WALDamage) {
        self.damage.append(damage)
        // The missing entries may be uncommitted ones that were moved into the damaged part.
        unseenEnds = [:]
        for storage in storages.values {
            storage.recoverDamage(highestTerm: Term(damage.highestTerm))
        }
    }

    /// Finishes reading the WAL; `isNew` is true if no WAL existed before.
    package func opened(isNew: Bool) {
        isLogNew = isNew
        latest = nil
        for (group, end) in unseenEnds { storages[group]?.recoverReleased(through: end) }
        unseenEnds = [:]
    }

    /// Reads the cache journals that the groups' marks name, and removes the others; blocks.
    ///
    /// - Returns: The doubts about those that may be incomplete.
    package func readJournals(
        of wal: GroupCommitWAL
    ) throws(FileError) -> [RecoveredJournal.Doubt] {
        var wanted: [UInt64: [UInt64]] = [:]
        for case .journal(let id, let run) in storages.values.compactMap(\.cache.mark) {
            wanted[id, default: []].append(run)
        }
        let journals = try RecoveredJournal.recover(in: wal.journals, wanted: wanted)
        for storage in storages.values {
            guard case .journal(let id, let run) = storage.cache.mark else { continue }
            storage.cache.recovered = journals[id].map { ($0, run) }
        }
        return journals.sorted { $0.key < $1.key }.compactMap(\.value.doubt)
    }

    // MARK: Handing over

    /// Groups that were found and not taken over yet.
    package var groups: [UInt64] { storages.keys.sorted() }

    package func has(_ group: UInt64) -> Bool { storages[group] != nil }

    /// The oldest WAL file that each of those groups needs.
    package var oldestFiles: [UInt64: UInt64] { storages.mapValues(\.oldestFile) }

    /// Hands over a group's recovered storage.
    ///
    /// - Parameters:
    ///   - group: The group's id.
    ///   - membership: The membership to use if the WAL has none; empty for an added replica.
    ///   - isNew: Whether the group was just created, so that no replica of it can have voted or
    ///     acknowledged entries.
    /// - Returns: The storage, on which the caller must call
    ///   ``WALRaftStorage/finishRecovery(applied:term:membership:)``.
    /// - Throws: An error if this replica has lost data that no other replica has.
    package func storage(
        of group: UInt64,
        membership: Membership,
        isNew: Bool
    ) throws(RecoveryError) -> WALRaftStorage {
        guard let storage = storages.removeValue(forKey: group) else {
            return try unknown(group, membership, isNew: isNew)
        }
        if storage.isRemoved { storage.comeBack(as: membership) }
        if storage.base.membership.members.isEmpty { storage.base.membership = membership }
        if !storage.hasOtherVoters(than: replica) {
            if storage.isInDoubt || storage.isRefused { throw refuse(storage) }
            storage.cannotBeRepaired()
        }
        return storage
    }

    /// Marks a group as refused and keeps its records.
    ///
    /// Without the mark, once the damaged file is released, the next start would treat the state
    /// machine's data as complete.
    private func refuse(_ storage: WALRaftStorage) -> RecoveryError {
        storage.refuse()
        putBack(storage)
        return .damaged(group: storage.group, damage)
    }

    /// The groups that cannot continue, sorted by id.
    ///
    /// They are kept until they are deleted; see ``WALRaftStorage/writeAgain(in:on:reader:)``.
    package var refused: [WALRaftStorage] {
        storages.values.filter(\.isRefused).sorted { $0.group < $1.group }
    }

    /// Forgets a group that is permanently deleted.
    package func forget(_ group: UInt64) {
        storages.removeValue(forKey: group)?.cache.releaseRecovered()
    }

    /// Takes back a storage that was handed over and not modified.
    func putBack(_ storage: WALRaftStorage) { storages[storage.group] = storage }

    private func unknown(
        _ group: UInt64,
        _ membership: Membership,
        isNew: Bool
    ) throws(RecoveryError) -> WALRaftStorage {
        let storage = WALRaftStorage(group: group, membership: membership)
        storage.replica = replica
        guard !isNew && (isLogNew || !damage.isEmpty) else { return storage }
        // An added replica learns the membership from the leader.
        guard membership.members.isEmpty || storage.hasOtherVoters(than: replica) else {
            throw damage.isEmpty ? .missing(group: group) : refuse(storage)
        }
        if let last = damage.last { storage.recoverDamage(highestTerm: Term(last.highestTerm)) }
        if isLogNew { storage.abstain(until: .unreachable, .missingLog) }
        return storage
    }

    /// Removes and returns the tombstones (term and vote) of replicas removed from this node.
    package func takeRemoved() -> [WALRaftStorage] {
        let removed = groups.compactMap { storages[$0] }.filter(\.isRemoved)
        for storage in removed {
            storage.settleDoubt()
            storages[storage.group] = nil
        }
        return removed
    }

    /// Returns a group's payloads; the result is empty once the group has been handed over.
    package func detachedPayloads(of group: UInt64) -> [DetachedPayload] {
        storages[group]?.detachedPayloads ?? []
    }

    /// Removes and returns the unclaimed groups, which left this node while it was down.
    ///
    /// Only the term and vote of each are kept. Groups for which `isWanted` is true stay available.
    package func takeLeft(unless isWanted: (_ group: UInt64) -> Bool) -> [WALRaftStorage] {
        let left = groups.filter { !isWanted($0) }.compactMap { storages.removeValue(forKey: $0) }
        for storage in left {
            storage.settleDoubt()
            if !storage.isRemoved { storage.remove() }
        }
        return left
    }
}

/// The reason why a replica cannot start from its node's WAL.
package enum RecoveryError: Error, Equatable, CustomStringConvertible {
    /// Acknowledged entries may be lost, and no other replica has them.
    case damaged(group: UInt64, [WALDamage])
    /// The WAL is new, but the group existed before.
    case missing(group: UInt64)

    package var description: String {
        switch self {
        case .damaged(let group, let damage):
            """
            group \(group) may have lost records to damage of the write-ahead log, and no other \
            replica has them\(damage.map { ", \($0)" }.joined()). Delete what the group \
            belongs to; an older copy of the log would make the other groups forget their votes
            """
        case .missing(let group):
            """
            group \(group) has no records: the write-ahead log is gone, and no other replica has \
            them. Put it back if it was moved, or delete what the group belongs to
            """
        }
    }
}
