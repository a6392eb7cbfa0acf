import Raft
import RaftRuntime

/// Changes a storage as a replica may, and compares it with a model after every call.
final class LogStorageDriver {
    private var instance: StorageInstance
    private let waiter: StorageWaiter
    private(set) var model: LogModel
    /// Every state that a crash may leave, oldest first; the first is durable.
    private var history: [LogModel] = []
    /// The highest index that `truncatePrefix` was called with.
    private var released = LogIndex.zero
    /// Never reused after a crash: entries with the same index and term are the same entry.
    private var term = Term(1)
    private(set) var lastCall = "make()"
    private(set) var calls = 0
    private(set) var crashes = 0

    init(_ instance: StorageInstance, waiter: StorageWaiter) {
        self.instance = instance
        self.waiter = waiter
        model = LogModel(hardState: HardState(), base: instance.storage.base)
    }

    private var storage: any RaftLogStorage { instance.storage }

    private var reads: LogReadCheck { LogReadCheck(storage: storage, waiter: waiter) }

    /// The entries through this index may have been applied, and so may be dropped.
    var durableCommit: LogIndex { history.first?.commit ?? .zero }

    /// Checks that the storage is empty, and initializes it as a host does.
    func begin(after base: SnapshotMetadata) throws {
        (model.base.index, model.base.term) = (.zero, .zero)
        try reads.compare(with: model)
        try reset(to: base)
        try setHardState(HardState(term: term, vote: nil, commit: base.index))
        try sync()
    }

    private func perform(_ call: String, _ body: () -> Void) throws {
        lastCall = call
        calls += 1
        body()
        history.append(model)
        try reads.compare(with: model)
    }

    // MARK: The hard state

    private func setHardState(_ state: HardState) throws {
        model.hardState = state
        try perform("setHardState(\(state))") { storage.setHardState(state) }
    }

    func beginTerm() throws {
        term = term.next
        try setHardState(HardState(term: term, vote: nil, commit: model.commit))
    }

    func vote(for candidate: ReplicaID) throws {
        try setHardState(HardState(term: term, vote: candidate, commit: model.commit))
    }

    func commit(through index: LogIndex) throws {
        try setHardState(HardState(term: term, vote: model.hardState.vote, commit: index))
    }

    // MARK: Entries

    func append(_ count: Int, bytes: Int = 20) throws {
        try append(entries(from: model.lastIndex + 1, count: count, bytes: bytes))
    }

    func appendConfiguration(_ payload: RaftPayload) throws {
        let index = model.lastIndex + 1
        try append([RaftEntry(index: index, term: term, kind: .configuration, payload: payload)])
    }

    /// A new leader's entries replace the log from `index` on.
    func overwrite(from index: LogIndex, count: Int) throws {
        term = term.next
        try append(entries(from: index, count: count, bytes: 30))
        try setHardState(HardState(term: term, vote: nil, commit: model.commit))
    }

    private func entries(from first: LogIndex, count: Int, bytes: Int) -> [RaftEntry] {
        (0..<count).map { position in
            let index = first + position
            let start = index.rawValue &* 31 &+ term.rawValue
            let pattern = (0..<min(bytes, 251)).map {
                UInt8(truncatingIfNeeded: start + UInt64($0))
            }
            var payload = pattern
            while payload.count < bytes { payload += pattern.prefix(bytes - payload.count) }
            return RaftEntry(index: index, term: term, payload: RaftPayload(copying: payload))
        }
    }

    private func append(_ entries: [RaftEntry]) throws {
        if let first = entries.first { model.truncateSuffix(from: first.index) }
        for entry in entries {
            history.append(model)
            model.entries.append(entry)
        }
        let from = entries.first.map { " from index \($0.index)" } ?? ""
        try perform("append of \(entries.count) entries\(from)") { storage.append(entries) }
    }

    func truncateSuffix(from index: LogIndex) throws {
        model.truncateSuffix(from: index)
        try perform("truncateSuffix(from: \(index))") { storage.truncateSuffix(from: index) }
        try beginTerm()
    }

    func truncatePrefix(through index: LogIndex) throws {
        model = model.droppingPrefix(through: index)
        released = max(released, index)
        try perform("truncatePrefix(through: \(index))") { storage.truncatePrefix(through: index) }
    }

    /// A new leader's snapshot replaces the log.
    func installSnapshot(at index: LogIndex, membership: Membership) throws {
        try beginTerm()
        try reset(to: SnapshotMetadata(index: index, term: term, membership: membership))
    }

    private func reset(to snapshot: SnapshotMetadata) throws {
        (model.base, model.entries) = (snapshot, [])
        try perform("reset to index \(snapshot.index)") { storage.reset(to: snapshot) }
    }

    // MARK: Durability

    /// Syncs; the changes made in `meanwhile` are left for the next sync.
    func sync(meanwhile: () throws -> Void = {}) throws {
        let covered = history.count - 1
        let sync = StorageWaiter.Sync(of: storage)
        try meanwhile()
        lastCall = "sync"
        try waiter.finish(sync)
        history.removeFirst(covered)
        try reads.compare(with: model)
    }

    /// Crashes and reopens a durable storage; does nothing if the storage is not durable.
    func crash() throws {
        guard let reopen = instance.reopenAfterCrash else { return }
        lastCall = "a crash"
        crashes += 1
        instance = try reopen()
        let found = try reads.content()
        guard isAllowedAfterCrash(found) else {
            let synced = history[0].droppingPrefix(through: released)
            throw StorageMismatch(
                "the storage holds \(found), which is not what was synced (\(synced)), nor a later"
                    + " state whose hard state is no newer than its log"
            )
        }
        (model, history) = (found, [found])
        try reads.compare(with: model)
        // After a restart, a host again drops the entries that its state machine holds.
        try truncatePrefix(through: released)
        try beginTerm()
    }

    private func isAllowedAfterCrash(_ reopened: LogModel) -> Bool {
        // A dropped prefix may reappear.
        let found = reopened.droppingPrefix(through: released)
        return history.indices.contains { position in
            let state = history[position].droppingPrefix(through: released)
            return state.base == found.base && state.entries == found.entries
                && history[...position].contains {
                    $0.hasHardState(found.hardState, base: found.base.index)
                }
        }
    }
}
