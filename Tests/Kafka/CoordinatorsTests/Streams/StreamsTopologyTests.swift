import Coordinators
import KafkaMessages
import KafkaProtocol
import TestSupport
import Testing

/// From a topology and the topics that exist to tasks and internal topics.
struct StreamsTopologyTests {
    private typealias Subtopology = StreamsRequest.Subtopology

    private func join(
        _ subtopologies: [Subtopology],
        topics: KeyValuePairs<String, Int32> = ["t": 2, "u": 3]
    ) throws -> StreamsResult {
        try Coordinator.forStreams(topics: topics).streams(.init(joining: "a", subtopologies))
    }

    @Test func `tasks are assigned once the internal topics exist`() throws {
        let coordinator = Coordinator.forStreams()
        let joined = try coordinator.streams(.init(joining: "a", StreamsRequest.wordCount))
        expectEqual(joined.statuses, [.missingInternalTopics])
        expectEqual(joined.tasks, NamedTasks())
        expectEqual(joined.missingTopics, ["words": 2, "counts": 2])
        coordinator.grow("words", to: 2)
        try expectEqual(coordinator.report("a").missingTopics, ["counts": 2])
        coordinator.grow("counts", to: 2)
        let ready = try coordinator.report("a")
        expectTrue(ready.statuses == [])
        expectTrue(ready.missingTopics.isEmpty)
        expectEqual(ready.tasks?.active, ["0_0", "0_1", "1_0", "1_1"])
        let described = try coordinator.streamsGroup().topology?.subtopologies
        expectEqual(described?[1].stateChangelogTopics.map(\.partitions), [2])
    }

    @Test func `counts pass along a chain in any order, and a fixed count stays`() throws {
        let result = try join([
            Subtopology("0", repartitioned: ["y": 0], writes: ["fixed"]),
            Subtopology("1", repartitioned: ["x": 0], writes: ["y"]),
            Subtopology("2", reads: ["t", "u"], writes: ["x"], changelogs: ["c"]),
            Subtopology("3", repartitioned: ["fixed": 7], changelogs: ["d"]),
        ])
        expectEqual(result.missingTopics, ["x": 3, "y": 3, "c": 3, "fixed": 7, "d": 7])
    }

    @Test func `joined repartition topics follow a source, else a fixed count, else the largest`()
        throws
    {
        let writers = [
            Subtopology("0", reads: ["t"], writes: ["x"]),
            Subtopology("1", reads: ["u"], writes: ["y"]),
        ]
        func counts(_ newMember: Subtopology) throws -> [String: Int32] {
            try join(writers + [newMember], topics: ["t": 2, "u": 3, "v": 5]).missingTopics
        }
        try expectEqual(
            counts(.init("2", reads: ["v"], repartitioned: ["x": 0, "y": 0], joins: true)),
            ["x": 5, "y": 5]
        )
        try expectEqual(
            counts(.init("2", repartitioned: ["x": 1, "y": 0], joins: true)),
            [
                "x": 1, "y": 1,
            ]
        )
        try expectEqual(
            counts(.init("2", repartitioned: ["x": 0, "y": 0], changelogs: ["c"], joins: true)),
            ["x": 3, "y": 3, "c": 3]
        )
    }

    @Test func `wrong partition counts are a status, and nothing is created`() throws {
        let topologies = [
            [Subtopology("0", reads: ["t", "u"], changelogs: ["c"], joins: true)],
            [Subtopology("0", reads: ["t"], repartitioned: ["x": 3], joins: true)],
            [Subtopology("0", reads: ["t"], changelogs: ["c", "u"])],
            [Subtopology("0", repartitioned: ["x": Int32(StreamsLimits.tasks) + 1])],
        ]
        for topology in topologies {
            let result = try join(topology)
            expectTrue(result.code == ErrorCode.none)
            expectTrue(result.missingTopics.isEmpty)
            expectEqual(result.statuses, [.incorrectlyPartitionedTopics])
        }
    }

    @Test func `a source topic can be its table's changelog`() throws {
        let result = try join([Subtopology("0", reads: ["t", "u"], changelogs: ["t"])])
        expectEqual(result.statuses, [])
        expectEqual(result.tasks?.active.count, 3)
    }

    @Test func `a topology from which no tasks follow is refused`() throws {
        var outOfRange = Subtopology("0", reads: ["t"], joins: true)
        outOfRange.copartitionGroups[0].sourceTopics = [-1]
        var fixedChangelog = Subtopology("0", reads: ["t"], changelogs: ["c"])
        fixedChangelog.stateChangelogTopics[0].partitions = 2
        var longValue = Subtopology("0", reads: ["t"], changelogs: ["c"])
        longValue.stateChangelogTopics[0].topicConfigs = [.init()]
        longValue.stateChangelogTopics[0].topicConfigs[0].value = String(
            repeating: "v",
            count: 40_000
        )
        let name = String(repeating: "n", count: 240)
        let topologies: [[Subtopology]] = [
            [outOfRange], [fixedChangelog], [longValue], [.init("0")],
            [.init("0", reads: ["a b"])], [.init("0", reads: ["__consumer_offsets"])],
            [.init("0", reads: ["t"]), .init("0", reads: ["u"])],
            [.init("0", reads: ["t"]), .init("1", reads: ["t"])],
            [.init("0", repartitioned: ["x": -1])],
            [.init("0", repartitioned: ["x": 0], writes: ["x"])],
            [.init("0", reads: (0..<5_000).map { name + "\($0)" })],
        ]
        for (number, topology) in topologies.enumerated() {
            try expectEqual(join(topology).code, .streamsInvalidTopology, "topology \(number)")
        }
    }
}
