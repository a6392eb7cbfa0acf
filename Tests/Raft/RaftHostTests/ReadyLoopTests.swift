import Raft
import RaftRuntime
import TestSupport
import Testing

/// A replica that does by itself what the runtime does: the loop the article on it shows.
final class Replica {
    var node: RaftNode
    let log: MemoryLogStorage
    var applied: [String] = []

    init(_ id: ReplicaID, voters: [ReplicaID]) throws {
        log = MemoryLogStorage(membership: Membership(voters: voters))
        node = try RaftNode(
            configuration: RaftNode.Configuration(id: id, randomSeed: id.rawValue),
            log: log,
            hardState: log.hardState,
            membership: log.base.membership
        )
    }

    /// Processes every Ready of the node, and returns the messages to send.
    func work() -> [Message] {
        var outgoing: [Message] = []
        while node.hasReady {
            let ready = node.ready()
            outgoing += ready.messages
            if let snapshot = ready.snapshot { log.reset(to: snapshot.metadata) }
            log.append(ready.entries)
            if let hardState = ready.hardState { log.setHardState(hardState) }
            // A log on a disk is synced here, if `ready.mustSync`.
            node.onPersisted(ready.number)
            outgoing += ready.persistedMessages
            for entry in ready.committedEntries where entry.kind == .normal {
                applied.append(String(decoding: entry.payload.bytes, as: UTF8.self))
            }
            if let last = ready.committedEntries.last { node.onApplied(last.index) }
        }
        return outgoing
    }
}

struct ReadyLoopTests {
    /// Carries messages until nobody has anything to say.
    private static func settle(_ replicas: [Replica]) throws {
        var isQuiet = false
        while !isQuiet {
            isQuiet = true
            for replica in replicas {
                for message in replica.work() {
                    isQuiet = false
                    let receiver = Int(message.to.rawValue) - 1
                    try replicas[receiver].node.step(message)
                }
            }
        }
    }

    @Test func `three replicas in memory agree`() throws {
        let voters = [ReplicaID(1), ReplicaID(2), ReplicaID(3)]
        let replicas = try voters.map { try Replica($0, voters: voters) }
        replicas[0].node.campaign()
        try Self.settle(replicas)
        expectEqual(replicas[0].node.role, .leader)
        try replicas[0].node.propose(RaftPayload(copying: Array("hello".utf8)))
        try Self.settle(replicas)
        for replica in replicas { expectEqual(replica.applied.last, "hello") }
    }
}
