import ClusterMetadata
import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

/// What client tags and reported offsets do to the tasks of a streams group.
struct TaskPlacementTests {
    private static let stateful = [
        StreamsRequest.Subtopology("0", reads: ["t"], changelogs: ["counts"])
    ]

    private func join(_ member: String, zone: String?) -> StreamsRequest {
        StreamsRequest(joining: member, Self.stateful).with { request in
            var tag = StreamsRequest.KeyValue()
            (tag.key, tag.value) = ("zone", zone ?? "")
            request.clientTags = zone == nil ? [] : [tag]
        }
    }

    private func offsets(_ byPartition: [Int32: Int64]) -> [StreamsRequest.TaskOffset] {
        byPartition.map { partition, offset in
            var entry = StreamsRequest.TaskOffset()
            (entry.subtopologyId, entry.partition, entry.offset) = ("0", partition, offset)
            return entry
        }
    }

    private func configure(_ coordinator: Coordinator, _ key: String, _ value: String) {
        coordinator.image.replay(.entityConfig(.group("g"), key: "streams." + key, value: value))
    }

    @Test func `standbys leave the zone of their task once the tag is named, and then stay`() throws
    {
        let coordinator = Coordinator.forStreams(
            topics: ["t": 8, "counts": 8],
            settings: ["num.standby.replicas": "1"]
        )
        for member in ["a1", "a2", "b1", "b2"] {
            try coordinator.streams(join(member, zone: String(member.prefix(1))))
        }
        func settled() throws -> [NamedTasks] {
            try coordinator.settleStreams()
            return try coordinator.streamsGroup().members.map(\.assignment.named)
        }
        func isSpread(_ tasks: [NamedTasks]) -> Bool {
            tasks[0].active.union(tasks[1].active) == tasks[2].standby.union(tasks[3].standby)
                && tasks[2].active.union(tasks[3].active)
                    == tasks[0].standby.union(tasks[1].standby)
        }
        try #require(!isSpread(try settled()))
        configure(coordinator, "rack.aware.assignment.tags", "zone")
        let spread = try settled()
        expectTrue(isSpread(spread))
        expectTrue(spread.map(\.standby.count) == [2, 2, 2, 2])
        configure(coordinator, "rack.aware.assignment.tags", "zone,hall")
        try expectEqual(settled(), spread)
    }

    @Test func `a member that lacks a tag is notified, if it knows the status`() throws {
        let coordinator = Coordinator.forStreams(topics: ["t": 2, "counts": 2])
        configure(coordinator, "rack.aware.assignment.tags", "zone")
        try expectEqual(coordinator.streams(join("a", zone: "x")).statuses, [])
        try expectEqual(coordinator.streams(join("b", zone: nil)).statuses, [.missingClientTags])
        let old = coordinator.send(streams: join("c", zone: nil), version: 0)
        try expectEqual(coordinator.streamsResult(old).statuses, [])
    }

    @Test func `members get the group's offset interval and recovery lag`() throws {
        let coordinator = Coordinator.forStreams()
        let before = try coordinator.streams(.init(joining: "a")).response
        expectEqual(before.taskOffsetIntervalMs, 60_000)
        expectEqual(before.acceptableRecoveryLag, 10_000)
        configure(coordinator, "task.offset.interval.ms", "20000")
        configure(coordinator, "acceptable.recovery.lag", "7")
        let after = try coordinator.report("a").response
        expectEqual(after.taskOffsetIntervalMs, 20_000)
        expectEqual(after.acceptableRecoveryLag, 7)
    }

    @Test func `after a restart of all members, tasks return to the disks with their state`() throws
    {
        let coordinator = Coordinator.forStreams(
            topics: ["t": 2, "counts": 2],
            settings: ["initial.rebalance.delay.ms": "3000"]
        )
        for (member, stored) in [("a", [0: 5, 1: 90]), ("b", [0: 80])] as [(String, [Int32: Int64])]
        {
            try coordinator.streams(
                join(member, zone: nil).with { $0.taskOffsets = offsets(stored) }
            )
        }
        coordinator.wait(3_000)
        try coordinator.settleStreams()
        let active = try coordinator.streamsGroup().members.map(\.assignment.named.active)
        expectEqual(active, [["0_1"], ["0_0"]])
    }

    @Test func `a description has the last offsets of existing tasks, up to a limit`() throws {
        let coordinator = Coordinator.forStreams(topics: ["t": 1, "counts": 1])
        let epoch = try coordinator.streams(
            join("a", zone: nil).with { $0.taskOffsets = offsets([0: 5, 1: 6]) }
        ).epoch
        try coordinator.streams(
            .init("a", epoch: epoch).with { $0.taskEndOffsets = offsets([0: 9]) }
        )
        let member = try coordinator.thread("a")
        expectEqual(member.taskOffsets.map(\.offset), [5])
        expectEqual(member.taskEndOffsets.map(\.offset), [9])
        for number in 0..<StreamsLimits.offsetsPerTask {
            let request = join("m\(number)", zone: nil).with { $0.taskOffsets = offsets([0: 1]) }
            try coordinator.streams(request)
        }
        let kept = try coordinator.streamsGroup().members.flatMap {
            $0.taskOffsets + $0.taskEndOffsets
        }
        expectEqual(kept.count, StreamsLimits.offsetsPerTask)
    }
}
