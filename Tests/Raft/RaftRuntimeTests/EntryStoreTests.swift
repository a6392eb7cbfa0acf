import Bytes
import Platform
import Raft
import TestSupport
import Testing

@testable import RaftRuntime
@testable import WriteAheadLog

/// A follower whose large entries go to an entry store, and what a restart finds of them.
struct EntryStoreTests {
    private let follower: StoringFollower
    private var machine: ManualMachine { follower.machine }
    private var store: MemoryEntryStore { follower.store }

    init() throws { follower = try StoringFollower() }

    private func large(_ index: UInt64, term: UInt64 = 2) -> RaftEntry {
        StoringFollower.entry(index, term: term)
    }

    private func small(_ index: UInt64) -> RaftEntry { StoringFollower.entry(index, bytes: 99) }

    /// Starts again, and returns the keys of the entries that it applies through `commit`.
    private func replay(term: UInt64 = 2, commit: UInt64) throws -> [String] {
        try follower.start()
        try follower.heartbeat(term: term, commit: commit)
        machine.settle()
        return follower.state.values.keys.sorted()
    }

    // MARK: Writing

    @Test func `a stored entry is acknowledged once its reference is durable`() throws {
        try follower.append(large(1), small(2), large(3), commit: 3)
        machine.settle()
        expectEqual(store.offers, [400])
        let stored = try unwrap(try follower.beginWrite())
        machine.settle()
        try follower.replica.endStoreWrite(stored)
        machine.loop.turn()
        expectTrue(follower.acknowledged.isEmpty)
        expectTrue(follower.state.values.isEmpty)
        machine.settle()
        expectEqual(follower.acknowledged, [3])
        expectEqual(follower.state.values.count, 3)
        try follower.crash()
        expectEqual(
            follower.foundEntries,
            ["entryReference 1@2", "entry 2@2", "entryReference 3@2"]
        )
    }

    @Test func `entries that are small or that the store declines go through the WAL`() throws {
        store.threshold = 201
        try follower.append(small(1), small(2), small(3))
        try follower.append(large(4))
        machine.settle()
        expectTrue(store.offers.isEmpty)
        expectTrue(follower.acknowledged == [3, 4])
    }

    @Test func `one write takes all entries that came while it was queued`() throws {
        try follower.append(large(1))
        try follower.append(large(2))
        try follower.write()
        expectEqual(store.offers, [200])
        expectEqual(follower.acknowledged, [1, 2])
    }

    @Test func `entries that come during a write are not acknowledged with it`() throws {
        try follower.append(large(1))
        let stored = try unwrap(try follower.beginWrite())
        try follower.append(large(2), large(3))
        try expectNil(follower.beginWrite())
        try follower.replica.endStoreWrite(stored)
        machine.settle()
        expectEqual(store.offers, [200, 400])
        expectEqual(follower.acknowledged, [1])
        try expectEqual(follower.replica.beginStoreWrite(), LogIndex(2)...LogIndex(3))
    }

    @Test(arguments: [false, true])
    func `entries that the store gives up go through the WAL and are not offered again`(
        hasBegun: Bool
    ) throws {
        try follower.append(large(1))
        if hasBegun { _ = try follower.beginWrite() }
        try follower.replica.endStoreWrite([])
        machine.settle()
        expectEqual(store.offers, [200])
        expectEqual(follower.acknowledged, [1])
        try follower.crash()
        expectEqual(follower.foundEntries, ["entry 1@2"])
    }

    @Test func `only an entry of the write with the same term becomes a reference`() throws {
        try follower.append(large(1), large(2))
        _ = try follower.beginWrite()
        try follower.append(small(3))
        try follower.replica.endStoreWrite(
            [small(3), large(2), large(1, term: 1)].map(store.write)
        )
        machine.settle()
        try follower.crash()
        expectEqual(follower.foundEntries, ["entry 1@2", "entryReference 2@2", "entry 3@2"])
    }

    @Test func `a state record does not pass a write`() throws {
        try follower.append(large(1))
        let stored = try unwrap(try follower.beginWrite())
        follower.storage.stageState()
        try follower.append(small(2), commit: 2)
        machine.settle()
        try follower.replica.endStoreWrite(stored)
        // It dies before the turn that would write them.
        try follower.crash()
        expectEqual(follower.incarnation.found, ["state through 0"])
        expectEqual(follower.storage.hardState.commit, .zero)
    }

    @Test func `a replica that is removed during a write leaves only its tombstone`() throws {
        try follower.append(large(1))
        let (replica, stored) = (try follower.replica, try unwrap(try follower.beginWrite()))
        replica.remove()
        replica.endStoreWrite(stored)
        expectNil(replica.beginStoreWrite())
        machine.settle()
        try follower.crash()
        expectEqual(follower.incarnation.found, ["state through 0", "groupRemoved 0@2"])
    }

    @Test func `a replica that fails in the queue still writes what it has staged`() throws {
        try follower.append(large(1))
        try follower.replica.fail(.storageFailed)
        try expectNil(follower.beginWrite())
        machine.settle()
        try follower.crash()
        expectEqual(follower.foundEntries, ["entry 1@2"])
    }

    @Test func `entries that move to a later file go through the WAL`() throws {
        try follower.append(large(1))
        try follower.write()
        try follower.append(large(2))
        var freeSpace = Int.max
        try follower.replica.moveEntries(outOfFilesBelow: .max, within: &freeSpace)
        try expectNil(follower.beginWrite())
        machine.settle()
        expectEqual(store.offers, [200, 200])
        expectEqual(follower.acknowledged, [1, 2])
        try follower.crash()
        expectEqual(
            follower.foundEntries,
            ["entryReference 1@2", "entry 2@2", "entry 1@2", "entry 2@2"]
        )
        try expectEqual(replay(commit: 2), ["1@2", "2@2"])
    }

    // MARK: The barrier

    @Test func `a stored entry is not overwritten before its replacement is durable`() throws {
        try follower.append(large(1))
        try follower.write()
        try follower.heartbeat(term: 3)
        machine.settle()
        try follower.append(large(1, term: 3), term: 3)
        try follower.append(large(2, term: 3), term: 3)
        expectEqual(store.offers, [200])
        try expectNil(follower.beginWrite())
        try follower.crash()
        try expectEqual(replay(term: 4, commit: 1), ["1@2"])
    }

    @Test func `the store writes again once the replacement is durable`() throws {
        try follower.append(large(1))
        try follower.write()
        try follower.append(large(1, term: 3), term: 3)
        machine.settle()
        try follower.append(large(2, term: 3), term: 3)
        try follower.write()
        try follower.crash()
        expectEqual(follower.storage.storedEntries.map(\.index), [LogIndex(2)])
        try expectEqual(replay(term: 3, commit: 2), ["1@3", "2@3"])
    }

    @Test func `the first record of an entry that came back does not lift the barrier`() throws {
        try follower.append(large(1))
        try follower.replica.endStoreWrite(try unwrap(try follower.beginWrite()))
        machine.loop.turn()
        // Durable, and the completion waits on the loop while the entry leaves and returns.
        while machine.writing.run() {}
        try follower.append(large(1, term: 3), term: 3)
        try follower.append(large(1), term: 4)
        machine.loop.turn()
        #expect(follower.storage.window[LogIndex(1)].position != nil)
        try follower.append(large(2, term: 4), term: 4)
        expectEqual(store.offers, [200])
        machine.settle()
        try follower.append(large(3, term: 4), term: 4)
        expectEqual(store.offers, [200, 200])
    }

    @Test func `a replacement that comes during a write follows its references`() throws {
        try follower.append(large(1), large(2))
        let stored = try unwrap(try follower.beginWrite())
        try follower.append(large(2, term: 3), term: 3)
        machine.settle()
        try follower.replica.endStoreWrite(stored)
        machine.settle()
        expectEqual(store.offers, [400])
        try follower.crash()
        expectEqual(
            follower.foundEntries,
            ["entryReference 1@2", "entryReference 2@2", "entry 2@3"]
        )
        try expectEqual(replay(term: 3, commit: 2), ["1@2", "2@3"])
    }

    @Test func `a new term withdraws an offer`() throws {
        try follower.append(large(1))
        try follower.heartbeat(term: 3)
        try expectNil(follower.beginWrite())
        machine.settle()
        try follower.crash()
        expectEqual(follower.foundEntries, ["entry 1@2"])
        expectEqual(follower.storage.hardState.term, Term(3))
    }

    @Test func `the first write after a start goes through the WAL`() throws {
        try follower.crash()
        try follower.start()
        try follower.append(large(1))
        machine.settle()
        expectTrue(store.offers.isEmpty)
        expectTrue(follower.acknowledged == [1])
        try follower.append(large(2))
        expectEqual(store.offers, [200])
    }

    // MARK: After a restart

    @Test func `payloads come from the store and from the WAL`() throws {
        try follower.append(small(1), large(2), large(3), small(4), large(5))
        try follower.write()
        try follower.crash()
        expectEqual(follower.storage.storedEntries.map(\.index.rawValue), [2, 3, 5])
        expectNil(follower.storage.loadedEntry(at: LogIndex(2)))
        try expectEqual(replay(commit: 5), ["1@2", "2@2", "3@2", "4@2", "5@2"])
        expectEqual(follower.storage.loadedEntry(at: LogIndex(2)), large(2))
        #expect(follower.storage.storedEntries.isEmpty)
    }

    @Test func `a reference that no store has loaded ends the replica`() throws {
        try follower.append(small(1), large(2))
        try follower.write()
        try follower.crash()
        try follower.start(loadsStoredEntries: false)
        try follower.heartbeat(term: 2, commit: 2)
        machine.settle()
        expectNil(follower.state.values["2@2"])
        expectEqual(follower.failures.map { ($0 as? EntryStoreMissing)?.index }, [LogIndex(2)])
    }

    @Test func `a reference without a length is rejected`() throws {
        #expect(throws: MalformedBytes.truncated(needed: 4, available: 3)) {
            try follower.storage.recover(
                kind: .entryReference,
                term: 2,
                index: 1,
                payload: ByteSlice("abc"),
                at: WALPosition(file: 1, offset: 0, length: 3, seed: 0)
            )
        }
    }

    @Test func `a log that is written again keeps its references`() throws {
        try follower.append(large(1), small(2))
        try follower.write()
        try follower.crash()
        Task(executorPreference: machine.loop) { [follower] in
            let (wal, machine) = (follower.incarnation.wal, follower.machine)
            _ = await follower.storage.writeAgain(
                in: wal,
                on: machine.loop,
                reader: machine.reading
            )
        }
        machine.settle()
        try follower.crash()
        let once = ["entryReference 1@2", "entry 2@2"]
        expectEqual(follower.foundEntries, once + once)
    }

    @Test(arguments: [(3, nil), (2, ReplicaID(2))] as [(UInt64, ReplicaID?)])
    func `a replica that has lost stored entries abstains until it has them again`(
        voters: UInt64,
        votesFor: ReplicaID?
    ) throws {
        let follower = try StoringFollower(voters: voters)
        try follower.append(large(1), large(2), small(3), commit: 3)
        try follower.write()
        try follower.crash()
        follower.storage.loseEntries(from: LogIndex(2))
        try follower.start()
        follower.machine.settle()
        try follower.crash()
        expectEqual(follower.storage.lastIndex, LogIndex(1))
        expectEqual(follower.storage.hardState, HardState(term: Term(3), commit: LogIndex(1)))
        let abstention = Abstention(until: Term(3), reason: .damagedLog, votesFor: votesFor)
        expectEqual(follower.storage.abstention, abstention)
        try follower.start()
        try follower.append(large(2), small(3), large(4, term: 3), term: 3, commit: 4)
        follower.machine.settle()
        expectEqual(follower.state.values.count, 4)
        expectNil(follower.storage.abstention)
    }

    @Test func `lost entries keep their WAL file until the abstention is durable`() throws {
        let storage = WALRaftStorage(group: 5, membership: follower.storage.base.membership)
        func position(_ file: UInt64) -> WALPosition {
            WALPosition(file: file, offset: 0, length: 0, seed: 0)
        }
        let reference = EntryReference.encode(length: 200, locator: ByteSlice("here"))
        try storage.recover(
            kind: .entryReference,
            term: 2,
            index: 1,
            payload: reference,
            at: position(1)
        )
        storage.stateFile = 2
        storage.loseEntries(from: LogIndex(1))
        expectEqual(storage.oldestFile, 1)
        for record in storage.takeStaged() { storage.recordIsDurable(record, at: position(3)) }
        expectEqual(storage.oldestFile, 3)
    }
}

struct StateRecordMemoryTests {
    @Test func `a state record reuses the memory of the last one only when nobody holds that`() {
        let storage = WALRaftStorage(group: 5, membership: Membership(voters: [ReplicaID(1)]))
        func stage(commit: UInt64) -> ByteSlice {
            storage.committed(LogIndex(commit))
            return storage.takeStaged()[0].payload
        }
        let held = stage(commit: 1)
        let bytes = held.array
        weak let block = stage(commit: 2).owner
        expectEqual(held.array, bytes)
        #expect(stage(commit: 3).owner === block)
    }
}
