import Platform
package import Raft

/// Says which entries of a replica count as written while they are only in its memory.
package protocol EntryCachePolicy: AnyObject {
    /// Whoever says yes must make the entry durable soon: in the state machine, or by
    /// ``PartitionReplica/syncCachedEntries()``.
    func mayCache(_ entry: RaftEntry) -> Bool
}

/// Decides which of a replica's appends skip the WAL.
///
/// Any other append writes the cached entries before its own, so a durable entry has no gap before
/// it (docs/decisions/0104-write-caching.md).
final class EntryCache {
    private weak var policy: (any EntryCachePolicy)?
    /// Nothing is cached until this entry is applied: it may change the policy or the membership.
    var barrier: LogIndex

    init(_ policy: any EntryCachePolicy, barrier: LogIndex) {
        self.policy = policy
        self.barrier = barrier
    }

    func takes(_ entries: [RaftEntry], applied: LogIndex) -> Bool {
        guard let policy, let last = entries.last else { return false }
        guard entries.allSatisfy({ $0.kind == .normal && policy.mayCache($0) }) else {
            barrier = max(barrier, last.index)
            return false
        }
        return applied >= barrier
    }
}

extension PartitionReplica {
    /// Acknowledges entries from memory as `policy` allows; with `nil`, syncs all and clears the mark.
    package func cacheEntries(by policy: (any EntryCachePolicy)?) {
        entryCache = policy.map { EntryCache($0, barrier: node.lastIndex) }
        if policy == nil { clearCacheMark() }
    }

    /// The first of the entries at the log's end that the WAL does not get.
    package var firstCachedIndex: LogIndex? { walStorage?.firstCached }

    /// Sends the cached entries through the WAL.
    package func syncCachedEntries() { changeStorage { $0.stageCachedEntries() } }

    /// Syncs the cached entries, and records that a crash loses nothing until the next is cached.
    package func clearCacheMark() { changeStorage { $0.clearCacheMark() } }

    /// The storage of a stopped replica may belong to a new one.
    private func changeStorage(_ change: (WALRaftStorage) -> Void) {
        guard let walStorage, !isStopped else { return }
        change(walStorage)
        if walStorage.hasPending { markDirty() }
    }

    /// Sets the first entry of a term that is won while committed entries may be lost.
    package func announceLoss(with notice: RaftPayload) { node.lossNotice = notice }

    /// Appends a Ready's entries without a write; false if they have to be written.
    func cache(_ ready: Ready) -> Bool {
        guard let walStorage else { return false }
        let takesEntries = entryCache?.takes(ready.entries, applied: node.applied) == true
        // An election after a crash asks only the voters, so no other replica may be ahead of them.
        guard takesEntries, !hasLearners, !node.membership.isJoint, !supersedesEarlierWrites(ready)
        else { return false }
        CoverageMark.entriesCached.hit(group)
        let wasMarked = walStorage.hasCacheMark
        walStorage.cache(ready.entries, commit: node.applied)
        // Later Readies wait behind the write of the mark.
        if wasMarked { skipWrite(of: ready) } else { expect(ready) }
        return true
    }
}

extension RaftReplicaManager {
    /// Before the WAL is closed: submits all cached entries and clears all marks.
    ///
    /// A mark stays if its replica cannot write within the timeout, as on a full disk.
    package func stopCaching() async {
        let caching = all.filter { $0.entryCache != nil }
        for replica in caching { replica.cacheEntries(by: nil) }
        let deadline = loop.clock.monotonicNanoseconds + .seconds(5)
        while caching.contains(where: { !$0.isStopped && $0.storage.hasPending }),
            loop.clock.monotonicNanoseconds < deadline
        {
            await loop.sleep(nanoseconds: .milliseconds(1))
        }
    }
}
