import Bytes
import Inspection
import LogStorage
import Platform
import Simulator
import TestSupport
import Testing

/// The files of a restored node that has not flushed yet: only its WAL has the point's manifests.
struct RestoredDirectoryTests {
    @Test func `inspect finds no damage, and a repair keeps the restored records`() throws {
        let old = try TieredCluster.takingPoints(1)
        // A replica that fills its local retention writes a checkpoint.
        try old.createTopic(TieredCluster.topic, ["local.retention.bytes": "0"])
        try old.produce(20)
        _ = try old.nextPoint()
        let new = try TieredCluster.empty(1, objects: old.store.objects)
        try new.restore()
        try new.produce(2)
        let (machine, directory) = (new[1], "/data/topics/\(TieredCluster.topic)-0")
        machine.kill()
        try #require(!machine.disk.exists(directory + "/checkpoint"))
        try new.withDisk(of: machine) {
            let findings = try DirectoryInspection("/data", files: machine.disk).findings
            expectEqual(findings.filter { $0.severity == .damage }.map(\.message), [])
            try machine.disk.createDirectory(directory)
            try machine.disk.replaceAtomically(
                directory + "/partition.metadata",
                with: ByteSlice("damaged")
            )
            try DirectoryRepair("/data", files: machine.disk).apply(
                now: new.nodes.simulation.clock.wall
            )
        }
        expectTrue(machine.disk.exists(directory + "/checkpoint"))
        try new.start([machine])
        try expectEqual(new.served(), (old.produced() + new.produced()).map(TieredCluster.text))
    }
}
