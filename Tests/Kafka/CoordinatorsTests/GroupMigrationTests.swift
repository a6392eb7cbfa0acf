import Bytes
import Coordinators
import KafkaMessages
import KafkaProtocol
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
        let id = try joined(joinClassic(owning: owned, instance: instance, assignor: assignor))
            .memberId
        syncClassic(id, generation: 1, assigning: [id: assignment])
        #expect(state() == "Stable")
        return id
    }

    /// A classic member of a consumer group joins and syncs.
    fileprivate func rejoin(
        _ id: String,
        owning owned: NamedPartitions = [:]
    ) throws -> (generation: Int32, assignment: NamedPartitions) {
        let generation = try joined(joinClassic(id, owning: owned)).generationId
        let response = try synced(syncClassic(id, generation: generation))
        #expect(response.code == ErrorCode.none)
        return (generation, try Embedded.partitions(in: response.assignment))
    }
}

@Suite struct GroupMigrationTests {
    private let coordinator = Coordinator.withTopic()

    @Test func `an empty group changes its protocol in both directions and keeps its offsets`()
        throws
    {
        let coordinator = Coordinator.withTopic { $0.consumer.migrationPolicy = .disabled }
        let id = try coordinator.formClassicGroup()
        coordinator.askToCommit([("t", 0, 5)], member: id, generation: 1)
        coordinator.leave(id)
        #expect(try coordinator.ask(.join("a")).assignment == all)
        #expect(
            try coordinator.joined(coordinator.joinClassic()).code == .inconsistentGroupProtocol
        )
        try coordinator.ask(Heartbeat(member: "a", epoch: -1))
        _ = try coordinator.formClassicGroup()
        #expect(coordinator.groupType == .classic && coordinator.offset("t") == 5)
        #expect(coordinator.replayed().recordCount == 2)
    }

    @Test func `a cooperative member hands over partitions after the upgrade`() throws {
        let id = try coordinator.formClassicGroup()
        #expect(try coordinator.ask(.join("a")).assignment == [:])
        #expect(try coordinator.groupType == .consumer && coordinator.described(id).memberType == 0)
        #expect(try coordinator.commitCode([0], member: id, epoch: 1, version: 7) == ErrorCode.none)
        #expect(coordinator.heartbeat(id, generation: 1) == .rebalanceInProgress)
        let first = try coordinator.rejoin(id, owning: all)
        #expect(first.generation == 1 && first.assignment["t"]?.count == 2)
        #expect(try coordinator.poll("a").assignment == nil)
        let second = try coordinator.rejoin(id, owning: first.assignment)
        #expect(second.generation == 2 && second.assignment == first.assignment)
        #expect(try coordinator.poll("a").assignment?["t"]?.count == 2)
        #expect(coordinator.heartbeat(id, generation: 2) == ErrorCode.none)
        #expect(coordinator.heartbeat(id, generation: 1) == .illegalGeneration)
        #expect(coordinator.heartbeat("a", generation: 2) == .unknownMemberId)
    }

    @Test func `an upgrade waits for a revocation that the classic group had begun`() throws {
        let half: NamedPartitions = ["t": [0, 1]]
        let id = try coordinator.formClassicGroup(
            owning: all,
            assignment: Embedded.assignment(half)
        )
        #expect(try coordinator.ask(.join("a")).assignment == [:])
        _ = try coordinator.rejoin(id, owning: half)
        #expect(try coordinator.poll("a").assignment == ["t": [2, 3]])
    }

    @Test func `joins that wait in the classic group are repeated after the upgrade`() throws {
        _ = try coordinator.formClassicGroup()
        let waiting = coordinator.joinClassic()
        try coordinator.ask(.join("a"))
        let refused = try coordinator.joined(waiting)
        #expect(refused.code == .rebalanceInProgress)
        #expect(try coordinator.rejoin(refused.memberId).generation == 3)
    }

    @Test func `a classic member that does not join again in time is removed`() throws {
        let id = try coordinator.formClassicGroup()
        try coordinator.ask(.join("a"))
        for _ in 0..<3 {
            #expect(coordinator.heartbeat(id, generation: 1) == .rebalanceInProgress)
            try coordinator.poll("a")
            coordinator.wait(20_000)
        }
        #expect(try coordinator.poll("a").assignment == all)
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
        #expect(coordinator.groupType == .classic && coordinator.replayed().recordCount == 1)
        #expect(coordinator.heartbeat(id, generation: generation) == .rebalanceInProgress)
        #expect(try coordinator.commitCode([0], member: id, epoch: generation) == ErrorCode.none)
        let joined = try coordinator.joined(coordinator.joinClassic(id))
        #expect(joined.leader == id && joined.generationId == generation + 1)
    }

    @Test func `a static member restarts into the other protocol and back`() throws {
        _ = try coordinator.formClassicGroup(instance: "i")
        let upgraded = try coordinator.ask(.join("a", instance: "i"))
        #expect(upgraded.assignment == all && upgraded.epoch == 1)
        try coordinator.ask(Heartbeat(member: "a", epoch: -2, instance: "i"))
        let id = try coordinator.joined(coordinator.joinClassic(instance: "i")).memberId
        #expect(coordinator.groupType == .classic && coordinator.memberIDs() == [id])
    }

    @Test func `the policy decides which conversions happen`() throws {
        for policy in ConsumerGroupSettings.MigrationPolicy.allCases {
            let coordinator = Coordinator.withTopic { $0.consumer.migrationPolicy = policy }
            let id = try coordinator.formClassicGroup()
            let joined = try coordinator.ask(.join("a"))
            let upgrades = policy == .bidirectional || policy == .upgrade
            #expect(joined.code == (upgrades ? ErrorCode.none : .groupIdNotFound))
            guard policy == .upgrade else { continue }
            try coordinator.ask(Heartbeat(member: "a", epoch: -1))
            #expect(coordinator.groupType == .consumer)
            #expect(coordinator.heartbeat(id, generation: 1) == .rebalanceInProgress)
            #expect(try coordinator.rejoin(id).assignment == all)
        }
    }

    @Test func `a group that cannot be converted is left as it is`() throws {
        let custom = Embedded.assignment(all, userData: "state")
        for assignment in [custom, ByteSlice("no assignment")] {
            let coordinator = Coordinator.withTopic()
            _ = try coordinator.formClassicGroup(assignor: "custom", assignment: assignment)
            #expect(try coordinator.ask(.join("a")).code == .groupIdNotFound)
            #expect(coordinator.state() == "Stable")
        }
        _ = try coordinator.formGroup([JoiningMember(type: "connect")])
        #expect(try coordinator.ask(.join("a")).code == .groupIdNotFound)
    }

    @Test func `members have sessions after an upgrade that an aborted transfer refused`() throws {
        let id = try coordinator.formClassicGroup()
        coordinator.commitsAtOnce = false
        coordinator.send(.join("a"))
        coordinator.commitsAtOnce = true
        coordinator.fail(.notLeaderOrFollower)
        coordinator.wait(45_000)
        #expect(coordinator.heartbeat(id, generation: 1) == .unknownMemberId)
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
        #expect(try coordinator.result(token).code == .coordinatorNotAvailable)
        #expect(coordinator.groupType == (isApplied ? .consumer : .classic))
        coordinator.wait(45_000)
        #expect(coordinator.heartbeat(id, generation: 1) == .unknownMemberId)
    }

    @Test func `a classic member joins a consumer group, and an administrator removes members`()
        throws
    {
        try coordinator.ask(.join("a", instance: "i"))
        let asked = try coordinator.joined(coordinator.joinClassic(version: 9))
        #expect(asked.code == .memberIdRequired)
        #expect(try coordinator.rejoin(asked.memberId).assignment == [:])
        let other = coordinator.joinClassic(assignor: "roundrobin")
        #expect(try coordinator.joined(other).code == .inconsistentGroupProtocol)
        #expect(coordinator.leave(asked.memberId) == ErrorCode.none)
        #expect(coordinator.leave("x", instance: "i") == .fencedInstanceId)
        #expect(coordinator.leave("", instance: "i") == ErrorCode.none)
        #expect(try coordinator.described().groupState == "Empty")
    }
}
