import Bytes
import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

struct GroupTimeTests {
    @Test func `a member without a heartbeat for a session is removed`() throws {
        let coordinator = Coordinator()
        let members = try coordinator.formGroup([JoiningMember(), JoiningMember()])
        coordinator.wait(9_000)
        expectEqual(coordinator.heartbeat(members[0].id, generation: 2), ErrorCode.none)
        coordinator.wait(900)
        expectEqual(coordinator.state(), "Stable")
        coordinator.wait(200)
        expectEqual(coordinator.memberIDs(), [members[0].id])
        expectEqual(coordinator.heartbeat(members[0].id, generation: 2), .rebalanceInProgress)
        expectEqual(coordinator.heartbeat(members[1].id, generation: 2), .unknownMemberId)
    }

    @Test func `a commit counts as a heartbeat`() throws {
        let coordinator = Coordinator()
        let member = try coordinator.formGroup([JoiningMember()])[0]
        for offset in 0..<5 {
            coordinator.wait(8_000)
            coordinator.askToCommit([("t", 0, Int64(offset))], member: member.id, generation: 1)
        }
        expectEqual(coordinator.state(), "Stable")
        coordinator.wait(10_100)
        expectEqual(coordinator.state(), "Empty")
    }

    @Test func `members that do not come back within the rebalance timeout are out`() throws {
        let coordinator = Coordinator()
        let newMember = JoiningMember(session: 100_000, rebalance: 20_000)
        let members = try coordinator.formGroup([newMember, newMember])
        let third = coordinator.join(newMember)
        coordinator.wait(19_900)
        expectTrue(coordinator.isWaiting(third))
        coordinator.wait(200)
        try expectEqual(coordinator.joined(third).generationId, 3)
        try expectEqual(coordinator.joined(third).leader, coordinator.joined(third).memberId)
        expectEqual(coordinator.heartbeat(members[0].id, generation: 3), .unknownMemberId)
    }

    @Test func `a member whose client hangs up in its join has its session to come back`() throws {
        let coordinator = Coordinator()
        let member = JoiningMember(session: 6_000, rebalance: 60_000)
        let members = try coordinator.formGroup([member, member])
        var back = member
        back.id = members[0].id
        let token = coordinator.join(back)
        coordinator.take(coordinator.shard.clientIsGone(token, group: "g", now: coordinator.now))
        expectTrue(!coordinator.isWaiting(token))
        coordinator.wait(5_900)
        #expect(coordinator.memberIDs().contains(members[0].id))
        coordinator.wait(200)
        #expect(!coordinator.memberIDs().contains(members[0].id))
    }

    @Test func `a member that waits in its join is not put out`() throws {
        let coordinator = Coordinator()
        let waiting = JoiningMember(session: 6_000, rebalance: 60_000)
        let members = try coordinator.formGroup([waiting, waiting])
        var back = waiting
        back.id = members[0].id
        let token = coordinator.join(back)
        for _ in 0..<10 {
            coordinator.wait(5_000)
            expectEqual(coordinator.heartbeat(members[1].id, generation: 2), .rebalanceInProgress)
        }
        expectTrue(coordinator.isWaiting(token))
        coordinator.wait(10_100)
        try expectEqual(coordinator.joined(token).generationId, 3)
    }

    @Test func `version 0 waits for a rebalance as long as for a session`() throws {
        let coordinator = Coordinator()
        let newMember = JoiningMember(session: 10_000, rebalance: -1, version: 0)
        let first = try coordinator.joined(coordinator.join(newMember)).memberId
        try coordinator.syncAll([Member(id: first, generation: 1)])
        let second = coordinator.join(newMember)
        coordinator.wait(5_000)
        coordinator.heartbeat(first, generation: 1)
        coordinator.wait(5_100)
        try expectEqual(coordinator.joined(second).generationId, 2)
    }

    @Test func `members that never sync are removed, those that did are asked to rejoin`() throws {
        let coordinator = Coordinator()
        let newMember = JoiningMember(session: 60_000, rebalance: 20_000)
        let leader = try coordinator.joined(coordinator.join(newMember)).memberId
        let token = coordinator.join(newMember)
        coordinator.join(JoiningMember(id: leader, session: 60_000, rebalance: 20_000))
        let follower = try coordinator.joined(token).memberId
        let sync = coordinator.sync(follower, generation: 2)
        coordinator.wait(20_100)
        try expectEqual(coordinator.synced(sync).code, .rebalanceInProgress)
        expectEqual(coordinator.memberIDs(), [follower])
    }

    @Test func `a member asked to rejoin has a whole session to do it`() throws {
        let coordinator = Coordinator()
        let newMember = JoiningMember(session: 6_000, rebalance: 20_000)
        let leader = try coordinator.joined(coordinator.join(newMember)).memberId
        let token = coordinator.join(newMember)
        coordinator.join(JoiningMember(id: leader, session: 6_000, rebalance: 20_000))
        let follower = try coordinator.joined(token).memberId
        let sync = coordinator.sync(follower, generation: 2)
        // The leader is alive, but never assigns.
        while coordinator.isWaiting(sync) {
            coordinator.heartbeat(leader, generation: 2)
            coordinator.wait(1_000)
        }
        try expectEqual(coordinator.synced(sync).code, .rebalanceInProgress)
        coordinator.wait(5_000)
        #expect(coordinator.memberIDs().contains(follower))
        let back = coordinator.join(JoiningMember(id: follower, session: 6_000, rebalance: 20_000))
        coordinator.wait(20_000)
        try expectEqual(coordinator.joined(back).code, ErrorCode.none)
    }

    @Test func `a new group waits a little for more members`() throws {
        let coordinator = Coordinator(delay: 3_000)
        let first = coordinator.join(JoiningMember())
        coordinator.wait(2_900)
        expectTrue(coordinator.isWaiting(first))
        coordinator.wait(200)
        try expectEqual(coordinator.joined(first).generationId, 1)
    }

    @Test func `each newcomer prolongs the wait, up to the rebalance timeout`() throws {
        let coordinator = Coordinator(delay: 3_000)
        let newMember = JoiningMember(session: 30_000, rebalance: 10_000)
        var tokens = [coordinator.join(newMember)]
        // One every two seconds: delays of 3, 3, 3, then the second that is left.
        for _ in 0..<4 {
            coordinator.wait(2_000)
            tokens.append(coordinator.join(newMember))
        }
        coordinator.wait(1_900)
        expectTrue(tokens.allSatisfy { coordinator.isWaiting($0) })
        coordinator.wait(200)
        for token in tokens { try expectEqual(coordinator.joined(token).generationId, 1) }
        try expectEqual(coordinator.joined(tokens[0]).members.count, 5)
    }

    @Test func `a new group whose members leave before it begins is empty again`() throws {
        let coordinator = Coordinator(delay: 3_000)
        let first = coordinator.join(JoiningMember())
        let id = try unwrap(coordinator.memberIDs().first)
        coordinator.wait(1_000)
        coordinator.leave(id)
        try expectEqual(coordinator.joined(first).code, .unknownMemberId)
        coordinator.wait(3_000)
        expectEqual(coordinator.state(), "Empty")
        coordinator.wait(10_000)
        expectEqual(coordinator.shard.nextDeadline, .max)
    }

    @Test func `a group that is no longer empty does not wait for newcomers`() throws {
        let coordinator = Coordinator(delay: 3_000)
        let first = coordinator.join(JoiningMember())
        coordinator.wait(3_100)
        let id = try coordinator.joined(first).memberId
        let second = coordinator.join(JoiningMember())
        coordinator.join(JoiningMember(id: id))
        try expectEqual(coordinator.joined(second).generationId, 2)
    }

    @Test func `nothing waits for the clock when nobody is there`() throws {
        let coordinator = Coordinator()
        expectEqual(coordinator.shard.nextDeadline, .max)
        coordinator.askToCommit([("t", 0, 1)])
        expectEqual(coordinator.shard.nextDeadline, .max)
        let member = try coordinator.formGroup([JoiningMember()])[0]
        #expect(coordinator.shard.nextDeadline <= coordinator.now + 10_000)
        coordinator.leave(member.id)
        // A deadline that was put off or is gone is found so when it comes.
        coordinator.wait(10_000)
        expectEqual(coordinator.shard.nextDeadline, .max)
    }

    @Test func `a group is looked at when its first deadline comes, not before`() throws {
        let coordinator = Coordinator()
        let member = try coordinator.formGroup([JoiningMember()])[0]
        let first = coordinator.shard.nextDeadline
        expectEqual(first, coordinator.now + 10_000)
        coordinator.wait(9_000)
        expectEqual(coordinator.heartbeat(member.id, generation: 1), .some(.none))
        expectEqual(coordinator.shard.nextDeadline, first)
        coordinator.wait(1_000)
        expectEqual(coordinator.state(), "Stable")
        expectEqual(coordinator.shard.nextDeadline, first + 9_000)
        coordinator.wait(8_950)
        expectEqual(coordinator.state(), "Stable")
        coordinator.wait(50)
        expectEqual(coordinator.state(), "Empty")
    }
}
