import TestSupport
import Testing

@testable import Platform

struct StripedCellsTests {
    @Test func `what many threads count adds up`() async {
        let (counter, histogram) = (Counter(), Histogram(first: 1, bounds: 20))
        await withTaskGroup(of: Void.self) { group in
            for _ in 0..<8 {
                group.addTask {
                    for _ in 0..<2_000 {
                        counter.increment(by: 3)
                        histogram.record(1)
                        histogram.record(1 << 21)
                    }
                }
            }
        }
        expectEqual(counter.current, 48_000)
        let found = histogram.snapshot
        expectTrue(found.buckets.allSatisfy { $0.count == 16_000 })
        expectEqual(found.total, 32_000)
        let pair: Int = 1 + (1 << 21)
        let sum = Double(16_000 * pair)
        expectEqual(found.sum, sum)
    }
}
