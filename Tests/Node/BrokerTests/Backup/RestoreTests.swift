import Admin
import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import LogStorage
import ObjectStorage
import Platform
import ShareDelivery
import Simulator
import TestSupport
import Testing

@testable import Backup
@testable import Broker
@testable import ControlPlane
@testable import LogMaintenance
@testable import Operations
@testable import Partitions

struct RestoreTests {
    /// What a destroyed cluster has left.
    private struct Saved {
        let objects: [String: ByteSlice]
        let image: MetadataImage
        let point: RecoveryPoint
        let orders: [String]

        /// Two partitions of records, transactions of each outcome, a topic that is not tiered, and
        /// committed offsets within, below and beyond the logs.
        init(nodes: Int = 3) throws {
            let old = try TieredCluster.takingPoints(nodes)
            try old.createTopic(partitions: 2, ["retention.ms": "-1", "segment.ms": "777777"])
            try old.createTopic("payments")
            try old.createTopic("local", ["remote.storage.enable": "false"])
            try old.produce(60)
            try old.produce(3, to: "orders", 1)
            try old.produce(7, to: "local")
            try old.commit(offset: 41, in: "orders")
            try old.commit(offset: 99, in: "orders", 1)
            try old.commit(offset: 2, in: "local")
            let producer = try TransactionalProducer(old.nodes, bumpsEpoch: false)
            for (value, commits) in [("kept", true), ("dropped", false)] {
                try producer.send(value, to: "payments")
                try producer.end(commits: commits)
            }
            try producer.send("open", to: "payments")
            point = try old.nextPoint()
            image = old[1].image
            orders = old.produced().map(TieredCluster.text)
            objects = old.store.objects
        }

        func check(_ new: TieredCluster) throws {
            try expectEqual(new.served(), orders)
            try expectEqual(
                new.served("payments"),
                [
                    "kept", "commit", "dropped", "abort", "open", "abort",
                ]
            )
            let transactions = try new.on(new.leader("payments"), "payments") {
                [
                    $0.log.lastStableOffset.rawValue,
                    Int64($0.log.producers.transactions.aborted.count),
                ]
            }
            expectEqual(transactions, [6, 2])
            try expectEqual(
                new.committedOffsets(),
                ["local-0 7 at 2", "orders-0 41 at 41", "orders-1 3 at 99"]
            )
        }
    }

    private func failure(of machine: Machine) -> String {
        do {
            try machine.waitReady()
            return "the node has started"
        } catch {
            machine.kill()
            return "\(error)"
        }
    }

    private func failure(_ body: () throws -> Void) -> String {
        do { try body() } catch { return "\(error)" }
        return "no error"
    }

    // Redpanda documents that its restore may tear transactions.
    @Test(arguments: [(3, 3), (3, 1), (1, 3)])
    func `a cluster of any size has the topics, records, transactions and offsets of the point`(
        from: Int,
        to: Int
    ) throws {
        let saved = try Saved(nodes: from)
        let new = try TieredCluster.empty(to, objects: saved.objects)
        try new.restore()
        try saved.check(new)
        let image = new[1].image
        expectEqual(image.sortedTopics.map(\.id), saved.image.sortedTopics.map(\.id))
        expectEqual(image.sortedTopics.map(\.configs), saved.image.sortedTopics.map(\.configs))
        expectTrue(
            image.sortedTopics.allSatisfy { $0.partitions.allSatisfy { $0.replicas.count == to } }
        )
        expectEqual(image.bucketClaim?.incarnation, 2)
        let epoch = try new.on(new.leader()) { $0.leaderEpoch ?? -1 }
        #expect(epoch.rawValue > saved.point.highestEpoch.rawValue + 100_000)

        // Offsets are never given twice, not even where the records are gone.
        try new.produce(1, bytes: 0, to: "local")
        try expectEqual(new.served("local", from: 7), ["record 0 "])
        let producer = try TransactionalProducer(new.nodes, bumpsEpoch: true)
        #expect(producer.identity.id > saved.image.nextProducerID + 1_000_000)
        try producer.send("new", to: "payments")
        try producer.end(commits: true)
        try producer.wait(for: "CompleteCommit")
        try expectEqual(new.served("payments", from: 6), ["new", "commit"])
    }

    @Test func `topic defaults of the old nodes are restored unless the new ones set them`() throws
    {
        let defaults = ["log.retention.ms": "-1", "log.roll.ms": "5000"]
        let old = try TieredCluster(1, brokerConfigs: defaults) {
            $0.objectStorage?.recoveryIntervalMilliseconds = 2_000
        }
        try old.createTopic()
        try old.produce(3)
        try old.nextPoint()
        let new = try TieredCluster(1, brokerConfigs: ["log.roll.ms": "7000"])
        try new.destroy()
        new.store.objects = old.store.objects
        try new.restore()
        let configuration = try new.on(1) { $0.configuration }
        expectEqual(configuration.retentionMilliseconds, -1)
        expectEqual(configuration.segmentMilliseconds, 7_000)
    }

    @Test func `nothing depends on the point once the restore is done`() throws {
        let saved = try Saved()
        let new = try TieredCluster.empty(3, kept: 1, objects: saved.objects)
        try new.restore()
        try new.commit(offset: 50, in: "orders")
        try takeOver(on: new[2], in: new)
        try new.wait("the point has expired") { new.store.objects[saved.point.id.key] == nil }
        for flushes in [false, true] {
            if flushes { try new.flush() }
            for machine in new.nodes.machines { machine.kill() }
            try new.start(new.nodes.machines)
            expectTrue(try new.committedOffsets().contains("orders-0 50 at 50"))
            try expectEqual(new.served(), saved.orders)
        }

        // A new replica gets all from its leader.
        for replicas: [NodeID] in [[1, 2], [1, 2, 3]] {
            try expectEqual(new.nodes.reassign("orders", to: replicas), ErrorCode.none)
            try new.nodes.waitPlaced("orders", on: replicas)
        }
        try expectEqual(new.on(3) { $0.log.remote.extents }, new.remote().extents)
        try expectEqual(new.on(3) { $0.log.logEndOffset }, Offset(60))

        // The second restore finds the first one's mark in every manifest.
        try new.commit(offset: 41, in: "orders")
        try new.nextPoint()
        try new.destroy()
        try new.restore()
        try saved.check(new)
        expectEqual(new.claim?.incarnation, 3)
    }

    // AutoMQ #3198: a 503 during recovery ended it.
    @Test func `faults of the store and crashes only delay a restore`() throws {
        let saved = try Saved()
        for seed in sized([1, 2, 3, 6], full: [1, 2, 3, 4, 5, 6]) as [UInt64] {
            let new = try TieredCluster.empty(
                seed % 2 == 0 ? 3 : 1,
                seed: seed,
                objects: saved.objects
            )
            var generator = SeededGenerator(seed: seed)
            for machine in new.nodes.machines { try new.prepare(machine) }
            new.store.condition = seed % 3 == 0 ? .refusingCredentials : .down
            for machine in new.nodes.machines { machine.start() }
            new.run(seconds: 5)
            expectTrue(new.nodes.machines.allSatisfy { $0.node == nil && $0.failure == nil })
            new.store.condition = .flaky(percent: 25)
            for _ in 0..<8 {
                _ = new.nodes.simulation.run(for: .milliseconds(Int64(generator.below(400))))
                let victim = new.nodes.machines[generator.below(new.nodes.machines.count)]
                victim.kill()
                if generator.chance(1, in: 2) { victim.disk.cutPower() }
                victim.start()
            }
            for machine in new.nodes.machines { try machine.waitReady() }
            try new.waitRestored()
            new.store.condition = .healthy
            try saved.check(new)
        }
    }

    @Test func `a restore downloads no record that local retention would drop`() throws {
        let old = try TieredCluster.takingPoints(1)
        try old.createTopic(TieredCluster.topic, ["local.retention.bytes": "0"])
        try old.produce(100, bytes: 4_000)
        try old.nextPoint()
        try old.destroy()
        old.store.requests = .init()
        try old.restore()
        #expect(old.store.requests.bytesRead < 40_000)
        try expectEqual(old.on(1) { $0.log.logEndOffset }, Offset(100))
    }

    @Test func `restored replicas fill their local retention`() throws {
        let old = try TieredCluster.takingPoints(1)
        try old.createTopic()
        try old.produce(20, bytes: 4_000)
        try old.nextPoint()
        try old.destroy()
        try old.restore()
        try old.wait("the replica is whole") { try old.on(1) { !$0.log.lacksPrefix } }
        old.store.condition = .down
        try expectEqual(old.served(by: 1), old.produced())
    }

    @Test func `an older point can be chosen, and the command writes nothing to the store`() throws
    {
        let cluster = try TieredCluster.takingPoints(1)
        try cluster.createTopic()
        try cluster.produce(2, bytes: 0)
        let chosen = try cluster.nextPoint()
        try cluster.nodes.deleteTopic("orders")
        let newest = try cluster.nextPoint()
        try cluster.destroy()
        cluster.store.requests = .init()
        expectTrue(try cluster.prepare(cluster[1]).point.id >= newest.id)
        expectEqual(cluster.store.requests.puts + cluster.store.requests.deletes, 0)
        try cluster.restore(point: chosen.id)
        try expectEqual(cluster.served(), ["record 0 ", "record 1 "])
    }

    @Test(arguments: [false, true])
    func `a point that may be a rehearsal's is restored only by its id`(takesOver: Bool) throws {
        let cluster = try TieredCluster.takingPoints(1)
        try cluster.createTopic()
        try cluster.produce(2)
        try cluster.nextPoint()
        try cluster.destroy()
        let original = try cluster.prepare(cluster[1]).point.id
        try cluster.restore()
        if takesOver { try takeOver(on: cluster[1], in: cluster) }
        let later = try cluster.nextPoint().id
        try cluster.destroy()
        if takesOver {
            expectTrue(try cluster.prepare(cluster[1]).point.id >= later)
        } else {
            let refusal = failure { try cluster.prepare(cluster[1]) }
            expectContains(refusal, "--point 2-")
            expectContains(refusal, "--point \(original) ")
            expectTrue(!cluster[1].disk.exists("/data/restore"))
        }
        for id in [original, later] {
            try expectEqual(cluster.prepare(cluster[1], point: id).point.id, id)
        }
    }

    @Test func `the old cluster stops writing once a restored one has taken over`() throws {
        let old = try TieredCluster.takingPoints(1)
        try old.createTopic()
        try old.produce(2)
        try old.nextPoint()
        let (new, late) = (standalone(2, beside: old), standalone(3, beside: old))
        try old.prepare(new)
        try old.prepare(late)
        try old.start([new])
        try old.produce(100)
        try old.waitUploaded()
        try takeOver(on: new, in: old)
        old.run(seconds: 1)
        let written = { old.store.objects.keys.filter { $0.hasPrefix("data/1/") }.sorted() }
        let before = written()
        try old.produce(100)
        old.run(seconds: 5)
        #expect(Set(written()).isSubset(of: before))
        let bucket = old[1].node?.partitions.maintenance[0].objectStorage?.bucket
        expectEqual(bucket?.failure?.reason, .notOwner)

        // Both were prepared when the old cluster was the last owner.
        late.start()
        expectContains(failure(of: late), "owners/2: the prefix belongs to another cluster")
        new.kill()
    }

    private func takeOver(on machine: Machine, in cluster: TieredCluster) throws {
        let admin = try unwrap(machine.node).admin
        let outcome = try cluster.nodes.perform { _ in await admin.takeOverBucket() }
        try #require(outcome == .done(url: cluster.store.url))
    }

    private func standalone(
        _ id: NodeID,
        beside cluster: TieredCluster,
        hasStore: Bool = true
    ) -> Machine {
        Machine(
            id,
            of: 1,
            cluster.nodes.simulation,
            metadataSnapshotRecords: 10_000,
            metadataAcknowledgement: .quorum,
            proxiesProduces: false,
            brokerConfigs: [:],
            retentionCheckMilliseconds: 1_000,
            groupSnapshotRecords: 10_000
        ) {
            $0.cluster = nil
            if hasStore { $0.objectStorage = ObjectStorageSettings(store: cluster.store) }
        }
    }

    @Test func `what cannot be restored is refused with a remedy`() throws {
        let cluster = try TieredCluster.takingPoints(1)
        try cluster.createTopic()
        try cluster.produce(2)
        let point = try cluster.nextPoint()
        cluster[1].kill()
        cluster.run(seconds: 4)
        let (machine, objects) = (standalone(2, beside: cluster), cluster.store.objects)
        let prepare = { _ = try cluster.prepare(machine, point: point.id) }
        expectTrue(failure { try cluster.prepare(cluster[1]) }.contains("needs an empty directory"))
        let unknown = RecoveryPointID(incarnation: 7, number: 7)
        expectTrue(failure { try cluster.prepare(machine, point: unknown) }.contains("see --list"))
        cluster.store.objects = [:]
        expectContains(failure(prepare), "has no recovery point")
        for key in [point.id.key, point.metadata.name.key, point.parts[0].name.key] {
            cluster.store.objects = objects
            cluster.store.objects[key] = objects[key]?.dropFirst(1)
            expectContains(failure(prepare), "simulated://bucket/\(key): ")
        }
        expectTrue(!machine.disk.exists("/data/restore"))

        cluster.store.objects = objects
        let part = try RecoveryPart(decoding: unwrap(objects[point.parts[0].name.key]))
        let records = try unwrap(part.usage.named.keys.min()).key
        cluster.store.objects[records] = nil
        try expectEqual(cluster.prepare(machine, point: point.id).missingObjects, [records])

        let bare = standalone(3, beside: cluster, hasStore: false)
        try cluster.prepare(bare)
        bare.start()
        expectContains(failure(of: bare), "object.store.url = simulated://bucket")

        // The point expires between the command and the start: the prefix keeps its owner.
        cluster.store.objects[point.id.key] = nil
        machine.start()
        expectContains(failure(of: machine), "run `chronik-server restore` again")
        expectNil(cluster.store.objects[OwnerListing.provisionalKey(2)])
    }

    @Test func `a node of another point is refused, and one that was not prepared follows`() throws
    {
        let saved = try Saved()
        let new = try TieredCluster.empty(3, objects: saved.objects)
        try new.prepare(new[1])
        try new.start([new[2], new[3], new[1]])
        try new.waitRestored()
        try saved.check(new)

        new[3].kill()
        try new.withDisk(of: new[3]) {
            try RestoreFile(url: new.store.url, point: "1-999", highestOwner: 1)
                .write(in: "/data", new[3].disk)
        }
        new[3].start()
        expectContains(failure(of: new[3]), "To join that cluster, delete /data/restore")
    }

    /// Takes the share table's place in a recovery point.
    private struct UnreadableShares: FeatureSection {
        static var tag: UInt16 { ShareTable.tag }
        static var outlivesRecords: Bool { true }

        init() {}
        init(decoding bytes: ByteSlice) {}
        func encoded() -> ByteSlice? { ByteSlice("?") }
        func apply(_ command: ShareCommand, producers: inout ProducerTable) {}
        func truncate(at end: Offset) {}
    }

    @Test func `a plan names the share groups' state that it cannot read`() throws {
        let cluster = try TieredCluster.takingPoints(1)
        try cluster.createTopic("local", ["remote.storage.enable": "false"])
        try cluster.produce(1, to: "local")
        _ = try cluster.on(1, "local") { try? $0.log.features.open([UnreadableShares.self]) }
        try cluster.nextPoint()
        let plan = try cluster.nodes.perform { [store = cluster.store] _ in
            try await RestorePreparation.plan(from: store)
        }
        expectEqual(plan.differences.filter { $0.effect == .skips }.map(\.kind), [.deliveryState])
    }

    @Test func `a damaged restore file and another URL are refused`() throws {
        let cluster = try TieredCluster(1)
        let machine = standalone(2, beside: cluster)
        let disk = machine.disk
        try disk.createDirectory("/data")
        let file = RestoreFile(url: "s3://other/prefix", point: "1-2", highestOwner: 3)
        try file.write(in: "/data", disk)
        try expectEqual(RestoreFile.read(in: "/data", disk), file)
        let bytes = disk.contents("/data/restore")
        for place in bytes.indices {
            var flipped = bytes
            flipped[place] ^= 1
            for damaged in [flipped, Array(bytes[..<place])] {
                try disk.replaceAtomically("/data/restore", with: ByteSlice(damaged))
                #expect(throws: RestoreError.self) { try RestoreFile.read(in: "/data", disk) }
            }
        }
        try file.write(in: "/data", disk)
        machine.start()
        expectContains(failure(of: machine), "set object.store.url = s3://other/prefix")
    }
}
