import KafkaProtocol
import TestSupport
import Testing

@testable import chronik

struct RestartVerdictTests {
    private let id = TopicPartition(topic: "t", partition: 0)

    private func verdict(_ replicas: [Int32], inSync: [Int32], min: Int = 1) -> RestartVerdict {
        let partition = RestartVerdict.Partition(
            id: id,
            replicas: replicas,
            inSync: inSync,
            minInSync: min
        )
        return RestartVerdict(node: 1, partitions: [partition])
    }

    @Test func `a node may restart while a majority stays in sync without it`() {
        expectEqual(verdict([1, 2, 3], inSync: [1, 2, 3]), .safe)
        expectEqual(verdict([1, 2, 3], inSync: [2, 3]), .safe)
        expectEqual(verdict([1, 2, 3, 4, 5], inSync: [1, 2, 3, 4]), .safe)
        expectEqual(verdict([2], inSync: [2]), .safe)
    }

    @Test func `a restart waits for replicas that are out of sync`() {
        expectEqual(verdict([1, 2, 3], inSync: [1, 2]), .notYet([id]))
        expectEqual(verdict([1, 2, 3, 4, 5], inSync: [1, 2, 3, 4], min: 4), .notYet([id]))
    }

    @Test func `a partition that needs every replica is interrupted by any restart`() {
        expectEqual(verdict([1], inSync: [1]), .interrupts([id]))
        expectEqual(verdict([1, 2], inSync: [1, 2]), .interrupts([id]))
        expectEqual(verdict([1, 2, 3], inSync: [1, 2, 3], min: 5), .interrupts([id]))
    }

    @Test func `finalizing names the nodes that it waits for`() {
        let status = UpgradeCommand.finalization
        expectTrue(status(2, [(1, 2, false), (2, 2, true)]).hasPrefix("done"))
        expectEqual(status(1, [(1, 2, false)]), "level 2 waits for the metadata leader")
        expectEqual(
            status(1, [(1, 2, false), (2, 1, false), (3, 2, true)]),
            "level 2 waits for node 2 to be upgraded, or to drop feature.level.max; and for "
                + "node 3 to return, or to be decommissioned"
        )
    }
}
