public import Raft

/// The storage of one group's log and hard state.
///
/// A host calls it only on the group's event loop, so it needs no lock and must not block for long.
/// Changes must be visible to readers at once. A host acknowledges a change as soon as the call
/// returns, unless the storage is a ``DurableRaftLogStorage``.
///
/// `entries(in:maxBytes:)` and ``get(_:)`` may throw `temporarilyUnavailable` while they load
/// entries, and the host then retries. `term(at:)` and `kind(at:)` must return at once.
///
/// `RaftLogStorageSuite` in `RaftTesting` checks an implementation against these rules.
public protocol RaftLogStorage: RaftLogReader {
    var hardState: HardState { get }
    /// The index and term of the last dropped entry, and the membership at that index.
    var base: SnapshotMetadata { get }

    /// Appends entries, replacing any stored entries from the first one's index on.
    func append(_ entries: [RaftEntry])
    func setHardState(_ hardState: HardState)
    /// Returns the entry at `index`, or `nil` if the log does not contain it.
    func get(_ index: LogIndex) throws(RaftLogReadError) -> RaftEntry?
    /// Drops the entries from `index` on.
    ///
    /// The truncation needs to be durable only with the next ``append(_:)`` or
    /// ``setHardState(_:)``.
    func truncateSuffix(from index: LogIndex)
    /// Drops the entries up to and including `index`, which the state machine holds durably.
    ///
    /// Advance ``base`` over each of them with `SnapshotMetadata.advance(over:)`. The dropped
    /// entries may reappear after a restart.
    func truncatePrefix(through index: LogIndex)
    /// Discards all entries, and makes `snapshot` the new base.
    func reset(to snapshot: SnapshotMetadata)
}

/// A storage that buffers its changes and makes them durable on request.
///
/// After a crash it must hold the log as it was at the last completed sync, or after any later
/// call; an append may survive in part. Its hard state may be older than its log, but never newer,
/// and never older than that sync.
public protocol DurableRaftLogStorage: RaftLogStorage {
    /// Makes all earlier changes durable, without blocking the caller.
    ///
    /// A host starts one sync at a time, and keeps changing the storage meanwhile. It sends no vote
    /// or acknowledgement before the sync that covers it has completed.
    ///
    /// A host also syncs a reopened storage before using it. That sync must cover all data that the
    /// storage found, because a killed process may have left it only in the page cache.
    ///
    /// - Parameter completion: Call it once, on any thread. A failure stops the replica with
    ///   ``RaftError/storageFailed``. A storage that can no longer read its entries throws
    ///   `temporarilyUnavailable` and fails the sync that follows.
    func sync(_ completion: @escaping @Sendable (Result<Void, any Error>) -> Void)
}

extension SnapshotMetadata {
    /// Advances to the next entry, and applies its membership change if it has one.
    ///
    /// As in the core, an undecodable or invalid change is ignored.
    public mutating func advance(over entry: RaftEntry) {
        if entry.kind == .configuration,
            let change = try? ConfigurationChange(decoding: entry.payload),
            let next = try? membership.applying(change)
        {
            membership = next
        }
        index = entry.index
        term = entry.term
    }
}
