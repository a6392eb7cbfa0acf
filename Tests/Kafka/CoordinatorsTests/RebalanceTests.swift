import Bytes
import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform
import ServerDefaults
import TestSupport
import Testing

struct RebalanceTests {
    @Test func `two members join, the leader assigns, both get their part`() throws {
        let coordinator = Coordinator()
        let first = coordinator.join(JoiningMember(protocols: [("range", "one")]))
        let id = try coordinator.joined(first).memberId
        try expectEqual(coordinator.joined(first).leader, id)

        let second = coordinator.join(JoiningMember(protocols: [("range", "two")]))
        expectTrue(coordinator.isWaiting(second))
        expectEqual(coordinator.heartbeat(id, generation: 1), .rebalanceInProgress)
        let again = coordinator.join(JoiningMember(id: id, protocols: [("range", "one")]))

        let leading = try coordinator.joined(again)
        let following = try coordinator.joined(second)
        expectEqual(leading.generationId, 2)
        expectEqual(following.generationId, 2)
        expectEqual(leading.leader, id)
        expectEqual(following.leader, id)
        expectEqual(leading.protocolName, "range")
        expectEqual(leading.protocolType, "consumer")
        expectEqual(leading.members.map(\.memberId), [id, following.memberId])
        expectEqual(leading.members.map(\.metadata), [ByteSlice("one"), ByteSlice("two")])
        #expect(following.members.isEmpty)

        let waiting = coordinator.sync(following.memberId, generation: 2)
        expectTrue(coordinator.isWaiting(waiting))
        let assignments = [id: "A", following.memberId: "B"]
        let leads = coordinator.sync(id, generation: 2, assigning: assignments)
        try expectEqual(coordinator.synced(leads).text, "A")
        try expectEqual(coordinator.synced(waiting).text, "B")
        expectEqual(coordinator.state(), "Stable")
        expectEqual(coordinator.heartbeat(id, generation: 2), ErrorCode.none)
    }

    @Test func `a group goes over from range to cooperative sticky, one member after the other`()
        throws
    {
        let coordinator = Coordinator()
        let both = [("cooperative-sticky", "c"), ("range", "r")]
        let members = try coordinator.formGroup([JoiningMember(), JoiningMember()])

        let upgraded = coordinator.join(JoiningMember(id: members[1].id, protocols: both))
        let old = coordinator.join(JoiningMember(id: members[0].id))
        try expectEqual(coordinator.joined(upgraded).protocolName, "range")
        try expectEqual(coordinator.joined(old).protocolName, "range")

        let last = coordinator.join(JoiningMember(id: members[0].id, protocols: both))
        let other = coordinator.join(JoiningMember(id: members[1].id, protocols: both))
        try expectEqual(coordinator.joined(last).protocolName, "cooperative-sticky")
        try expectEqual(coordinator.joined(last).members.map(\.metadata), [.init("c"), .init("c")])
        try expectEqual(coordinator.joined(other).generationId, 4)
    }

    @Test func `the protocol most members prefer wins`() throws {
        let coordinator = Coordinator()
        let ab = [("a", "1"), ("b", "1")]
        let ba = [("b", "2"), ("a", "2")]
        let id = try coordinator.joined(coordinator.join(JoiningMember(protocols: ab))).memberId
        let second = coordinator.join(JoiningMember(protocols: ba))
        coordinator.join(JoiningMember(protocols: ba))
        coordinator.join(JoiningMember(id: id, protocols: ab))
        try expectEqual(coordinator.joined(second).protocolName, "b")
    }

    @Test func `a member must come back with the id it is given`() throws {
        let coordinator = Coordinator()
        let first = try coordinator.joined(
            coordinator.join(JoiningMember(client: "app", version: 4))
        )
        expectEqual(first.code, .memberIdRequired)
        expectEqual(first.memberId, "app-1")
        expectEqual(coordinator.state(), "Empty")

        let second = coordinator.join(JoiningMember(id: first.memberId, client: "app", version: 4))
        try expectEqual(coordinator.joined(second).code, ErrorCode.none)
        expectEqual(coordinator.memberIDs(), [first.memberId])
    }

    @Test func `an id given out holds the join phase until it comes back or is given up`() throws {
        let coordinator = Coordinator()
        let id = try coordinator.joined(coordinator.join(JoiningMember())).memberId
        try coordinator.syncAll([Member(id: id, generation: 1)])
        let pending = try coordinator.joined(coordinator.join(JoiningMember(version: 9))).memberId

        let again = coordinator.join(JoiningMember(id: id))
        expectTrue(coordinator.isWaiting(again))
        expectEqual(coordinator.leave(pending), ErrorCode.none)
        try expectEqual(coordinator.joined(again).generationId, 2)
    }

    @Test func `an id nobody comes back with lapses after a session`() throws {
        let coordinator = Coordinator()
        let id = try coordinator.joined(coordinator.join(JoiningMember())).memberId
        try coordinator.syncAll([Member(id: id, generation: 1)])
        let pending = try coordinator.joined(coordinator.join(JoiningMember(version: 9))).memberId
        let again = coordinator.join(JoiningMember(id: id))
        coordinator.wait(9_900)
        expectTrue(coordinator.isWaiting(again))
        coordinator.wait(200)
        try expectEqual(coordinator.joined(again).generationId, 2)
        let late = coordinator.join(JoiningMember(id: pending, version: 9))
        try expectEqual(coordinator.joined(late).code, .unknownMemberId)
    }

    @Test func `an unknown member gets an error that says so`() throws {
        let coordinator = Coordinator()
        try expectEqual(
            coordinator.joined(coordinator.join(JoiningMember(id: "x"))).code,
            .unknownMemberId
        )
        expectEqual(coordinator.heartbeat("x", generation: 1), .unknownMemberId)
        expectEqual(coordinator.leave("x"), .unknownMemberId)
        try expectEqual(
            coordinator.synced(coordinator.sync("x", generation: 1)).code,
            .unknownMemberId
        )

        _ = try coordinator.formGroup([JoiningMember()])
        try expectEqual(
            coordinator.joined(coordinator.join(JoiningMember(id: "x"))).code,
            .unknownMemberId
        )
        expectEqual(coordinator.heartbeat("x", generation: 1), .unknownMemberId)
        expectEqual(coordinator.leave("x"), .unknownMemberId)
        try expectEqual(
            coordinator.synced(coordinator.sync("x", generation: 1)).code,
            .unknownMemberId
        )
        expectEqual(coordinator.state(), "Stable")
    }

    @Test func `another generation is refused`() throws {
        let coordinator = Coordinator()
        let member = try coordinator.formGroup([JoiningMember()])[0]
        for generation: Int32 in [-1, 0, 2] {
            expectEqual(
                coordinator.heartbeat(member.id, generation: generation),
                .illegalGeneration
            )
            let token = coordinator.sync(member.id, generation: generation)
            try expectEqual(coordinator.synced(token).code, .illegalGeneration)
        }
    }

    @Test func `a member that shares no protocol, or is of another type, stays out`() throws {
        let coordinator = Coordinator()
        let nothing = coordinator.join(JoiningMember(protocols: []))
        try expectEqual(coordinator.joined(nothing).code, .inconsistentGroupProtocol)
        let untyped = coordinator.join(JoiningMember(type: ""))
        try expectEqual(coordinator.joined(untyped).code, .inconsistentGroupProtocol)
        expectEqual(coordinator.state(), "Dead")

        let member = try coordinator.formGroup([JoiningMember()])[0]
        let other = coordinator.join(JoiningMember(protocols: [("sticky", "s")]))
        try expectEqual(coordinator.joined(other).code, .inconsistentGroupProtocol)
        let connect = coordinator.join(JoiningMember(type: "connect"))
        try expectEqual(coordinator.joined(connect).code, .inconsistentGroupProtocol)
        let sync = coordinator.sync(member.id, generation: 1, protocol: "sticky")
        try expectEqual(coordinator.synced(sync).code, .inconsistentGroupProtocol)
        let typed = coordinator.sync(member.id, generation: 1, type: "connect")
        try expectEqual(coordinator.synced(typed).code, .inconsistentGroupProtocol)
        expectEqual(coordinator.state(), "Stable")
    }

    @Test func `an empty name and a session out of bounds are refused`() throws {
        let coordinator = Coordinator()
        try expectEqual(
            coordinator.joined(coordinator.join(JoiningMember(group: ""))).code,
            .invalidGroupId
        )
        expectEqual(coordinator.heartbeat("x", generation: 1, group: ""), .invalidGroupId)
        expectEqual(coordinator.leave("x", group: ""), .invalidGroupId)
        for session: Int32 in [-1, 0, 5_999, 1_800_001] {
            let token = coordinator.join(JoiningMember(session: session))
            try expectEqual(coordinator.joined(token).code, .invalidSessionTimeout)
        }
        #expect(coordinator.shard.list().isEmpty)
    }

    @Test func `a full group takes nobody more, but lets members come back`() throws {
        let coordinator = Coordinator { $0.options.maxGroupSize = 2 }
        let members = try coordinator.formGroup([JoiningMember(), JoiningMember()])
        for version: Int16 in [3, 9] {
            let third = coordinator.join(JoiningMember(version: version))
            try expectEqual(coordinator.joined(third).code, .groupMaxSizeReached)
        }
        let fixed = coordinator.join(JoiningMember(instance: "i"))
        try expectEqual(coordinator.joined(fixed).code, .groupMaxSizeReached)
        coordinator.join(JoiningMember(id: members[0].id))
        let back = coordinator.join(JoiningMember(id: members[1].id))
        try expectEqual(coordinator.joined(back).code, ErrorCode.none)
    }

    /// An id whose owner never learned of it must not keep that one out.
    @Test func `of those that were given an id the first to come back are in`() throws {
        let coordinator = Coordinator { $0.options.maxGroupSize = 2 }
        let ids = try (0..<3).map { _ in
            let response = try coordinator.joined(coordinator.join(JoiningMember(version: 9)))
            expectEqual(response.code, .memberIdRequired)
            return response.memberId
        }
        for id in ids.prefix(2) { coordinator.join(JoiningMember(id: id, version: 9)) }
        let last = coordinator.join(JoiningMember(id: ids[2], version: 9))
        try expectEqual(coordinator.joined(last).code, .groupMaxSizeReached)
        expectEqual(coordinator.memberIDs(), Array(ids.prefix(2)))
    }

    @Test func `there are only so many groups`() throws {
        let coordinator = Coordinator { $0.maxGroups = 1 }
        coordinator.join(JoiningMember())
        let other = coordinator.join(JoiningMember(group: "h"))
        try expectEqual(coordinator.joined(other).code, .coordinatorNotAvailable)
        let commit = coordinator.askToCommit([("t", 0, 1)], group: "h")
        try expectEqual(coordinator.commitCodes(commit), [.coordinatorNotAvailable])
    }

    @Test func `a member that leaves starts a rebalance, the last one empties the group`() throws {
        let coordinator = Coordinator()
        let members = try coordinator.formGroup([JoiningMember(), JoiningMember()])
        expectEqual(coordinator.leave(members[0].id), ErrorCode.none)
        expectEqual(coordinator.heartbeat(members[1].id, generation: 2), .rebalanceInProgress)
        let back = try coordinator.joined(coordinator.join(JoiningMember(id: members[1].id)))
        expectEqual(back.leader, members[1].id)
        expectEqual(back.generationId, 3)

        expectEqual(coordinator.leave(members[1].id), ErrorCode.none)
        expectEqual(coordinator.state(), "Empty")
        expectEqual(coordinator.replayed().describe("g").groupState, "Empty")
    }

    @Test func `a follower that repeats its join in a stable group gets the current state`() throws
    {
        let coordinator = Coordinator()
        let members = try coordinator.formGroup([JoiningMember(), JoiningMember()])
        let repeated = try coordinator.joined(coordinator.join(JoiningMember(id: members[1].id)))
        expectTrue(repeated.generationId == 2)
        expectTrue(repeated.members.isEmpty)
        expectEqual(coordinator.state(), "Stable")
        let changed = coordinator.join(
            JoiningMember(id: members[1].id, protocols: [("range", "new")])
        )
        expectTrue(coordinator.isWaiting(changed))
        expectEqual(coordinator.state(), "PreparingRebalance")
    }

    @Test func `a leader that joins again asks for a rebalance`() throws {
        let coordinator = Coordinator()
        let members = try coordinator.formGroup([JoiningMember(), JoiningMember()])
        let again = coordinator.join(JoiningMember(id: members[0].id))
        expectTrue(coordinator.isWaiting(again))
        coordinator.join(JoiningMember(id: members[1].id))
        try expectEqual(coordinator.joined(again).generationId, 3)
    }

    @Test func `the same join sent twice gets two responses, the first a retriable error`()
        throws
    {
        let coordinator = Coordinator()
        let members = try coordinator.formGroup([JoiningMember(), JoiningMember()])
        let first = coordinator.join(JoiningMember(id: members[0].id))
        let second = coordinator.join(JoiningMember(id: members[0].id))
        try expectEqual(coordinator.joined(first).code, .rebalanceInProgress)
        coordinator.join(JoiningMember(id: members[1].id))
        try expectEqual(coordinator.joined(second).code, ErrorCode.none)
    }

    @Test func `the assignment is returned only once it is written`() throws {
        let coordinator = Coordinator()
        let id = try coordinator.joined(coordinator.join(JoiningMember())).memberId
        coordinator.commitsAtOnce = false
        let token = coordinator.sync(id, generation: 1, assigning: [id: "A"])
        expectTrue(coordinator.isWaiting(token))
        expectEqual(coordinator.state(), "CompletingRebalance")
        coordinator.commit()
        try expectEqual(coordinator.synced(token).text, "A")
    }

    @Test func `an assignment that cannot be written fails the sync and starts again`() throws {
        let coordinator = Coordinator()
        let id = try coordinator.joined(coordinator.join(JoiningMember())).memberId
        coordinator.commitsAtOnce = false
        let token = coordinator.sync(id, generation: 1, assigning: [id: "A"])
        coordinator.fail(.notLeaderOrFollower)
        try expectEqual(coordinator.synced(token).code, .notCoordinator)
        expectEqual(coordinator.state(), "PreparingRebalance")
    }

    @Test func `an assignment overtaken by a rebalance is not returned`() throws {
        let coordinator = Coordinator()
        let id = try coordinator.joined(coordinator.join(JoiningMember())).memberId
        coordinator.commitsAtOnce = false
        let sync = coordinator.sync(id, generation: 1, assigning: [id: "A"])
        let other = coordinator.join(JoiningMember())
        try expectEqual(coordinator.synced(sync).code, .rebalanceInProgress)
        let again = coordinator.join(JoiningMember(id: id))
        coordinator.commit()
        expectEqual(coordinator.state(), "CompletingRebalance")
        try expectEqual(coordinator.joined(again).generationId, 2)
        try expectEqual(coordinator.joined(other).generationId, 2)
    }

    @Test func `names of the greatest length that is taken fit into the log`() throws {
        let coordinator = Coordinator()
        let longer = String(repeating: "n", count: 32_768)
        let refused = try coordinator.joined(coordinator.join(JoiningMember(group: longer)))
        expectEqual(refused.errorCode, ErrorCode.invalidGroupId.rawValue)
        let long = String(repeating: "n", count: 32_767)
        var newMember = JoiningMember(
            group: long,
            type: long,
            protocols: [(long, "x")],
            client: long
        )
        let dynamic = try coordinator.joined(coordinator.join(newMember)).memberId
        #expect(dynamic.utf8.count <= Int(Int16.max))
        newMember.instance = long
        let fixed = coordinator.join(newMember)
        coordinator.leave(dynamic, group: long)
        let id = try coordinator.joined(fixed).memberId
        #expect(id.utf8.count <= Int(Int16.max))
        coordinator.sync(id, generation: 2, group: long, instance: long, assigning: [id: "A"])
        expectEqual(coordinator.replayed().describe(long).members.map(\.memberId), [id])
    }
}
