import KafkaProtocol
import TestSupport
import Testing

@testable import KafkaHistory

struct CutOverCheckerTests {
    private typealias Value = CarriedState.Value

    private static func state(_ value: Value?) -> CarriedState {
        var state = CarriedState()
        state.values[.init("kind:same", "value")] = .position(1)
        state.values[.init("kind:name", "value")] = value
        return state
    }

    /// Whether it passes when its difference is not reported, listed, and accepted.
    private static func passes(_ source: Value?, _ target: Value?) -> [Bool] {
        let (other, id): (Set<String>, Set<String>) = (["kind:other"], ["kind:name"])
        return [(other, other), (id, other), (id, id)].map {
            state(source).check(carriedTo: state(target), listed: $0, accepted: $1).isEmpty
        }
    }

    // MARK: A planned cut-over

    @Test func `equal state needs no report`() {
        for value in [.position(3), .essential("a"), .grant, .setting("a"), nil] as [Value?] {
            expectEqual(Self.passes(value, value), [true, true, true])
        }
    }

    @Test func `a difference that skips, loses or opens must be accepted`() {
        let pairs: [(Value?, Value?)] = [
            (.position(3), .position(4)), (.position(3), nil), (nil, .position(3)),
            (.essential("a"), nil), (.essential("a"), .essential("b")), (nil, .grant),
        ]
        for (source, target) in pairs {
            expectEqual(Self.passes(source, target), [false, false, true])
        }
    }

    @Test func `any other difference must be listed`() {
        let pairs: [(Value?, Value?)] = [
            (.position(4), .position(3)), (nil, .essential("a")), (.grant, nil),
            (.setting("a"), .setting("b")), (.setting("a"), nil),
        ]
        for (source, target) in pairs {
            expectEqual(Self.passes(source, target), [false, true, true])
        }
    }

    // MARK: A failover

    @Test func `a failover from an idle source leaves no group ahead in silence`() {
        func rules(_ target: Int64, listed: Set<String> = []) -> [HistoryViolation.Rule] {
            Self.state(.position(3)).checkSkips(in: Self.state(.position(target)), listed: listed)
                .map(\.rule)
        }
        expectEqual(rules(2), [])
        expectEqual(rules(4), [.differenceNotReported])
        expectEqual(rules(4, listed: ["kind:name"]), [])
    }

    /// The source has processed the inputs 0..<5 and 5..<9; each has one record and one marker.
    private static func rules(
        position: Int64,
        mirrored: Int,
        inputStart: Int64 = 0,
        second outcome: TransactionMarker.Outcome = .commit
    ) -> [HistoryViolation.Rule] {
        func story(endingWith last: TransactionMarker.Outcome) -> TransactionStory {
            var story = TransactionStory()
            story.initialize("p", as: "app")
            for (inputs, marker) in [(0..<5, .commit), (Int64(5)..<9, last)] {
                story.begin("p")
                story.produce("p")
                story.send("p", offsets: inputs)
                if marker == .commit { story.commit("p") }
                story.mark("p", marker)
            }
            return story
        }
        // The failover has aborted the second transaction if only its record was mirrored.
        let batches = story(endingWith: .abort).batches.prefix(mirrored == 3 ? 4 : mirrored)
        let log = mirrored == 4 ? story(endingWith: outcome).batches[...] : batches
        return FailoverChecker.checkInputs(
            story(endingWith: outcome).events,
            positions: [.init(group: "g", TransactionStory.input, offset: position)],
            logs: [
                .init(Story.place, offsets: 0..<Int64(log.count), batches: log.map(\.bytes))
            ],
            ends: [Story.place: Int64(mirrored)],
            lostInput: [TransactionStory.input: inputStart]
        ).map(\.rule)
    }

    @Test func `a failover may repeat input`() {
        for (position, mirrored) in [(9, 4), (5, 4), (5, 3), (5, 2), (0, 0)] as [(Int64, Int)] {
            expectEqual(Self.rules(position: position, mirrored: mirrored), [])
        }
    }

    @Test func `a position beyond a missing or aborted output is found`() {
        for (position, mirrored) in [(9, 3), (9, 2), (6, 2), (5, 0)] as [(Int64, Int)] {
            expectEqual(Self.rules(position: position, mirrored: mirrored), [.inputSkipped])
        }
    }

    @Test func `input that the source has lost is not skipped`() {
        expectEqual(Self.rules(position: 7, mirrored: 2, inputStart: 7), [])
        expectEqual(Self.rules(position: 8, mirrored: 2, inputStart: 7), [.inputSkipped])
    }

    @Test func `a transaction that the source aborted has no output to miss`() {
        expectEqual(Self.rules(position: 9, mirrored: 2, second: .abort), [])
    }

    /// The source has rejected the first job, and then fails over with these dead letters mirrored.
    private static func failedOver(letters: Int64) throws -> ShareStory {
        var story = try ShareStory(ShareStory.withDeadLetters)
        story.deliver(0)
        story.acknowledge(.reject, 0)
        if letters > 0 { story.writeLetter(0) }
        let ends = [Story.place: 4, ShareStory.letterPartition: letters]
        story.history = story.history.failedOver(at: story.now, ends: ends)
        return story
    }

    @Test func `a job is settled only with its dead letter`() throws {
        for (letters, rules) in [(1, []), (0, [.recordNotSettled])]
            as [(Int64, Set<HistoryViolation.Rule>)]
        {
            var story = try Self.failedOver(letters: letters)
            story.end(accepting: 1, 2, 3)
            try expectEqual(story.rules(), rules)
        }
    }

    @Test func `a job may be delivered again although its dead letter was mirrored`() throws {
        var story = try Self.failedOver(letters: 1)
        story.end(accepting: 0, 1, 2, 3)
        try expectEqual(story.rules(), [])
    }
}
