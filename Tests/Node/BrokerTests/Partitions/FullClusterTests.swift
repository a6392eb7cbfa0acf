import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import LogStorage
import NodeCore
import Platform
import Raft
import RaftRuntime
import Simulator
import TestSupport
import Testing
import WriteAheadLog

@testable import Broker
@testable import Partitions

/// Three nodes whose disks another program keeps full.
struct FullClusterTests {
    private static let topic = TieredCluster.topic

    private let cluster: TieredCluster

    init() throws {
        let cluster = try TieredCluster(3, brokerConfigs: ["log.segment.bytes": "4500"]) {
            // The reserve's last quarter then has 64 blocks.
            $0.wal.totalBytes = 8 << 20
        }
        try cluster.nodes.eventually("level 6") {
            cluster.nodes.up.allSatisfy { $0.image.featureLevel >= .level6 }
        }
        try cluster.createTopic(Self.topic, ["remote.storage.enable": "false"])
        try cluster.produce(40, bytes: 1_000)
        try cluster.flush()
        self.cluster = cluster
    }

    private func shard(of node: NodeID) throws -> PartitionShard {
        try unwrap(cluster[node].node?.admin.shards.first)
    }

    private func warnings(of node: NodeID) throws -> [String] {
        try shard(of: node).localNode.conditions.all.map(\.kind)
    }

    private func segmentCount(of node: NodeID) throws -> Int {
        try cluster[node].disk.list("/data/topics/\(Self.topic)-0").count { $0.hasSuffix(".log") }
    }

    /// Fills these disks while unflushed records pin their WALs, and then changes the metadata.
    private func useReserves(of nodes: [NodeID], until isDone: () throws -> Bool) throws {
        try cluster.produce(1)
        for node in nodes { cluster[node].disk.isKeptFull = true }
        for change in 1_000..<3_000 where try !isDone() {
            try cluster.alter(Self.topic, ["flush.messages": "\(change)"])
        }
        try #require(try isDone())
    }

    @Test func `a leader that can still write frees what its full followers cannot delete`() throws
    {
        let leader = try cluster.leader()
        for machine in cluster.nodes.machines where machine.id != leader {
            machine.disk.failure = { operation, _ in operation == .write ? .noSpace : nil }
        }
        let partition = try cluster.on(leader) { $0 }
        try cluster.on(leader) { _ in
            _ = Task(executorPreference: partition.loop) {
                await partition.deleteRecords(before: 30)
            }
        }
        cluster.run(seconds: 15)
        try expectEqual(segmentCount(of: leader), 10)
        // The volume reports no free space, but no write has failed.
        cluster[leader].disk.volume = (total: 60 << 20, usable: 0)
        try cluster.wait("the leader frees the segments") { try segmentCount(of: leader) < 5 }
        try expectContains(warnings(of: leader), "undo_ended_early")
    }

    @Test func `elections leave the last of the reserve to the metadata`() throws {
        let leader = try cluster.leader()
        let others = ([1, 2, 3] as [NodeID]).filter { $0 != leader }
        try useReserves(of: [1, 2, 3]) {
            try others.allSatisfy { try shard(of: $0).dataDisk.wal.reserve.isLow }
        }
        cluster[leader].kill()
        cluster.run(seconds: 120)
        for node in others {
            try expectTrue(cluster.on(node) { $0.replica.status.term.rawValue } < 5)
        }
        for node in others { try expectEqual(shard(of: node).dataDisk.wal.state, .short) }
        try expectNil(cluster.alter(Self.topic, ["retention.ms": "86400000"]))
        for node in others { cluster[node].disk.isKeptFull = false }
        try expectContains(others, cluster.leader())
    }

    @Test func `followers that cannot write a vote invite no elections`() throws {
        let leader = try cluster.leader()
        let others = ([1, 2, 3] as [NodeID]).filter { $0 != leader }
        for node in others { cluster[node].disk.isKeptFull = true }
        // More than the followers have allocated, or may take from their reserves.
        let value = ByteSlice([UInt8](repeating: 7, count: 900 << 10))
        let request = ProduceRequest(value, to: Self.topic, 0)
        _ = try cluster.nodes.ask(request, version: 9, of: cluster[leader])
        let term = try cluster.on(leader) { $0.replica.status.term }
        cluster[leader].kill()
        cluster.run(seconds: 1)
        cluster[leader].start()
        cluster.run(seconds: 60)
        try expectEqual(cluster.on(leader) { $0.replica.status.term }, term)
        for node in others { cluster[node].disk.isKeptFull = false }
        _ = try cluster.leader()
    }

    @Test func `the health warns while a reserve is used up`() throws {
        try useReserves(of: [3]) { try shard(of: 3).dataDisk.wal.state == .full }
        try cluster.wait("node 3 warns") { try warnings(of: 3).contains("wal_reserve_used_up") }
        cluster[3].disk.isKeptFull = false
        try cluster.wait("the warning ends") {
            try !warnings(of: 3).contains("wal_reserve_used_up")
        }
    }

    @Test func `a leader that cannot write asks its followers in turns`() throws {
        let leader = try cluster.leader()
        let asked = try cluster.on(leader) { partition in
            var stepDown = DiskFullStepDown()
            _ = stepDown.isDue(partition.groupID, at: 0)
            return (0..<3).map { _ in
                stepDown.handOver(partition, avoiding: [])
                return partition.replica.status.transferee?.node
            }
        }
        let others = ([1, 2, 3] as [NodeID]).filter { $0 != leader }
        expectEqual(asked, [others[0], others[1], others[0]])
    }
}
