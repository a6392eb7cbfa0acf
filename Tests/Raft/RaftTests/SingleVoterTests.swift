import Raft
import TestSupport
import Testing

/// A group of one: everything hangs on the disk, nothing on the network.
struct SingleVoterTests {
    let log = MemoryLog()

    func makeNode(hardState: HardState = HardState()) throws -> RaftNode {
        let configuration = RaftNode.Configuration(id: ReplicaID(1), randomSeed: 1)
        return try RaftNode(
            configuration: configuration,
            log: log,
            hardState: hardState,
            membership: Membership(voters: [ReplicaID(1)])
        )
    }

    func makeLeader() throws -> RaftNode {
        var node = try makeNode()
        node.campaign()
        while node.hasReady {
            let ready = node.ready()
            log.write(ready)
            node.onPersisted(ready.number)
            if let last = ready.committedEntries.last { node.onApplied(last.index) }
        }
        return node
    }

    @Test func `it leads only once its vote is durable`() throws {
        var node = try makeNode()
        node.campaign()
        let ready = node.ready()
        expectEqual(ready.hardState, HardState(term: Term(1), vote: ReplicaID(1)))
        expectTrue(ready.mustSync)
        expectTrue(ready.messages.isEmpty)
        expectTrue(ready.persistedMessages.isEmpty)
        expectEqual(node.role, .candidate)
        expectEqual(node.hasReady, false)
        node.onPersisted(ready.number)
        expectEqual(node.role, .leader)
        expectEqual(node.commit, .zero)
    }

    @Test func `it commits an entry only once that is durable`() throws {
        var node = try makeLeader()
        expectEqual(node.commit, LogIndex(1), "the no-op of its term")
        let receipt = try node.propose(RaftPayload(copying: [7]))
        expectEqual(receipt, ProposalReceipt(first: LogIndex(2), last: LogIndex(2), term: Term(1)))
        let writing = node.ready()
        expectEqual(writing.entries.map(\.index), [LogIndex(2)])
        #expect(writing.committedEntries.isEmpty)
        expectTrue(writing.mustSync)
        expectEqual(node.commit, LogIndex(1))
        expectEqual(node.hasReady, false)
        log.write(writing)
        node.onPersisted(writing.number)
        expectEqual(node.commit, LogIndex(2))
        let applying = node.ready()
        expectEqual(applying.committedEntries.map(\.index), [LogIndex(2)])
        expectEqual(applying.hardState?.commit, LogIndex(2))
        expectTrue(!applying.mustSync, "a commit index alone need not be synced")
        node.onApplied(LogIndex(2))
        expectEqual(node.applied, LogIndex(2))
    }

    @Test func `a recycled Ready says nothing of the turn before`() throws {
        var node = try makeNode()
        var ready = Ready(number: 0)
        var turns: [String] = []
        node.campaign()
        for value in 0..<2 as Range<UInt8> {
            while node.takeReady(into: &ready) {
                let state = ready.softState.map { " \($0.role)" } ?? ""
                turns.append(
                    "\(ready.entries.map(\.index)) \(ready.committedEntries.map(\.index))"
                        + " \(ready.mustSync)\(state)"
                )
                log.write(ready)
                node.onPersisted(ready.number)
                if let last = ready.committedEntries.last { node.onApplied(last.index) }
                node.recycle(&ready)
            }
            try node.propose(RaftPayload(copying: [value]))
        }
        let election = ["[] [] true candidate", "[1] [] true leader", "[] [1] false"]
        expectEqual(turns, election + ["[2] [] true", "[] [2] false"])
    }

    @Test func `several writes are in flight and a later one covers the earlier`() throws {
        var node = try makeLeader()
        var numbers: [UInt64] = []
        for value in 0..<5 as Range<UInt8> {
            try node.propose(RaftPayload(copying: [value]))
            let ready = node.ready()
            expectEqual(ready.entries.count, 1)
            log.write(ready)
            numbers.append(ready.number)
        }
        node.onPersisted(numbers[1])
        expectEqual(node.commit, LogIndex(3))
        node.onPersisted(numbers[4])
        expectEqual(node.commit, LogIndex(6))
        node.onPersisted(numbers[2])
        expectEqual(node.commit, LogIndex(6))
        let ready = node.ready()
        expectEqual(ready.committedEntries.map(\.payload.bytes), [[0], [1], [2], [3], [4]])
    }

    @Test func `a crash before the write is durable loses what was never acknowledged`() throws {
        var node = try makeLeader()
        try node.propose(RaftPayload(copying: [7]))
        _ = node.ready()
        // The power fails: nothing of that Ready was written.
        var restarted = try makeNode(hardState: HardState(term: Term(1), vote: ReplicaID(1)))
        expectEqual(restarted.lastIndex, LogIndex(1))
        restarted.campaign()
        let ready = restarted.ready()
        expectEqual(ready.hardState?.term, Term(2))
    }
}
