import Bytes
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import KafkaHistory

struct MirrorCheckerTests {
    private typealias Rules = [HistoryViolation.Rule]

    private enum Item {
        case record(key: String, value: String = "v")
        case transactional(producer: Int64)
        case marker(producer: Int64, TransactionMarker.Outcome)
        case gap
    }

    private static func log(_ items: [Item], epoch: Int32, low: Int64 = 0) -> SavedState.Log {
        let batches = items.enumerated().map { index, item in
            let batch = batch(item, at: Int64(index))
            batch.assign(baseOffset: Offset(Int64(index)), leaderEpoch: LeaderEpoch(epoch))
            return batch.bytes
        }
        let kept = Array(batches.dropFirst(Int(low)))
        return SavedState.Log(Story.place, offsets: low..<Int64(items.count), batches: kept)
    }

    private static func batch(_ item: Item, at offset: Int64) -> RecordBatch {
        var builder = RecordBatchBuilder(baseTimestamp: 1)
        switch item {
        case .gap: return .gap(Offset(offset)..<Offset(offset + 1), leaderEpoch: .none)
        case .marker(let id, let outcome):
            let producer = ProducerIdentity(id: id, epoch: 0)
            return TransactionMarker(producer: producer, outcome: outcome, coordinatorEpoch: 0)
                .batch(timestamp: 1)
        case .record(let key, let value):
            builder.append(key: ByteSlice(Array(key.utf8)), value: ByteSlice(Array(value.utf8)))
        case .transactional(let id):
            (builder.kind, builder.producerID) = (.transactional, id)
            builder.append(key: ByteSlice([1]), value: ByteSlice([2]))
        }
        return builder.finish()
    }

    private static func checker(
        _ source: [Item],
        _ mirror: [Item],
        sourceLow: Int64 = 0,
        isCompacted: Bool = false
    ) -> MirrorChecker {
        MirrorChecker(
            source: log(source, epoch: 1, low: sourceLow),
            mirror: log(mirror, epoch: 100_001),
            isCompacted: isCompacted
        )
    }

    // MARK: Batches

    @Test func `a copy has its own epochs, and may keep what the source has deleted`() {
        let items: [Item] = [.record(key: "a"), .record(key: "b"), .record(key: "c")]
        expectEqual(Self.checker(items, items, sourceLow: 1).checkBatches(below: 3), [])
    }

    @Test(arguments: [false, true])
    func `another value, a missing one, or a longer log is found`(isCompacted: Bool) {
        let (a, b) = (Item.record(key: "a"), Item.record(key: "b"))
        for mirror in [[a, .record(key: "b", value: "w")], [a, .gap], [b, a], [a, b, b]] {
            let checker = Self.checker([a, b], mirror, isCompacted: isCompacted)
            expectEqual(
                checker.checkBatches(below: Int64(mirror.count)).map(\.rule),
                [.mirrorDiffers]
            )
        }
    }

    @Test func `either side may have cleaned a superseded record`() {
        let (old, new) = (Item.record(key: "a"), Item.record(key: "a", value: "w"))
        for (source, mirror) in [([old, new], [.gap, new]), ([Item.gap, new], [old, new])] {
            expectEqual(Self.checker(source, mirror, isCompacted: true).checkBatches(below: 2), [])
        }
    }

    @Test func `a promoted mirror may have cleaned a record that its own has superseded`() {
        for (key, count) in [("a", 0), ("b", 1)] {
            let mirror: [Item] = [.gap, .record(key: key, value: "own")]
            let checker = Self.checker([.record(key: "a")], mirror, isCompacted: true)
            expectEqual(checker.checkBatches(below: 1).count, count)
        }
    }

    @Test func `a mirror holds the history from before a setback, or the one after it`() {
        let (shared, lost, new) = (
            Item.record(key: "a"), Item.record(key: "b"), Item.record(key: "c")
        )
        func rules(_ mirror: [Item]) -> Rules {
            let after = Self.checker([shared, new, new], mirror)
            return Self.checker([shared, lost], mirror)
                .checkOneHistory(below: Int64(mirror.count), or: after).map(\.rule)
        }
        expectEqual(rules([shared, lost]), [])
        expectEqual(rules([shared, new, new]), [])
        expectEqual(rules([shared, lost, new]), [.mirrorDiffers])
    }

    // MARK: Promotions

    /// The source has committed a transaction whose marker was not mirrored.
    private static func rules(
        after ending: [Item] = [.marker(producer: 7, .abort)],
        sourceEnd: Int64 = 3,
        aborted: [Int64: Int64] = [7: 1],
        isForced: Bool = true,
        knowsSourceEnd: Bool = false
    ) -> Rules {
        let shared: [Item] = [.record(key: "a"), .transactional(producer: 7)]
        let promotion = MirrorChecker.Promotion(
            offset: 2,
            sourceEnd: sourceEnd,
            aborted: aborted,
            isForced: isForced
        )
        return checker(shared + [.marker(producer: 7, .commit)], shared + ending)
            .check(promotion, knowsSourceEnd: knowsSourceEnd).map(\.rule)
    }

    @Test func `only a failover may leave records behind`() {
        expectEqual(Self.rules(), [])
        expectEqual(Self.rules(isForced: false), [.wrongPromotion])
    }

    @Test func `a failover aborts the open transactions, and reports exactly those`() {
        expectEqual(Self.rules(after: []), [.hangingTransaction])
        expectEqual(Self.rules(aborted: [:]), [.wrongPromotion])
        expectEqual(Self.rules(aborted: [7: 1, 8: 0]), [.wrongPromotion])
    }

    @Test func `a failover reports no more than was lost, and all of it if the source responds`() {
        expectEqual(Self.rules(sourceEnd: 2), [])
        expectEqual(Self.rules(sourceEnd: 2, knowsSourceEnd: true), [.wrongPromotion])
        expectEqual(Self.rules(sourceEnd: 4), [.wrongPromotion])
    }

    // MARK: Positions

    private static func position(_ offset: Int64) -> PositionLedger.Position {
        PositionLedger.Position(group: "g", Story.place, offset: offset)
    }

    @Test func `a position is not rewound, and not beyond the end`() {
        var ledger = PositionLedger()
        let found = [(5, 5), (5, nil), (4, 9), (10, 9)].map { (offset: Int64, end: Int64?) in
            ledger.see(Self.position(offset), end: end).map(\.rule)
        }
        expectEqual(found, [[], [], [.wrongPosition], [.wrongPosition]])
    }

    @Test func `a position may follow a rewind, but not beyond the end`() {
        var ledger = PositionLedger()
        let found = [5, 4, 10].map { ledger.see(Self.position($0), end: 9, mayRewind: true).count }
        expectEqual(found, [0, 0, 1])
    }

    @Test func `a group that moves skips and repeats nothing`() {
        let commit = HistoryEvent.What.commit(.ok, process: "c", group: "g", Story.place, offset: 5)
        func rules(_ moved: [Int64]) -> Rules {
            let moved = moved.map(Self.position)
            let found =
                PositionLedger.checkSkips(moved, after: [HistoryEvent(time: 0, commit)])
                + PositionLedger.checkRepeats(moved, of: [Self.position(5)])
            return found.map(\.rule)
        }
        expectEqual(rules([5]), [])
        for moved in [[], [4], [6]] as [[Int64]] { expectEqual(rules(moved), [.wrongPosition]) }
    }
}
