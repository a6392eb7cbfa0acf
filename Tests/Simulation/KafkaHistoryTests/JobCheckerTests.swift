import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import KafkaHistory

/// The rules by which a job ends accepted or as a dead letter, each with and without a violation.
struct JobCheckerTests {
    /// A group with dead letters, whose jobs reach their bound at 100 ms; the first is removed.
    private func limited(copies: Bool? = true) throws -> ShareStory {
        var story = try ShareStory {
            $0.deadLetters = .init(topic: "dlq", partitions: 1, copiesRecords: copies)
            $0.retentionExtension = 90
        }
        story.remove(before: 1)
        story.end(accepting: 1, 2, 3)
        return story
    }

    @Test func `retention is no excuse for a job without a letter`() throws {
        var story = try limited()
        story.pass(100)
        try expectEqual(story.rules(), [.recordNotSettled])
        story.expire(0)
        try expectEqual(story.rules(), [])
    }

    @Test(arguments: [(-1, false), (0, true)])
    func `a full disk excuses only the jobs that were sent before it dropped some`(
        droppedAt: Int,
        isRight: Bool
    ) throws {
        var story = try limited()
        story.history.jobsDroppedAt[Story.place] = .milliseconds(Int64(droppedAt))
        try expectEqual(story.rules(), (isRight ? [] : [.recordNotSettled]))
    }

    @Test(arguments: [false, true])
    func `without dead letters a job is kept until its bound`(isPast: Bool) throws {
        var story = try ShareStory { ($0.ordersByKey, $0.retentionExtension) = (true, 90) }
        story.remove(before: 1)
        story.end(accepting: 2, 3)
        story.pass(isPast ? 100 : 50)
        story.end(accepting: 1)
        try expectEqual(story.rules(), (isPast ? [] : [.recordNotSettled, .keyOrder]))
    }

    @Test func `a job expires before its bound only by the cluster's clock or for space`() throws {
        var story = try limited()
        story.pass(50)
        story.expire(0)
        story.pass(100)
        story.history.clocks.note(offset: 10)
        try expectEqual(story.rules(), [.expiredEarly])
        story.history.clocks.note(offset: 50)
        try expectEqual(story.rules(), [])
        (story.history.clocks, story.history.spaceShortUntil) = (ClockError(), story.now)
        try expectEqual(story.rules(), [])
    }

    @Test func `no job expires in a topic that keeps everything`() throws {
        var story = try limited()
        story.removal.minAges = [:]
        story.pass(100)
        story.expire(0)
        try expectEqual(story.rules(), [.expiredEarly, .recordNotSettled])
    }

    @Test(arguments: [true, nil] as [Bool?], ["", "value"])
    func `an expired job's letter has its copy`(copies: Bool?, omitted: String) throws {
        var story = try limited(copies: copies)
        story.pass(100)
        story.expire(0, without: omitted)
        try expectEqual(story.rules(), (omitted.isEmpty ? [] : [.wrongDeadLetter]))
    }

    @Test(arguments: [0, -1], [false, true])
    func `only a job beyond the topic's limit has a reduced letter, which says so`(
        spare: Int,
        saysSo: Bool
    ) throws {
        let size = DeadLetter.size(of: try ShareStory().records[0])
        var story = try ShareStory {
            ShareStory.withDeadLetters(&$0)
            $0.deadLetters?.maxBytes = size + spare
        }
        story.deliver(0)
        story.acknowledge(.reject, 0)
        story.writeLetter(0, without: "value", adding: saysSo ? [("incomplete", "size")] : [])
        try expectEqual(story.rules(), (spare < 0 && saysSo ? [] : [.wrongDeadLetter]))
    }

    @Test(arguments: ["t", "dlq"])
    func `a letter gets no letter in its own topic`(source: String) throws {
        var story = try ShareStory(ShareStory.withDeadLetters)
        story.deliver(0)
        story.acknowledge(.reject, 0)
        story.writeLetter(0, adding: [("topic", source)])
        try expectEqual(story.rules(), (source == "t" ? [] : [.deadLetterCircle]))
    }

    @Test(arguments: [2, 3])
    func `the last attempt is made alone`(count: Int) throws {
        var story = try ShareStory()
        story.deliver(0, 2, count: count)
        try expectEqual(story.rules(), (count == 2 ? [] : [.lastAttemptShared]))
    }

    @Test(arguments: [
        (3, 20, false), (3, 40, true), (3, -40, false), (0, -5, false), (0, -40, true),
    ])
    func `a job is early by no more than the clocks explain`(
        offset: Int,
        error: Int,
        isRight: Bool
    ) throws {
        var story = try ShareStory { ($0.delay, $0.timeHeader) = (20, "due") }
        story.pass(10)
        story.deliver(Int64(offset))
        story.history.fetches[0].clocks.note(offset: Int64(error))
        try expectEqual(story.rules(), (isRight ? [] : [.deliveredEarly]))
    }

    @Test(arguments: [(10, false), (-10, false), (100, true), (-100, true)])
    func `a back-off is short by no more than the clocks explain`(error: Int, isRight: Bool) throws
    {
        var story = try ShareStory { ($0.backoff, $0.maxBackoff) = (100, 100) }
        story.deliver(0)
        story.acknowledge(.release, 0)
        story.deliver(0, count: 2, term: 2)
        story.history.fetches[1].clocks.note(offset: Int64(error))
        try expectEqual(story.rules(), (isRight ? [] : [.deliveredEarly]))
    }

    @Test(arguments: [(1_000, false), (2_000, true)])
    func `no job waits longer than the longest wait`(maxBackoff: Int, isRight: Bool) throws {
        var story = try ShareStory { ($0.backoff, $0.maxBackoff) = (1, Int64(maxBackoff)) }
        story.pass(7_000)
        story.history.idleSpans[Story.place] = [0...story.now]
        try expectEqual(story.rules(), (isRight ? [] : [.waitTooLong]))
    }

    @Test func `a time header may hold a job for any time`() throws {
        var story = try ShareStory { $0.timeHeader = "due" }
        story.end(accepting: 0, 1, 2)
        story.history.settledEnds = [:]
        let from = story.now
        story.pass(7_000)
        story.history.idleSpans[Story.place] = [from...story.now]
        try expectEqual(story.rules(), [])
        story.history.idleSpans[Story.place] = [from + .milliseconds(50)...story.now]
        try expectEqual(story.rules(), [.waitTooLong])
    }

    @Test(arguments: [(0, false), (1, true)])
    func `a removed record of any topic needs a letter, unless it was deleted`(
        deletedBefore: Int,
        isRight: Bool
    ) throws {
        let place = Story.place
        let events: [HistoryEvent.What] = [
            .sends(process: "p", id: 1, topic: place.topic, partition: 0, key: "p:1", value: "v"),
            .sent(.ok, process: "p", id: 1, partition: 0, offset: 0),
        ]
        var history = try ShareStory(ShareStory.withDeadLetters).history
        history.fetches = [.init(place, session: 1, sentAt: 0, arrivedAt: 0)]
        history.settledEnds[place] = 1
        var removal = ShareSources.Removal()
        removal.deletedBefore[place] = Int64(deletedBefore)
        let sources = ShareSources(
            events.map { HistoryEvent(time: 1, $0) },
            queued: [:],
            topics: [],
            removal: removal
        )
        let found = ShareChecker.check(history, sources).map(\.rule)
        expectEqual(found, (isRight ? [] : [.recordNotSettled]))
    }
}
