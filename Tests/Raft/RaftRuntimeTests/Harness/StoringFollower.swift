import Bytes
import Glibc
import Platform
import Raft
import TestSupport
import Testing
import WriteAheadLog

@testable import RaftRuntime

/// An entry store in memory with one place per index, which a later entry overwrites.
final class MemoryEntryStore: EntryStore, @unchecked Sendable {
    // Unchecked: a test runs on one thread.
    struct Overwritten: Error {}

    let leastEntryBytes = 100
    var threshold = 0
    /// The bytes of each offer that it took.
    var offers: [Int] = []
    var places: [LogIndex: RaftEntry] = [:]

    func takes(_ offer: EntryOffer) -> Bool {
        if offer.bytes >= threshold { offers.append(offer.bytes) }
        return offer.bytes >= threshold
    }

    func write(_ entry: RaftEntry) -> StoredEntry {
        places[entry.index] = entry
        return StoredEntry(index: entry.index, term: entry.term, locator: Self.locator(entry.index))
    }

    func read(_ entry: StoredEntry) throws -> ByteSlice {
        guard entry.locator == Self.locator(entry.index), let found = places[entry.index],
            found.term == entry.term
        else { throw Overwritten() }
        return ByteSlice(found.payload)
    }

    private static func locator(_ index: LogIndex) -> ByteSlice { ByteSlice("at \(index)") }
}

/// Replica 1 of a group, with a real WAL and a store in memory; the test plays its leaders.
final class StoringFollower: @unchecked Sendable {
    // Unchecked: a test runs on one thread.
    private final class Acknowledgements: RaftTransport, @unchecked Sendable {
        // Unchecked: a test runs on one thread.
        var indexes: [UInt64] = []

        func send(_ frame: PeerFrame, to peer: ReplicaID) {
            guard case .messages(let messages) = frame else { return }
            for sent in messages {
                if case .appendResponse(let response) = sent.message.body, response.rejection == nil
                {
                    indexes.append(response.index.rawValue)
                }
            }
        }
    }

    /// What a process has after it has read the WAL.
    final class Incarnation {
        let machine = ManualMachine()
        let wal: GroupCommitWAL
        let storage: WALRaftStorage
        /// As in "entry 1@2": kind, index and term; state records name the end of their log.
        let found: [String]

        init(_ directory: String, _ files: FileSystem, _ membership: Membership) throws {
            var configuration = WALConfiguration(
                directory: directory,
                fileBytes: 64 << 10,
                totalBytes: 512 << 10
            )
            configuration.firstFileBytes = 64 << 10
            configuration.inlineSyncNanoseconds = 0
            let groups = RecoveredGroups(replica: ReplicaID(1))
            var found: [String] = []
            wal = try GroupCommitWAL.open(
                configuration,
                files: files,
                worker: machine.writing,
                preparer: machine.preparing,
                clock: machine.clock,
                generator: SeededGenerator(seed: 7)
            ) { record, payload, position in
                try groups.take(record, payload, at: position)
                if record.kind == .hardState {
                    let state = try GroupStateRecord(decoding: payload, term: record.term)
                    found.append("state through \(state.last.rawValue)")
                } else {
                    found.append("\(record.kind) \(record.index)@\(record.term)")
                }
            }
            groups.opened(isNew: wal.isNew)
            _ = try groups.readJournals(of: wal)
            self.found = found
            storage = try groups.storage(of: 5, membership: membership, isNew: wal.isNew)
            try storage.finishRecovery(applied: .zero, term: .zero)
        }
    }

    let store = MemoryEntryStore()
    let directory = "/var/tmp/chronik-store-\(getpid())-\(UInt64.random(in: 0 ... .max))"
    let files = BreakableFiles()
    private let membership: Membership
    private let transport = Acknowledgements()
    private var manager: RaftReplicaManager?
    private(set) var incarnation: Incarnation
    private(set) var state = MemoryStateMachine()
    private(set) var failures: [any Error] = []

    var machine: ManualMachine { incarnation.machine }
    var storage: WALRaftStorage { incarnation.storage }
    var acknowledged: [UInt64] { transport.indexes }
    /// The records of entries that the last start found.
    var foundEntries: [String] { incarnation.found.filter { $0.hasPrefix("entry") } }
    var replica: PartitionReplica { get throws { try unwrap(manager?.replica(5)) } }

    /// It follows a leader of term 2, which is durable.
    init(voters: UInt64 = 3) throws {
        membership = Membership(voters: (1...voters).map { ReplicaID($0) })
        incarnation = try Incarnation(directory, files, membership)
        try start()
        try heartbeat(term: 2)
        machine.settle()
    }

    deinit { try? files.removeTree(directory) }

    /// The process dies, and the next one reads the WAL; the store keeps its bytes.
    func crash() throws {
        manager = nil
        incarnation = try Incarnation(directory, files, membership)
    }

    func start(loadsStoredEntries: Bool = true) throws {
        let manager = RaftReplicaManager(
            loop: machine.loop,
            wal: incarnation.wal,
            reader: machine.reading,
            replicaID: ReplicaID(1),
            generator: SeededGenerator(seed: 3),
            transport: transport
        )
        self.manager = manager
        state = MemoryStateMachine()
        if loadsStoredEntries {
            storage.loadStoredEntries(try storage.storedEntries.map(store.read))
        }
        let replica = try manager.start(group: 5, storage: storage, stateMachine: state)
        replica.writer.entryStore = store
        replica.script.onStorageFailed = { [unowned self] in failures.append($0) }
    }

    /// An entry of `bytes` bytes that sets the key "index@term".
    static func entry(_ index: UInt64, term: UInt64 = 2, bytes: Int = 200) -> RaftEntry {
        let key = "\(index)@\(term)"
        let value = String(repeating: "x", count: bytes - 5 - key.utf8.count)
        let payload = RaftPayload(MemoryStateMachine.Command.set(key: key, value: value).encoded)
        return RaftEntry(index: LogIndex(index), term: Term(term), payload: payload)
    }

    /// The leader of `term` sends entries, and the turn ends; no completion runs before that.
    func append(_ entries: RaftEntry..., term: UInt64 = 2, commit: UInt64 = 0) throws {
        let previous = try unwrap(entries.first).index - 1
        let append = Message.Append(
            previousIndex: previous,
            previousTerm: try storage.term(at: previous),
            entries: entries,
            commit: LogIndex(commit)
        )
        try step(.append(append), term: term)
    }

    func heartbeat(term: UInt64, commit: UInt64 = 0) throws {
        try step(.heartbeat(Message.Heartbeat(commit: LogIndex(commit))), term: term)
    }

    private func step(_ body: Message.Body, term: UInt64) throws {
        let message = Message(from: ReplicaID(2), to: ReplicaID(1), term: Term(term), body: body)
        try replica.step(message)
        machine.loop.endTurn()
    }

    /// The store begins a write, and has the bytes at once; `nil` if the offer is withdrawn.
    func beginWrite() throws -> [StoredEntry]? {
        guard let range = try replica.beginStoreWrite() else { return nil }
        return try (range.lowerBound.rawValue...range.upperBound.rawValue)
            .map { try unwrap(storage.loadedEntry(at: LogIndex($0))) }
            .filter { $0.payload.count >= store.leastEntryBytes }
            .map(store.write)
    }

    /// The store writes what it was offered, and all that follows from it happens.
    func write() throws {
        let stored = try unwrap(try beginWrite())
        try replica.endStoreWrite(stored)
        machine.settle()
    }
}
