import Bytes
import ClusterMetadata
import Coordinators
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import Links

private let place = PartitionID(topic: Mirrors.id(1), index: 0)

private func positions(_ offset: Offset?) -> GroupPositions {
    offset.map { [place: GroupOffset($0)] } ?? [:]
}

struct PositionRuleTests {
    private let mirrors = Mirrors()

    private func rules(start: Offset = 0) -> PositionRules {
        var reports = mirrors.reports(endingAt: 1_000)
        for id in reports.keys { reports[id]?.start = start }
        return PositionRules(topics: mirrors.topics, reports: reports)
    }

    private func group(
        here: Offset?,
        source: Offset?,
        safe: Offset? = nil,
        _ use: LocalGroup.Use = .neverJoined
    ) -> PositionRules.Group {
        let local = LocalGroup(use, positions: positions(here))
        return .init(id: "g", source: positions(source), local: local, safe: positions(safe))
    }

    /// Where the group is after the update.
    private func result(_ group: PositionRules.Group, start: Offset = 0) -> Offset? {
        guard let update = rules(start: start).update(of: group, mayDelete: { _ in true }) else {
            return group.local.positions[place]?.offset
        }
        return update.changes[0].new?.offset
    }

    private func observed(
        here: Offset?,
        source: Offset?,
        _ use: LocalGroup.Use = .neverJoined
    ) -> ObservedPositions {
        var observed = ObservedPositions()
        observed.topics = mirrors.topics
        observed.local.groups["g"] = LocalGroup(use, positions: positions(here))
        observed.source.groups["g"] = source.map(positions)
        return observed
    }

    @Test func `a position advances only as far as its cut is reached`() {
        expectEqual(result(group(here: 100, source: 900)), 100)
        expectEqual(result(group(here: 100, source: 900, safe: 500)), 500)
        expectEqual(result(group(here: 800, source: 900, safe: 500)), 500)
    }

    @Test func `a rewind, a trial's commit and a deletion need no cut`() {
        expectEqual(result(group(here: 900, source: 100)), 100)
        expectNil(result(group(here: 900, source: nil)))
    }

    @Test func `a group that is held back has a position within the log`() {
        expectEqual(result(group(here: nil, source: 900), start: 40), 40)
        expectEqual(result(group(here: 10, source: 900), start: 40), 40)
        expectEqual(result(group(here: nil, source: 30), start: 40), 30)
    }

    @Test func `input that is deleted before its output is here is named as skipped`() {
        let held = group(here: 40, source: 900, safe: 10)
        let effects = [0, 40].map {
            PositionDifferences(rules: rules(start: $0), group: held)
                .heldBack(by: .init(detail: "d"))?.effect
        }
        expectEqual(effects, [.repeats, .skips])
    }

    @Test func `scenario 71: no position lies beyond our end`() {
        expectEqual(result(group(here: nil, source: .max, safe: .max)), 1_000)
    }

    @Test func `positions in other topics do not follow`() {
        let own = [PartitionID(topic: Mirrors.id(3), index: 0): GroupOffset(1)]
        let group = PositionRules.Group(id: "g", source: own, local: LocalGroup(), safe: own)
        expectNil(rules().update(of: group) { _ in true })
    }

    @Test(arguments: [LocalGroup.Use.hadMembers, .hasMembers])
    func `a group that consumes here keeps its positions, and gets those it lacks`(
        use: LocalGroup.Use
    ) {
        for source: Offset? in [2, 9, nil] {
            expectEqual(result(group(here: 6, source: source, safe: source, use)), 6)
        }
        expectEqual(result(group(here: nil, source: 9, safe: 9, use)), 9)
    }

    @Test func `former members were a trial's once the group commits on the source after them`() {
        var memory = PositionMemory()
        memory.remember(observed(here: 200, source: 200), now: 0)
        // An application that has moved may have committed last on either side.
        let moved = observed(here: 800, source: 250, .hadMembers)
        expectEqual(memory.groups(of: moved).map { result($0) }, [800])
        memory.remember(moved, now: 0)
        let later = observed(here: 800, source: 300, .hadMembers)
        expectEqual(memory.groups(of: later).map { result($0) }, [300])
    }

    @Test func `a cut from before a rewind does not cover the work that is done again`() {
        var memory = PositionMemory()
        memory.markSafe(["g": positions(900)])
        memory.remember(observed(here: 900, source: 100), now: 0)
        expectEqual(result(memory.limitedToSafe(group(here: 100, source: 500))), 100)
    }

    @Test func `only what a promotion would leave skipped stops it`() {
        func effects(_ observed: ObservedPositions) -> [Difference.Effect] {
            observed.differences.filter { $0.resolution == .decision }.map(\.effect)
        }
        #expect(effects(observed(here: 800, source: 300)).isEmpty)
        expectEqual(effects(observed(here: 800, source: nil)), [.differs])
        expectEqual(effects(observed(here: 100, source: 300, .hadMembers)), [.repeats])
        expectEqual(effects(observed(here: nil, source: 300, .shareGroup)), [.skips])
        var trial = observed(here: 800, source: 300, .hadMembers)
        expectEqual(effects(trial), [.differs])
        trial.source.withMembers = ["g"]
        expectEqual(effects(trial), [.skips])
    }

    @Test func `a job that keeps committing here is named`() {
        var memory = PositionMemory()
        for (here, count): (Offset, Int) in [(300, 0), (800, 0), (900, 1)] {
            memory.remember(observed(here: here, source: 300), now: 0)
            expectEqual(memory.overwritten.count, count)
        }
    }

    @Test func `an import is refused once its topics have taken the next step`() throws {
        var mirrors = mirrors
        let update = try unwrap(rules().update(of: group(here: 9, source: 1)) { _ in true })
        let draining = Promotion(startedAt: 1, isForced: false)
        let promoted = PromotionResult(time: 1, isForced: false, partitions: [])
        let states: [(TopicMirror.State, [PositionImport.Stage])] = [
            (.mirroring, [.mirroring]), (.promoting(draining), [.draining]),
            (.promoted(promoted), []),
        ]
        for (state, accepted) in states {
            mirrors.set(1, to: state)
            let stages = [PositionImport.Stage.mirroring, .draining, .committing].filter {
                PositionImport(linkID: mirrors.link.id, stage: $0, updates: [])
                    .isDue(update, in: mirrors.image)
            }
            expectEqual(stages, accepted)
        }
    }

    @Test func `calls between nodes keep every change, and have no group twice`() throws {
        let changes = (0..<5).map {
            GroupUpdate.Change(
                .init(topic: place.topic, index: $0),
                from: 7,
                to: $0 == 0 ? nil : GroupOffset(1, metadata: "m")
            )
        }
        let updates = ["a", "b"].map { GroupUpdate(of: $0, use: .hadMembers, changes) }
        let calls = LocalCoordinators.calls(updates, limit: 900)
        expectEqual(calls.map { $0.map(\.group) }, [["a"], ["a", "b"], ["b"], ["b"]])
        expectEqual(calls.joined().flatMap(\.changes), changes + changes)
        let request = PositionImport(linkID: mirrors.link.id, stage: .draining, updates: updates)
        try expectEqual(PositionImport(decoding: request.encoded()), request)
        var local = LocalGroup(.hasMembers, positions: positions(4))
        local.aged = [place]
        let response = ShardPositions(shards: [3], groups: ["g": local])
        try expectEqual(ShardPositions(decoding: response.encoded()), response)
    }
}

struct CutRuleTests {
    private var mirrors = Mirrors()

    /// Partition `b-0` has the goal, and all mirrors end at 10.
    private func holdUps(
        _ goal: CutRules.Goal,
        age: Nanoseconds = 0,
        more: [SourceTopic] = []
    ) -> [SourceCut.HoldUp] {
        let topics = Mirrors.source + more
        var goals: CutReader.Goals = [:]
        for id in topics.flatMap(\.partitionIDs) { goals[id] = id.topic == "b" ? goal : .end(10) }
        return CutRules(link: mirrors.link, image: mirrors.image)
            .holdUps(of: topics, goals: goals, reports: mirrors.reports(endingAt: 10), age: age)
    }

    @Test func `a cut waits for records, markers and unknown ends`() {
        #expect(holdUps(.end(10)).isEmpty)
        for goal in [CutRules.Goal.end(11), .afterTransactions(below: 5), .unknown("down")] {
            expectEqual(holdUps(goal, age: .seconds(3_600)).map(\.remedy), [""])
        }
    }

    @Test func `a partition without a leader holds a cut up only for an election's time`() {
        expectEqual(holdUps(.leaderless).count, 1)
        #expect(holdUps(.leaderless, age: CutRules.leaderlessTime).isEmpty)
    }

    @Test mutating func `a stopped topic that is behind is named with a remedy`() {
        for state in [TopicMirror.State.paused, .failed(.init(uncoded: "r"))] {
            mirrors.set(2, to: state)
            #expect(holdUps(.end(10)).isEmpty)
            expectEqual(holdUps(.end(11)).map { $0.remedy.hasPrefix("resume it") }, [true])
        }
    }

    @Test mutating func `a failed mirror that is longer than its source has not reached a cut`() {
        #expect(holdUps(.end(8)).isEmpty)
        mirrors.set(2, to: .failed(.init(uncoded: "r")))
        expectEqual(holdUps(.end(8)).map(\.detail), ["topic 'b' has failed"])
    }

    @Test mutating func `an excluded mirror holds a cut up only until it fails`() {
        mirrors.link.topics.exclude = ["b"]
        expectEqual(holdUps(.end(11)).count, 1)
        mirrors.set(2, to: .failed(.init(uncoded: "r")))
        #expect(holdUps(.end(11)).isEmpty)
    }

    @Test(arguments: [(2, 9, 8, true), (6, 9, 8, false), (2, 2, 8, false), (2, 9, 4, false)])
    func `a gap in what was unprocessed at a cut spoils it`(
        then: Int,
        now: Int,
        end: Int,
        isSpoiled: Bool
    ) {
        let id = TopicPartition(topic: "a", partition: 0)
        var (observed, memory) = (ObservedPositions(), PositionMemory())
        (observed.topics, observed.source.groups["g"]) = (
            mirrors.topics, positions(Offset(Int64(now)))
        )
        memory.remember(observed, now: 0)
        var reports = mirrors.reports(endingAt: 10)
        reports[id]?.gap = 4..<6
        let snapshot = ["g": positions(Offset(Int64(then)))]
        expectEqual(
            memory.lacksInput(after: snapshot, before: [id: Offset(Int64(end))], by: reports),
            isSpoiled
        )
    }

    @Test
    mutating func `a topic that is not mirrored yet counts, unless it never will be`() {
        let new = [SourceTopic(name: "new", id: Mirrors.id(60), partitionCount: 1)]
        expectEqual(holdUps(.end(10), more: new).map(\.detail), ["topic 'new' is not mirrored yet"])
        let taken = [SourceTopic(name: "own", id: Mirrors.id(61), partitionCount: 1)]
        #expect(holdUps(.end(10), more: taken).isEmpty)
        mirrors.link.topics.exclude = ["new"]
        mirrors.set(2, to: .promoted(PromotionResult(time: 1, isForced: true, partitions: [])))
        #expect(holdUps(.end(11), more: new).isEmpty)
    }
}
