import Bytes
import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

/// KIP-345: a member with an instance id keeps its place over restarts.
struct StaticMembershipTests {
    private let coordinator = Coordinator()

    private func pair() throws -> [Member] {
        try coordinator.formGroup([JoiningMember(instance: "a"), JoiningMember(instance: "b")])
    }

    @Test func `a static member needs no second request to get its id`() throws {
        let response = try coordinator.joined(
            coordinator.join(JoiningMember(instance: "a", version: 9))
        )
        expectEqual(response.code, ErrorCode.none)
        expectTrue(response.memberId.hasPrefix("a-"))
        expectEqual(response.members.map(\.groupInstanceId), ["a"])
    }

    @Test func `a restarted member takes its place without a rebalance`() throws {
        let members = try pair()
        let token = coordinator.join(JoiningMember(instance: "b", version: 9))
        let back = try coordinator.joined(token)
        expectEqual(back.code, ErrorCode.none)
        expectEqual(back.generationId, 2)
        #expect(back.memberId != members[1].id)
        expectTrue(back.leader == members[0].id)
        expectTrue(back.members.isEmpty)
        expectEqual(coordinator.state(), "Stable")
        expectEqual(coordinator.heartbeat(members[0].id, generation: 2), ErrorCode.none)
        let sync = coordinator.sync(back.memberId, generation: 2, instance: "b")
        try expectEqual(coordinator.synced(sync).text, "of " + members[1].id)
    }

    @Test func `the member in whose place another came is fenced`() throws {
        let old = try pair()[1]
        let new = try coordinator.joined(coordinator.join(JoiningMember(instance: "b"))).memberId
        expectEqual(coordinator.heartbeat(old.id, generation: 2, instance: "b"), .fencedInstanceId)
        let sync = coordinator.sync(old.id, generation: 2, instance: "b")
        try expectEqual(coordinator.synced(sync).code, .fencedInstanceId)
        let join = coordinator.join(JoiningMember(id: old.id, instance: "b"))
        try expectEqual(coordinator.joined(join).code, .fencedInstanceId)
        let commit = coordinator.askToCommit(
            [("t", 0, 1)],
            member: old.id,
            generation: 2,
            instance: "b"
        )
        try expectEqual(coordinator.commitCodes(commit), [.fencedInstanceId])
        expectEqual(coordinator.leave(old.id, instance: "b"), .fencedInstanceId)
        expectEqual(coordinator.heartbeat(new, generation: 2, instance: "b"), ErrorCode.none)
        expectEqual(coordinator.heartbeat(new, generation: 2, instance: "c"), .unknownMemberId)
    }

    @Test func `who restarted in a rebalance is known to the next coordinator`() throws {
        let members = try pair()
        let token = coordinator.join(JoiningMember(instance: "b", protocols: [("range", "new")]))
        coordinator.join(JoiningMember(id: members[0].id, instance: "a"))
        let back = try coordinator.joined(token)
        expectEqual(back.code, ErrorCode.none)
        expectEqual(back.generationId, 3)
        // Before anybody had an assignment.
        coordinator.loseLead()
        coordinator.lead()
        let heartbeat = coordinator.heartbeat(back.memberId, generation: 3, instance: "b")
        expectEqual(heartbeat, .illegalGeneration)
        let join = coordinator.join(JoiningMember(id: back.memberId, instance: "b"))
        coordinator.join(
            JoiningMember(id: members[0].id, instance: "a", protocols: [("range", "new")])
        )
        try expectEqual(coordinator.joined(join).code, ErrorCode.none)
    }

    @Test(arguments: [false, true])
    func `in a rebalance too the new id is returned only once it is written`(fails: Bool) throws {
        let members = try pair()
        coordinator.commitsAtOnce = false
        let token = coordinator.join(JoiningMember(instance: "b", protocols: [("range", "new")]))
        coordinator.join(JoiningMember(id: members[0].id, instance: "a"))
        expectTrue(coordinator.isWaiting(token))
        if fails { coordinator.fail(.requestTimedOut) } else { coordinator.commit() }
        let response = try coordinator.joined(token)
        expectEqual(response.code, (fails ? .coordinatorNotAvailable : ErrorCode.none))
        expectEqual(response.memberId.isEmpty, fails)
    }

    @Test func `the new id is returned only once it is written`() throws {
        let old = try pair()[1]
        coordinator.commitsAtOnce = false
        let token = coordinator.join(JoiningMember(instance: "b"))
        expectTrue(coordinator.isWaiting(token))
        coordinator.commit()
        let new = try coordinator.joined(token).memberId
        let members = coordinator.replayed().describe("g").members.map(\.memberId)
        expectTrue(members.contains(new))
        expectTrue(!members.contains(old.id))
    }

    @Test func `a restart that cannot be written is refused`() throws {
        _ = try pair()
        coordinator.commitsAtOnce = false
        let token = coordinator.join(JoiningMember(instance: "b"))
        coordinator.fail(.notLeaderOrFollower)
        try expectEqual(coordinator.joined(token).code, .notCoordinator)
    }

    @Test func `a restarted leader of version 9 skips assigning, an older one is no leader`()
        throws
    {
        _ = try pair()
        let new = try coordinator.joined(coordinator.join(JoiningMember(instance: "a", version: 9)))
        expectTrue(new.skipAssignment)
        expectTrue(new.leader == new.memberId)
        expectTrue(new.members.count == 2)
        let old = try coordinator.joined(coordinator.join(JoiningMember(instance: "a", version: 5)))
        expectTrue(!old.skipAssignment)
        expectTrue(old.leader == new.memberId)
        expectTrue(old.members.isEmpty)
        expectEqual(coordinator.state(), "Stable")
    }

    @Test func `a restarted member that subscribes to something else starts a rebalance`() throws {
        let members = try pair()
        let token = coordinator.join(JoiningMember(instance: "b", protocols: [("range", "new")]))
        expectTrue(coordinator.isWaiting(token))
        expectEqual(coordinator.heartbeat(members[0].id, generation: 2), .rebalanceInProgress)
        coordinator.join(JoiningMember(id: members[0].id, instance: "a"))
        try expectEqual(coordinator.joined(token).generationId, 3)
    }

    @Test func `an instance that joins twice at once fences its first join`() throws {
        let members = try pair()
        coordinator.join(JoiningMember(id: members[0].id, instance: "a"))
        let third = coordinator.join(JoiningMember(instance: "c"))
        let again = coordinator.join(JoiningMember(instance: "c"))
        try expectEqual(coordinator.joined(third).code, .fencedInstanceId)
        expectTrue(coordinator.isWaiting(again))
        coordinator.join(JoiningMember(id: members[1].id, instance: "b"))
        try expectEqual(coordinator.joined(again).code, ErrorCode.none)
        expectEqual(coordinator.memberIDs().count, 3)
    }

    @Test func `an instance that restarts while it waits for its part fences its sync`() throws {
        let id = try coordinator.joined(coordinator.join(JoiningMember(instance: "a"))).memberId
        let other = coordinator.join(JoiningMember(instance: "b"))
        coordinator.join(JoiningMember(id: id, instance: "a"))
        let waiting = coordinator.sync(
            try coordinator.joined(other).memberId,
            generation: 2,
            instance: "b"
        )
        coordinator.join(JoiningMember(instance: "b"))
        try expectEqual(coordinator.synced(waiting).code, .fencedInstanceId)
        expectEqual(coordinator.state(), "PreparingRebalance")
    }

    @Test func `an administrator removes an instance by its name alone`() throws {
        let members = try pair()
        expectEqual(coordinator.leave("", instance: "x"), .unknownMemberId)
        expectEqual(coordinator.leave("", instance: "b"), ErrorCode.none)
        expectEqual(coordinator.memberIDs(), [members[0].id])
        expectEqual(coordinator.state(), "PreparingRebalance")
    }

    @Test func `a static member that misses a rebalance keeps its place until its session ends`()
        throws
    {
        let members = try coordinator.formGroup([
            JoiningMember(instance: "a", session: 30_000, rebalance: 6_000),
            JoiningMember(instance: "b", session: 30_000, rebalance: 6_000),
        ])
        let newMember = JoiningMember(
            id: members[0].id,
            instance: "a",
            session: 30_000,
            rebalance: 6_000
        )
        let token = coordinator.join(newMember)
        coordinator.wait(6_100)
        let response = try coordinator.joined(token)
        expectEqual(response.members.map(\.groupInstanceId), ["a", "b"])
        coordinator.sync(
            members[0].id,
            generation: 3,
            instance: "a",
            assigning: [members[0].id: ""]
        )
        expectEqual(coordinator.state(), "Stable")
        for _ in 0..<30 {
            coordinator.wait(1_000)
            coordinator.heartbeat(members[0].id, generation: 3, instance: "a")
        }
        expectEqual(coordinator.memberIDs(), [members[0].id])
    }

    @Test func `a rebalance nobody comes to waits for the static members' sessions`() throws {
        let members = try coordinator.formGroup([
            JoiningMember(instance: "a", session: 30_000, rebalance: 6_000),
            JoiningMember(instance: "b", session: 30_000, rebalance: 6_000),
        ])
        coordinator.leave("", instance: "b")
        coordinator.wait(12_500)
        expectEqual(coordinator.state(), "PreparingRebalance")
        expectEqual(coordinator.memberIDs(), [members[0].id])
        coordinator.wait(20_000)
        expectEqual(coordinator.state(), "Empty")
    }
}
