import Admin
import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import ObjectStorage
import Platform
import RaftRuntime
import ServerDefaults
import Simulator
import TestSupport
import Testing

@testable import Backup
@testable import Broker
@testable import ControlPlane
@testable import Coordination
@testable import NodeCore
@testable import Operations
@testable import Partitions

/// A deleted topic's replicas run on unseen, and come back under its name or another.
struct KeptTopicTests {
    private func make(
        _ count: Int = 3,
        on replicas: [NodeID] = [1, 2, 3],
        snapshotRecords: Int64 = 10_000
    ) throws -> NodeCluster {
        let cluster = try NodeCluster(count, seed: 56, metadataSnapshotRecords: snapshotRecords) {
            $0.broker.options.transactionPartitions = 1
        }
        try cluster.createTopic("t", on: [replicas])
        try expectEqual(produce("old", in: cluster), .none)
        for machine in cluster.machines { try cluster.flush(machine) }
        return cluster
    }

    /// Retries as an idempotent producer does.
    @discardableResult
    private func produce(
        _ value: String,
        to topic: String = "t",
        as producer: (id: Int64, sequence: Int32)? = nil,
        in cluster: NodeCluster
    ) throws -> ErrorCode {
        var builder = RecordBatchBuilder(baseTimestamp: cluster.simulation.clock.wallMilliseconds)
        if let producer {
            (builder.producerID, builder.baseSequence) = producer
            builder.producerEpoch = 0
        }
        builder.append(key: nil, value: ByteSlice(value))
        var request = ProduceRequest(ByteSlice(), to: topic, 0)
        request.topicData[0].partitionData[0].records = ByteRope(builder.finish().bytes)
        var code = ErrorCode.notLeaderOrFollower
        try cluster.eventually("the produce has its final response") {
            let leader = cluster.up.first { $0.partition(topic)?.leadership.leader == $0.id }
            let response = try? cluster.ask(request, version: 9, of: leader)
            let raw = response?.responses[0].partitionResponses[0].errorCode
            code = raw.flatMap(ErrorCode.init) ?? .notLeaderOrFollower
            return code != .notLeaderOrFollower && code != .notEnoughReplicas
        }
        return code
    }

    private func expect(
        _ values: [String],
        in topic: String = "t",
        _ cluster: NodeCluster,
        at location: SourceLocation = #_sourceLocation
    ) throws {
        for id in try unwrap(cluster.up[0].partition(topic)).replicas {
            let found = try cluster.content(of: topic, on: cluster.machine(id))
            #expect(found == values.map { ByteSlice($0) }, "node \(id)", sourceLocation: location)
        }
    }

    private func restart(_ machines: [Machine]) throws {
        for machine in machines { machine.kill() }
        for machine in machines { machine.start() }
        for machine in machines { try machine.waitReady() }
    }

    private func waitInSync(_ cluster: NodeCluster, on replicas: [NodeID]) throws {
        try cluster.eventually("the kept partition is on \(replicas)") {
            guard let kept = KeptTopics(cluster.up[0].image).all.first?.partitions.first else {
                return false
            }
            return !kept.assignment.isMoving && kept.leadership.inSync.sorted() == replicas
        }
    }

    @Test func `clients find a kept topic nowhere, and a waiting fetch ends`() throws {
        let cluster = try make(1, on: [1])
        try cluster.waitForUndoLevel()
        let machine = cluster.machine(1)
        let (id, address) = (try unwrap(machine.topic("t")).id, machine.address)
        var waiting = FetchRequest("t", 0, from: 1)
        (waiting.minBytes, waiting.maxWaitMs) = (1, 30_000)
        let loop = cluster.clients.loops[0]
        let fetch = Task(executorPreference: loop) { [waiting] in
            try await TestClient.open(address, on: loop).call(waiting, version: 11)
        }
        _ = cluster.simulation.run(for: .milliseconds(100))
        try cluster.deleteAndKeep("t")
        let unknown = ErrorCode.unknownTopicOrPartition.rawValue
        let woken = try cluster.perform(seconds: 1) { _ in try await fetch.value }
        expectEqual(woken.responses[0].partitions[0].errorCode, unknown)
        for name in ["t", MetadataImage.keptName(of: id)] {
            let read = try cluster.ask(FetchRequest(name, 0, from: 0), version: 11)
            expectEqual(read.responses[0].partitions[0].errorCode, unknown)
            expectTrue(try produce("late", to: name, in: cluster) != .none)
        }
        var all = MetadataRequest()
        all.topics = nil
        expectTrue(try cluster.ask(all, version: 12).topics.isEmpty)
        var directories = DescribeLogDirsRequest()
        directories.topics = nil
        expectTrue(try cluster.ask(directories, version: 2).results.flatMap(\.topics).isEmpty)
        let node = try unwrap(machine.node)
        try cluster.perform { _ in await node.admin.sampleMetrics() }
        let metrics = node.metrics.prometheusText()
        expectTrue(!metrics.contains("topic=\"~"))
        expectContains(metrics, "\nchronik_partitions 0\n")
        expectTrue(machine.hasFiles(of: "t"))
    }

    @Test(arguments: [10_000, 5] as [Int64])
    func `a node that is down through deletion, new creation and undo has both topics`(
        snapshotRecords: Int64
    ) throws {
        let cluster = try make(snapshotRecords: snapshotRecords)
        cluster.machine(3).kill()
        let act = try cluster.deleteAndKeep("t")
        try cluster.createTopic("t", on: [[1, 2, 3]])
        try produce("new", in: cluster)
        try cluster.bringBack(act, as: "first")
        try produce("more", to: "first", in: cluster)
        for round in 0..<2 {
            try restart(round == 0 ? [cluster.machine(3)] : cluster.machines)
            _ = cluster.simulation.run(for: .seconds(5))
            try expect(["old", "more"], in: "first", cluster)
            try expect(["new"], cluster)
            for machine in cluster.machines { try cluster.flush(machine) }
        }
        let new = try unwrap(cluster.machine(3).topic("t"))
        for machine in cluster.machines {
            expectTrue(machine.hasFiles(of: "t"))
            expectTrue(machine.hasFiles(of: "t~\(new.id)"))
            expectTrue(!machine.disk.paths.contains { $0.contains("quarantine") })
        }
    }

    @Test(arguments: [1, 3])
    func `under a name that was used again, epochs rise and a producer goes on`(nodes: Int) throws {
        let replicas = (1...Int32(nodes)).map(NodeID.init(_:))
        let cluster = try make(nodes, on: replicas)
        var request = InitProducerIdRequest()
        request.transactionalId = nil
        let producer = try cluster.ask(request, version: 2).producerId
        try expectEqual(produce("0", as: (producer, 0), in: cluster), .none)
        let act = try cluster.deleteAndKeep("t")
        try cluster.createTopic("t", on: [replicas])
        try expectEqual(produce("1", as: (producer, 1), in: cluster), .none)
        let seen = try unwrap(cluster.up[0].partition("t")).leadership.epoch
        try cluster.deleteAndKeep("t")
        try cluster.bringBack(act, as: "t")
        expectTrue(
            try cluster.metadata(of: ["t"], by: cluster.up[0]).topics[0].partitions[0].leaderEpoch
                > seen.rawValue
        )
        // A retry from before the deletion is still known, and only the first gap is accepted.
        try expectEqual(produce("0", as: (producer, 0), in: cluster), .none)
        try expectEqual(produce("2", as: (producer, 2), in: cluster), .none)
        try expectEqual(produce("4", as: (producer, 4), in: cluster), .outOfOrderSequenceNumber)
        try expect(["old", "0", "2"], cluster)
    }

    @Test func `a replaced disk gets the kept topic, and health only warns meanwhile`() throws {
        let cluster = try make()
        let act = try cluster.deleteAndKeep("t")
        let (third, admin) = (cluster.machine(3), try unwrap(cluster.machine(1).node).admin)
        third.kill()
        third.disk.replace()
        try cluster.eventually("the disk is given up") {
            (try? cluster.perform { _ in await admin.replaceNode(3) }) == .done
        }
        let health = try cluster.perform { _ in await admin.health() }
        expectContains("\(health.warnings)", "deleted topic")
        expectTrue(!"\(health.issues)".contains("~"))
        third.start()
        try third.waitReady()
        try waitInSync(cluster, on: [1, 2, 3])
        try expectEqual(cluster.perform { _ in await admin.health() }.warnings, [])
        try cluster.bringBack(act, as: "t")
        try expect(["old"], cluster)
    }

    @Test(arguments: [[3], [3, 1, 2]] as [[NodeID]])
    func `kept replicas leave a draining node, which can then be removed`(replicas: [NodeID]) throws
    {
        let cluster = try make(on: replicas)
        let act = try cluster.deleteAndKeep("t")
        let admin = try unwrap(cluster.machine(1).node).admin
        try expectEqual(cluster.perform { _ in await admin.setDraining(true, of: 3) }, .done)
        try cluster.eventually("the node is removed") {
            (try? cluster.perform { _ in await admin.removeNode(3) }) == .done
        }
        cluster.machine(3).kill()
        try cluster.bringBack(act, as: "t")
        expectEqual(cluster.up[0].partition("t")?.replicas.count, min(replicas.count, 2))
        try expect(["old"], cluster)
    }

    // MARK: Transactions

    @Test(arguments: [false, true], [false, true])
    func `a transaction that is open at the deletion ends in the kept topic, and no later one`(
        bumpsEpoch: Bool,
        commits: Bool
    ) throws {
        let cluster = try make()
        let producer = try TransactionalProducer(cluster, bumpsEpoch: bumpsEpoch)
        try producer.send("open", to: "t")
        let act = try cluster.deleteAndKeep("t")
        try producer.end(commits: commits)
        // As in Kafka, a marker that is still under way would also reach the next topic of the name.
        try producer.wait(for: commits ? "CompleteCommit" : "CompleteAbort")
        try cluster.createTopic("t", on: [[1, 2, 3]])
        let next = try TransactionalProducer(cluster, bumpsEpoch: bumpsEpoch)
        try next.send("later", to: "t")
        try next.end(commits: true)
        try next.wait(for: "CompleteCommit")
        try cluster.bringBack(act, as: "first")
        try expectEqual(next.stableLog(of: "first"), ["old", "open", commits ? "commit" : "abort"])
        try expectEqual(next.stableLog(of: "t"), ["later", "commit"])
    }

    @Test func `an undo under another name waits for the open transactions`() throws {
        let cluster = try make()
        let producer = try TransactionalProducer(cluster, bumpsEpoch: false)
        try producer.send("open", to: "t")
        try cluster.write(undo: .begin(act: cluster.deleteAndKeep("t"), name: "other"))
        _ = cluster.simulation.run(for: .seconds(5))
        expectNil(cluster.up[0].topic("other"))
        try producer.end(commits: true)
        try cluster.waitUntilBack("other")
        try expectEqual(producer.stableLog(of: "other"), ["old", "open", "commit"])
    }

    @Test(arguments: [false, true], ["first", "single"])
    func `an offline kept partition gets its marker with the undo, and no other instead`(
        restartsCoordinator: Bool,
        name: String
    ) throws {
        let cluster = try make()
        let producer = try TransactionalProducer(cluster, bumpsEpoch: false)
        let coordinator = try producer.coordinator().id
        let host = cluster.machine(coordinator == 3 ? 2 : 3)
        try cluster.createTopic("single", on: [[host.id]])
        try producer.send("open", to: "single")
        host.kill()
        let act = try cluster.deleteAndKeep("single")
        try producer.end(commits: false)
        try producer.wait(for: "CompleteAbort")
        if restartsCoordinator { try restart(cluster.up) }
        try cluster.createTopic("single", on: [[coordinator]])
        for value in ["while it is offline", "once it is back"] {
            try producer.send(value, to: "single")
            try producer.end(commits: true)
            try producer.wait(for: "CompleteCommit")
            if !cluster.up.contains(where: { $0 === host }) {
                host.start()
                try host.waitReady()
            }
        }
        try cluster.deleteAndKeep("single")
        try cluster.bringBack(act, as: name)
        try expectEqual(producer.stableLog(of: name), ["open", "abort"])
    }

    @Test func `a coordinator whose metadata lacks a deferred marker writes no later one`() throws {
        let cluster = try make()
        let producer = try TransactionalProducer(cluster, bumpsEpoch: false)
        try producer.send("open", to: "t")
        let act = try cluster.deleteAndKeep("t")
        try cluster.createTopic("t", on: [[1, 2, 3]])
        let node = try unwrap(cluster.machine(3).node)
        let metadata = node.admin.metadata
        try cluster.eventually("node 3 has the new topic") { cluster.machine(3).topic("t") != nil }
        try cluster.perform { _ in await Self.takeOffline(metadata) }
        let markers = [TransactionMarker.Outcome.abort, .commit].map {
            TransactionMarker(producer: producer.identity, outcome: $0, coordinatorEpoch: 100)
        }
        let deferred = DeferredMarker(markers[0], bumpsEpoch: false, partitions: [0])
        try cluster.write(undo: .deferMarker(act: act, deferred))
        let writer = MarkerWriter(node.admin.cluster)
        let id = TopicPartition(topic: "t", partition: 0)
        let results = try cluster.perform { _ in await writer.write(markers[1], to: [id]) }
        expectEqual(results[id], .notLeaderOrFollower)
        cluster.machine(3).kill()
        try cluster.bringBack(act, as: "first")
        try expectEqual(producer.stableLog(of: "first"), ["old", "open", "abort"])
    }

    private static func takeOffline(_ metadata: isolated MetadataService) {
        metadata.partition?.replica.fail(.storageFailed)
    }

    // MARK: The registry and the bucket

    @Test func `only the registry's own topic returns as _schemas`() throws {
        let cluster = try make(1, on: [1])
        let act = try cluster.deleteAndKeep("t")
        #expect(throws: MetadataError.self) {
            try cluster.write(undo: .begin(act: act, name: SchemasTopic.name))
        }
        try cluster.createTopic(SchemasTopic.name, on: [[1]])
        try cluster.bringBack(cluster.deleteAndKeep(SchemasTopic.name), as: SchemasTopic.name)
    }

    @Test func `a kept topic's objects outlive the older points, and a restore leaves it out`()
        throws
    {
        let cluster = try TieredCluster.takingPoints(1, kept: 1)
        try cluster.createTopic("orders", ["local.retention.ms": "1", "segment.bytes": "4096"])
        try cluster.produce(100)
        try cluster.waitUploaded()
        let act = try cluster.nodes.deleteAndKeep("orders")
        for _ in 0..<4 { try cluster.nextPoint() }
        let objects = cluster.store.objects
        try cluster.nodes.bringBack(act, as: "orders")
        try expectEqual(cluster.uploaded(), cluster.produced())

        let restored = try TieredCluster.empty(1, objects: objects)
        let plan = try restored.prepare(restored[1])
        #expect(plan.point.topics.isEmpty)
        expectTrue(
            plan.differences.contains { $0.detail.contains("deleted topic 'orders' (act 1)") }
        )
        try restored.restore()
        expectTrue(restored[1].image.storedTopics.allSatisfy { $0.isInternal })
    }
}
