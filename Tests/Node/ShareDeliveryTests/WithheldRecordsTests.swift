import ClusterMetadata
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import LogStorage
@testable import ShareDelivery

/// A queue whose log hides records, and may show them again.
struct WithheldRecordsTests {
    /// Of the hidden offsets below 20, those below 2 are accepted and 2 and 3 are released.
    private func makeRig() throws -> QueueRig {
        var rig = QueueRig()
        rig.limit(records: 8, waiting: 4)
        for _ in 0..<6 { rig.append(count: 4) }
        _ = rig.fetch(records: 4)
        rig.queue.withhold(before: 20, rig.progress)
        try rig.acknowledge(0..<2, .accept)
        try rig.acknowledge(2..<4, .release)
        expectEqual(rig.fetch().offsets, [20, 21, 22, 23])
        try rig.acknowledge(20..<24, .accept)
        return rig
    }

    @Test func `a successor delivers exactly the withheld records`() throws {
        var rig = try makeRig()
        expectEqual(rig.progress.totals.expired, 0)
        rig.failOver()
        rig.limit(records: 100, waiting: 50)
        let delivery = rig.fetch()
        expectEqual(delivery.offsets, Array(2..<20))
        expectEqual(delivery.deliveries.prefix(3), [2, 2, 1])
    }

    @Test(arguments: [true, false])
    func `a hidden job whose letter is owed blocks its key only after an undo`(
        failsFirst: Bool
    ) throws {
        var rig = QueueRig { $0.ordersByKey = true }
        rig.append(keys: ["k", "k"])
        expectEqual(rig.fetch().offsets, [0])
        if failsFirst { try rig.acknowledge(0..<1, .reject) }
        rig.queue.withhold(before: 1, rig.progress)
        if !failsFirst { try rig.acknowledge(0..<1, .reject) }
        expectEqual(rig.fetch().offsets, [1])
        expectEqual(rig.progress.archivingCount, 1)
        rig.failOver()
        expectEqual(rig.fetch().offsets, [])
    }

    @Test func `hidden jobs whose letters are owed do not stop a group that is short of memory`()
        throws
    {
        var rig = QueueRig()
        rig.append(count: 2)
        _ = rig.fetch()
        try rig.acknowledge(0..<2, .reject)
        rig.append(count: 1)
        rig.queue.limits.mayGrowState = false
        expectEqual(rig.fetch().offsets, [])
        rig.queue.withhold(before: 2, rig.progress)
        expectEqual(rig.fetch().offsets, [2])
    }

    @Test func `withheld records expire as the log drops them`() throws {
        var rig = try makeRig()
        for start: Offset in [6, 20] {
            rig.queue.expire(before: start, rig.progress)
            rig.commit()
            expectEqual(rig.progress.totals.expired, start - 2)
        }
        expectTrue(rig.progress.start == 24)
        expectTrue(rig.progress.ranges.isEmpty)
    }
}
