import Bytes
import ClusterMetadata
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import Tables

/// Every offset that a position passes is read, or else recorded as a gap.
struct ReadPositionsTests {
    private func positions(first: Offset = 0, next: Offset) -> ReadPositions {
        let position = TablePosition(first: first, next: next, epoch: 3, compactedEnd: 0)
        return ReadPositions(TableProgress(positions: [position]), at: 0)
    }

    private func log(
        _ offsets: Range<Offset>,
        compacted: Offset = 0,
        divergence: Offset? = nil
    ) -> LogReading {
        LogReading(
            start: offsets.lowerBound,
            end: offsets.upperBound,
            compactedEnd: compacted,
            divergence: divergence,
            aborted: [],
            batches: ByteSlice()
        )
    }

    private func gaps(_ positions: ReadPositions) -> [String] {
        positions.progress.gaps.map { "\($0.cause) \($0.start)..<\($0.end)" }
    }

    private func text(_ ranges: [UnreadRange]) -> [String] {
        ranges.map { "\($0.kind) \($0.start)..<\($0.end)" }
    }

    @Test func `an idle or a new partition changes nothing`() {
        var read = positions(next: 10)
        let before = read.progress
        expectEqual(read.unread(in: 0, of: log(4..<10, compacted: 10)), [])
        expectEqual(read.unread(in: 5, of: log(0..<0)), [])
        expectEqual(read.progress, before)
    }

    @Test func `deleted records are a gap, and are read once when they return`() {
        var read = positions(next: 10)
        expectEqual(text(read.unread(in: 0, of: log(20..<25))), ["newRecords 20..<25"])
        expectEqual(text(read.unread(in: 0, of: log(30..<30))), [])
        expectEqual(gaps(read), ["deleted 10..<30"])

        var ranges = read.unread(in: 0, of: log(15..<30))
        expectEqual(text(ranges), ["gap 15..<30"])
        read.advance(&ranges[0], to: 18, epoch: 3)
        expectEqual(gaps(read), ["deleted 10..<15", "deleted 18..<30"])
        // The last batch may end beyond the gap.
        read.advance(&ranges[0], to: 33, epoch: 3)
        expectEqual(gaps(read), ["deleted 10..<15"])
        expectEqual(read.progress[0].next, 30)
    }

    @Test func `records from before the table are no gap, unless they return`() {
        var read = positions(first: 50, next: 60)
        expectEqual(read.unread(in: 0, of: log(50..<60)), [])
        expectEqual(gaps(read), [])
        expectEqual(text(read.unread(in: 0, of: log(20..<60))), ["gap 20..<50"])
    }

    @Test func `a log that diverges is read again from there, and the lost offsets are reported`() {
        var read = positions(next: 10)
        _ = read.unread(in: 0, of: log(40..<40))
        expectEqual(
            text(read.unread(in: 0, of: log(25..<70, divergence: 25))),
            ["newRecords 25..<70"]
        )
        expectEqual(gaps(read), ["deleted 10..<25", "diverged 25..<40"])
        expectEqual(read.progress[0].epoch, .none)
    }

    @Test func `compaction beyond the position is reported once`() {
        var read = positions(next: 10)
        for end: Offset in [30, 30, 35] { _ = read.unread(in: 0, of: log(0..<50, compacted: end)) }
        expectEqual(gaps(read), ["compacted 10..<35"])
    }

    @Test func `gaps beyond the limit are counted`() {
        var read = positions(next: 0)
        for step in 1...Int64(TableProgress.maxGaps + 3) {
            var ranges = read.unread(in: 0, of: log(Offset(10 * step)..<Offset(10 * step + 5)))
            read.advance(&ranges[0], to: ranges[0].end, epoch: 3)
        }
        expectEqual(read.progress.gaps.count, TableProgress.maxGaps)
        expectEqual(read.progress.omittedGaps, 3)
    }

    @Test func `the remembered heads name no version that is too new, and stay few`() {
        var progress = TableProgress(positions: [])
        for minute: Int64 in 1...300 {
            let time = ClusterTime(minute * 60_000)
            progress.advance(
                to: .init(number: minute, attempt: 1, checksum: 0, time: time),
                grace: 3_600_000
            )
            let base = progress.head(at: time - 3_600_000)?.number ?? 0
            #expect(base <= max(0, minute - 60) && base >= minute - 71)
            #expect(progress.earlierHeads.count <= 8)
        }
    }
}
