import Platform
import Raft
import WriteAheadLog

/// The groups of one loop that still need WAL files which are to be reclaimed.
///
/// | what a group has in those files | how it leaves them |
/// |---|---|
/// | its state record | written again |
/// | applied entries | its delegate makes them durable elsewhere and truncates the log |
/// | entries that cannot be committed or flushed | written again, within a budget |
///
/// Only the head of the backlog is examined as it advances, so a reclaim costs one pass over the
/// groups and constant work per flush or WAL commit.
final class ReclaimBacklog: @unchecked Sendable {
    // Unchecked: confined to the manager's loop.
    private static let retryNanoseconds = Int64.milliseconds(100)

    private unowned let manager: RaftReplicaManager
    /// The files below this one are to be reclaimed.
    private var target: UInt64 = 0
    private var report: (UInt64) -> Void = { _ in }
    /// The groups, keyed by the oldest file that each needed when it was last examined.
    ///
    /// No list is empty. The head is the last group of the lowest file.
    private var groups: [UInt64: [WALRaftStorage]] = [:]
    /// Bytes of entries that were written again since the backlog was last empty.
    private var movedBytes = 0
    private var isAdvanceScheduled = false
    /// Whether any group has made progress since the last report.
    private var hasProgress = false
    private var retryTimer: LoopTimer?

    init(_ manager: RaftReplicaManager) { self.manager = manager }

    /// Starts reclaiming for all groups in this turn; see
    /// ``RaftReplicaManager/reclaim(below:report:)``.
    func reclaim(below file: UInt64, report: @escaping (UInt64) -> Void) {
        target = max(target, file)
        self.report = report
        let all = manager.replicas.values.compactMap(\.walStorage) + manager.removed.values
        let behind = Self.oldestEntriesFirst(all.filter { $0.oldestFile < target })
        groups = [:]
        for storage in behind.reversed() { groups[storage.oldestFile, default: []].append(storage) }
        rewriteStates(of: behind)
        requestFlushes(of: behind)
        advance()
        report(oldestNeededFile)
    }

    /// Adds a group that has come to this loop with records in the WAL.
    func add(_ storage: WALRaftStorage) {
        // A group that has written nothing will write only to files above the target.
        guard storage.oldestFile < target, storage.hasDurableState || storage.oldestEntryFile != nil
        else { return }
        groups[storage.oldestFile, default: []].append(storage)
        // Report at once, because the pin that has kept the group's files may be removed next.
        report(oldestNeededFile)
        rewriteStates(of: [storage])
        scheduleAdvance()
    }

    /// Counts as progress even if the head still waits, since groups may be flushed in any order.
    func logWasTruncated() {
        guard !groups.isEmpty else { return }
        hasProgress = true
        scheduleAdvance()
    }

    /// Advances later in this turn, when a replica that is being removed has become a tombstone.
    func scheduleAdvance() {
        guard !groups.isEmpty, !isAdvanceScheduled else { return }
        isAdvanceScheduled = true
        manager.loop.execute { [weak self] in
            self?.isAdvanceScheduled = false
            self?.advance()
        }
    }

    private var oldestNeededFile: UInt64 { groups.keys.min() ?? target }

    private static func oldestEntriesFirst(_ storages: [WALRaftStorage]) -> [WALRaftStorage] {
        storages.map { (file: $0.oldestEntryFile ?? 0, group: $0.group, storage: $0) }
            .sorted { ($0.file, $0.group) < ($1.file, $1.group) }
            .map(\.storage)
    }

    private func replica(of storage: WALRaftStorage) -> PartitionReplica? {
        manager.replicas[storage.group].flatMap { $0.walStorage === storage ? $0 : nil }
    }

    private func rewriteStates(of storages: [WALRaftStorage]) {
        var tombstones: [WALRaftStorage] = []
        for storage in storages {
            if let replica = replica(of: storage) {
                guard storage.isStateOlder(than: target) else { continue }
                storage.stageState()
                replica.markDirty()
            } else {
                storage.settleDoubt()
                storage.stageState()
                tombstones.append(storage)
            }
        }
        manager.writeRemoved(tombstones)
    }

    /// An old state record alone is no reason for a flush, which costs far more than rewriting it.
    private func requestFlushes(of storages: [WALRaftStorage]) {
        for storage in storages where storage.oldestEntryFile ?? .max < target {
            if let replica = replica(of: storage) { replica.delegate?.releaseWanted(by: replica) }
        }
    }

    private func advance() {
        while let file = groups.keys.min(), let storage = groups[file]?.last {
            let isHere = replica(of: storage) != nil || manager.removed[storage.group] === storage
            let needed = isHere ? storage.oldestFile : .max
            guard needed > file else {
                moveEntries(of: storage)
                break
            }
            groups[file]?.removeLast()
            if groups[file]?.isEmpty == true { groups[file] = nil }
            if needed < target { groups[needed, default: []].append(storage) }
            hasProgress = true
        }
        if groups.isEmpty { movedBytes = 0 } else { scheduleRetry() }
        guard hasProgress else { return }
        hasProgress = false
        report(oldestNeededFile)
    }

    private func moveEntries(of storage: WALRaftStorage) {
        let (wal, managers) = (manager.wal, manager.managerCount)
        let usual = WALReclaimer.movableBytes(in: wal) / managers - movedBytes
        // At the WAL's limit all other writes wait for these entries, so the budget is larger.
        let budget = wal.pressure >= .walAtLimit ? max(usual, wal.bytesLeftToMove) : usual
        let limit = min(budget, wal.freeSpaceForMoves / managers)
        // A replica that waits for free space keeps its files, so a move would waste the reserve.
        guard limit > 0, wal.pressure < .diskLow || manager.waitingForFreeSpace.isEmpty else {
            return
        }
        var left = limit
        replica(of: storage)?.moveEntries(outOfFilesBelow: target, within: &left)
        movedBytes += limit - left
    }

    /// Schedules another flush request, for entries that were not yet applied at the last one.
    private func scheduleRetry() {
        guard retryTimer == nil, manager.wal.state != .closed else { return }
        retryTimer = manager.loop.schedule(after: Self.retryNanoseconds) { [weak self] in
            guard let self else { return }
            retryTimer = nil
            for file in groups.keys.sorted() { requestFlushes(of: (groups[file] ?? []).reversed()) }
            advance()
        }
    }
}
