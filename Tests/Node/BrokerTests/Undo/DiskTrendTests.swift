import Partitions
import Platform
import TestSupport
import Testing

@testable import Undo

struct DiskTrendTests {
    /// The trend after each measurement of an hour, on a disk of a million bytes.
    private func trends(free: (_ second: Int) -> Int) -> [DiskTrend] {
        var trend = DiskTrend(retentionNanoseconds: .seconds(300))
        return stride(from: 0, to: 3_600, by: DiskTrend.intervalSeconds).map { second in
            trend.add(DiskSpace(total: 1_000_000, free: free(second)))
            return trend
        }
    }

    @Test func `steady growth gives the time until the disk is full`() {
        let seen = trends { 300_000 - 20 * $0 }
        expectEqual(seen[100].forecast, .unknown)
        expectEqual(seen[200].forecast, .full(inSeconds: 13_000))
        expectEqual(seen[200].level, .fillingUp)
        expectEqual(trends { 300_000 - $0 }.last?.level, .normal)
    }

    @Test func `the sawtooth of retention neither is growth nor hides it`() {
        func sawtooth(_ second: Int) -> Int { 350_000 - 500 * (second % 300) }
        expectEqual(trends(free: sawtooth)[70...].allSatisfy { $0.forecast == .notGrowing }, true)
        let growing = trends { sawtooth($0) - 20 * $0 }
        expectEqual(growing[130...].allSatisfy { $0.level == .fillingUp }, true)
    }

    @Test func `growth that speeds up shortens the time within a period`() {
        let seen = trends { 350_000 - $0 - 99 * max(0, $0 - 2_000) }
        expectEqual(seen[231].forecast, .full(inSeconds: 3_170))
        expectEqual(seen[293].level, .fillingUp)
    }

    @Test(arguments: [0, 1]) func `a burst of five minutes is no trend`(growth: Int) {
        let seen = trends { second in
            let burst: Int = min(max(0, second - 1_500), 300)
            return 350_000 - 700 * burst - growth * second
        }
        expectEqual(seen.map(\.level).max(), .normal)
    }

    @Test func `a disk at the threshold does not flap, and an unmeasured one has no forecast`() {
        var trend = DiskTrend(retentionNanoseconds: 0)
        let levels = [100, 99, 101, 110].map { (free: Int) in
            trend.add(DiskSpace(total: 1_000, free: free))
            return trend.level
        }
        expectEqual(levels, [.normal, .almostFull, .almostFull, .normal])
        for _ in 0..<100 { trend.add(.unknown) }
        expectEqual(trend.forecast, .unknown)
    }
}
