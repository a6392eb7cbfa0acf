import Bytes
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import LogStorage

/// What a read from memory returns and copies.
struct BatchWindowTests {
    @Test func `a lone batch is not copied, and small ones are gathered`() {
        var window = BatchWindow()
        let batches = [100, 100, 5_000, 5_000].enumerated().map { place, size in
            let batch = LogFixture.batch(valueBytes: size)
            batch.assign(baseOffset: Offset(Int64(place)), leaderEpoch: LeaderEpoch(1))
            _ = window.append(batch)
            return batch.bytes
        }
        let all = Offset.zero..<Offset(4)
        let lone = window.read(all, maxBytes: 1, minOneBatch: true).records
        expectTrue(lone.contiguous?.start == batches[0].start && lone.count == batches[0].count)
        #expect(window.read(all, maxBytes: 1, minOneBatch: false).records.isEmpty)
        for (first, pieces) in [(0, 3), (1, 3), (2, 2)] {
            let offsets = Offset(Int64(first))..<all.upperBound
            let rope = window.read(offsets, maxBytes: .max, minOneBatch: false).records
            expectEqual(rope.pieces.count, pieces)
            expectEqual(rope.joined()?.array, batches[first...].flatMap(\.array))
        }
    }

    @Test func `a flush takes all that is unflushed, also after one that failed`() {
        var window = BatchWindow()
        func take(afterAppending offsets: Range<Int64>) -> [Int64] {
            for offset in offsets {
                let batch = RecordBatch.gap(.zero..<Offset(1), leaderEpoch: .none)
                batch.assign(baseOffset: Offset(offset), leaderEpoch: LeaderEpoch(1))
                _ = window.append(batch)
            }
            return window.takeUnflushed().map(\.baseOffset.rawValue)
        }
        expectEqual(take(afterAppending: 0..<2), [0, 1])
        expectEqual(take(afterAppending: 2..<4), [0, 1, 2, 3])
        _ = window.markFlushed(through: Offset(4))
        expectEqual(take(afterAppending: 4..<5), [4])
    }

    @Test func `gap batches are left out, unless no record follows`() {
        var window = BatchWindow()
        let batches = (0..<9).map { (offset: Int64) -> RecordBatch in
            let gap = RecordBatch.gap(.zero..<Offset(1), leaderEpoch: .none)
            let batch = offset == 3 || offset == 6 ? LogFixture.batch() : gap
            batch.assign(baseOffset: Offset(offset), leaderEpoch: LeaderEpoch(1))
            _ = window.append(batch)
            return batch
        }
        let reads: [(offsets: Range<Int64>, maxBytes: Int, expected: [Int])] = [
            (0..<9, 1, [3]), (0..<9, .max, [3, 6]), (4..<9, 1, [6]), (4..<6, .max, [5]),
            (7..<9, 1, [8]),
        ]
        for (offsets, maxBytes, expected) in reads {
            let range = Offset(offsets.lowerBound)..<Offset(offsets.upperBound)
            let found = window.read(range, maxBytes: maxBytes, minOneBatch: true)
            let last = batches[expected[expected.count - 1]]
            expectEqual(found.records.joined()?.array, expected.flatMap { batches[$0].bytes.array })
            expectEqual(found.end, last.nextOffset)
            expectEqual(found.isGap, last.isGap)
        }
        let small = window.read(.zero..<Offset(9), maxBytes: 70, minOneBatch: false)
        expectTrue(small.records.isEmpty)
        expectTrue(small.end == .zero)
        expectTrue(!small.isGap)
    }
}
