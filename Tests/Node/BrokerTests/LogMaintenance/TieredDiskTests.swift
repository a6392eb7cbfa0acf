import Bytes
import ClusterMetadata
import Inspection
import KafkaMessages
import KafkaProtocol
import LogStorage
import ObjectStorage
import Platform
import ServerDefaults
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import LogMaintenance
@testable import NodeCore
@testable import Partitions

/// Tiered partitions on disks that are damaged or full.
struct TieredDiskTests {
    private static let topic = TieredCluster.topic
    private static let directory = "/data/topics/\(topic)-0"

    /// Forty records of 1 KB, uploaded and in segments.
    private static func filled(
        _ count: Int,
        _ configs: [String: String] = [:]
    ) throws -> TieredCluster {
        let cluster = try TieredCluster(count)
        try cluster.createTopic(topic, configs)
        try cluster.produce(40, bytes: 1_000)
        try cluster.waitUploaded()
        try cluster.flush()
        return cluster
    }

    private static func firstSegment(_ cluster: TieredCluster, on node: NodeID) throws -> String {
        try #require(cluster.on(node) { $0.log.segments.first?.files.logPath })
    }

    private static func onDisk<T>(
        _ cluster: TieredCluster,
        _ body: (FileSystem) throws -> T
    ) rethrows -> T {
        let disk = cluster[1].disk
        if !disk.isOn { disk.powerOn() }
        let process = SimulatedPlatform(cluster.nodes.simulation, host: "tool", files: disk)
        defer { process.end() }
        return try body(disk)
    }

    private static func repair(_ cluster: TieredCluster) throws -> RepairPlan {
        try onDisk(cluster) { disk in
            let repair = try DirectoryRepair("/data", files: disk)
            try repair.apply(now: cluster.nodes.simulation.clock.wall)
            guard case .plan(let plan) = repair.proposal else { throw CancellationError() }
            return plan
        }
    }

    private static func waitWhole(_ cluster: TieredCluster, _ node: NodeID) throws {
        try cluster.wait("node \(node) serves every record") {
            try cluster.on(node) { $0.log.damage.isEmpty }
                && cluster.served(by: node) == cluster.produced()
        }
    }

    // MARK: Damage

    @Test(arguments: [1, 3])
    func `damage that no peer can repair is repaired from the bucket`(count: Int) throws {
        let cluster = try Self.filled(count)
        for machine in cluster.nodes.machines {
            let path = try Self.firstSegment(cluster, on: machine.id)
            machine.disk.damage(path) { $0[3_000] ^= 1 }
        }
        for machine in cluster.nodes.machines { machine.kill() }
        try cluster.start(cluster.nodes.machines)
        _ = try cluster.leader()
        cluster.store.condition = .down
        _ = try cluster.nodes.ask(
            FetchRequest(Self.topic, 0, from: 2),
            version: 11,
            of: cluster[try cluster.leader()]
        )
        cluster.run(seconds: 5)
        let damaged = try cluster.nodes.up.filter {
            try cluster.on($0.id) { !$0.log.damage.isEmpty }
        }
        let node = try unwrap(damaged.first).id
        cluster.store.condition = .healthy
        try cluster.wait("the segment is repaired") {
            try cluster.on(node) { $0.log.damage.isEmpty }
        }
        try expectEqual(cluster.on(node) { $0.log.localStartOffset }, .zero)
        for machine in cluster.nodes.up { try Self.waitWhole(cluster, machine.id) }
    }

    @Test func `damage is not uploaded, and holds up no other partition`() throws {
        let cluster = try TieredCluster(1)
        cluster.store.condition = .down
        try cluster.createTopic(partitions: 3)
        for index in Int32(0)..<3 { try cluster.produce(10, bytes: 300, to: Self.topic, index) }
        let path = Self.directory + "/00000000000000000000.log"
        try cluster[1].stop()
        Self.onDisk(cluster) { _ in cluster[1].disk.damage(path) { $0[1_300] ^= 1 } }
        cluster.store.condition = .healthy
        try cluster.start([cluster[1]])
        for index in Int32(1)..<3 { try cluster.waitUploaded(Self.topic, index) }
        cluster.run(seconds: 3)
        try expectEqual(cluster.uploaded(), Array(cluster.produced()[..<3]))
        let loops = try unwrap(cluster[1].node).partitions.maintenance
        let failures = loops.compactMap { $0.uploader?.failure?.description }
        expectEqual(failures.count, 1)
        expectEqual(failures.first?.contains(path), true)
    }

    // MARK: A stopped node

    @Test func `a repair keeps the remote log, with the uploads that only the WAL has`() throws {
        let cluster = try Self.filled(1)
        try cluster.produce(2)
        try cluster.waitUploaded()
        let (remote, path) = (try cluster.remote(), try Self.firstSegment(cluster, on: 1))
        cluster[1].disk.damage(path) { $0[3_000] ^= 1 }
        cluster[1].kill()
        let report = Self.onDisk(cluster) {
            Report(inspecting: "/data", files: $0, defaults: .init())
        }
        expectContains(
            report.text,
            "remote: \(Self.topic)-0: offsets 0 to 39,",
            "\(report.text)"
        )
        let plan = try Self.repair(cluster)
        expectTrue(plan.losses.isEmpty)
        expectContains(plan.steps.joined(), "from the object store")
        let stored = try Self.onDisk(cluster) {
            try Checkpoint.read(from: PartitionDirectory(path: Self.directory, files: $0))
        }
        expectEqual(stored?.remote, remote)
        try cluster.start([cluster[1]])
        try Self.waitWhole(cluster, 1)
    }

    @Test func `a repair without the checkpoint warns that remote records are lost`() throws {
        let cluster = try Self.filled(1, ["local.retention.bytes": "4096"])
        cluster[1].disk.damage(Self.directory + "/checkpoint") { $0[20] ^= 1 }
        cluster[1].kill()
        let warnings = try Self.repair(cluster).warnings
        expectTrue(warnings.contains { $0.contains("`chronik-server restore` brings them back") })
    }

    // MARK: A full disk

    private static func failSegmentWrites(on machine: Machine) {
        machine.disk.failure = { operation, path in
            // A snapshot without segments would need only its directory.
            let needsSpace =
                operation == .write && path.hasSuffix(".log")
                || operation != .remove && path.contains("/snapshot-")
            return needsSpace && path.hasPrefix(directory) ? .noSpace : nil
        }
    }

    @Test func `uploaded segments go although no new one can be written`() throws {
        let cluster = try TieredCluster(1)
        try cluster.createTopic(Self.topic, ["local.retention.bytes": "4096"])
        cluster.store.condition = .down
        try cluster.produce(40, bytes: 1_000)
        try cluster.flush()
        try cluster.produce(2, bytes: 1_000)
        let path = try Self.firstSegment(cluster, on: 1)
        Self.failSegmentWrites(on: cluster[1])
        try cluster.flush()
        cluster.store.condition = .healthy
        try cluster.wait("the first segment is removed") { !cluster[1].disk.exists(path) }
        try expectEqual(cluster.served(by: 1), cluster.produced())
    }

    @Test func `retention frees a full disk that commits nothing`() throws {
        let cluster = try TieredCluster()
        try cluster.createTopic(Self.topic, ["retention.ms": "20000"])
        try cluster.produce(40, bytes: 1_000)
        try cluster.waitUploaded()
        try cluster.flush()
        try cluster.produce(2, bytes: 1_000)
        let path = try Self.firstSegment(cluster, on: 1)
        Self.failSegmentWrites(on: cluster[1])
        try cluster.flush()
        for node in [2, 3] as [NodeID] { cluster[node].kill() }
        expectTrue(cluster[1].disk.exists(path))
        try cluster.wait("the expired records are deleted") {
            try !cluster[1].disk.exists(path)
                && cluster.on(1) { $0.log.logStartOffset } >= Offset(40)
        }
        try expectEqual(cluster.on(1) { $0.log.remote.start }, .zero)
    }

    @Test func `produces stop short of a full disk while the store is down, and resume`() throws {
        let cluster = try TieredCluster(1) { $0.objectStorage?.uploadBytes = 64 << 10 }
        try cluster.createTopic(Self.topic, ["local.retention.bytes": "0"])
        try cluster.createTopic("local", ["remote.storage.enable": "false"])
        let disk = cluster[1].disk
        func produce(to topic: String) throws -> ErrorCode? {
            let value = ByteSlice([UInt8](repeating: 1, count: 100_000))
            let response = try cluster.nodes.ask(ProduceRequest(value, to: topic, 0), version: 9)
            return ErrorCode(rawValue: response.responses[0].partitionResponses[0].errorCode)
        }
        // The headroom is half of the node's 32 MiB of memory.
        disk.capacity = disk.usedBytes + 18 << 20
        cluster.store.condition = .down
        try cluster.wait("produces are refused") {
            try produce(to: Self.topic) == .kafkaStorageError
        }
        #expect(disk.capacity - disk.usedBytes > 8 << 20)
        try expectEqual(produce(to: "local"), ErrorCode.none)
        cluster.store.condition = .healthy
        try cluster.waitUploaded()
        try cluster.wait("produces are taken") { try produce(to: Self.topic) == ErrorCode.none }
    }

    @Test func `a follower that accepts no entries learns what it may drop`() throws {
        let cluster = try TieredCluster {
            $0.broker.options.memoryBytes = 4 << 20
            $0.objectStorage?.uploadBytes = 256 << 10
            $0.objectStorage?.blockBytes = 256 << 10
        }
        try cluster.createTopic(Self.topic, ["local.retention.bytes": "0"])
        let follower = cluster[NodeID(try cluster.leader().rawValue % 3 + 1)]
        cluster.store.condition = .down
        try cluster.produce(6, bytes: 100_000)
        try cluster.flush()
        let path = try Self.firstSegment(cluster, on: follower.id)
        Self.failSegmentWrites(on: follower)
        try cluster.produce(20, bytes: 100_000)
        cluster.store.condition = .healthy
        try cluster.wait("the first segment is removed") { !follower.disk.exists(path) }
        let (applied, uploaded) = try cluster.on(follower.id) {
            ($0.log.appliedRaftIndex, $0.log.remote.raftIndex)
        }
        #expect(applied < uploaded)
        follower.disk.failure = nil
        try Self.waitWhole(cluster, follower.id)
    }
}
