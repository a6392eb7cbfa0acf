import Bytes
import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

private let all: NamedPartitions = ["t": [0, 1, 2, 3]]

extension Coordinator {
    /// A stable classic group of one member, in generation 1.
    fileprivate func formClassicGroup(
        instance: String? = nil,
        assignor: String = "range",
        owning owned: NamedPartitions = [:],
        assignment: ByteSlice = Embedded.assignment(all)
    ) throws -> String {
        let id = try joined(joinClassic(owning: owned, instance: instance, assignors: [assignor]))
            .memberId
        syncClassic(id, generation: 1, assigning: [id: assignment])
        expectEqual(state(), "Stable")
        return id
    }

    /// A classic member of a consumer group joins and syncs.
    fileprivate func rejoin(
        _ id: String,
        owning owned: NamedPartitions = [:]
    ) throws -> (generation: Int32, assignment: NamedPartitions) {
        let generation = try joined(joinClassic(id, owning: owned)).generationId
        let response = try synced(syncClassic(id, generation: generation))
        expectEqual(response.code, ErrorCode.none)
        return (generation, try Embedded.partitions(in: response.assignment))
    }
}

struct GroupMigrationTests {
    private let coordinator = Coordinator.withTopic()

    @Test func `an empty group changes its protocol in both directions and keeps its offsets`()
        throws
    {
        let coordinator = Coordinator.withTopic { $0.consumer.migrationPolicy = .disabled }
        let id = try coordinator.formClassicGroup()
        coordinator.askToCommit([("t", 0, 5)], member: id, generation: 1)
        coordinator.leave(id)
        try expectEqual(coordinator.ask(.join("a")).assignment, all)
        try expectEqual(
            coordinator.joined(coordinator.joinClassic()).code,
            .inconsistentGroupProtocol
        )
        try coordinator.ask(Heartbeat(member: "a", epoch: -1))
        _ = try coordinator.formClassicGroup()
        expectEqual(coordinator.groupType, .classic)
        expectEqual(coordinator.offset("t"), 5)
        expectEqual(coordinator.replayed().recordCount, 2)
    }

    @Test func `a cooperative member hands over partitions after the upgrade`() throws {
        let id = try coordinator.formClassicGroup()
        try expectEqual(coordinator.ask(.join("a")).assignment, [:])
        expectTrue(
            try coordinator.groupType == .consumer && coordinator.described(id).memberType == 0
        )
        try expectEqual(
            coordinator.commitCode([0], member: id, epoch: 1, version: 7),
            ErrorCode.none
        )
        expectEqual(coordinator.heartbeat(id, generation: 1), .rebalanceInProgress)
        let first = try coordinator.rejoin(id, owning: all)
        expectTrue(first.generation == 1 && first.assignment["t"]?.count == 2)
        try expectNil(coordinator.poll("a").assignment)
        let second = try coordinator.rejoin(id, owning: first.assignment)
        expectEqual(second.generation, 2)
        expectEqual(second.assignment, first.assignment)
        try expectEqual(coordinator.poll("a").assignment?["t"]?.count, 2)
        expectEqual(coordinator.heartbeat(id, generation: 2), ErrorCode.none)
        expectEqual(coordinator.heartbeat(id, generation: 1), .illegalGeneration)
        expectEqual(coordinator.heartbeat("a", generation: 2), .unknownMemberId)
    }

    @Test func `an upgrade waits for a revocation that the classic group had begun`() throws {
        let half: NamedPartitions = ["t": [0, 1]]
        let id = try coordinator.formClassicGroup(
            owning: all,
            assignment: Embedded.assignment(half)
        )
        try expectEqual(coordinator.ask(.join("a")).assignment, [:])
        _ = try coordinator.rejoin(id, owning: half)
        try expectEqual(coordinator.poll("a").assignment, ["t": [2, 3]])
    }

    @Test func `joins that wait in the classic group are repeated after the upgrade`() throws {
        _ = try coordinator.formClassicGroup()
        let waiting = coordinator.joinClassic()
        try coordinator.ask(.join("a"))
        let refused = try coordinator.joined(waiting)
        expectEqual(refused.code, .rebalanceInProgress)
        try expectEqual(coordinator.rejoin(refused.memberId).generation, 3)
    }

    @Test func `a classic member that does not join again in time is removed`() throws {
        let id = try coordinator.formClassicGroup()
        try coordinator.ask(.join("a"))
        for _ in 0..<3 {
            expectEqual(coordinator.heartbeat(id, generation: 1), .rebalanceInProgress)
            try coordinator.poll("a")
            coordinator.wait(20_000)
        }
        try expectEqual(coordinator.poll("a").assignment, all)
    }

    @Test(arguments: [false, true])
    func `the group is classic again when its last consumer member leaves`(failsOver: Bool) throws {
        let id = try coordinator.formClassicGroup()
        try coordinator.ask(.join("a"))
        let generation = try coordinator.rejoin(id).generation
        try coordinator.ask(Heartbeat(member: "a", epoch: -1))
        if failsOver {
            coordinator.restart()
            coordinator.lead()
        }
        expectEqual(coordinator.groupType, .classic)
        expectEqual(coordinator.replayed().recordCount, 1)
        expectEqual(coordinator.heartbeat(id, generation: generation), .rebalanceInProgress)
        try expectEqual(coordinator.commitCode([0], member: id, epoch: generation), ErrorCode.none)
        let joined = try coordinator.joined(coordinator.joinClassic(id))
        expectEqual(joined.leader, id)
        expectEqual(joined.generationId, generation + 1)
    }

    @Test func `a downgrade fences no member that is still in an earlier epoch`() throws {
        let early = try coordinator.formClassicGroup()
        try coordinator.ask(.join("a"))
        let late = try coordinator.joined(coordinator.joinClassic())
        expectEqual(late.generationId, 3)
        try coordinator.ask(Heartbeat(member: "a", epoch: -1))
        expectEqual(coordinator.heartbeat(early, generation: 1), .rebalanceInProgress)
        try expectEqual(coordinator.commitCode([0], member: early, epoch: 1), ErrorCode.none)
        try expectEqual(coordinator.rejoin(early).generation, 4)
        expectEqual(coordinator.heartbeat(late.memberId, generation: 3), .rebalanceInProgress)
        try expectEqual(coordinator.joined(coordinator.joinClassic(late.memberId)).generationId, 4)
        expectEqual(coordinator.groupType, .classic)
        for id in [early, late.memberId] {
            expectEqual(coordinator.heartbeat(id, generation: 4), .rebalanceInProgress)
        }
    }

    @Test func `a member whose join precedes a downgrade to another assignor joins again`() throws {
        let id = try coordinator.formClassicGroup()
        try coordinator.ask(.join("a", instance: "i"))
        _ = try coordinator.rejoin(id)
        try coordinator.ask(Heartbeat(member: "a", epoch: -2, instance: "i"))
        let joined = try coordinator.joined(
            coordinator.joinClassic(instance: "i", assignors: ["roundrobin", "range"])
        )
        expectEqual(coordinator.groupType, .classic)
        expectEqual(joined.protocolName, "roundrobin")
        let sync = coordinator.syncClassic(
            joined.memberId,
            generation: joined.generationId,
            assignor: joined.protocolName
        )
        try expectEqual(coordinator.synced(sync).code, .rebalanceInProgress)
    }

    @Test func `a static member restarts into the other protocol and back`() throws {
        _ = try coordinator.formClassicGroup(instance: "i")
        let upgraded = try coordinator.ask(.join("a", instance: "i"))
        expectEqual(upgraded.assignment, all)
        expectEqual(upgraded.epoch, 1)
        try coordinator.ask(Heartbeat(member: "a", epoch: -2, instance: "i"))
        let id = try coordinator.joined(coordinator.joinClassic(instance: "i")).memberId
        expectEqual(coordinator.groupType, .classic)
        expectEqual(coordinator.memberIDs(), [id])
    }

    @Test func `the policy decides which conversions happen`() throws {
        for policy in ConsumerGroupSettings.MigrationPolicy.allCases {
            let coordinator = Coordinator.withTopic { $0.consumer.migrationPolicy = policy }
            let id = try coordinator.formClassicGroup()
            let joined = try coordinator.ask(.join("a"))
            let upgrades = policy == .bidirectional || policy == .upgrade
            expectEqual(joined.code, (upgrades ? ErrorCode.none : .groupIdNotFound))
            guard policy == .upgrade else { continue }
            try coordinator.ask(Heartbeat(member: "a", epoch: -1))
            expectEqual(coordinator.groupType, .consumer)
            expectEqual(coordinator.heartbeat(id, generation: 1), .rebalanceInProgress)
            try expectEqual(coordinator.rejoin(id).assignment, all)
        }
    }

    @Test func `a group that cannot be converted is left as it is`() throws {
        let custom = Embedded.assignment(all, userData: "state")
        for assignment in [custom, ByteSlice("no assignment")] {
            let coordinator = Coordinator.withTopic()
            _ = try coordinator.formClassicGroup(assignor: "custom", assignment: assignment)
            try expectEqual(coordinator.ask(.join("a")).code, .groupIdNotFound)
            expectEqual(coordinator.state(), "Stable")
        }
        _ = try coordinator.formGroup([JoiningMember(type: "connect")])
        try expectEqual(coordinator.ask(.join("a")).code, .groupIdNotFound)
    }

    @Test func `members have sessions after an upgrade that an aborted transfer refused`() throws {
        let id = try coordinator.formClassicGroup()
        coordinator.commitsAtOnce = false
        coordinator.send(.join("a"))
        coordinator.commitsAtOnce = true
        coordinator.fail(.notLeaderOrFollower)
        coordinator.wait(45_000)
        expectEqual(coordinator.heartbeat(id, generation: 1), .unknownMemberId)
    }

    @Test(arguments: [false, true])
    func `members have sessions after an upgrade that timed out`(isApplied: Bool) throws {
        let id = try coordinator.formClassicGroup()
        coordinator.commitsAtOnce = false
        let token = coordinator.send(.join("a"))
        coordinator.commitsAtOnce = true
        if isApplied {
            coordinator.commit(reporting: .requestTimedOut)
        } else {
            coordinator.fail(.requestTimedOut)
        }
        try expectEqual(coordinator.result(token).code, .coordinatorNotAvailable)
        expectEqual(coordinator.groupType, (isApplied ? .consumer : .classic))
        coordinator.wait(45_000)
        expectEqual(coordinator.heartbeat(id, generation: 1), .unknownMemberId)
    }

    @Test func `a classic member joins a consumer group, and an administrator removes members`()
        throws
    {
        try coordinator.ask(.join("a", instance: "i"))
        let asked = try coordinator.joined(coordinator.joinClassic(version: 9))
        expectEqual(asked.code, .memberIdRequired)
        try expectEqual(coordinator.rejoin(asked.memberId).assignment, [:])
        let other = coordinator.joinClassic(assignors: ["roundrobin"])
        try expectEqual(coordinator.joined(other).code, .inconsistentGroupProtocol)
        expectEqual(coordinator.leave(asked.memberId), ErrorCode.none)
        expectEqual(coordinator.leave("x", instance: "i"), .fencedInstanceId)
        expectEqual(coordinator.leave("", instance: "i"), ErrorCode.none)
        try expectEqual(coordinator.described().groupState, "Empty")
    }
}
