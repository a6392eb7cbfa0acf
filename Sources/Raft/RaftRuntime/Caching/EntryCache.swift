import Platform
package import Raft
import WriteAheadLog

/// Decides which entries of a replica count as written once the ``CacheJournal`` has them.
package protocol EntryCachePolicy: AnyObject {
    /// A policy that accepts an entry must make it durable soon: in the state machine, or by
    /// ``PartitionReplica/syncCachedEntries()``.
    func mayCache(_ entry: RaftEntry) -> Bool

    /// The state machine holds the entries through this index durably.
    var flushedIndex: LogIndex { get }

    /// Begins to make the cached entries durable now, because the journal needs their space.
    func makeEntriesDurable()
}

/// Decides which of a replica's appends skip the WAL.
///
/// Any other append writes the cached entries before its own, so a durable entry has no gap before
/// it (docs/decisions/0104-write-caching.md).
final class EntryCache {
    private(set) weak var policy: (any EntryCachePolicy)?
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

extension RaftReplicaManager {
    /// Before the WAL is closed: submits all cached entries and clears all marks.
    ///
    /// Entries that the WAL does not take in time, as on a full disk, are synced in the journal.
    package func stopCaching() async {
        guard let journal else { return }
        let caching = all.filter(\.writer.cachesEntries)
        for replica in caching { replica.cacheEntries(by: nil) }
        let deadline = loop.clock.monotonicNanoseconds + .seconds(5)
        while journal.isNeeded
            || caching.contains(where: { !$0.isStopped && $0.storage.hasPending }),
            loop.clock.monotonicNanoseconds < deadline, !wal.isPoisoned
        {
            await loop.sleep(nanoseconds: .milliseconds(1))
        }
        await journal.close()
    }
}
