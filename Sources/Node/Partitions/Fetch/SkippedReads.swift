import KafkaProtocol
import LogStorage
import NodeCore
import Platform

/// The offsets that a fetch response reports for a partition.
package struct ReportedOffsets: Sendable, Equatable {
    package let highWatermark: Offset
    package let lastStableOffset: Offset
    package let logStartOffset: Offset

    package init(_ outcome: borrowing ReadOutcome) {
        highWatermark = outcome.highWatermark
        lastStableOffset = outcome.lastStableOffset
        logStartOffset = outcome.logStartOffset
    }
}

/// A read that a fetch session leaves out; simulations perform it, to find changes that are not marked.
package struct SkippedRead: Sendable {
    private let item: ReadItem
    private let watch: PartitionWatch
    private let sent: ReportedOffsets?

    /// `sent` is the offsets that the client last received.
    package init(_ item: ReadItem, watch: PartitionWatch, sent: ReportedOffsets?) {
        self.item = item
        self.watch = watch
        self.sent = sent
    }

    /// Hits `changeNotFetched` for each read that finds a change while its watch is still set.
    package static func check(
        _ reads: [SkippedRead],
        for list: ChangedPartitions,
        on shard: isolated PartitionShard
    ) async {
        for read in reads where await read.hasUnmarkedNews(for: list, on: shard) {
            // A replica announces a new leader at the end of the turn in which it learns of it.
            await shard.loop.sleep(for: .milliseconds(1))
            guard await read.hasUnmarkedNews(for: list, on: shard) else { continue }
            CoverageMark.changeNotFetched.hit(read.item.groupID)
        }
    }

    private func hasUnmarkedNews(
        for list: ChangedPartitions,
        on shard: isolated PartitionShard
    ) async -> Bool {
        guard let partition = shard.partition(ofGroup: item.groupID),
            partition.fetches.has(watch, for: list)
        else { return false }
        // Behind an open transaction, the read would request a lease for records that it cannot
        // return.
        if partition.usesCompaction, let sent, item.offset < sent.highWatermark,
            sent.lastStableOffset == partition.log.lastStableOffset
        {
            return false
        }
        var outcomes: [ReadOutcome] = []
        await shard.read([item], into: &outcomes)
        CoverageMark.skippedReadChecked.hit()
        let found = outcomes[0]
        let hasNews =
            found.mustBeReported || ReportedOffsets(found) != sent
            || item.offset < found.readableEnd(for: item)
        return hasNews && partition.fetches.has(watch, for: list)
    }
}
