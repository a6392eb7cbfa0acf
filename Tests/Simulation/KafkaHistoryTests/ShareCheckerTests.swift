import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import KafkaHistory

/// Each test plays a valid history, and the same with one violation.
struct ShareCheckerTests {
    @Test(arguments: [.accept, .reject] as [ShareStory.Kind], [false, true])
    func `a record comes again only if its settlement was not confirmed`(
        kind: ShareStory.Kind,
        isConfirmed: Bool
    ) throws {
        var story = try ShareStory()
        story.deliver(0)
        story.acknowledge(kind, 0, isConfirmed: isConfirmed)
        story.deliver(0, term: 2)
        try expectEqual(story.rules(), (isConfirmed ? [.settledRecordDelivered] : []))
    }

    @Test func `a record that nobody was delivered is lost, unless retention took it`() throws {
        var story = try ShareStory()
        story.end(accepting: 1, 2, 3)
        try expectEqual(story.rules(), [.recordNotSettled])
        story.remove(before: 1)
        try expectEqual(story.rules(), [])
    }

    @Test func `a record may use up its deliveries in lost responses`() throws {
        var story = try ShareStory()
        story.deliver(0)
        story.acknowledge(.release, 0)
        story.loseFetch()
        story.end(accepting: 1, 2, 3)
        try expectEqual(story.rules(), [.recordNotSettled])
        story.loseFetch()
        try expectEqual(story.rules(), [])
    }

    @Test(arguments: [(.reject, 1), (.release, 3)] as [(ShareStory.Kind, Int)])
    func `a rejected or exhausted record needs its dead letter`(
        kind: ShareStory.Kind,
        count: Int
    ) throws {
        var story = try ShareStory(ShareStory.withDeadLetters)
        story.deliver(0, count: count)
        story.acknowledge(kind, 0)
        story.end(accepting: 1, 2, 3)
        try expectEqual(story.rules(), [.recordNotSettled])
        story.writeLetter(0, count: count)
        story.writeLetter(0, count: count)
        try expectEqual(story.rules(), [])
    }

    @Test(arguments: ["", "trace", "__dlq.errors.offset"])
    func `a dead letter has all its headers`(omitted: String) throws {
        var story = try ShareStory(ShareStory.withDeadLetters)
        story.deliver(0)
        story.acknowledge(.reject, 0)
        story.writeLetter(0, without: omitted)
        try expectEqual(story.rules(), (omitted.isEmpty ? [] : [.wrongDeadLetter]))
    }

    @Test(arguments: [.accept, .release] as [ShareStory.Kind])
    func `a dead letter needs a cause`(kind: ShareStory.Kind) throws {
        var story = try ShareStory(ShareStory.withDeadLetters)
        story.deliver(0)
        story.acknowledge(kind, 0)
        story.writeLetter(0)
        try expectEqual(story.rules(), [.wrongDeadLetter])
    }

    @Test(arguments: [
        (wait: 10, renews: false, term: 1, isOpen: true, isRight: false),
        (wait: 10, renews: false, term: 2, isOpen: true, isRight: true),
        (wait: 10, renews: false, term: 1, isOpen: false, isRight: true),
        (wait: 60, renews: false, term: 1, isOpen: true, isRight: true),
        (wait: 60, renews: true, term: 1, isOpen: true, isRight: false),
    ])
    func `a lock holds until it expires, or its session or its term ends`(
        wait: Int,
        renews: Bool,
        term: Int,
        isOpen: Bool,
        isRight: Bool
    ) throws {
        var story = try ShareStory()
        story.deliver(0)
        story.pass(50)
        if renews { story.acknowledge(.renew, 0) }
        story.pass(Int64(wait))
        story.deliver(0, count: 2, session: 2, term: UInt64(term))
        if isOpen { story.keepOpen(1) }
        try expectEqual(story.rules(), (isRight ? [] : [.twoLocks]))
    }

    @Test func `a record is delivered as it was produced`() throws {
        var story = try ShareStory()
        story.records[0].headers = []
        story.deliver(0)
        try expectEqual(story.rules(), [.phantomRecord])
    }

    @Test(arguments: [(1, false), (2, true), (3, true), (4, false)])
    func `a count rises after a release, up to the limit`(count: Int, isRight: Bool) throws {
        var story = try ShareStory()
        story.deliver(0)
        story.acknowledge(.release, 0)
        story.deliver(0, count: count, term: 2)
        try expectEqual(story.rules(), (isRight ? [] : [.wrongDeliveryCount]))
    }

    @Test(arguments: [.accept, .reject, .release, .renew] as [ShareStory.Kind])
    func `a key waits until its earlier record is settled`(kind: ShareStory.Kind) throws {
        var story = try ShareStory { $0.ordersByKey = true }
        story.deliver(0, 2, 3)
        story.acknowledge(kind, 0, isConfirmed: false)
        story.deliver(1, term: 2)
        try expectEqual(story.rules(), (kind == .accept || kind == .reject ? [] : [.keyOrder]))
    }

    @Test func `a later delivery shows that an earlier record was not settled`() throws {
        var story = try ShareStory { $0.ordersByKey = true }
        story.deliver(0)
        story.acknowledge(.accept, 0, isConfirmed: false)
        story.deliver(1, term: 2)
        story.deliver(0, term: 2)
        try expectEqual(story.rules(), [.keyOrder])
    }

    @Test(arguments: [false, true])
    func `one response has one record of a key`(ordersByKey: Bool) throws {
        var story = try ShareStory { $0.ordersByKey = ordersByKey }
        story.remove(before: 4)
        story.deliver(0, 1)
        try expectEqual(story.rules(), (ordersByKey ? [.keyOrder] : []))
    }

    @Test(arguments: [(1, 5, false), (1, 20, true), (2, 20, false), (2, 30, true)])
    func `the back-off doubles up to its maximum`(count: Int, wait: Int, isRight: Bool) throws {
        var story = try ShareStory { ($0.backoff, $0.maxBackoff) = (20, 30) }
        story.deliver(0, count: count)
        story.acknowledge(.release, 0)
        story.pass(Int64(wait))
        story.deliver(0, count: count + 1, term: 2)
        try expectEqual(story.rules(), (isRight ? [] : [.deliveredEarly]))
    }

    @Test(arguments: [(0, 10, false), (0, 20, true), (3, 20, false), (3, 50, true)])
    func `a record waits for the delay and for its header`(
        offset: Int,
        wait: Int,
        isRight: Bool
    ) throws {
        var story = try ShareStory { ($0.delay, $0.timeHeader) = (20, "due") }
        story.pass(Int64(wait))
        story.deliver(Int64(offset))
        try expectEqual(story.rules(), (isRight ? [] : [.deliveredEarly]))
    }

    @Test(arguments: [(0, 4, false), (2, 4, true), (0, 0, true)])
    func `a restored cluster keeps what was confirmed before its point was requested`(
        offset: Int,
        end: Int,
        isRight: Bool
    ) throws {
        var story = try ShareStory()
        story.deliver(0, 2)
        story.acknowledge(.accept, 0)
        let requestedAt = story.now
        story.acknowledge(.accept, 2)
        story.history = story.history.restored(
            requestedAt: requestedAt,
            writtenAt: story.now,
            ends: [Story.place: Int64(end)]
        )
        story.deliver(Int64(offset))
        try expectEqual(story.rules(), (isRight ? [] : [.settledRecordDelivered]))
    }

    @Test(arguments: [
        (readsCommitted: true, commits: true, at: 100, isRight: true),
        (readsCommitted: true, commits: true, at: 0, isRight: false),
        (readsCommitted: true, commits: false, at: 100, isRight: false),
        (readsCommitted: false, commits: false, at: 100, isRight: true),
    ])
    func `a group that reads committed records gets no open or aborted one`(
        readsCommitted: Bool,
        commits: Bool,
        at time: Int,
        isRight: Bool
    ) throws {
        var story = TransactionStory()
        story.initialize("p", as: "id")
        story.begin("p")
        story.produce("p")
        if commits { story.commit("p") }
        var rules = ShareRules(group: "g")
        rules.readsCommitted = readsCommitted
        var history = ShareHistory(rules)
        var fetch = ShareHistory.Fetch(Story.place, session: 1, sentAt: 0, arrivedAt: Int64(time))
        fetch.deliveries = try story.batches[0].records().map { .init($0, count: 1) }
        history.fetches = [fetch]
        let sources = ShareSources(story.events, queued: [:], topics: [])
        expectEqual(
            ShareChecker.check(history, sources).map(\.rule),
            (isRight ? [] : [.abortedRead])
        )
    }
}
