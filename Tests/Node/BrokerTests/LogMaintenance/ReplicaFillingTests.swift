import Admin
import Bytes
import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import LogStorage
import ObjectStorage
import Operations
import Platform
import Raft
import RaftRuntime
import ServerDefaults
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import LogMaintenance
@testable import NodeCore
@testable import Partitions

/// Every replica of a tiered topic gets its local retention, and says so until it has.
struct ReplicaFillingTests {
    private static let topic = TieredCluster.topic
    private static let kind = "replica_filling"

    /// A hundred records of 1 KB, uploaded and in segments on three nodes.
    private static func uploaded(
        seed: UInt64 = 1,
        _ configs: [String: String] = [:]
    ) throws -> TieredCluster {
        let cluster = try TieredCluster(seed: seed)
        try cluster.createTopic(topic, configs)
        try cluster.produceAndUpload(100)
        return cluster
    }

    /// Node 3 is in sync with an empty replica, for which its disk has no space yet.
    private static func withEmptyThirdReplica(seed: UInt64 = 1) throws -> TieredCluster {
        let cluster = try uploaded(seed: seed)
        try cluster.replaceDisk(of: 3, leavingNoSpaceToFill: true)
        return cluster
    }

    @Test func `a replica that returns keeps its segments, and is whole once it is in sync`() throws
    {
        let cluster = try Self.uploaded()
        try cluster[3].stop()
        try cluster.produceAndUpload(40)
        try cluster.restartWithoutOldEntries([1, 2])
        cluster.store.condition = .down
        try cluster.start([cluster[3]])
        try cluster.wait("it catches up") {
            try cluster.on(3) { $0.log.logEndOffset } == Offset(140)
        }
        expectTrue(try cluster.on(3) { $0.log.home.path.contains("snapshot-") })
        try expectEqual(cluster.on(3) { $0.log.localStartOffset }, .zero)
        expectEqual(cluster[3].gauge("chronik_replica_filled_bytes_total"), 0)
        try cluster.waitServed(by: 3)
    }

    @Test(arguments: [SimulatedObjectStore.Condition.healthy, .down, .hanging(.seconds(30))])
    func `an empty replica is named until it has filled, from the store or else from its peers`(
        store: SimulatedObjectStore.Condition
    ) throws {
        let cluster = try Self.withEmptyThirdReplica()
        try expectEqual(cluster.on(3) { $0.log.byteCount }, 0)
        let warnings = try cluster.fillingWarnings()
        expectEqual(warnings.map(\.node), [3])
        for text in ["orders-0", "offsets 0 to 99", "must stay free"] {
            expectEqual(warnings.first?.message.contains(text), true, "\(text)")
        }
        expectEqual(cluster[3].gauge("chronik_replicas_filling"), 1)
        cluster.store.condition = store
        let read = cluster.store.requests.bytesRead
        cluster[3].disk.volume = nil
        try cluster.waitWhole(3, seconds: 300)
        expectEqual(cluster.store.requests.bytesRead - read >= 100_000, store == .healthy)
        expectEqual(cluster[3].gauge("chronik_replicas_filling"), 0)
        expectTrue(try cluster.fillingWarnings().isEmpty)
        cluster.store.condition = .down
        try cluster.waitServed(by: 3)
    }

    @Test(arguments: [SimulatedObjectStore.Condition.healthy, .down])
    func `a replica fills only as much as local retention keeps, and only once`(
        store: SimulatedObjectStore.Condition
    ) throws {
        let cluster = try Self.uploaded(["local.retention.bytes": "30000"])
        cluster.store.condition = store
        try cluster.replaceDisk(of: 3)
        try cluster.waitWhole(3, seconds: 300)
        cluster.run(seconds: 60)
        expectTrue((30_000..<45_000).contains(try cluster.on(3) { $0.log.byteCount }))
        expectTrue(try unwrap(cluster[3].gauge("chronik_replica_filled_bytes_total")) < 45_000)
    }

    @Test(arguments: 1...sized(3, full: 30) as ClosedRange<UInt64>)
    func `power cuts during the filling lose only work`(seed: UInt64) throws {
        let cluster = try Self.withEmptyThirdReplica(seed: seed)
        var generator = SeededGenerator(seed: seed)
        let third = cluster[3]
        if seed % 2 == 0 { cluster.store.condition = .down }
        third.kill()
        third.disk.volume = nil
        third.changeBroker { $0.options.backgroundBytesPerSecond = 20_000 }
        try cluster.start([third])
        var cuts = 0
        while try cluster.on(3, Self.topic, 0, { $0.log.localStartOffset }) > .zero {
            let filling = try unwrap(third.node).partitions.localNode.incoming.filling
            let copied = UInt64(1 + generator.below(40_000))
            try cluster.nodes.eventually("it copies", seconds: 300) {
                filling.copiedBytes.current >= copied || third.condition(Self.kind) == nil
            }
            _ = cluster.nodes.simulation.run(for: Int64(generator.below(500_000_000)))
            third.kill()
            third.disk.cutPower()
            cuts += 1
            try #require(cuts < 200, "the filling makes no progress")
            try cluster.start([third])
        }
        expectTrue(cuts > 1)
        cluster.store.condition = .down
        try cluster.waitServed(by: 3)
        let (named, home) = try cluster.on(3) {
            ($0.log.segments.map(\.files.logPath), $0.log.home.path)
        }
        let found = third.disk.paths.filter { $0.hasPrefix(home) && $0.hasSuffix(".log") }
        expectEqual(found.sorted(), named.sorted())
    }

    @Test func `a raised local retention brings back what only the store has`() throws {
        let cluster = try Self.uploaded(["local.retention.bytes": "0"])
        try cluster.wait("the segments are dropped") {
            try cluster.nodes.up.allSatisfy {
                try cluster.on($0.id) { $0.log.localStartOffset } > Offset(90)
            }
        }
        try expectNil(cluster.alter(Self.topic, ["local.retention.bytes": "-2"]))
        try cluster.wait("the records are back") {
            try cluster.nodes.up.allSatisfy { try cluster.on($0.id) { !$0.log.lacksPrefix } }
        }
        cluster.store.condition = .down
        for node: NodeID in [1, 2, 3] { try cluster.waitServed(by: node) }
    }

    @Test func `replicas that fit one by one, but not together, wait for space`() throws {
        let cluster = try TieredCluster(1)
        try cluster.createTopic(Self.topic, partitions: 3, ["local.retention.bytes": "0"])
        for index: Int32 in 0..<3 {
            try cluster.produce(30, bytes: 10_000, to: Self.topic, index)
            try cluster.waitUploaded(Self.topic, index)
        }
        try cluster.flush()
        cluster.run(seconds: 3)
        let node = cluster[1]
        // Beyond the headroom of 10 MiB, two of the three would fit.
        node.disk.volume = (total: 100 << 20, usable: node.disk.usedBytes + 10 << 20 + 700_000)
        try expectNil(cluster.alter(Self.topic, ["local.retention.bytes": "-2"]))
        cluster.run(seconds: 30)
        expectEqual(node.gauge("chronik_replicas_filling"), 3)
        // One loop may begin a run before the other has the new limit.
        expectTrue(try unwrap(node.gauge("chronik_replica_filled_bytes_total")) < 50_000)
        expectEqual(node.condition(Self.kind)?.contains("other filling replicas"), true)
        node.disk.volume = nil
        try cluster.wait("all are whole") { node.gauge("chronik_replicas_filling") == 0 }
    }

    @Test func `a topic that stops uploading downloads nothing, and is copied whole`() throws {
        let cluster = try Self.uploaded(["local.retention.bytes": "30000"])
        let paused = ["remote.log.copy.disable": "true", "local.retention.bytes": "-2"]
        try expectNil(cluster.alter(Self.topic, paused))
        try cluster.replaceDisk(of: 3)
        let start = try cluster.on(cluster.leader()) { $0.log.localStartOffset }
        expectTrue(start > Offset(50))
        try expectEqual(cluster.on(3) { $0.log.localStartOffset }, start)
        expectTrue(try cluster.fillingWarnings().isEmpty)
    }

    // MARK: Leaders

    @Test func `a filling replica gets no leadership, and hands over one that it has`() throws {
        let cluster = try Self.withEmptyThirdReplica()
        try expectEqual(cluster.nodes.reassign(Self.topic, to: [3, 1, 2]), ErrorCode.none)
        cluster.run(seconds: 15)
        let term = try cluster.on(1) { $0.replica.info.term }
        cluster.run(seconds: 30)
        try expectEqual(cluster.on(1) { $0.replica.info.term }, term)
        let admin = try unwrap(cluster[1].node).admin
        let outcome = try cluster.nodes.perform { _ in
            await admin.transferLeadership(topic: Self.topic, partition: 0, to: 3)
        }
        expectEqual(outcome, .targetUnavailable(reason: "node 3 is still filling its replica"))

        try cluster.on(cluster.leader()) {
            _ = try? $0.replica.transferLeadership(to: ReplicaID(node: 3))
        }
        try cluster.nodes.eventually("node 3 leads") { cluster.leads(3) }
        try cluster.nodes.eventually("it hands over", seconds: 5) {
            cluster.leads(1) || cluster.leads(2)
        }
        cluster[3].disk.volume = nil
        try cluster.nodes.eventually("it leads once it is whole") { cluster.leads(3) }
        try expectEqual(cluster.on(3) { $0.log.localStartOffset }, .zero)
    }

    @Test(arguments: 1...3 as ClosedRange<UInt64>)
    func `the whole replica is elected when the leader dies`(seed: UInt64) throws {
        let cluster = try Self.withEmptyThirdReplica(seed: seed)
        let leader = try cluster.leader()
        cluster[leader].kill()
        try expectEqual(cluster.leader(), leader == 1 ? 2 : 1)
    }

    // MARK: Moves

    @Test func `the only replica moves with its local records`() throws {
        let cluster = try Self.uploaded()
        try expectEqual(cluster.nodes.reassign(Self.topic, to: [1]), ErrorCode.none)
        try cluster.nodes.waitPlaced(Self.topic, on: [1])
        cluster.store.condition = .down
        try expectEqual(cluster.nodes.reassign(Self.topic, to: [2]), ErrorCode.none)
        try cluster.nodes.waitPlaced(Self.topic, on: [2])
        try expectEqual(cluster.served(by: 2), cluster.produced())
    }

    @Test func `whole replicas stay until the one that remains has filled`() throws {
        let cluster = try Self.withEmptyThirdReplica()
        cluster.store.condition = .down
        let metadata = try unwrap(cluster[1].node).admin.metadata
        let move = MetadataCommand(
            .reassign([.init(topic: Self.topic, partition: 0, replicas: [3])])
        )
        _ = try cluster.nodes.perform { _ in try await metadata.write(move) }
        cluster.run(seconds: 30)
        expectTrue(cluster[1].hasFiles(of: Self.topic) && cluster[2].hasFiles(of: Self.topic))
        cluster[3].disk.volume = nil
        try cluster.nodes.waitPlaced(Self.topic, on: [3], seconds: 300)
        try expectEqual(cluster.served(by: 3), cluster.produced())
    }

    // MARK: The end of tiering

    @Test func `all replicas hold the log only if each responds and none lacks a part`() throws {
        let cluster = try Self.withEmptyThirdReplica()
        try expectEqual([0, 100].map(cluster.allReplicasHold(from:)), [false, true])
        cluster[3].disk.volume = nil
        try cluster.wait("all hold it") { try cluster.allReplicasHold(from: 0) }
        cluster[3].kill()
        expectTrue(try !cluster.allReplicasHold(from: 0))
    }

    @Test func `records that a replica lacks when tiering ends are not deleted, but copied`() throws
    {
        let cluster = try Self.withEmptyThirdReplica()
        // Records that the store lacks may take more of the disk.
        cluster[3].disk.volume = (total: 1_000 << 20, usable: 9 << 20)
        try cluster.endTiering()
        try cluster.produce(5, bytes: 1_000)
        try cluster.flush()
        cluster[3].kill()
        try cluster.start([cluster[3]])
        cluster.run(seconds: 5)
        try expectEqual(cluster.on(3) { $0.log.logStartOffset }, .zero)
        let response = try cluster.nodes.ask(
            FetchRequest(Self.topic, 0, from: 0),
            version: 11,
            of: cluster[3]
        )
        let reply = try unwrap(response.responses.first?.partitions.first)
        expectEqual(reply.errorCode, ErrorCode.notLeaderOrFollower.rawValue)
        try expectEqual(cluster.fillingWarnings().map(\.node), [3])
        cluster[3].disk.volume = nil
        try cluster.waitWhole(3)
        try cluster.waitServed(by: 3)
    }
}

extension TieredCluster {
    fileprivate func produceAndUpload(_ count: Int) throws {
        try produce(count, bytes: 1_000)
        try waitUploaded()
        try flush()
    }

    /// After a checkpoint and a start, these nodes can bring a follower up only by a snapshot.
    fileprivate func restartWithoutOldEntries(_ ids: [NodeID]) throws {
        for id in ids { try self[id].stop() }
        try start(ids.map { self[$0] })
        _ = try leader()
    }

    /// Returns once the node's new replica is in sync.
    fileprivate func replaceDisk(of id: NodeID, leavingNoSpaceToFill: Bool = false) throws {
        let machine = self[id]
        machine.kill()
        machine.disk.replace()
        let admin = try unwrap(self[1].node).admin
        try wait("its disk is given up") {
            try nodes.perform { _ in await admin.replaceNode(id.rawValue) } == .done
        }
        // A lost replica must leave 5 MiB of this disk free, and a filling one 10 MiB.
        if leavingNoSpaceToFill { machine.disk.volume = (total: 100 << 20, usable: 9 << 20) }
        try start([machine])
        try nodes.waitPlaced(Self.topic, on: [1, 2, 3])
        run(seconds: 1)
    }

    /// Commits the end of tiering without asking the replicas, as release 0.5.0 does.
    fileprivate func endTiering() throws {
        try expectNil(alter(Self.topic, ["remote.log.copy.disable": "true"]))
        run(seconds: 1)
        try on(leader()) {
            let command = PartitionCommand.endTiering(logStart: .zero)
            _ = try? $0.replica.propose(RaftPayload(command.encoded()))
        }
        try wait("tiering has ended") { try on(3) { !$0.log.remote.isTiered } }
    }

    fileprivate func leads(_ id: NodeID) -> Bool {
        guard let group = self[id].partition(Self.topic)?.groupID else { return false }
        return self[id].node?.partitions.localNode.leaders.epoch(of: group) != nil
    }

    fileprivate func waitWhole(_ id: NodeID, seconds: Int = 60) throws {
        try wait("node \(id) is whole", seconds: seconds) {
            try on(id) { $0.missingRecords == nil } && self[id].condition("replica_filling") == nil
        }
    }

    fileprivate func waitServed(by id: NodeID) throws {
        try wait("node \(id) serves every record") { try served(by: id) == produced() }
    }

    fileprivate func allReplicasHold(from offset: Int64) throws -> Bool {
        let node = try leader()
        let (shard, partition) = try on(node) { ($0.events.shard, $0) }
        return try nodes.perform { _ in
            await shard.allReplicasHold(partition, from: Offset(offset))
        }
    }

    /// The cluster's warnings of filling replicas, as node 1 reports them.
    fileprivate func fillingWarnings() throws -> [(node: Int32, message: String)] {
        let admin = try unwrap(self[1].node).admin
        return try nodes.perform { _ in await admin.health() }.warnings.compactMap {
            guard case .condition(let node, "replica_filling", let message, _) = $0 else {
                return nil
            }
            return (node, message)
        }
    }
}
