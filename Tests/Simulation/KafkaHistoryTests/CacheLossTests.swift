import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import KafkaHistory

struct CacheLossTests {
    private static let skipped: Range<Int64> = 4..<100

    /// The last three records were read, and then lost.
    private func story(records loss: Range<Int64>?, since: Int64 = 0) -> Story {
        var story = Story()
        story.add(.fault("blackout"))
        story.poll([0, 1, 2, 3, 4, 5])
        let gap = RecordBatch.gap(Offset(4)..<Offset(100), leaderEpoch: LeaderEpoch(3)).bytes
        story.each { $0 = $0.prefix(4) + [gap] }
        if let loss { story.add(.cacheLoss(Story.place, offsets: loss, since: since)) }
        return story
    }

    @Test func `records may be missing only at the offsets that a loss names`() {
        expectEqual(story(records: Self.skipped).violations(high: 100), [])
        for loss in [nil, 5..<100] as [Range<Int64>?] {
            #expect(story(records: loss).rules(high: 100).contains(.acknowledgedRecordLost))
        }
    }

    @Test func `a record that was due to be synced is not excused`() {
        expectEqual(
            story(records: Self.skipped, since: 1000).rules(high: 100),
            [.acknowledgedRecordLost]
        )
    }

    @Test func `no skipped offset is used`() {
        var story = Story()
        story.add(.cacheLoss(Story.place, offsets: Self.skipped, since: 0))
        expectEqual(story.rules(), [.inconsistentOffset])
    }
}
