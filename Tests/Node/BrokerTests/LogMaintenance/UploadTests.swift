import Admin
import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import LogStorage
import ObjectStorage
import Platform
import Raft
import RaftRuntime
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import LogMaintenance
@testable import NodeCore
@testable import Operations
@testable import Partitions

extension TieredCluster {
    fileprivate var dataObjects: Set<String> {
        Set(store.objects.keys.filter { $0.hasPrefix(ObjectName.prefix) })
    }

    /// Runs past the first recovery point, which uploads and makes requests of its own.
    fileprivate func passFirstPoint() throws {
        try wait("the first recovery point is written") {
            store.objects.keys.contains { $0.hasPrefix("points/") }
        }
        run(seconds: 2)
    }

    /// Every replica that is up has the same.
    fileprivate func waitStart(_ offset: Int64) throws {
        try wait("the log starts at \(offset)") {
            try nodes.up.allSatisfy { try on($0.id) { $0.log.logStartOffset } == Offset(offset) }
        }
    }

    /// Runs `upload` on the leader of the topic's first partition.
    fileprivate func requestUpload() throws -> UploadError? {
        let loops = try unwrap(self[try leader()].node).partitions.maintenance
        return try nodes.perform { _ in
            for loop in loops {
                let shard = loop.shard
                let id = TopicPartition(topic: Self.topic, partition: 0)
                guard let end = await shard.readEach({ $0.log.logEndOffset })[id],
                    let partition = await shard.partition(id)
                else { continue }
                do throws(UploadError) {
                    try await loop.upload([(partition, end)], on: shard)
                } catch {
                    return error
                }
            }
            return nil
        }
    }
}

/// Leaders upload, and replicas keep what their limits say.
struct UploadTests {
    private static let topic = TieredCluster.topic
    private static let small = ["local.retention.bytes": "4096"]

    private static func hourly(_ settings: inout Node.Settings) {
        settings.objectStorage?.uploadIntervalMilliseconds = 3_600_000
    }

    @Test func `a partition uploads by size without the timer, and its disk stays bounded`() throws
    {
        let cluster = try TieredCluster(change: Self.hourly)
        try cluster.passFirstPoint()
        try cluster.createTopic(Self.topic, Self.small)
        try cluster.produce(100, bytes: 1_000)
        cluster.run(seconds: 1)
        for machine in cluster.nodes.up {
            let (start, bytes) = try cluster.on(machine.id) {
                ($0.log.logStartOffset, $0.log.byteCount)
            }
            expectTrue(start == .zero)
            expectTrue(bytes < 12_000)
        }
        let uploaded = try cluster.uploaded()
        expectTrue(uploaded.count > 95)
        expectTrue(uploaded == Array(cluster.produced().prefix(uploaded.count)))
        try expectNil(cluster.requestUpload())
        try expectEqual(cluster.uploaded(), cluster.produced())
        for machine in cluster.nodes.up {
            try expectEqual(cluster.served(by: machine.id), cluster.produced())
        }
    }

    @Test func `slow partitions share objects, and idle ones cost no request`() throws {
        let cluster = try TieredCluster(1) {
            $0.objectStorage?.uploadBytes = 1 << 20
            $0.objectStorage?.uploadIntervalMilliseconds = 30_000
        }
        try cluster.passFirstPoint()
        try cluster.createTopic(partitions: 20)
        for index in Int32(0)..<20 { try cluster.produce(1, to: Self.topic, index) }
        var objects: Set<ObjectName?> = []
        for index in Int32(0)..<20 {
            try cluster.waitUploaded(Self.topic, index)
            objects.formUnion(try cluster.remote(Self.topic, index).extents.map(\.content?.object))
            try expectEqual(cluster.uploaded(Self.topic, index).count, 1)
        }
        // One per event loop.
        expectEqual(objects.count, 2)
        var requests = cluster.store.requests
        cluster.run(seconds: 100)
        // The node checks its prefix every ten seconds.
        #expect(cluster.store.requests.lists - requests.lists <= 10)
        requests.lists = cluster.store.requests.lists
        expectEqual(cluster.store.requests, requests)
    }

    @Test func `a slow partition does not gain an extent per interval`() throws {
        let cluster = try TieredCluster(1) {
            $0.objectStorage?.uploadBytes = 1 << 20
            $0.objectStorage?.blockBytes = 1 << 20
        }
        try cluster.createTopic()
        for _ in 0..<16 {
            try cluster.produce(1)
            try cluster.waitUploaded()
        }
        try expectEqual(cluster.remote().extents.count, 1)
        try expectEqual(cluster.uploaded(), cluster.produced())
    }

    @Test func `a busy partition overlaps a bounded number of writes`() throws {
        let cluster = try TieredCluster(1, change: Self.hourly)
        try cluster.passFirstPoint()
        try cluster.createTopic()
        try cluster.produce(1)
        try expectNil(cluster.requestUpload())
        cluster.store.condition = .slow(.seconds(100_000))
        let before = cluster.store.requests.count
        try cluster.produce(120, bytes: 1_000)
        cluster.run(seconds: 1)
        // Its loop's own, and half of the shared ones.
        expectEqual(cluster.store.requests.count - before, 17)
    }

    @Test func `every loop may hold one object, and shares the further ones`() {
        let slots = UploadSlots(shared: 1, loops: 2)
        expectTrue(slots.acquire(holding: 0))
        expectTrue(slots.acquire(holding: 1))
        expectTrue(slots.acquire(holding: 0))
        expectTrue(!slots.acquire(holding: 1))
        slots.release(holding: 2)
        slots.release(holding: 1)
        expectTrue(slots.acquire(holding: 1))
        expectTrue(!slots.acquire(holding: 2))
    }

    // Redpanda #15003, KAFKA-16511
    @Test func `leaders with different segment boundaries alternate without a gap`() throws {
        let cluster = try TieredCluster(seed: 2) {
            $0.broker.brokerConfigs["log.segment.bytes"] =
                "\(300 + 230 * $0.broker.nodeID.rawValue)"
        }
        try cluster.createTopic(Self.topic, Self.small)
        cluster.store.condition = .slow(.milliseconds(300))
        var leaders: Set<NodeID> = []
        for _ in 0..<4 {
            let leader = try cluster.leader()
            leaders.insert(leader)
            try cluster.produce(37, bytes: 200)
            cluster[leader].kill()
            _ = try cluster.leader()
            try cluster.start([cluster[leader]])
        }
        try cluster.waitUploaded()
        #expect(leaders.count > 1)
        try expectEqual(cluster.uploaded(), cluster.produced())
        let remote = try cluster.remote()
        for machine in cluster.nodes.up {
            try cluster.wait("node \(machine.id) has the same extents and few segments") {
                try cluster.on(machine.id) { $0.log.remote == remote && $0.log.byteCount < 8_000 }
            }
        }
    }

    // Redpanda #8945
    @Test func `uploads go on after retention has emptied the bucket`() throws {
        let cluster = try TieredCluster()
        try cluster.createTopic(Self.topic, ["retention.ms": "5000", "local.retention.ms": "1000"])
        try cluster.produce(30, bytes: 300)
        try cluster.waitUploaded()
        try cluster.waitStart(30)
        expectTrue(try cluster.remote().extents.isEmpty)
        try cluster.produce(5)
        try cluster.waitUploaded()
        try expectEqual(cluster.uploaded(), Array(cluster.produced()[30...]))
    }

    @Test func `retention by size counts remote records, and is the same on every replica`() throws
    {
        let cluster = try TieredCluster()
        try cluster.createTopic(Self.topic, Self.small.merging(["retention.bytes": "30000"]) { $1 })
        try cluster.produce(80, bytes: 1_000)
        try cluster.waitUploaded()
        cluster.run(seconds: 3)
        let start = try unwrap(cluster.remote().start).rawValue
        #expect((44...52).contains(start))
        try cluster.waitStart(start)
        try expectEqual(cluster.uploaded(), Array(cluster.produced()[Int(start)...]))
    }

    // Redpanda #26052
    @Test(arguments: [Int64(7), 23])
    func `uploads go on after DeleteRecords, also beyond what is uploaded`(offset: Int64) throws {
        let cluster = try TieredCluster()
        try cluster.createTopic(Self.topic, Self.small)
        try cluster.produce(20, bytes: 300)
        try cluster.waitUploaded()
        cluster.store.condition = .down
        try cluster.produce(10, bytes: 300)
        var partition = DeleteRecordsRequest.DeleteRecordsPartition()
        partition.offset = offset
        var topic = DeleteRecordsRequest.DeleteRecordsTopic()
        (topic.name, topic.partitions) = (Self.topic, [partition])
        var request = DeleteRecordsRequest()
        (request.topics, request.timeoutMs) = ([topic], 10_000)
        let response = try cluster.nodes.ask(request, version: 2, of: cluster[try cluster.leader()])
        expectEqual(response.topics.first?.partitions.first?.lowWatermark, offset)
        try cluster.nodes.finalizeHiding()
        cluster.store.condition = .healthy
        try cluster.waitUploaded()
        try cluster.waitStart(offset)
        try expectEqual(cluster.uploaded(), Array(cluster.produced()[Int(offset)...]))
    }

    @Test func `with a copy lag, records are uploaded when they are old, or on request`() throws {
        let cluster = try TieredCluster(1)
        try cluster.passFirstPoint()
        try cluster.createTopic(Self.topic, ["remote.copy.lag.ms": "20000"])
        try cluster.produce(40, bytes: 1_000)
        cluster.run(seconds: 15)
        expectTrue(try cluster.remote().extents.isEmpty)
        try cluster.waitUploaded(seconds: 10)
        try cluster.produce(1)
        cluster.run(seconds: 5)
        try expectEqual(cluster.uploaded().count, 40)
        try expectNil(cluster.requestUpload())
        try expectEqual(cluster.uploaded(), cluster.produced())
    }

    @Test func `with a copy lag in bytes, only the newest segments wait`() throws {
        let cluster = try TieredCluster(1)
        try cluster.passFirstPoint()
        let lag = ["remote.copy.lag.ms": "-1", "remote.copy.lag.bytes": "20000"]
        try cluster.createTopic(Self.topic, lag)
        try cluster.produce(80, bytes: 1_000)
        try cluster.flush()
        cluster.run(seconds: 5)
        let uploaded = try cluster.uploaded()
        // A segment has up to 16 records, and 19 make up the lag.
        #expect((45...61).contains(uploaded.count))
        expectEqual(uploaded, Array(cluster.produced().prefix(uploaded.count)))
    }

    // KAFKA-15351
    @Test(arguments: [false, true])
    func `the start stays remote when the only replica restarts`(isKilled: Bool) throws {
        let cluster = try TieredCluster(1)
        try cluster.createTopic(Self.topic, ["local.retention.ms": "1"])
        try cluster.produce(30, bytes: 300)
        try cluster.wait("no record is local") {
            try cluster.on(1) { $0.log.localStartOffset == Offset(30) }
        }
        if isKilled { cluster[1].kill() } else { try cluster[1].stop() }
        try cluster.start([cluster[1]])
        cluster.run(seconds: 3)
        try cluster.waitStart(0)
        try cluster.produce(1)
        try expectEqual(cluster.served(by: 1), cluster.produced())
    }

    @Test(arguments: [.down, .full, .refusingCredentials] as [SimulatedObjectStore.Condition])
    func `while the store fails, produces go on and nothing local is dropped`(
        condition: SimulatedObjectStore.Condition
    ) throws {
        let cluster = try TieredCluster(1)
        try cluster.createTopic(
            Self.topic,
            ["local.retention.bytes": "0", "local.retention.ms": "1"]
        )
        try cluster.produce(1)
        try cluster.waitUploaded()
        cluster.store.condition = condition
        try cluster.produce(40, bytes: 1_000)
        try cluster.flush()
        let puts = cluster.store.requests.puts
        cluster.run(seconds: 10)
        #expect(cluster.store.requests.puts - puts < 60)
        expectTrue(try cluster.on(1) { $0.log.localStartOffset } <= Offset(1))
        guard case .store = try cluster.requestUpload() else {
            Issue.record("the request did not fail with the store's error")
            return
        }
        let metrics = UploadMetrics(in: try unwrap(cluster[1].node).metrics)
        expectTrue(metrics.pendingBytes.current > 40_000)
        expectTrue(metrics.failures.current > 0)
        cluster.store.condition = .healthy
        try cluster.waitUploaded()
        try expectEqual(cluster.uploaded(), cluster.produced())
        expectEqual(metrics.pendingBytes.current, 0)
        expectEqual(metrics.remoteBytes.current, Int64(try cluster.remote().byteCount))
    }

    // AutoMQ #3416: some of these writes take effect long after they failed, and read their body then.
    // WarpStream: others take effect and are reported as failed.
    @Test(arguments: sized([1], full: [1, 2, 3]) as [UInt64])
    func `a write that fails is not recorded, whatever it leaves in the store`(seed: UInt64) throws
    {
        let cluster = try TieredCluster(1, seed: seed)
        try cluster.createTopic(Self.topic, Self.small)
        cluster.store.condition = .flaky(percent: 65)
        try cluster.produce(120, bytes: 1_000)
        // Two of three requests fail, and each failure in a row lengthens the back-off.
        try cluster.waitUploaded(seconds: 600)
        cluster.run(seconds: 4)
        try expectEqual(cluster.uploaded(), cluster.produced())
        let named = Set(try cluster.remote().extents.compactMap(\.content?.object.key))
        expectTrue(named.isStrictSubset(of: cluster.dataObjects))
        let metrics = UploadMetrics(in: try unwrap(cluster[1].node).metrics)
        #expect(metrics.failures.current > 0)
    }

    @Test func `an upload that outlives its term is never committed`() throws {
        let cluster = try TieredCluster(change: Self.hourly)
        try cluster.passFirstPoint()
        try cluster.createTopic()
        let first = try cluster.leader()
        let loops = try unwrap(cluster[first].node).partitions.maintenance
        func inFlight() throws -> [ObjectName] {
            try cluster.nodes.perform { _ in
                var names: [ObjectName] = []
                let id = TopicPartition(topic: Self.topic, partition: 0)
                for loop in loops {
                    guard let partition = await loop.shard.partition(id) else { continue }
                    names += loop.objectsInFlight(of: partition)
                }
                return names
            }
        }
        // The leader confirms the bucket's owner with its first upload.
        try cluster.produce(1)
        try expectNil(cluster.requestUpload())
        cluster.store.condition = .slow(.seconds(20))
        try cluster.produce(5, bytes: 1_000)
        let name = try unwrap(try inFlight().first)
        try cluster.on(first) {
            try? $0.replica.transferLeadership(to: ReplicaID(node: NodeID(first.rawValue % 3 + 1)))
        }
        try cluster.wait("the term ends") { try inFlight().isEmpty }
        try cluster.wait("the object arrives", seconds: 120) {
            cluster.dataObjects.contains(name.key)
        }
        cluster.store.condition = .healthy
        cluster.run(seconds: 45)
        try expectNil(cluster.requestUpload())
        try expectEqual(cluster.uploaded(), cluster.produced())
        expectTrue(try !cluster.remote().extents.contains { $0.content?.object == name })
    }

    @Test func `tiering is switched on late, paused, ended and begun again`() throws {
        let cluster = try TieredCluster()
        try cluster.createTopic(
            Self.topic,
            ["remote.storage.enable": "false", "segment.bytes": "1000"]
        )
        try cluster.produce(30, bytes: 300)
        try cluster.flush()
        expectTrue(try !cluster.remote().isTiered)
        let on = Self.small.merging(["remote.storage.enable": "true"]) { $1 }
        try expectNil(cluster.alter(Self.topic, on))
        try cluster.waitUploaded()
        try expectNil(
            cluster.alter(
                Self.topic,
                ["remote.log.copy.disable": "true", "local.retention.bytes": "-2"]
            )
        )
        cluster.run(seconds: 1)
        try cluster.produce(20, bytes: 300)
        try cluster.flush()
        try expectEqual(cluster.uploaded(), Array(cluster.produced()[..<30]))
        try expectEqual(
            cluster.requestUpload(),
            .notUploading(.init(topic: Self.topic, partition: 0))
        )
        let local = try cluster.on(cluster.leader()) { $0.log.localStartOffset }.rawValue
        #expect((1...30).contains(local))
        expectTrue(try cluster.alter(Self.topic, ["remote.storage.enable": "false"]) != nil)
        try expectNil(
            cluster.alter(
                Self.topic,
                ["remote.storage.enable": "false", "remote.log.delete.on.disable": "true"]
            )
        )
        // It has no local retention any more, so nothing is deleted.
        cluster.run(seconds: 3)
        try expectEqual(cluster.served(by: cluster.leader()), cluster.produced())
        try expectNil(
            cluster.alter(Self.topic, on.merging(["remote.log.copy.disable": "false"]) { $1 })
        )
        try cluster.waitUploaded()
        try expectEqual(cluster.uploaded(), cluster.produced())
    }

    @Test func `the broker-wide default tiers user topics only`() throws {
        let cluster = try TieredCluster(1, brokerConfigs: ["log.remote.storage.enable": "true"])
        try cluster.nodes.makeTopics([Self.topic], on: [[1]])
        var find = FindCoordinatorRequest()
        find.key = "group"
        _ = try cluster.nodes.ask(find, version: 2)
        try cluster.produce(3)
        try cluster.waitUploaded()
        _ = try cluster.leader("__consumer_offsets")
        expectTrue(try cluster.on(1, "__consumer_offsets") { !$0.isUploading })
    }

    @Test func `a replaced node's snapshot skips what is in the bucket`() throws {
        let cluster = try TieredCluster()
        try cluster.createTopic()
        try cluster.produce(100, bytes: 10_000)
        try cluster.flush()
        try cluster.waitUploaded()
        let third = cluster[3]
        third.kill()
        third.disk.replace()
        let admin = try unwrap(cluster[1].node).admin
        try cluster.wait("its disk is given up") {
            try cluster.nodes.perform { _ in await admin.replaceNode(3) } == .done
        }
        try cluster.start([third])
        try cluster.nodes.waitPlaced(Self.topic, on: [1, 2, 3])
        expectTrue(try cluster.on(1) { $0.log.byteCount } > 1_000_000)
        try cluster.wait("it has filled") { try cluster.on(3) { !$0.log.lacksPrefix } }
        expectTrue(try unwrap(third.gauge("chronik_replica_filled_bytes_total")) > 1_000_000)
        try expectEqual(cluster.served(by: 3), cluster.produced())
    }
}

extension ShardMaintenance {
    fileprivate func upload(
        _ targets: [(partition: Partition, through: Offset)],
        on shard: isolated PartitionShard
    ) async throws(UploadError) { try await upload(targets) }
}
