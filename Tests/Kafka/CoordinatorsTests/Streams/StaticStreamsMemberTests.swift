import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

/// Stream threads with `group.instance.id`; "t" has two partitions.
struct StaticStreamsMemberTests {
    private let success: ErrorCode? = ErrorCode.none
    private let first = NamedTasks(active: ["0_0"])
    private let pause = StreamsRequest("a", epoch: -2).instance("i")
    private let successor = StreamsRequest(joining: "a2", process: "a").instance("i")

    /// A stable group in which "a" is the instance "i" and has the first task, and "b" is dynamic.
    private func groupOfTwo(settings: [String: String] = [:]) throws -> Coordinator {
        let coordinator = Coordinator.forStreams(settings: settings)
        try coordinator.streams(.init(joining: "a").instance("i"))
        try coordinator.streams(.init(joining: "b"))
        try coordinator.settleStreams()
        try #require(try coordinator.thread("a").assignment.named == first)
        return coordinator
    }

    private func members(of coordinator: Coordinator) throws -> [String] {
        try coordinator.streamsGroup().members.map { "\($0.memberId) \($0.instanceId ?? "-")" }
    }

    @Test(arguments: [false, true])
    func `a successor gets the tasks without a rebalance, also in a full group`(
        failsOver: Bool
    ) throws {
        let coordinator = try groupOfTwo(settings: ["max.size": "2"])
        let epoch = try coordinator.streamsGroup().groupEpoch
        try expectEqual(coordinator.streams(pause).epoch, -2)
        if failsOver { coordinator.failOver() }
        try expectEqual(coordinator.thread("a").memberEpoch, -2)
        let kept = try coordinator.report("b", NamedTasks(active: ["0_1"]))
        expectEqual(kept.code, success)
        expectNil(kept.tasks)
        let joined = try coordinator.streams(successor)
        expectEqual(joined.tasks, first)
        expectEqual(joined.epoch, epoch)
        try coordinator.report("a2", first)
        let group = try coordinator.streamsGroup()
        expectEqual(group.groupEpoch, epoch)
        expectEqual(group.groupState, "Stable")
        try expectEqual(members(of: coordinator), ["a2 i", "b -"])
    }

    @Test func `an instance id is refused until its member has left, and then fences it`() throws {
        let coordinator = try groupOfTwo()
        let epoch = try coordinator.thread("a").memberEpoch
        try expectEqual(coordinator.streams(successor).code, .unreleasedInstanceId)
        try expectEqual(coordinator.streams(.init(joining: "a").instance("i")).tasks, first)
        try coordinator.streams(pause)
        let late = StreamsRequest("a", epoch: epoch).instance("i")
        try expectEqual(coordinator.streams(late).code, .fencedMemberEpoch)
        try expectEqual(
            coordinator.streams(.init(joining: "b").instance("i")).code,
            .invalidRequest
        )
        try coordinator.streams(successor)
        for request in [late, pause, StreamsRequest("a", epoch: -1).instance("i")] {
            try expectEqual(coordinator.streams(request).code, .fencedInstanceId)
        }
        try expectEqual(coordinator.streams(late.instance("other")).code, .unknownMemberId)
    }

    @Test func `only the successor commits the instance's offsets`() throws {
        let coordinator = try groupOfTwo()
        let old = try coordinator.thread("a").memberEpoch
        try coordinator.streams(pause)
        let new = try coordinator.streams(successor).epoch
        try expectEqual(coordinator.commitCode([0], member: "a", epoch: old), .unknownMemberId)
        try expectEqual(coordinator.commitCode([0], member: "a2", epoch: new), success)
        try expectEqual(coordinator.commitCode([0], member: "a2", epoch: 0), success)
        try expectEqual(coordinator.commitCode([1], member: "a2", epoch: 0), .staleMemberEpoch)
    }

    @Test func `the tasks of an instance that stays away move when its session ends`() throws {
        let coordinator = try groupOfTwo()
        try coordinator.streams(pause)
        coordinator.wait(30_000)
        try expectNil(coordinator.report("b").tasks)
        coordinator.wait(16_000)
        try expectEqual(coordinator.report("b").tasks?.active, ["0_0", "0_1"])
    }

    @Test(arguments: [false, true])
    func `a leave with epoch -1, or an administrator, releases the instance id`(
        byAdministrator: Bool
    ) throws {
        let coordinator = try groupOfTwo()
        let written = coordinator.log.count
        expectEqual(coordinator.leave("", instance: "other"), .unknownMemberId)
        expectEqual(coordinator.leave("b", instance: "i"), .fencedInstanceId)
        expectEqual(coordinator.log.count, written)
        if byAdministrator {
            expectEqual(coordinator.leave("", instance: "i"), success)
        } else {
            try expectEqual(coordinator.streams(.init("a", epoch: -1).instance("i")).code, success)
        }
        try expectEqual(members(of: coordinator), ["b -"])
        try expectEqual(coordinator.streams(successor).code, success)
    }

    @Test func `a successor in the process of a standby waits until that is revoked`() throws {
        let coordinator = Coordinator.forStreams(
            topics: ["t": 1, "counts": 1],
            settings: ["num.standby.replicas": "1"]
        )
        let topology = [StreamsRequest.Subtopology("0", reads: ["t"], changelogs: ["counts"])]
        try coordinator.streams(.init(joining: "a", topology).instance("i"))
        try coordinator.streams(.init(joining: "b", topology))
        try coordinator.settleStreams()
        try #require(try coordinator.thread("b").assignment.named == NamedTasks(standby: ["0_0"]))
        try coordinator.streams(pause)
        let moved = StreamsRequest(joining: "a2", process: "b", topology).instance("i")
        try expectEqual(coordinator.streams(moved).tasks, NamedTasks())
        try coordinator.settleStreams()
        try expectEqual(
            coordinator.streamsGroup().members.map(\.assignment.named),
            [first, .init()]
        )
    }

    @Test func `a shutdown ends with the instances that obey it`() throws {
        let coordinator = try groupOfTwo()
        try coordinator.streams(.init("b", epoch: -1).with { $0.shutdownApplication = true })
        try expectEqual(coordinator.report("a").statuses, [.shutdownApplication])
        try coordinator.streams(pause)
        try expectEqual(coordinator.streams(successor).statuses, [])
    }
}
