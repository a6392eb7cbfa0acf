import Bytes
import KafkaMessages
import KafkaProtocol
import LogStorage
import ObjectStorage
import Platform
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import LogMaintenance
@testable import NodeCore
@testable import Partitions

/// Compacted topics whose leaders upload.
struct TieredCompactionTests {
    private static let topic = Changelog.topic

    private func start(
        _ nodes: Int = 3,
        seed: UInt64,
        _ configs: [String: String] = Changelog.compacted
    ) throws -> (TieredCluster, Changelog) {
        let cluster = try TieredCluster(nodes, seed: seed) {
            $0.broker.cleaner.backoffMilliseconds = 100
        }
        try cluster.createTopic(Self.topic, configs)
        return (cluster, Changelog(on: cluster.nodes))
    }

    private func stored(_ cluster: TieredCluster) throws -> [String] {
        try cluster.uploaded(Self.topic).map { String(decoding: $0.array, as: UTF8.self) }
    }

    @Test func `removed values leave the bucket, and then nothing more is uploaded`() throws {
        let (cluster, log) = try start(seed: 1)
        let long = String(repeating: ".", count: 900)
        for round in 0..<2 {
            for key in 0..<12 { try log.put("key \(key)", "\(round)" + long) }
        }
        try log.put("key 0", nil)
        try log.dropLastRecord()
        try log.expectEverywhere((1..<12).map { "key \($0)=1" + long })
        try expectEqual(stored(cluster), (1..<12).map { _ in "1" + long })
        let puts = cluster.store.requests.puts
        try log.leader().kill()
        cluster.run(seconds: 10)
        expectEqual(cluster.store.requests.puts, puts)
    }

    @Test func `nothing is compacted before it is uploaded`() throws {
        let (cluster, log) = try start(seed: 2)
        cluster.store.condition = .down
        try log.produce([("a", "1"), ("a", "2"), ("b", "1"), ("b", nil)])
        cluster.run(seconds: 8)
        try log.expectEverywhere(["a=1", "a=2", "b=1", "b"])
        cluster.store.condition = .flaky(percent: 30)
        try log.expectEverywhere(["a=2", "b"])
        try log.dropLastRecord()
        try log.expectEverywhere(["a=2"])
        try expectEqual(stored(cluster), ["2"])
    }

    @Test func `a topic that has stopped uploading is compacted, and keeps its tombstones`() throws
    {
        let (cluster, log) = try start(seed: 3, [:])
        try log.put("deleted", "old")
        try cluster.waitUploaded(Self.topic)
        let stopped = Changelog.compacted.merging(["remote.log.copy.disable": "true"]) { $1 }
        try expectEqual(log.alter(stopped), ErrorCode.none)
        try log.put("deleted", nil)
        try log.put("last", nil)
        try log.expectEverywhere(["deleted", "last"])
        cluster.run(seconds: 8)
        try log.expectEverywhere(["deleted", "last"])
        try expectEqual(stored(cluster), ["old"])
        try expectEqual(log.alter(["remote.log.copy.disable": "false"]), ErrorCode.none)
        try log.expectEverywhere(["last"])
        try expectEqual(stored(cluster), [])
    }

    @Test func `a topic that was compacted first becomes tiered`() throws {
        let untiered = Changelog.compacted.merging(["remote.storage.enable": "false"]) { $1 }
        let (cluster, log) = try start(seed: 4, untiered)
        try log.produce([("a", "1"), ("b", "1")])
        try log.produce([("a", nil), ("c", "1")])
        try log.expectEverywhere(["b=1", "c=1"])
        try expectEqual(log.alter(["remote.storage.enable": "true"]), ErrorCode.none)
        try log.put("b", "2")
        try log.expectEverywhere(["c=1", "b=2"])
        try log.wait("the bucket is clean") { try stored(cluster) == ["1", "2"] }
    }

    @Test(arguments: [1, 3])
    func `a tiered topic that becomes compacted is downloaded, and later leaves the disk again`(
        nodes: Int
    ) throws {
        let (cluster, log) = try start(nodes, seed: 5, ["local.retention.bytes": "1"])
        let long = String(repeating: ".", count: 900)
        for number in 0..<20 { try log.put("key \(number % 4)", "\(number)" + long) }
        try log.put("key 0", nil)
        func everyReplica(lacksPrefix: Bool) throws -> Bool {
            try cluster.nodes.up.allSatisfy {
                try log.inspect($0, \.log.lacksPrefix) == lacksPrefix
            }
        }
        try cluster.flush()
        try log.wait("the oldest records are only remote") { try everyReplica(lacksPrefix: true) }
        cluster.store.condition = .flaky(percent: 20)
        try expectEqual(log.alter(Changelog.compacted), ErrorCode.none)
        try log.wait("all replicas are whole") { try everyReplica(lacksPrefix: false) }
        let expected = (17..<20).map { "key \($0 % 4)=\($0)" + long }
        try log.dropLastRecord()
        try log.expectEverywhere(expected)
        cluster.store.condition = .healthy
        try expectEqual(log.alter(["cleanup.policy": "delete"]), ErrorCode.none)
        for number in 0..<4 { try log.put("new \(number)", long) }
        try cluster.flush()
        try log.wait("the compacted records are only remote") {
            try everyReplica(lacksPrefix: true)
        }
        try expectEqual(
            stored(cluster),
            (17..<20).map { "\($0)" + long } + (0..<4).map { _ in long }
        )
    }

    /// The table that a consumer of the leader ends with; a fetch from the bucket may be empty.
    private func table(of cluster: TieredCluster) throws -> [String: String] {
        var (table, next) = ([String: String](), Int64(0))
        try cluster.wait("the topic is read to its end") {
            let (request, leader) = (
                FetchRequest(Self.topic, 0, from: next), try cluster.leader(Self.topic)
            )
            let found = try cluster.nodes.ask(request, version: 11, of: cluster[leader]).responses[
                0
            ].partitions[0]
            var rest = found.records?.joined() ?? ByteSlice()
            while let batch = try? RecordBatch.framed(rest) {
                for record in try batch.records() where !batch.isControl {
                    table[TieredCluster.text(try unwrap(record.key))] = record.value.map(
                        TieredCluster.text
                    )
                }
                (rest, next) = (rest.dropFirst(batch.bytes.count), batch.nextOffset.rawValue)
            }
            return found.errorCode == 0 && next == found.highWatermark
        }
        return table
    }

    @Test(arguments: [(3, 1), (1, 3)])
    func `a restored topic has no deleted key, and is compacted again`(from: Int, to: Int) throws {
        let old = try TieredCluster(from, seed: 7) {
            $0.broker.cleaner.backoffMilliseconds = 100
            $0.objectStorage?.recoveryIntervalMilliseconds = 2_000
        }
        try old.createTopic(Self.topic, Changelog.compacted)
        let log = Changelog(on: old.nodes)
        try log.produce([("deleted", "1"), ("kept", "1"), ("replaced", "1")])
        try old.waitUploaded(Self.topic)
        try log.put("deleted", nil)
        try log.dropLastRecord()
        try log.expectEverywhere(["kept=1", "replaced=1"])
        try old.nextPoint()

        let new = try TieredCluster.empty(to, objects: old.store.objects)
        // At first no disk has the space to fill its replica.
        for machine in new.nodes.machines {
            machine.disk.volume = (total: 10_000 << 20, usable: 100 << 20)
        }
        try new.restore()
        let restored = Changelog(on: new.nodes)
        try expectEqual(table(of: new), ["kept": "1", "replaced": "1"])
        try expectEqual(restored.position(), 4)
        // It was served from the bucket.
        try expectEqual(restored.inspect(restored.leader(), \.log.lacksPrefix), true)
        for machine in new.nodes.machines { machine.disk.volume = nil }
        try restored.put("replaced", "2")
        try new.wait("the bucket is clean", seconds: 120) { try stored(new) == ["1", "2"] }
        try restored.expectEverywhere(["kept=1", "replaced=2"])
    }

    @Test func `a damaged object is not downloaded, and is named`() throws {
        let (cluster, log) = try start(1, seed: 6, ["local.retention.bytes": "1"])
        for _ in 0..<8 { try log.put("key", String(repeating: ".", count: 900)) }
        try cluster.flush()
        try log.wait("it is only remote") { try log.inspect(cluster[1], \.log.lacksPrefix) == true }
        let content = try unwrap(cluster.remote(Self.topic).extents.first?.content)
        let (key, intact) = (content.object.key, cluster.store.objects)
        var bytes = try unwrap(intact[key]).array
        bytes[bytes.count - 1] ^= 1
        cluster.store.objects[key] = ByteSlice(bytes)
        try log.alter(Changelog.compacted)
        let reader = try unwrap(cluster[1].node?.partitions.maintenance[0].objectStorage).reader
        try log.wait("the damage is reported") { reader.failure != nil }
        expectEqual(reader.failure?.location.hasSuffix(key), true)
        try expectEqual(log.inspect(cluster[1], \.log.lacksPrefix), true)
        cluster.store.objects[key] = intact[key]
        try log.wait("it is compacted") { try stored(cluster).count == 1 }
    }
}
