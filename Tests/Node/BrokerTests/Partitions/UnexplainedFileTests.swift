import Bytes
import ClusterMetadata
import KafkaProtocol
import LogStorage
import Platform
import RaftRuntime
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import Partitions

/// What a start cannot explain is kept: in place, or in the quarantine.
struct UnexplainedFileTests {
    private static let directory = StoredCluster.directory
    private static let entry = "/data/quarantine/0001"

    private func quarantined(_ stored: StoredCluster) -> [String: [UInt8]] {
        let pairs = stored.files(in: Self.entry).map {
            ("/data\($0.key.dropFirst(Self.entry.count))", $0.value)
        }
        return Dictionary(uniqueKeysWithValues: pairs)
    }

    @Test(arguments: [1, 3])
    func `an older checkpoint that is put back costs no segment`(nodes: Int) throws {
        let stored = try StoredCluster(nodes: nodes, seed: 81)
        let (machine, path) = (stored.victim, Self.directory + "/checkpoint")
        try stored.write()
        try stored.cluster.flush(machine)
        let older = machine.disk.contents(path)
        try stored.write(records: 150)
        try machine.stop()
        machine.disk.damage(path) { $0 = older }
        let before = stored.files(in: Self.directory)
        try stored.restart()
        if nodes == 1 {
            expectTrue(try stored.served() == 0 && !stored.isHealthy(machine))
        } else {
            try stored.waitWhole()
        }
        let isKept = (nodes == 1 ? stored.files(in: Self.directory) : quarantined(stored)) == before
        expectTrue(isKept)
    }

    @Test(arguments: [true, false])
    func `a read error at the start costs the metadata's copy only if it lasts`(lasts: Bool) throws
    {
        let stored = try StoredCluster(nodes: 3, seed: 83)
        try stored.write(records: 60)
        try stored.victim.stop()
        var failures = 0
        stored.victim.disk.failure = { [disk = stored.victim.disk] operation, path in
            guard operation == .read, path.contains("/__chronik_metadata-0/"),
                path.hasSuffix(".log"),
                lasts ? !disk.exists(Self.entry) : failures < 3
            else { return nil }
            failures += 1
            return .inputOutput
        }
        try stored.restart()
        try stored.waitWhole()
        expectTrue(failures >= 3)
        expectTrue(quarantined(stored).isEmpty != lasts)
        stored.victim.disk.failure = nil
    }

    @Test func `a flipped topic id moves the directory to the quarantine, which a metric shows`()
        throws
    {
        let stored = try StoredCluster(nodes: 3, seed: 82)
        try stored.write(records: 60)
        try stored.victim.stop()
        stored.victim.disk.damage(Self.directory + "/partition.metadata") {
            $0[25] = $0[25] == 0x41 ? 0x42 : 0x41
        }
        let before = stored.files(in: Self.directory)
        try stored.restart()
        try stored.waitWhole()
        let isKept = quarantined(stored) == before
        expectTrue(isKept)
        let bytes = before.values.reduce(0) { $0 + $1.count }
        let metrics = try unwrap(stored.victim.node).metrics.prometheusText()
        expectContains(metrics, "\nchronik_quarantine_bytes \(bytes)\n")
    }

    @Test
    func `an initial voter with a damaged directory and no WAL record abstains and is refilled`()
        throws
    {
        let cluster = try DirectWriteCluster(3)
        let victim = cluster[3]
        try victim.stop()
        try cluster.nodes.createTopic("u", on: [[1, 2, 3]])
        try cluster.nodes.eventually("the topic is known") { cluster[1].topic("u") != nil }
        let identity = "version: 0\ntopic_id: \(try unwrap(cluster[1].topic("u")).id)\n"
        victim.damage = { disk in
            try disk.createDirectory("/data/topics/u-0")
            try disk.replaceAtomically(
                "/data/topics/u-0/partition.metadata",
                with: ByteSlice(identity)
            )
            try disk.replaceAtomically("/data/topics/u-0/checkpoint", with: ByteSlice("damaged"))
        }
        for _ in 1...2 {
            try cluster.restart(victim)
            victim.damage = nil
            cluster.run(seconds: 10)
            let shards = try unwrap(victim.node).admin.shards
            let isRefilledAndAbstains: [Bool] = try cluster.nodes.perform { _ in
                var found: [Bool] = []
                for shard in shards {
                    let read = await shard.readEach {
                        $0.replica.storage.abstention?.isForGood == true
                            && $0.log.appliedRaftIndex > 0
                    }
                    found += read.filter { $0.key.topic == "u" }.values
                }
                return found
            }
            expectEqual(isRefilledAndAbstains, [true])
            expectTrue(
                victim.disk.paths.contains {
                    $0.hasPrefix(Self.entry) && $0.hasSuffix("/checkpoint")
                }
            )
            victim.disk.cutPower()
        }
    }

    @Test func `files and directories that the node did not write are not deleted`() throws {
        let stored = try StoredCluster(nodes: 1, seed: 83)
        try stored.write()
        try stored.victim.stop()
        let strays = ["copy.log", "00000000000000000001.log"].map { Self.directory + "/" + $0 }
        let copy = ["partition.metadata", "checkpoint"].map { "/data/topics/t.saved-0/" + $0 }
        let notes = "/data/topics/notes-1/todo.txt"
        let identity = stored.victim.disk.contents(Self.directory + "/partition.metadata")
        stored.victim.damage = { disk in
            for path in strays + copy + [notes] {
                try disk.createDirectory(FileSystem.parent(of: path))
                try disk.replaceAtomically(path, with: ByteSlice(identity))
            }
        }
        try stored.restart()
        try stored.waitWhole()
        try stored.cluster.eventually("the copy is moved") { !stored.victim.disk.exists(copy[0]) }
        let kept = stored.files(in: "/data/quarantine").keys.map {
            "/data\($0.dropFirst(Self.entry.count))"
        }
        expectEqual(kept.sorted(), (strays + copy).sorted())
        expectTrue(stored.victim.disk.exists(notes))
    }

    @Test func `an interrupted flush leaves nothing in the quarantine`() throws {
        let stored = try StoredCluster(nodes: 1, seed: 84)
        let machine = stored.victim
        try stored.write(records: 10)
        try stored.cluster.flush(machine)
        for _ in 0..<10 { try stored.produce() }
        let before = stored.files(in: Self.directory).count
        machine.disk.failure = { [unowned machine] operation, path in
            if operation == .rename, path == Self.directory + "/checkpoint.tmp" { machine.kill() }
            return nil
        }
        let shards = try unwrap(machine.node).admin.shards
        let loop = try unwrap(machine.platform).loops[0]
        Task(executorPreference: loop) { for shard in shards { await shard.flushAll() } }
        try stored.cluster.eventually("the node is killed") { machine.node == nil }
        machine.disk.failure = nil
        try #require(stored.files(in: Self.directory).count > before + 1)
        try stored.restart()
        try stored.waitWhole()
        expectTrue(!machine.disk.exists("/data/quarantine"))
    }

    @Test(arguments: [2, 9, 20, 45, 70])
    func `the power may fail while a directory moves to the quarantine`(changes: Int) throws {
        let stored = try StoredCluster(nodes: 3, seed: UInt64(changes))
        let machine = stored.victim
        try stored.write(records: 60)
        try machine.stop()
        // Settles what was not synced, so that the next power cut changes no file's content.
        machine.disk.powerOn()
        machine.disk.damage(Self.directory + "/checkpoint") { $0[30] ^= 1 }
        let segments = stored.files(in: Self.directory).filter { $0.key.hasSuffix(".log") }.values
        machine.disk.failure = { [unowned disk = machine.disk] operation, _ in
            if operation == .link, disk.changesUntilPowerCut == .max {
                disk.changesUntilPowerCut = changes
            }
            return nil
        }
        machine.start()
        try #require(stored.cluster.simulation.run(for: .seconds(60)) { !machine.disk.isOn })
        machine.disk.failure = nil
        machine.kill()
        try stored.restart()
        try stored.waitWhole()
        let kept = stored.files(in: "/data/quarantine").values
        let areKept = segments.allSatisfy { kept.contains($0) }
        expectTrue(areKept)
    }
}
