import Bytes
import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

struct LeadershipTests {
    private let coordinator = Coordinator()

    @Test func `a waiting request gets one error that makes it look for the coordinator again`()
        throws
    {
        let first = try coordinator.joined(coordinator.join(JoiningMember())).memberId
        let other = coordinator.join(JoiningMember())
        coordinator.join(JoiningMember(id: first))
        let follower = try coordinator.joined(other).memberId
        coordinator.commitsAtOnce = false
        let syncs = [
            coordinator.sync(follower, generation: 2),
            coordinator.sync(first, generation: 2, assigning: [first: "A"]),
        ]
        let join = coordinator.join(JoiningMember(group: "h"))
        let rejoin = coordinator.join(JoiningMember(group: "h"))
        let commit = coordinator.askToCommit([("t", 0, 5)], group: "i")
        coordinator.loseLead()
        for sync in syncs { try expectEqual(coordinator.synced(sync).code, .notCoordinator) }
        try expectEqual(coordinator.joined(join).code, ErrorCode.none)
        try expectEqual(coordinator.joined(rejoin).code, .notCoordinator)
        try expectEqual(coordinator.commitCodes(commit), [.notCoordinator])
        // The outcome of writes from before does not matter any more.
        coordinator.fail(.notLeaderOrFollower)
    }

    @Test func `a coordinator that leads again knows what was committed`() throws {
        let member = try coordinator.formGroup([JoiningMember()])[0]
        coordinator.askToCommit([("t", 0, 5)], member: member.id, generation: 1)
        coordinator.askToCommit([("t", 0, 6)], group: "simple")
        coordinator.join(JoiningMember(group: "never written"))
        coordinator.loseLead()
        coordinator.pass(100_000)
        coordinator.lead()
        expectEqual(coordinator.offset("t"), 5)
        expectEqual(coordinator.offset("t", group: "simple"), 6)
        expectEqual(coordinator.shard.list().map(\.id), ["g", "simple"])
        expectEqual(coordinator.heartbeat(member.id, generation: 1), ErrorCode.none)
        let sync = coordinator.sync(member.id, generation: 1)
        try expectEqual(coordinator.synced(sync).text, "of " + member.id)
    }

    @Test func `what was under way when the lead was lost is forgotten`() throws {
        let members = try coordinator.formGroup([JoiningMember(), JoiningMember()])
        coordinator.join(JoiningMember(id: members[0].id, protocols: [("range", "new")]))
        coordinator.join(JoiningMember(version: 9))
        coordinator.loseLead()
        coordinator.lead()
        expectEqual(coordinator.state(), "Stable")
        expectEqual(coordinator.memberIDs(), members.map(\.id))
        coordinator.join(JoiningMember(id: members[0].id))
        let second = coordinator.join(JoiningMember(id: members[1].id))
        try expectEqual(coordinator.joined(second).generationId, 3)
    }

    @Test func `a follower keeps up with what another coordinator writes`() throws {
        let other = Coordinator()
        let member = try other.formGroup([JoiningMember()])[0]
        other.askToCommit([("t", 0, 5)], member: member.id, generation: 1)
        coordinator.loseLead()
        coordinator.follow(other.log)
        coordinator.lead()
        expectEqual(coordinator.offset("t"), 5)
        expectEqual(coordinator.heartbeat(member.id, generation: 1), ErrorCode.none)
    }

    @Test func `members have a whole session to find the new coordinator`() throws {
        let members = try coordinator.formGroup([JoiningMember(), JoiningMember()])
        coordinator.restart()
        // The records were read long before this node came to lead.
        coordinator.pass(1_000_000)
        coordinator.lead()
        coordinator.wait(9_900)
        expectEqual(coordinator.memberIDs(), members.map(\.id))
        expectEqual(coordinator.heartbeat(members[0].id, generation: 2), ErrorCode.none)
        coordinator.wait(200)
        expectEqual(coordinator.memberIDs(), [members[0].id])
    }

    @Test func `records that cannot be read are counted and passed over`() {
        let bad: [(key: [UInt8], value: [UInt8]?)] = [
            ([], nil), ([0], nil), ([0, 9, 1, 2], [0, 0]), ([0, 1, 0, 5, 65], [0, 3]),
            ([0, 2, 0, 1, 65], [0, 99]), ([0, 2, 0, 1, 65], [0, 3, 0]),
        ]
        for (key, value) in bad {
            coordinator.shard.replay(
                CoordinatorRecord(key: ByteSlice(key), value: value.map { ByteSlice($0) }),
                from: RecordOrigin(offset: 0),
                isLoading: true
            )
        }
        expectEqual(coordinator.shard.unknownRecords, bad.count)
        #expect(coordinator.shard.list().isEmpty)
    }
}
