import Bytes
import KafkaMessages
import Platform
import Simulator
import TestSupport
import Testing
import WriteAheadLog

@testable import Broker
@testable import NodeCore

/// What a start after a crash asks of the disk.
struct RestartCostTests {
    private static let values = (0..<120).map { ByteSlice("record \($0)") }

    /// Reads of the write-ahead log at a start, after records went to partitions in turn.
    private static func readsAfterCrash(of cluster: NodeCluster, partitions: Int) throws -> Int {
        let machine = cluster.machine(1)
        try cluster.createTopic("t", on: Array(repeating: [1], count: partitions))
        for (number, value) in values.enumerated() {
            let request = ProduceRequest(value, to: "t", Int32(number % partitions))
            _ = try cluster.ask(request, version: 9)
        }
        machine.kill()
        var reads = 0
        machine.disk.failure = { operation, path in
            if operation == .read && path.hasPrefix("/data/wal/") { reads += 1 }
            return nil
        }
        machine.start()
        try machine.waitReady()
        for partition in 0..<partitions {
            let sent = stride(from: partition, to: values.count, by: partitions).map { values[$0] }
            try expectEqual(cluster.content(of: "t", Int32(partition), on: machine), sent)
        }
        return reads
    }

    @Test func `small records of many partitions are not read a second time`() throws {
        let cluster = try NodeCluster(1, seed: 61) { $0.wal.totalBytes = 8 << 20 }
        expectTrue(try Self.readsAfterCrash(of: cluster, partitions: 30) < 15)
    }

    @Test(arguments: [0, 4 << 10])
    func `those that do not fit in memory are read with their neighbours`(freeSpace: Int) throws {
        let cluster = try NodeCluster(1, seed: 62) {
            $0.wal.totalBytes = 8 << 20
            $0.broker.recoveryBytes = freeSpace
        }
        expectTrue(try Self.readsAfterCrash(of: cluster, partitions: 2) < 25)
    }
}
