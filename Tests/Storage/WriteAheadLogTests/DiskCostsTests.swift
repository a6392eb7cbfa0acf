import TestSupport
import Testing

@testable import WriteAheadLog

struct DiskCostsTests {
    private var estimator = DiskCostEstimator()

    @Test mutating func `the sync time is the least of the last commits`() {
        estimator.record(bytes: 4096, nanoseconds: 900_000)
        expectEqual(estimator.costs.syncNanoseconds, 900_000)
        estimator.record(bytes: 4096, nanoseconds: 50_000)
        for _ in 1..<DiskCostEstimator.window {
            estimator.record(bytes: 4096, nanoseconds: 700_000)
        }
        expectEqual(estimator.costs.syncNanoseconds, 50_000)
        estimator.record(bytes: 4096, nanoseconds: 800_000)
        expectEqual(estimator.costs, DiskCosts(syncNanoseconds: 700_000))
    }

    @Test mutating func `large commits measure the bandwidth, and leave the sync time`() {
        estimator.record(bytes: 4096, nanoseconds: 130_000)
        for _ in 0..<2 * DiskCostEstimator.window {
            estimator.record(bytes: 1_000_000, nanoseconds: 2_130_000)
        }
        #expect(abs(estimator.costs.bytesPerSecond - 500_000_000) <= 1_000)
        expectEqual(estimator.costs.syncNanoseconds, 130_000)
    }

    @Test mutating func `a clock that stands still leaves the assumed bandwidth`() {
        estimator.record(bytes: 1 << 30, nanoseconds: 0)
        expectEqual(estimator.costs, DiskCosts(syncNanoseconds: 0))
    }

    @Test(arguments: [FaultyFileSystem.Operation.sync, .write])
    func `the WAL reports what its commits took`(in slow: FaultyFileSystem.Operation) throws {
        let harness = LogHarness.spacious()
        let log = try harness.open()
        expectEqual(log.diskCosts, DiskCosts())
        harness.charge(slow, 700_000)
        harness.submitSmall()
        harness.machine.settle()
        expectEqual(log.diskCosts.syncNanoseconds, 700_000)
    }
}
