import Bytes
import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

struct GroupLifecycleTests {
    private let coordinator = Coordinator()

    // MARK: Deleting

    @Test func `only a group without members can be deleted`() throws {
        try expectEqual(coordinator.deleted(coordinator.delete()), .groupIdNotFound)
        let member = try coordinator.formGroup([JoiningMember()])[0]
        coordinator.askToCommit([("t", 0, 5)], member: member.id, generation: 1)
        try expectEqual(coordinator.deleted(coordinator.delete()), .nonEmptyGroup)
        coordinator.leave(member.id)
        try expectEqual(coordinator.deleted(coordinator.delete()), ErrorCode.none)
        expectEqual(coordinator.state(), "Dead")
        expectNil(coordinator.offset("t"))
        #expect(coordinator.replayed().list().isEmpty)
        #expect(coordinator.replayed().committedOffsets(group: "g").isEmpty)
    }

    @Test func `a group somebody is about to join is not deleted`() throws {
        coordinator.join(JoiningMember(version: 9))
        try expectEqual(coordinator.deleted(coordinator.delete()), .nonEmptyGroup)
    }

    @Test func `a deletion that cannot be written deletes nothing`() throws {
        coordinator.askToCommit([("t", 0, 5)])
        coordinator.commitsAtOnce = false
        let token = coordinator.delete()
        coordinator.fail(.requestTimedOut)
        try expectEqual(coordinator.deleted(token), .coordinatorNotAvailable)
        expectEqual(coordinator.offset("t"), 5)
    }

    @Test func `an offset committed right after a deletion stays`() throws {
        coordinator.askToCommit([("t", 0, 5)])
        coordinator.commitsAtOnce = false
        let deletion = coordinator.delete()
        let commit = coordinator.askToCommit([("t", 0, 6)])
        coordinator.commit()
        try expectEqual(coordinator.deleted(deletion), ErrorCode.none)
        try expectEqual(coordinator.commitCodes(commit), [ErrorCode.none])
        expectEqual(coordinator.offset("t"), 6)
        #expect(coordinator.replayed().committedOffset(group: "g", topic: "t", partition: 0) != nil)
    }

    @Test func `a group with an offset on its way is not deleted`() throws {
        coordinator.askToCommit([("t", 0, 5)])
        coordinator.commitsAtOnce = false
        coordinator.askToCommit([("u", 0, 6)])
        try expectEqual(coordinator.deleted(coordinator.delete()), .nonEmptyGroup)
        coordinator.commit()
        expectEqual(coordinator.offset("t"), 5)
        expectEqual(coordinator.offset("u"), 6)
        #expect(coordinator.replayed().committedOffset(group: "g", topic: "u", partition: 0) != nil)
    }

    @Test func `a group deleted twice at once and used again stays`() throws {
        coordinator.askToCommit([("t", 0, 5)])
        coordinator.commitsAtOnce = false
        coordinator.delete()
        coordinator.delete()
        coordinator.askToCommit([("t", 0, 6)])
        coordinator.commit()
        expectEqual(coordinator.offset("t"), 6)
    }

    @Test func `a member that joins while its group is deleted stays`() throws {
        coordinator.askToCommit([("t", 0, 5)])
        coordinator.commitsAtOnce = false
        let deletion = coordinator.delete()
        let joining = coordinator.join(JoiningMember())
        coordinator.commit()
        try expectEqual(coordinator.deleted(deletion), ErrorCode.none)
        let id = try coordinator.joined(joining).memberId
        expectEqual(coordinator.memberIDs(), [id])
        expectNil(coordinator.offset("t"))
        coordinator.commitsAtOnce = true
        coordinator.sync(id, generation: 1, assigning: [id: "A"])
        expectEqual(coordinator.state(), "Stable")
        expectEqual(coordinator.replayed().describe("g").groupState, "Stable")
    }

    // MARK: Describing

    @Test func `a group is described in each of its states`() throws {
        expectEqual(coordinator.shard.describe("g").groupState, "Dead")
        let first = try coordinator.joined(coordinator.join(JoiningMember(client: "one"))).memberId
        var description = coordinator.shard.describe("g")
        expectEqual(description.groupState, "CompletingRebalance")
        expectEqual(description.protocolData, "")
        try coordinator.syncAll([Member(id: first, generation: 1)])
        description = coordinator.shard.describe("g")
        expectEqual(description.groupState, "Stable")
        expectEqual(description.protocolData, "range")
        expectEqual(description.protocolType, "consumer")
        expectEqual(description.errorCode, 0)
        expectEqual(description.members[0].clientId, "one")
        expectEqual(description.members[0].clientHost, "/host")
        expectEqual(description.members[0].memberMetadata, ByteSlice("r"))
        expectEqual(description.members[0].memberAssignment, ByteSlice("of " + first))
        coordinator.join(JoiningMember(instance: "i"))
        description = coordinator.shard.describe("g")
        expectEqual(description.groupState, "PreparingRebalance")
        expectEqual(description.members.map(\.groupInstanceId), [nil, "i"])
        expectEqual(description.members[0].memberAssignment, ByteSlice("of " + first))
        expectTrue(description.members.allSatisfy { $0.memberMetadata.isEmpty })
    }

    @Test func `the list has every group with its type and state, sorted`() throws {
        _ = try coordinator.formGroup([JoiningMember(group: "b")])
        coordinator.askToCommit([("t", 0, 5)], group: "c")
        coordinator.join(JoiningMember(group: "a", type: "connect"))
        let list = coordinator.shard.list()
        expectEqual(list.map(\.id), ["a", "b", "c"])
        expectEqual(list.map(\.protocolType), ["connect", "consumer", ""])
        expectEqual(list.map(\.state), [.completingRebalance, .stable, .empty])
    }

    @Test func `a group whose only member never came back with its id is gone`() {
        coordinator.join(JoiningMember(version: 9))
        expectEqual(coordinator.shard.list().count, 1)
        coordinator.wait(10_100)
        expectTrue(coordinator.shard.list().isEmpty)
        expectTrue(coordinator.shard.nextDeadline == .max)
    }

    // MARK: Where a group belongs

    @Test func `groups are spread as Java hashes their names`() {
        expectEqual(OffsetsPartitioner.partition(of: "", count: 50), 0)
        // "hello".hashCode() is 99162322, "my-group".hashCode() is -1906497762.
        expectEqual(OffsetsPartitioner.partition(of: "hello", count: 50), 22)
        expectEqual(OffsetsPartitioner.partition(of: "my-group", count: 50), 12)
        // Its hash is the smallest 32-bit number, which has no absolute value.
        expectEqual(OffsetsPartitioner.partition(of: "polygenelubricants", count: 50), 0)
        #expect(OffsetsPartitioner.partition(of: "é😀", count: 7) >= 0)
    }
}
