import Bytes
import Platform
import Raft
import RaftRuntime
import Synchronization
import TestSupport
import Testing

/// Hosts whose groups run on a storage of the program's own.
@Suite(.timeLimit(.minutes(5))) struct OwnStorageTests {
    private typealias Group = RaftGroup<MemoryStateMachine>

    private static let voters = [ReplicaID(1)]

    private let folder = Folder()
    private let journal = Journal()

    private func openHost() async throws -> RaftHost {
        var configuration = folder.configuration(1)
        configuration.logFileBytes = 64 << 10
        configuration.logBytes = 128 << 10
        return try await RaftHost.open(configuration, on: Folder.threads)
    }

    private func create(_ id: UInt64 = 1, on host: RaftHost) async throws -> Group {
        let storage = JournalStorage(journal)
        let group = try await host.createGroup(id, voters: Self.voters, storage: storage) {
            MemoryStateMachine()
        }
        // A read waits for the election, whose sync must not be the one that a test holds or fails.
        _ = try await group.readIndex()
        return group
    }

    private func open(_ id: UInt64 = 1, on host: RaftHost) async throws -> Group {
        try await host.openGroup(id, storage: JournalStorage(journal)) { MemoryStateMachine() }
    }

    /// Runs a first incarnation that leaves `a = 1` in the journal.
    private func writeAndClose(compacts: Bool = false) async throws {
        let host = try await openHost()
        let group = try await create(on: host)
        _ = try await group.propose(.set("a", "1"))
        if compacts { try await group.compact() }
        try await host.close()
    }

    /// Sets the commit index, up to which a reopened replica must read before it campaigns.
    private func storeCommit(_ index: UInt64) {
        var state = JournalStorage(journal).hardState
        state.commit = LogIndex(index)
        journal.state.withLock { $0.changes.append(.hardState(state)) }
    }

    private func wait(until isDone: () async -> Bool) async throws {
        while !(await isDone()) {
            try Task.checkCancellation()
            await Task.yield()
        }
    }

    @Test func `a group runs on the storage in memory, beside one in the WAL`() async throws {
        let host = try await openHost()
        let storage = MemoryLogStorage(membership: Membership())
        let group = try await host.createGroup(1, voters: Self.voters, storage: storage) {
            MemoryStateMachine()
        }
        let other = try await host.createGroup(2, voters: Self.voters) { MemoryStateMachine() }
        _ = try await group.propose(.set("a", "1"))
        // The WAL is reclaimed several times over.
        let value = String(repeating: "v", count: 8 << 10)
        for _ in 0..<50 { try await wait { (try? await other.propose(.set("b", value))) != nil } }
        try await expectEqual(group.propose(.set("a", "2")), ByteSlice("1"))
        await expectEqual(group.info.firstIndex, LogIndex(2))
        expectTrue(await other.info.firstIndex > LogIndex(2))
        try await host.close()
    }

    @Test(arguments: [false, true])
    func `a group comes back from its storage`(compacts: Bool) async throws {
        try await writeAndClose(compacts: compacts)
        let host = try await openHost()
        await expectEqual(host.dormantGroups, [1])
        let group = try await open(on: host)
        expectTrue(await host.dormantGroups.isEmpty)
        try await expectEqual(group.read { $0.values }, ["a": "1"])
        await expectEqual(group.info.firstIndex, LogIndex(compacts ? 4 : 2))
        try await host.close()
    }

    @Test func `an image that is ahead of the log replaces it`() async throws {
        try await writeAndClose(compacts: true)
        journal.state.withLock { $0.changes = Array($0.changes.prefix(2)) }
        let host = try await openHost()
        let group = try await open(on: host)
        try await expectEqual(group.propose(.set("a", "2")), ByteSlice("1"))
        try await host.close()
    }

    @Test func `nothing is committed before its sync, and later changes share the next`()
        async throws
    {
        let host = try await openHost()
        let group = try await create(on: host)
        _ = try await group.propose(.set("a", "0"))
        let before = (commit: await group.info.commit, syncs: journal.state.withLock { $0.syncs })
        journal.holdSyncs()
        var proposals = [Task { try await group.propose(.set("a", "1")) }]
        try await wait { journal.heldSyncs == 1 }
        for number in 2...10 {
            proposals.append(Task { try await group.propose(.set("a", "\(number)")) })
            try await wait { await group.info.lastIndex == before.commit + number }
        }
        await expectEqual(group.info.commit, before.commit)
        expectEqual(journal.heldSyncs, 1)
        journal.releaseSyncs()
        for proposal in proposals { _ = try await proposal.value }
        expectEqual(journal.state.withLock { $0.syncs }, before.syncs + 2)
        try await host.close()
    }

    @Test func `a failed sync ends the replica`() async throws {
        let host = try await openHost()
        let group = try await create(on: host)
        journal.state.withLock { $0.failsSyncs = true }
        await #expect(throws: RaftError.outcomeUnknown) { try await group.propose(.set("a", "1")) }
        journal.state.withLock { $0.failsSyncs = false }
        await #expect(throws: RaftError.storageFailed) { try await group.propose(.set("a", "2")) }
        expectTrue(await group.readLocally { $0.values }.isEmpty)
        try await host.close()
    }

    @Test func `a group whose first sync failed can be created again`() async throws {
        let host = try await openHost()
        journal.state.withLock { $0.failsSyncs = true }
        let error = await #expect(throws: RaftHostError.self) { try await create(on: host) }
        expectEqual(error?.description.contains("could not be written"), true)
        journal.state.withLock { $0.failsSyncs = false }
        try await expectEqual(create(on: host).leader(), ReplicaID(1))
        try await host.close()
    }

    @Test func `what a reopened storage shows is synced before its replica starts`() async throws {
        var host = try await openHost()
        let voters = (1...3).map { ReplicaID($0) }
        _ = try await host.createGroup(1, voters: voters, storage: JournalStorage(journal)) {
            MemoryStateMachine()
        }
        try await host.close()
        host = try await openHost()
        journal.state.withLock { $0.failsSyncs = true }
        let error = await #expect(throws: RaftHostError.self) { try await open(on: host) }
        expectEqual(error?.description.contains("could not be written"), true)
        try await host.close()

        host = try await openHost()
        journal.state.withLock { $0.failsSyncs = false }
        // As after a killed process: the vote can be read, and a power cut would lose it.
        let vote = HardState(term: Term(5), vote: ReplicaID(2), commit: LogIndex(1))
        let storage = JournalStorage(journal)
        storage.setHardState(vote)
        _ = try await host.openGroup(1, storage: storage) { MemoryStateMachine() }
        expectEqual(JournalStorage(journal).hardState, vote)
        try await host.close()
    }

    @Test func `closing waits for the sync under way`() async throws {
        let host = try await openHost()
        let group = try await create(on: host)
        journal.holdSyncs()
        let proposal = Task { try await group.propose(.set("a", "1")) }
        try await wait { journal.heldSyncs == 1 }
        let closing = Task { [journal] in
            try await host.close()
            return journal.heldSyncs
        }
        await #expect(throws: RaftError.outcomeUnknown) { try await proposal.value }
        // The directory is still the first host's.
        await #expect(throws: RaftHostError.directoryInUse(folder.path + "/1")) {
            try await openHost()
        }
        journal.releaseSyncs()
        try await expectEqual(closing.value, 0)
    }

    @Test(arguments: [1, 3] as [UInt64])
    func `entries that are being loaded are asked for again`(commit: UInt64) async throws {
        try await writeAndClose()
        storeCommit(commit)
        let host = try await openHost()
        journal.state.withLock { $0.unavailableReads = 5 }
        try await expectEqual(open(on: host).read { $0.values }, ["a": "1"])
        expectEqual(journal.state.withLock { $0.unavailableReads }, 0)
        try await host.close()
    }

    @Test func `a storage that cannot read ends its replica`() async throws {
        try await writeAndClose()
        storeCommit(1)
        let host = try await openHost()
        journal.state.withLock { $0.unavailableReads = .max }
        let group = try await open(on: host)
        // After its election the replica has nothing more to write.
        try await wait { await group.info.commit == LogIndex(4) }
        journal.state.withLock { $0.failsSyncs = true }
        try await wait { (try? await group.leader()) == nil }
        await #expect(throws: RaftError.storageFailed) { try await group.leader() }
        try await host.close()
    }

    @Test func `a storage that cannot read its committed entries ends the wait for an election`()
        async throws
    {
        try await writeAndClose()
        storeCommit(2)
        let term = JournalStorage(journal).hardState.term
        let host = try await openHost()
        journal.state.withLock { $0.unavailableReads = .max }
        let opening = Task { try await open(on: host) }
        try await wait { journal.state.withLock { $0.unavailableReads } < .max - 5 }
        journal.state.withLock { $0.failsSyncs = true }
        let group = try await opening.value
        await #expect(throws: RaftError.storageFailed) { try await group.leader() }
        await expectEqual(group.info.term, term)
        try await host.close()
    }

    @Test func `the log is compacted at half of its limit, counting earlier incarnations`()
        async throws
    {
        let value = String(repeating: "v", count: 10 << 10)
        for incarnation in 1...2 {
            let host = try await openHost()
            let group = try await incarnation == 1 ? create(on: host) : open(on: host)
            for _ in 0..<4 { _ = try await group.propose(.set("a", value)) }
            if incarnation == 1 {
                await expectEqual(group.info.firstIndex, LogIndex(2))
            } else {
                try await wait { await group.info.firstIndex > LogIndex(2) }
            }
            try await host.close()
        }
    }

    @Test func `a log that cannot be compacted stops at its limit`() async throws {
        let host = try await openHost()
        let group = try await create(on: host)
        let images = folder.path + "/1/groups"
        try Folder.threads.platform.files.rename(images, to: images + "-away")
        let command = ByteSlice.set("a", String(repeating: "v", count: 32 << 10))
        for _ in 0..<4 { _ = try await group.propose(command) }
        await #expect(throws: RaftError.overloaded) { try await group.propose(command) }
        try Folder.threads.platform.files.rename(images + "-away", to: images)
        try await wait { (try? await group.propose(command)) != nil }
        try await host.close()
    }

    @Test func `a replica never starts over under its old id`() async throws {
        try await writeAndClose()
        let host = try await openHost()
        let lost = await #expect(throws: RaftHostError.self) {
            try await host.openGroup(1, storage: JournalStorage()) { MemoryStateMachine() }
        }
        expectEqual(lost?.description.contains("its storage is empty"), true)
        await #expect(throws: RaftHostError.groupExists(1)) {
            try await host.createGroup(1, voters: Self.voters, storage: JournalStorage()) {
                MemoryStateMachine()
            }
        }
        await #expect(throws: RaftHostError.groupExists(1)) {
            try await host.createGroup(1, voters: Self.voters) { MemoryStateMachine() }
        }
        await #expect(throws: RaftHostError.groupExists(1)) {
            try await host.joinGroup(1) { MemoryStateMachine() }
        }
        try await expectEqual(open(on: host).read { $0.values }, ["a": "1"])
        try await host.close()
    }

    @Test func `a group and a storage that do not belong together are refused`() async throws {
        try await writeAndClose()
        var host = try await openHost()
        _ = try await host.createGroup(2, voters: Self.voters) { MemoryStateMachine() }
        try await host.close()
        host = try await openHost()
        let errors = [
            await #expect(throws: RaftHostError.self) {
                try await host.openGroup(1) { MemoryStateMachine() }
            },
            await #expect(throws: RaftHostError.self) { try await open(2, on: host) },
            await #expect(throws: RaftHostError.self) { try await create(3, on: host) },
            await #expect(throws: RaftHostError.self) { try await open(3, on: host) },
        ]
        expectEqual(
            errors.map { $0?.description },
            [
                "group 1 has a storage of its own; open it with that storage",
                "group 2 is in the host's write-ahead log; open it without a storage",
                "the storage of the new group 3 is not empty", "unknown group 3",
            ]
        )
        await expectEqual(host.dormantGroups, [1, 2])
        try await host.close()
    }

    // MARK: Over the network

    @Test func `replicas on different storages form one group`() async throws {
        let nodes = try await Nodes(3, withOwnStorage: [2, 3, 4])
        try await nodes.set("a", "1")
        for id in nodes.ids { try await nodes.restart(id) }
        try await nodes.set("b", "2")
        let joined = try await nodes.join()
        let change = ConfigurationChange([.init(.addLearner, joined)])
        try await wait {
            guard let leader = try? await nodes.group(nodes.agreedLeader(of: Self.voters))
            else { return false }
            try? await leader.changeMembership(change)
            return await leader.info.membership.contains(joined)
        }
        try await expectEqual(nodes.read(joined) { $0.values }, ["a": "1", "b": "2"])
        try await nodes.restart(joined)
        try await nodes.set("c", "3")
        for id in nodes.ids { try await expectEqual(nodes.read(id) { $0.values.count }, 3) }
        try await nodes.close()
    }
}
