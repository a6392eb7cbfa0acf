import Platform
import Raft
import TestSupport
import Testing

@testable import RaftRuntime

/// A follower of three whose log is not in the WAL.
struct ExternalLogStorageTests {
    private let replicas: Replicas
    private let replica: PartitionReplica

    init() throws {
        replicas = try Replicas()
        let log = MemoryLogStorage(membership: Membership())
        let storage = ExternalLogStorage(log, on: replicas.machine.loop)
        storage.initialize(voters: [ReplicaID(1), ReplicaID(2), ReplicaID(3)]) { _ in }
        replicas.machine.loop.turn()
        replica = try replicas.manager.start(
            group: 1,
            storage: storage,
            stateMachine: MemoryStateMachine()
        )
    }

    private func receive(_ body: Message.Body) {
        replica.step(Message(from: ReplicaID(2), to: ReplicaID(1), term: Term(2), body: body))
        replicas.machine.loop.turn()
    }

    @Test func `it ends when the leader counts on entries that its storage has lost`() {
        var failure: (any Error)?
        replica.script.onStorageFailed = { failure = $0 }
        receive(.heartbeat(.init(commit: LogIndex(1))))
        expectNil(failure)
        expectEqual(replica.info.leader, ReplicaID(2))
        receive(.heartbeat(.init(commit: LogIndex(9))))
        expectEqual((failure as? AcknowledgedEntriesLost)?.commit, LogIndex(9))
        #expect(throws: RaftError.storageFailed) { try replica.propose(.empty) }
    }

    @Test func `it keeps no file of the WAL`() {
        var needed: [UInt64] = []
        replicas.manager.reclaim(below: 5) { needed.append($0) }
        expectEqual(needed, [5])
    }
}
