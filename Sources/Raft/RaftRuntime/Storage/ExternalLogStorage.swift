import Platform
import Raft
import WriteAheadLog

/// Runs a replica on a program's own ``RaftLogStorage``.
///
/// At most one sync is under way; the changes made meanwhile share the next.
final class ExternalLogStorage: ReplicaStorage, @unchecked Sendable {
    // Unchecked: confined to `loop`.
    private enum State {
        case idle
        /// The number distinguishes this sync's completion from a duplicate of an earlier one.
        case syncing(number: UInt64, done: (Result<Void, any Error>) -> Void)
        /// A sync failed. What the storage holds is unknown, so no later sync counts.
        case failed
    }

    private static let readRetryNanoseconds = Int64.milliseconds(2)

    let loop: EventLoop
    private let storage: any RaftLogStorage
    private weak var replica: PartitionReplica?
    private var state = State.idle
    private var syncs: UInt64 = 0
    private var syncWaiters: [() -> Void] = []
    private var readRetry: LoopTimer?
    private(set) var hasPending = false

    init(_ storage: any RaftLogStorage, on loop: EventLoop) {
        self.storage = storage
        self.loop = loop
    }

    // MARK: Starting

    /// Whether no replica was ever started on the storage; ``initialize(voters:_:)`` sets a term.
    var isEmpty: Bool { storage.hardState.term == .zero }

    /// Whether it holds no more than ``initialize(voters:_:)`` writes, and so no vote or entry.
    var isUnused: Bool {
        let (first, state) = (WALRaftStorage.bootstrapBase, storage.hardState)
        return lastIndex == base.index && lastIndex <= first.index && state.term <= first.term
            && state.vote == nil
    }

    /// Initializes and syncs the log of a new group or, if `voters` is nil, of a joining replica.
    func initialize(voters: [ReplicaID]?, _ done: @escaping (Result<Void, any Error>) -> Void) {
        let (index, term) = WALRaftStorage.bootstrapBase
        let base =
            voters.map { SnapshotMetadata(index: index, term: term, membership: .init(voters: $0)) }
            ?? SnapshotMetadata(index: .zero, term: .zero, membership: Membership())
        reset(to: base)
        setHardState(HardState(term: term, vote: nil, commit: base.index))
        sync(done)
    }

    func finishRecovery(
        applied index: LogIndex,
        term: Term,
        membership: Membership?
    ) throws(RaftLogReadError) {
        guard index >= base.index else { throw .compacted }
        if index <= lastIndex, try storage.term(at: index) == term {
            truncatePrefix(through: index)
        } else {
            // The state machine installed a snapshot, and the process ended before the log recorded
            // it.
            let membership = membership ?? base.membership
            reset(to: SnapshotMetadata(index: index, term: term, membership: membership))
        }
    }

    func attach(to replica: PartitionReplica) { self.replica = replica }

    // The storage cannot persist these, so a replica that lost entries fails instead of abstaining.
    var abstention: Abstention? { nil }
    var earlierEnd: LogPosition { .zero }

    /// Always true, because the storage is initialized durably before its replica starts.
    var hasDurableState: Bool { true }

    // MARK: Reading

    var firstIndex: LogIndex { storage.firstIndex }
    var lastIndex: LogIndex { storage.lastIndex }
    var hardState: HardState { storage.hardState }
    var base: SnapshotMetadata { storage.base }

    func term(at index: LogIndex) throws(RaftLogReadError) -> Term { try storage.term(at: index) }

    func kind(at index: LogIndex) throws(RaftLogReadError) -> RaftEntry.Kind {
        try storage.kind(at: index)
    }

    func get(_ index: LogIndex) throws(RaftLogReadError) -> RaftEntry? { try storage.get(index) }

    /// The content of a snapshot comes from the state machine.
    func snapshot() throws(RaftLogReadError) -> Snapshot {
        Snapshot(metadata: base, payload: .empty)
    }

    func entries(in range: Range<LogIndex>, maxBytes: Int) throws(RaftLogReadError) -> [RaftEntry] {
        do {
            return try storage.entries(in: range, maxBytes: maxBytes)
        } catch {
            if error == .temporarilyUnavailable { scheduleReadRetry() }
            throw error
        }
    }

    private func scheduleReadRetry() {
        guard readRetry == nil else { return }
        readRetry = loop.schedule(after: Self.readRetryNanoseconds) { [self] in
            readRetry = nil
            // Request a sync, whose failure is how the storage reports a permanent read error.
            hasPending = true
            replica?.logIsReadable()
        }
    }

    // MARK: Writing

    func append(_ entries: [RaftEntry]) {
        guard !entries.isEmpty else { return }
        storage.append(entries)
        hasPending = true
    }

    func setHardState(_ hardState: HardState) {
        storage.setHardState(hardState)
        hasPending = true
    }

    func committed(_ index: LogIndex) {
        var state = storage.hardState
        guard index > state.commit else { return }
        state.commit = index
        setHardState(state)
    }

    func truncateSuffix(from index: LogIndex) {
        storage.truncateSuffix(from: index)
        hasPending = true
    }

    func truncatePrefix(through index: LogIndex) {
        guard index > base.index else { return }
        storage.truncatePrefix(through: index)
        hasPending = true
    }

    func reset(to snapshot: SnapshotMetadata) {
        storage.reset(to: snapshot)
        hasPending = true
    }

    // MARK: Syncing

    func beginWrite(through ready: UInt64, into records: inout [WALRecord]) -> Int {
        // The end of a running sync marks the replica dirty, which leads here again.
        guard hasPending, case .idle = state, let replica else { return 0 }
        let manager = replica.manager
        sync { result in
            withExtendedLifetime(manager) {
                switch result {
                case .success: replica.persisted(ready)
                case .failure(let error): replica.storageFailed(error)
                }
            }
        }
        return 0
    }

    /// Calls `done` on the loop, in a later turn.
    func sync(_ done: @escaping (Result<Void, any Error>) -> Void) {
        hasPending = false
        syncs += 1
        state = .syncing(number: syncs, done: done)
        let completion: @Sendable (Result<Void, any Error>) -> Void = { [self, syncs] result in
            loop.execute { [self] in syncEnded(syncs, result) }
        }
        if let durable = storage as? any DurableRaftLogStorage {
            durable.sync(completion)
        } else {
            completion(.success(()))
        }
    }

    private func syncEnded(_ number: UInt64, _ result: Result<Void, any Error>) {
        guard case .syncing(number, let done) = state else { return }
        if case .success = result { state = .idle } else { state = .failed }
        done(result)
        while let waiter = syncWaiters.popLast() { waiter() }
    }

    /// Returns once no sync is under way; for a storage whose replica is stopped.
    func waitForSync() async {
        await withUnsafeContinuation { (continuation: UnsafeContinuation<Void, Never>) in
            loop.execute { [self] in
                guard case .syncing = state else { return continuation.resume() }
                syncWaiters.append { continuation.resume() }
            }
        }
    }
}

/// The leader counts on entries that a storage reported durable and no longer has.
struct AcknowledgedEntriesLost: Error, CustomStringConvertible {
    let commit: LogIndex
    let last: LogIndex

    var description: String {
        "the storage ends at entry \(last), but acknowledged entries through \(commit); remove this"
            + " replica from its group and join under a new node id"
    }
}
