import Bytes
import KafkaProtocol
import TestSupport
import Testing

@testable import KafkaHistory

/// Each rule of compacted topics passes what compaction may do, and fails on what it may not.
struct CompactionTests {
    private var late: CompactedStory {
        var story = CompactedStory()
        story.milliseconds = 1_000
        return story
    }

    @Test func `replicas may be cleaned to different points`() {
        var story = late
        story.assign()
        story.poll([2, 3])
        story.poll([5])
        story.add(.finished(process: "c", Story.place))
        expectEqual(story.rules([0, 1, 2, 3, 4, 5], [2, 3, 4, 5], [2, 3, 5]), [])
    }

    @Test func `a record that was read must be the one written at its offset`() {
        var story = late
        story.add(.poll(process: "c", Story.place, [.init(offset: 2, key: "a", value: "0")]))
        expectEqual(story.rules(), [.inconsistentOffset])
    }

    @Test func `a record that a replica holds must be the one written at its offset`() {
        var batches = late.batches([2, 3, 5])
        batches[0] = CompactedStory.batch(2..<3, [.init(offset: 2, key: "a", value: "0")])
        expectEqual(late.rules(batches: [batches]), [.inconsistentOffset])
    }

    @Test(arguments: ["6", "5", nil] as [String?])
    func `a value or a tombstone that nobody sent for that key is found`(value: String?) {
        var story = late
        story.append("e", value)
        expectEqual(story.rules(), [.phantomRecord])
    }

    @Test func `a topic that no producer of the history writes to may have tombstones`() {
        let batch = CompactedStory.batch(0..<1, [.init(offset: 0, key: "a", value: nil)])
        let events: [HistoryEvent.What] = [
            .compacted(topic: "t", HistoryEvent.CompactionDelays(minLag: 0, deleteRetention: 0)),
            .replica(node: 1, Story.place, low: 0, high: 1, batches: [batch]),
        ]
        #expect(HistoryChecker.check(events.map { HistoryEvent(time: 0, $0) }).isEmpty)
    }

    @Test func `a duplicate is found although its first copy was cleaned away`() {
        var story = late
        story.append("d", "5")
        expectEqual(story.rules([2, 3, 6]), [.duplicate])
    }

    @Test(arguments: [[2, 5], [3, 2]])
    func `a consumer that skips a last value or goes back is found`(offsets: [Int]) {
        var story = late
        story.assign()
        story.poll(offsets)
        expectEqual(story.rules(), [.pollOutOfOrder])
    }

    @Test func `a record that is sent later does not explain a skip`() {
        var story = late
        story.assign()
        story.poll([2, 5])
        story.milliseconds += 1
        story.produce("c", "6")
        expectEqual(story.rules(), [.pollOutOfOrder])
    }

    @Test func `a consumer that finishes before a last value is found`() {
        var story = late
        story.assign()
        story.poll([2, 3])
        story.add(.finished(process: "c", Story.place))
        expectEqual(story.rules(), [.unseenRecords])
    }

    @Test(
        arguments: [
            (9, [2, 3, 4, 5], true), (10, [2, 3, 4, 5], false), (99, [2, 3, 5], true),
            (100, [2, 3, 5], false),
        ] as [(Int64, [Int], Bool)]
    )
    func `records and tombstones stay for their time`(time: Int64, held: [Int], isEarly: Bool) {
        var story = CompactedStory()
        story.milliseconds = time
        expectEqual(story.rules(held), (isEarly ? [.compactedEarly] : []))
        story.assign()
        story.poll(held)
        expectEqual(story.rules(), (isEarly ? [.compactedEarly] : []))
    }

    @Test func `a tombstone that is superseded need not stay`() {
        var story = CompactedStory()
        story.produce("b", "6")
        story.milliseconds = 10
        expectEqual(story.rules([2, 3, 5, 6]), [])
    }

    @Test(arguments: [(99, true), (100, false)] as [(Int64, Bool)])
    func `a deleted key does not return to a prompt consumer`(duration: Int64, isFound: Bool) {
        var story = late
        story.assign()
        story.poll([0, 1])
        story.milliseconds += duration
        story.poll([2, 3, 5])
        expectEqual(story.rules(), (isFound ? [.deletedKeyReturned] : []))
    }

    @Test func `a replica with a value and without its tombstone is found`() {
        expectEqual(late.rules([2, 3, 5], [1, 2, 3, 5]), [.deletedKeyReturned])
    }

    @Test(arguments: [[0, 3, 5], [2, 5], [2, 3]])
    func `a replica without the last value of a key is found`(held: [Int]) {
        expectEqual(late.rules([2, 3, 5], held), [.acknowledgedRecordLost])
    }

    @Test func `a last value that was only read is missed too`() {
        var story = late
        story.send("e", "6")
        story.append("e", "6")
        story.poll([6])
        expectEqual(story.rules([2, 3, 5]), [.readRecordLost])
    }

    @Test func `what retention deleted is not missed`() {
        expectEqual(late.rules([5], low: 4), [])
    }

    @Test func `a tombstone without a response explains a loss only if an offset is left for it`() {
        var story = late
        story.send("c", nil)
        expectEqual(story.rules([2, 5]), [.acknowledgedRecordLost])
        story.append("c", nil)
        expectEqual(story.rules([2, 5]), [])
    }

    @Test func `a value without a response does not explain that its key is gone`() {
        var story = late
        story.send("c", "6")
        story.append("c", "6")
        expectEqual(story.rules([2, 5]), [.acknowledgedRecordLost])
    }

    @Test func `batches that overlap or end early are found`() {
        var story = late
        story.produce("d", nil)
        story.milliseconds += 100
        let batches = story.batches([2, 3])
        expectEqual(story.rules(batches: [batches]), [])
        expectEqual(story.rules(batches: [batches.dropLast()]), [.gapInOffsets])
        expectEqual(
            story.rules(batches: [batches + [CompactedStory.batch(5..<7, [])]]),
            [.gapInOffsets]
        )
    }

    @Test func `a thinned batch must keep its header`() {
        var other = late.batches([2, 3, 5])
        other[1] = CompactedStory.batch(3..<5, [.init(offset: 3, key: "c", value: "3")])
        expectEqual(late.rules(batches: [late.batches([2, 3, 5]), other]), [.replicasDiffer])
    }

    @Test(arguments: [([2, 3, 5], false), ([0, 2, 3, 5], true), ([2, 3, 4, 5], true)])
    func `cleaning must have happened when it is due`(held: [Int], isFound: Bool) {
        var story = late
        story.add(.cleaned(Story.place, offset: 6))
        expectEqual(story.rules([2, 3, 5], held), (isFound ? [.notCompacted] : []))
    }

    @Test func `cleaned replicas agree on a tombstone that nobody saw`() {
        var story = late
        story.send("c", nil)
        story.append("c", nil)
        story.add(.cleaned(Story.place, offset: 7))
        expectEqual(story.rules([2, 5], [2, 3, 5]), [.replicasDiffer])
    }
}
