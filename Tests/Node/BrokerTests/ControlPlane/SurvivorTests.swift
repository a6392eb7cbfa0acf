import Admin
import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Raft
import RaftRuntime
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import ControlPlane
@testable import KafkaAPIs
@testable import NodeCore
@testable import Operations
@testable import Partitions

/// Partitions without a majority go on from one replica, while the cluster runs.
struct SurvivorTests {
    private func make(
        _ nodes: Int = 3,
        seed: UInt64,
        on replicas: [NodeID],
        change: (inout Node.Settings) -> Void = { _ in }
    ) throws -> NodeCluster {
        let cluster = try NodeCluster(nodes, seed: seed, change: change)
        try cluster.createTopic("t", on: [replicas])
        try produce(1, cluster)
        return cluster
    }

    private func produce(_ value: UInt8, _ cluster: NodeCluster) throws {
        let group = try unwrap(cluster.up[0].partition("t")).groupID
        var leader: Machine? {
            cluster.up.first {
                $0.node?.admin.shards[0].localNode.leaders.epoch(of: group) != nil
            }
        }
        try cluster.eventually("t has a leader") { leader != nil }
        let request = ProduceRequest(ByteSlice([value]), to: "t", 0)
        let response = try cluster.ask(request, version: 9, of: leader)
        try #require(response.responses[0].partitionResponses[0].errorCode == 0)
    }

    private func expect(_ values: [UInt8], on replicas: [NodeID], _ cluster: NodeCluster) throws {
        try cluster.waitPlaced("t", on: replicas)
        expectNil(cluster.up[0].partition("t")?.assignment.election)
        for id in replicas {
            try expectEqual(
                cluster.content(of: "t", on: cluster.machine(id)),
                values.map { ByteSlice([$0]) }
            )
        }
    }

    private func replace(_ id: NodeID, _ cluster: NodeCluster) throws {
        let admin = try unwrap(cluster.machine(2).node).admin
        try cluster.eventually("the disk is given up") {
            (try? cluster.perform { _ in await admin.replaceNode(id.rawValue) }) == .done
        }
    }

    private func start(_ ids: NodeID..., in cluster: NodeCluster) throws {
        for id in ids { cluster.machine(id).start() }
        for id in ids { try cluster.machine(id).waitReady() }
    }

    private func verdicts(_ cluster: NodeCluster) throws -> [SurvivorPlan.Verdict] {
        _ = cluster.simulation.run(for: .seconds(6))
        let admin = try unwrap(cluster.up[0].node).admin
        return try cluster.perform { _ in await admin.survivorPlans() }.map(\.verdict)
    }

    private func elect(_ cluster: NodeCluster, isUnclean: Bool) throws -> Bool {
        let admin = try unwrap(cluster.up[0].node).admin
        let outcome = try cluster.perform { _ in
            await admin.electSurvivor(topic: "t", partition: 0, node: nil, isUnclean: isUnclean)
        }
        return outcome == .transferred
    }

    @Test(arguments: [[1, 3], [3, 1]] as [[NodeID]], [true, false])
    func `one of two replicas serves once the other's disk is given up`(
        replicas: [NodeID],
        isDiskLost: Bool
    ) throws {
        let cluster = try make(seed: 1, on: replicas)
        cluster.machine(3).kill()
        if isDiskLost { cluster.machine(3).disk.replace() }
        try expectEqual(verdicts(cluster), [.complete])
        try replace(3, cluster)
        try produce(2, cluster)
        try start(3, in: cluster)
        try expect([1, 2], on: replicas, cluster)
        // Both replay the election, which is over.
        for id in replicas { cluster.machine(id).kill() }
        try start(1, 3, in: cluster)
        try produce(3, cluster)
        try expect([1, 2, 3], on: replicas, cluster)
    }

    @Test(arguments: [0, 500, 1_000, 2_000, 4_000, 8_000, 50_000] as [Int64])
    func `a survivor that loses its power during the election finishes it`(
        microseconds: Int64
    ) throws {
        let cluster = try make(seed: 2, on: [3, 1])
        cluster.machine(3).kill()
        cluster.machine(3).disk.replace()
        try replace(3, cluster)
        let first = cluster.machine(1)
        try #require(
            cluster.simulation.run(for: .seconds(10)) {
                first.partition("t")?.assignment.election != nil
            }
        )
        _ = cluster.simulation.run(for: microseconds * 1_000)
        first.disk.cutPower()
        first.kill()
        try start(1, 3, in: cluster)
        try expect([1], on: [3, 1], cluster)
    }

    @Test func `a damaged survivor leads only after an unclean election`() throws {
        let cluster = try make(seed: 3, on: [1, 3])
        try cluster.machine(1).stop()
        cluster.machine(3).kill()
        cluster.machine(1).damage = { disk in
            disk.damage("/data/topics/t-0/00000000000000000000.log") { $0.removeLast() }
        }
        try start(1, in: cluster)
        try replace(3, cluster)
        try expectEqual(verdicts(cluster), [.mayLoseRecords])
        expectTrue(try !elect(cluster, isUnclean: false))
        expectTrue(try elect(cluster, isUnclean: true))
        try produce(2, cluster)
    }

    @Test func `a survivor that has lost the end of its log leads only after an unclean election`()
        throws
    {
        let cluster = try make(5, seed: 7, on: [1, 3])
        let first = cluster.machine(1)
        try cluster.flush(first)
        let value = [UInt8](repeating: 0xAB, count: 32)
        _ = try cluster.ask(ProduceRequest(ByteSlice(value), to: "t", 0), version: 9, of: first)
        // What follows the damage shows that it is no torn write.
        try cluster.createTopic("later", on: [[2]])
        for id in [1, 3] as [NodeID] { cluster.machine(id).kill() }
        let holders = first.disk.paths.filter {
            first.disk.contents($0).firstRange(of: value) != nil
        }
        try #require(holders.count == 1 && holders[0].hasSuffix(".wal"), "\(holders)")
        first.disk.damage(holders[0]) { $0.replace(value, with: value.map { ~$0 }) }
        try start(1, in: cluster)
        try replace(3, cluster)
        try expectEqual(verdicts(cluster), [.mayLoseRecords])
        expectTrue(try !elect(cluster, isUnclean: false))
        expectTrue(try elect(cluster, isUnclean: true))
        try produce(3, cluster)
        try start(3, in: cluster)
        try expect([1, 3], on: [1, 3], cluster)
    }

    @Test(arguments: sized([11], full: [11, 12, 13]) as [UInt64])
    func `a majority that returns after an unclean election is quarantined and refilled`(
        seed: UInt64
    ) throws {
        let cluster = try make(5, seed: seed, on: [1, 2, 3])
        try expect([1], on: [1, 2, 3], cluster)
        cluster.machine(3).kill()
        for value in 20..<30 as Range<UInt8> { try produce(value, cluster) }
        for id in [1, 2] as [NodeID] { try cluster.machine(id).stop() }
        try start(3, in: cluster)
        try expectEqual(verdicts(cluster), [.mayLoseRecords])
        expectTrue(try !elect(cluster, isUnclean: false))
        expectTrue(try elect(cluster, isUnclean: true))
        try produce(3, cluster)
        let image = cluster.machine(3).image
        let copy = try MetadataImage(
            log: MetadataRecord.snapshot(of: image, at: .init(offset: 1, term: 1))
        )
        expectEqual(copy.topic("t")?.partitions[0].assignment.election?.stale, [1, 2])
        try start(1, 2, in: cluster)
        try expect([1, 3], on: [1, 2, 3], cluster)
        expectTrue(
            cluster.machine(1).disk.paths.contains {
                $0.hasPrefix("/data/quarantine/") && $0.hasSuffix(".log")
            }
        )
    }

    @Test(arguments: sized([11], full: [11, 12, 13]) as [UInt64])
    func `the quarantine has the records that a killed stale replica had only in its WAL`(
        seed: UInt64
    ) throws {
        let cluster = try make(5, seed: seed, on: [1, 2, 3])
        try expect([1], on: [1, 2, 3], cluster)
        cluster.machine(3).kill()
        for value in 20..<30 as Range<UInt8> { try produce(value, cluster) }
        for id in [1, 2] as [NodeID] { cluster.machine(id).kill() }
        try start(3, in: cluster)
        try expectEqual(verdicts(cluster), [.mayLoseRecords])
        expectTrue(try elect(cluster, isUnclean: true))
        try produce(3, cluster)
        try start(1, 2, in: cluster)
        try expect([1, 3], on: [1, 2, 3], cluster)

        let disk = cluster.machine(1).disk
        var offsets: Set<Int64> = []
        for path in disk.paths where path.hasPrefix("/data/quarantine/") {
            guard path.hasSuffix(".log") || path.hasSuffix(".unflushed") else { continue }
            var rest = try disk.readAll(path, limit: 64 << 20)
            while rest.count > 12, case let length = Int(rest.loadBigEndian(at: 8) as Int32),
                length > 0
            {
                offsets.insert(rest.loadBigEndian(at: 0) as Int64)
                rest = rest.dropFirst(12 + length)
            }
        }
        expectEqual(offsets, Set(0...10))
    }

    @Test func `no term of a stale replica deposes the survivor`() throws {
        let cluster = try make(5, seed: 8, on: [1, 2, 3])
        try expect([1], on: [1, 2, 3], cluster)
        for id in [1, 2] as [NodeID] { cluster.machine(id).kill() }
        try expectEqual(verdicts(cluster), [.mayLoseRecords])
        expectTrue(try elect(cluster, isUnclean: true))
        try produce(2, cluster)
        let group = try unwrap(cluster.machine(3).partition("t")).groupID
        let shards = try unwrap(cluster.machine(3).node).admin.shards
        let shard = shards[Placement.loop(of: group, of: shards.count)]
        let leads = try cluster.perform { _ in
            await shard.readEach { partition -> Bool in
                guard partition.groupID == group else { return false }
                let message = Message(
                    from: ReplicaID(node: 1),
                    to: ReplicaID(node: 3),
                    term: Rollback.fence(above: partition.replica.info.term.rawValue),
                    body: .append(
                        .init(previousIndex: .zero, previousTerm: .zero, entries: [], commit: .zero)
                    )
                )
                partition.replica.step(message)
                return partition.replica.info.isLeader
            }
        }
        expectEqual(leads[TopicPartition(topic: "t", partition: 0)], true)
        try start(1, 2, in: cluster)
        try expect([1, 2], on: [1, 2, 3], cluster)
    }

    @Test func `a move off a dead node completes after the election`() throws {
        let cluster = try make(seed: 4, on: [3, 1])
        cluster.machine(3).kill()
        try expectEqual(cluster.reassign("t", to: [2, 1]), ErrorCode.none)
        try expectEqual(verdicts(cluster), [.complete])
        expectTrue(try elect(cluster, isUnclean: false))
        try cluster.waitPlaced("t", on: [2, 1])
        try expectEqual(cluster.content(of: "t", on: cluster.machine(2)), [ByteSlice([1])])
    }

    @Test func `no survivor is elected below feature level 3`() throws {
        let cluster = try make(seed: 5, on: [1, 3]) { $0.broker.maxFeatureLevel = .level2 }
        cluster.machine(3).kill()
        try replace(3, cluster)
        try expectEqual(verdicts(cluster), [.impossible])
        expectTrue(try !elect(cluster, isUnclean: true))
        expectNil(cluster.machine(1).partition("t")?.assignment.election)
    }

    @Test func `an empty disk replaces the old one once that has nothing of its own`() throws {
        let cluster = try make(seed: 6, on: [3, 1]) { $0.cluster?.replacesEmptyDisk = true }
        try cluster.createTopic("only", on: [[3]])
        let third = cluster.machine(3)
        third.kill()
        third.disk.replace()
        third.start()
        _ = cluster.simulation.run(for: .seconds(10))
        expectNil(third.node)
        expectNil(third.failure)
        expectEqual(cluster.machine(1).image.broker(3)?.mayBeReplaced, false)
        let act = try cluster.deleteAndKeep("only")
        _ = cluster.simulation.run(for: .seconds(5))
        expectNil(third.node)
        expectNil(third.failure)
        try cluster.write(undo: .purge(act: act))
        try third.waitReady()
        try expect([1], on: [3, 1], cluster)
    }
}
