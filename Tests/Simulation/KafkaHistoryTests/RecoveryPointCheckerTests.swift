import Bytes
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import KafkaHistory

/// Each rule is broken in a point that is valid otherwise.
struct RecoveryPointCheckerTests {
    /// A transaction of two records at offsets 0 and 1 that consumed up to 5, and its marker at 2.
    private func committed(isCompacted: Bool = false) -> TransactionStory {
        var story = TransactionStory(isCompacted: isCompacted)
        story.initialize("a", as: "app")
        story.begin("a")
        story.produce("a", key: isCompacted ? "k" : nil)
        story.produce("a", key: isCompacted ? "k" : nil, isTombstone: isCompacted)
        story.send("a", offsets: 0..<5)
        story.commit("a")
        story.mark("a", .commit)
        return story
    }

    private func point(
        _ story: TransactionStory,
        _ held: [Int],
        end: Int64,
        offset: Int64?,
        isRequestedLast: Bool = false,
        inputEnd: Int64 = 9
    ) -> SavedState {
        SavedState(
            name: "the point",
            requestedAt: isRequestedLast ? story.events.count : 0,
            writtenAt: story.events.count,
            logs: [
                .init(Story.place, offsets: 0..<end, batches: held.map { story.batches[$0].bytes }),
                .init(TransactionStory.input, offsets: inputEnd..<inputEnd, batches: []),
            ],
            offsets: offset.map { [.init(group: "g", TransactionStory.input, offset: $0)] } ?? []
        )
    }

    private func rules(
        _ story: TransactionStory,
        _ point: SavedState,
        compacted: Set<String> = []
    ) -> Set<HistoryViolation.Rule> {
        Set(RecoveryPointChecker(story.events, compacted: compacted).check(point).map(\.rule))
    }

    @Test func `a transaction may be whole, open or absent`() {
        let story = committed()
        expectEqual(
            rules(story, point(story, [0, 1, 2], end: 3, offset: 5, isRequestedLast: true)),
            []
        )
        expectEqual(rules(story, point(story, [0], end: 1, offset: nil)), [])
        expectEqual(rules(story, point(story, [], end: 0, offset: nil)), [])
    }

    @Test func `what was acknowledged before the request must be there`() {
        let story = committed()
        let early = point(story, [0], end: 1, offset: nil, isRequestedLast: true)
        expectEqual(rules(story, early), [.acknowledgedRecordLost, .committedTransactionLost])
    }

    @Test func `a commit in one partition with a record beyond the end of another is torn`() {
        var story = TransactionStory()
        story.initialize("a", as: "app")
        story.begin("a")
        story.produce("a")
        story.add(.sends(process: "a", id: 7, topic: "in", partition: 0, key: "x", value: "x"))
        story.add(.sent(.ok, process: "a", id: 7, partition: 0, offset: 9))
        story.commit("a")
        story.mark("a", .commit)
        expectEqual(rules(story, point(story, [0, 1], end: 2, offset: nil)), [.tornTransaction])
        expectEqual(rules(story, point(story, [0, 1], end: 2, offset: nil, inputEnd: 10)), [])
    }

    @Test func `offsets are saved if and only if their transaction is`() {
        let story = committed()
        expectEqual(
            rules(story, point(story, [0, 1, 2], end: 3, offset: nil)),
            [.offsetsNotAtomic]
        )
        expectEqual(rules(story, point(story, [0, 1], end: 2, offset: 5)), [.offsetsNotAtomic])
    }

    @Test func `a consumer's offset lies within the saved log`() {
        let story = committed()
        expectEqual(
            rules(story, point(story, [0, 1, 2], end: 3, offset: 5, inputEnd: 4)),
            [
                .wrongResponse
            ]
        )
    }

    @Test func `a value is not saved without its tombstone`() {
        let story = committed(isCompacted: true)
        let results = [[0, 1, 2], [1, 2], [2], [0, 2]].map {
            rules(story, point(story, $0, end: 3, offset: 5), compacted: ["t"])
        }
        expectEqual(results, [[], [], [], [.deletedKeyReturned]])
    }

    @Test func `acknowledged commits and topics are saved`() {
        var story = TransactionStory()
        story.add(.commit(.ok, process: "c", group: "g", TransactionStory.input, offset: 3))
        expectEqual(rules(story, point(story, [], end: 0, offset: 3, isRequestedLast: true)), [])
        story.add(.createTopic(.ok, topic: "other", partitions: 1))
        let late = point(story, [], end: 0, offset: nil, isRequestedLast: true)
        expectEqual(rules(story, late), [.committedOffsetLost, .topicLost])
    }

    @Test func `a restored cluster must abort what was open at its point`() {
        let story = committed()
        let open = point(story, [0, 1], end: 2, offset: nil)
        let opening = RestoredHistory.events(of: open, compacted: [], transactional: ["g"])
        var aborted = story
        aborted.mark("a", .abort)
        let results = [aborted.batches[3], story.batches[2]].map { marker in
            marker.assign(baseOffset: Offset(2), leaderEpoch: LeaderEpoch(1))
            let batches = (story.batches.prefix(2) + [marker]).map(\.bytes)
            let events =
                opening + [.replica(node: 1, Story.place, low: 0, high: 3, batches: batches)]
            return HistoryChecker.check(events.map { HistoryEvent(time: 0, $0) }).map(\.rule)
        }
        expectEqual(results, [[], [.abortedRead]])
    }
}
