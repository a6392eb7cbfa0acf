import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import LogStorage
import Platform
import Simulator
import TestSupport
import Testing

@testable import LogMaintenance
@testable import Partitions

/// Damage together with a second difficulty: what is readable somewhere stays so.
struct LastCopyTests {
    @Test func `nothing expires while a replica cannot read the range for now`() throws {
        let cluster = try DamagedCluster(scrubMilliseconds: 2_000)
        try cluster.flush()
        try cluster.on(2) { $0.log.deleteRecords(before: Offset(30)) }
        cluster[3].disk.failure = { operation, path in
            let outOfMemory = FileError.Reason.other(errno: 12)
            return operation == .read && path.contains("/orders-0/") ? outOfMemory : nil
        }
        try cluster.flip(14, on: 1)
        cluster.run(seconds: 8)
        try expectEqual(cluster.damage(1), [14..<15])
        cluster[3].disk.failure = nil
        try cluster.wait(1, for: \.segmentsRepaired, toReach: 1)
        try expectEqual(cluster.stored(1), cluster.values)
    }

    @Test func `only a standalone node recommends the offline repair`() {
        for isStandalone in [false, true] {
            let remedy = PartitionRepair.remedy(
                isStandalone: isStandalone,
                isAlone: true,
                mayRepair: true
            )
            expectEqual(remedy.contains("chronik-server repair"), isStandalone)
        }
    }

    @Test func `segments beside no checkpoint are kept although the WAL has damage elsewhere`()
        throws
    {
        let stored = try StoredCluster(nodes: 3, seed: 85)
        let (machine, directory) = (stored.victim, StoredCluster.directory)
        try stored.write(records: 130)
        let marker = [UInt8](repeating: 0xEE, count: 64)
        for node in stored.cluster.up {
            let request = ProduceRequest(ByteSlice(marker), to: "round-1", 0)
            _ = try stored.cluster.ask(request, version: 9, of: node)
        }
        // Entries and a vote that follow the damage show that it has cost `t-0` nothing.
        try stored.waitHealthy()
        try stored.produce()
        for node in stored.cluster.machines { node.kill() }
        for node in stored.cluster.machines { node.start() }
        for node in stored.cluster.machines { try node.waitReady() }
        try stored.produce()
        try stored.waitWhole()
        try machine.stop()
        let files = stored.files(in: "/data/wal").filter { $0.key.hasSuffix(".wal") }
        let (path, bytes) = try unwrap(files.first { $0.value.firstRange(of: marker) != nil })
        let position = try unwrap(bytes.firstRange(of: marker)).lowerBound
        let segments = stored.files(in: directory).filter { $0.key.hasSuffix(".log") }.values
        machine.damage = { disk in
            disk.damage(path) { $0[position] ^= 1 }
            try disk.remove(directory + "/checkpoint")
            try disk.remove(directory + "/partition.metadata")
        }
        try stored.restart()
        try stored.waitWhole()
        let kept = stored.files(in: "/data/quarantine").values
        let areKept = !segments.isEmpty && segments.allSatisfy { kept.contains($0) }
        expectTrue(areKept)
    }
}
