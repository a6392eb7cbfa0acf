import Bytes
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import ShareDelivery

struct UnsettledRangesTests {
    @Test(arguments: 1...sized(2, full: 6) as ClosedRange<UInt64>)
    func `pages hold what a list of records would`(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        let size = 6_000
        var model = [ShareUpdate.Outcome?](repeating: .undelivered, count: size)
        var progress = ShareProgress(
            stateEpoch: 1,
            start: 0,
            compactedBefore: Offset(Int64(seed % 2))
        )
        let outcomes: [ShareUpdate.Outcome] = [
            .accepted, .undelivered, .released(deliveries: 1, due: .max),
            .released(deliveries: .max, due: .min), .archiving(deliveries: 3, .expired),
        ]
        for round in 0..<12 {
            var updates: [ShareUpdate] = []
            var offset = Int.random(in: 0..<(round < 2 ? 9 : size), using: &random)
            while offset < size - 9, updates.count < (round < 2 ? size : 200) {
                let offsets = offset..<offset + Int.random(in: 1...3, using: &random)
                let outcome = try unwrap(outcomes.randomElement(using: &random))
                updates.append(
                    ShareUpdate(Offset(Int64(offset))..<Offset(Int64(offsets.upperBound)), outcome)
                )
                for place in offsets where model[place] != nil {
                    model[place] = outcome.isSettled ? nil : outcome
                }
                offset = offsets.upperBound + Int.random(in: 0...(round % 4), using: &random)
            }
            progress.apply(updates)
            let stored = try ShareProgress(decoding: progress.encoded())
            expectEqual(stored, progress)
            if round % 3 == 0 { progress = stored }

            var found = [ShareUpdate.Outcome?](repeating: nil, count: size)
            for range in progress.unsettled(in: 0..<Offset(Int64(size))) {
                for offset in range.offsets { found[Int(offset.rawValue)] = range.outcome }
            }
            expectEqual(found, model)
            let first = Int.random(in: 0..<size / 2, using: &random)
            let rest = Offset(Int64(first))..<Offset(Int64(size))
            #expect(progress.unsettledCount(in: rest) == model[first...].count { $0 != nil })
            #expect(
                progress.firstUnsettled(from: rest.lowerBound).rawValue == model[first...]
                    .firstIndex {
                        $0 != nil
                    } ?? -1
            )
            let owed = progress.archiving(from: 0, limit: .max).flatMap(\.offsets).count
            expectTrue(owed == model.count { $0 == outcomes[4] })
            expectTrue(progress.archivingCount == owed)
            let ranges = Array(progress.ranges)
            expectTrue(
                zip(ranges, ranges.dropFirst()).allSatisfy {
                    $0.offsets.upperBound < $1.offsets.lowerBound || $0.outcome != $1.outcome
                }
            )
        }
    }

    @Test func `a waiting job between settled ones takes less than a byte`() throws {
        var progress = ShareProgress(stateEpoch: 1, start: 0)
        func accept(_ jobs: Range<Int64>) {
            progress.apply(
                jobs.map { ShareUpdate(Offset(2 * $0 + 1)..<Offset(2 * $0 + 2), .accepted) }
            )
        }
        let plain = Int64(UnsettledRanges.maxPlainCount)
        accept(0..<plain)
        // Release 0.3.0 reads this much: 48 bytes, a count, and 27 bytes per range.
        expectEqual(progress.encoded().count, 52 + 27 * Int(plain))
        let before = progress.ranges.byteCount
        accept(plain..<2 * plain)
        expectTrue(progress.ranges.byteCount - before < plain)
        expectTrue(progress.encoded().count < 2 * plain)
        try expectEqual(ShareProgress(decoding: progress.encoded()), progress)
        progress.truncate(at: 5)
        expectEqual(progress.ranges.map(\.offsets), [0..<1, 2..<3, 4..<5])
    }
}
