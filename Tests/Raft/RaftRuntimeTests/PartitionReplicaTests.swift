import Bytes
import Platform
import Raft
import TestSupport
import Testing
import WriteAheadLog

@testable import RaftRuntime

struct PartitionReplicaTests {
    private let replicas: Replicas
    private var machine: ManualMachine { replicas.machine }

    init() throws { replicas = try Replicas() }

    private func set(_ key: String, _ value: String = "v") -> RaftPayload {
        RaftPayload(MemoryStateMachine.Command.set(key: key, value: value).encoded)
    }

    private func error(_ body: () throws -> Void) -> RaftError? {
        do {
            try body()
            return nil
        } catch {
            return error as? RaftError
        }
    }

    // MARK: One voter

    @Test func `an entry is applied only after the fdatasync that holds it`() throws {
        let state = MemoryStateMachine()
        let replica = try replicas.start(5, state)
        let syncs = replicas.metrics.fdatasyncs.current
        let index = try replica.propose(set("a"))
        for _ in 0..<10 { machine.loop.turn() }
        expectTrue(state.values.isEmpty)
        expectTrue(replica.info.commit < index)
        expectEqual(replicas.metrics.fdatasyncs.current, syncs)
        expectTrue(machine.writing.run())
        expectEqual(replicas.metrics.fdatasyncs.current, syncs + 1)
        #expect(state.values.isEmpty)
        machine.loop.turn()
        expectEqual(state.values, ["a": "v"])
        expectEqual(replica.info.commit, index)
        expectEqual(replica.info.applied, index)
    }

    @Test func `leading begins once the term's own entry is applied`() throws {
        let replica = try replicas.start(5, leads: false)
        var reported: [String] = []
        replica.script.onLeadership = { reported.append("\($0) \($1)") }
        expectEqual(error { try replica.propose(set("a")) }, .notLeader(leader: nil))
        replica.campaign()
        machine.loop.turn()
        expectTrue(reported.isEmpty)
        expectTrue(!replica.info.isLeader)
        // The vote is durable: it leads, but its own entry is not written yet.
        expectTrue(machine.writing.run())
        machine.loop.turn()
        expectTrue(reported.isEmpty)
        expectTrue(replica.info.isLeader)
        expectTrue(!replica.isReadyLeader)
        machine.settle()
        expectTrue(reported == ["true 1"])
        expectTrue(replica.isReadyLeader)
        let info = replica.info
        expectTrue(info.isLeader)
        expectTrue(info.term == Term(1))
        expectTrue(info.leader == ReplicaID(1))
        expectEqual(info.applied, LogIndex(1))
        expectEqual(info.commit, LogIndex(1))
    }

    @Test func `whatever is proposed in a turn goes into one write`() throws {
        let state = MemoryStateMachine()
        let replica = try replicas.start(5, state)
        let batches = replicas.metrics.batches.current
        var indices: [LogIndex] = []
        for number in 0..<100 { indices.append(try replica.propose(set("\(number)"))) }
        machine.settle()
        expectEqual(indices, (0..<100).map { indices[0] + $0 })
        expectEqual(state.values.count, 100)
        expectEqual(replicas.metrics.batches.current, batches + 1)
    }

    @Test func `what is proposed while a write is under way goes into the next`() throws {
        let state = MemoryStateMachine()
        let replica = try replicas.start(5, state)
        try replica.propose(set("a"))
        machine.loop.turn()
        try replica.propose(set("b"))
        machine.loop.turn()
        #expect(state.values.isEmpty)
        machine.settle()
        expectEqual(state.values.keys.sorted(), ["a", "b"])
    }

    @Test func `a turn in which nothing happened writes nothing`() throws {
        let replica = try replicas.start(5)
        let batches = replicas.metrics.batches.current
        for _ in 0..<20 {
            replica.tick()
            machine.settle()
        }
        expectEqual(replicas.metrics.batches.current, batches)
    }

    @Test func `the owner is notified once per turn of what was applied`() throws {
        let replica = try replicas.start(5)
        var applied: [LogIndex] = []
        replica.script.onApplied = { applied.append(replica.info.applied) }
        for _ in 0..<10 { try replica.propose(set("a")) }
        machine.settle()
        expectEqual(applied, [LogIndex(11)])
    }

    // MARK: After a restart

    @Test func `what was acknowledged is applied again after a restart`() throws {
        let replica = try replicas.start(5)
        for number in 0..<50 { try replica.propose(set("\(number)", "of the first boot")) }
        machine.settle()
        try replicas.restart()
        let state = MemoryStateMachine()
        let again = try replicas.start(5, state)
        expectEqual(state.values.count, 50)
        expectEqual(again.info.term, Term(2))
        try again.propose(set("0", "of the second"))
        machine.settle()
        expectEqual(state.values["0"], "of the second")
    }

    @Test func `what was only proposed may be gone, and nothing is half there`() throws {
        let replica = try replicas.start(5)
        try replica.propose(set("a"))
        machine.settle()
        try replica.propose(set("b"))
        machine.loop.turn()
        try replicas.restart()
        let state = MemoryStateMachine()
        _ = try replicas.start(5, state)
        expectEqual(state.values, ["a": "v"])
    }

    @Test func `a restart goes on where the state machine is`() throws {
        let state = MemoryStateMachine()
        let replica = try replicas.start(5, state)
        for number in 0..<10 { try replica.propose(set("\(number)")) }
        machine.settle()
        let snapshot = try state.snapshot(lastIndex: LogIndex(6), lastTerm: Term(1))
        try replicas.restart()
        let restored = MemoryStateMachine()
        try restored.restore(snapshot, lastIndex: LogIndex(6), lastTerm: Term(1))
        let again = try replicas.start(5, restored, appliedTerm: 1)
        expectEqual(restored.values, state.values)
        expectEqual(again.storage.firstIndex, LogIndex(7))
    }

    @Test func `a vote is remembered: terms only grow over restarts`() throws {
        _ = try replicas.start(5)
        for term: UInt64 in 2...4 {
            try replicas.restart()
            try expectEqual(replicas.start(5).info.term, Term(term))
        }
    }

    @Test func `entries left in the log wait while memory is short`() throws {
        let replica = try replicas.start(5)
        try replica.propose(set("a"))
        machine.settle()
        try replicas.restart()
        struct FullCache: WritePressureSource { let pressure = WritePressure.cacheFull }
        replicas.manager.memory = FullCache()
        let state = MemoryStateMachine()
        _ = try replicas.start(5, state)
        machine.loop.fireTimers()
        machine.settle()
        #expect(state.values.isEmpty)
        replicas.manager.memory = nil
        machine.loop.fireTimers()
        machine.settle()
        expectEqual(state.values, ["a": "v"])
    }

    // MARK: Ends

    @Test func `after a failed fdatasync nothing is acknowledged any more`() throws {
        let state = MemoryStateMachine()
        let replica = try replicas.start(5, state)
        var reported: [String] = []
        replica.script.onLeadership = { leads, _ in reported.append("leads: \(leads)") }
        replica.script.onStorageFailed = { _ in reported.append("failed") }
        try replica.propose(set("a"))
        replicas.files.syncFails = true
        machine.settle()
        replicas.files.syncFails = false
        machine.settle()
        expectTrue(state.values.isEmpty)
        expectTrue(reported == ["leads: false", "failed"])
        expectEqual(error { try replica.propose(set("b")) }, .storageFailed)
        machine.settle()
        expectTrue(replicas.wal.isPoisoned)
        expectTrue(state.values.isEmpty)
    }

    @Test func `a stopped replica takes nothing more`() throws {
        let state = MemoryStateMachine()
        let replica = try replicas.start(5, state)
        try replica.propose(set("a"))
        machine.loop.turn()
        replica.stop()
        machine.settle()
        expectTrue(state.values.isEmpty)
        expectTrue(replicas.manager.replica(5) == nil)
        expectEqual(error { try replica.propose(set("b")) }, .stopped)
    }

    @Test(.timeLimit(.minutes(10)))
    func `a waiting proposer gets the state machine's result`() async throws {
        let platform = RealPlatform(loopCount: 1)
        let loop = platform.loops[0]
        let directory = replicas.directory + "-real"
        defer { try? platform.files.removeTree(directory) }
        let configuration = WALConfiguration(directory: directory, fileBytes: 1 << 20)
        let wal = try GroupCommitWAL.open(
            configuration,
            files: platform.files,
            worker: platform.makeWorker(name: "wal"),
            preparer: platform.makeWorker(name: "files"),
            clock: platform.clock,
            generator: platform.makeGenerator()
        ) { _, _, _ in }
        let responses = try await Task(executorPreference: loop) {
            let manager = RaftReplicaManager(
                loop: loop,
                wal: wal,
                reader: platform.makeWorker(name: "reads"),
                replicaID: ReplicaID(1),
                generator: platform.makeGenerator()
            )
            // The loop outlives the test and calls it at the end of every turn.
            _ = Unmanaged.passRetained(manager)
            let storage = WALRaftStorage(
                group: 1,
                membership: Membership(voters: [ReplicaID(1)])
            )
            let replica = try manager.start(
                group: 1,
                storage: storage,
                stateMachine: MemoryStateMachine()
            )
            await withUnsafeContinuation { (leads: UnsafeContinuation<Void, Never>) in
                replica.script.onLeadership = { _, _ in leads.resume() }
                replica.campaign()
            }
            var responses: [String] = []
            for number in 0..<20 {
                let payload = set("a", "\(number)")
                let response = try await replica.proposeAndWait(payload)
                responses.append(String(decoding: response.array, as: UTF8.self))
            }
            replica.stop()
            return responses
        }.value
        expectEqual(responses, [""] + (0..<19).map { "\($0)" })
        try await wal.close()
    }
}
