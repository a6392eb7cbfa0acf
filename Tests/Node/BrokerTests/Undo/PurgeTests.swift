import Bytes
import ClusterMetadata
import Glibc
import KafkaMessages
import KafkaProtocol
import KafkaWire
import LogStorage
import ObjectStorage
import Platform
import Security
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import ControlPlane
@testable import NodeCore
@testable import Operations
@testable import Partitions
@testable import Undo

/// After a purge no file and no object holds the purged bytes, and all others are intact.
struct PurgeTests {
    private static let secret = "s3cr3t"
    private static let local = ["remote.storage.enable": "false"]

    private func cluster(
        _ count: Int,
        change: (inout Node.Settings) -> Void = { _ in }
    ) throws -> TieredCluster {
        let cluster = try TieredCluster(count, change: change)
        try cluster.nodes.waitForUndoLevel()
        return cluster
    }

    /// Produces one batch.
    private func send(_ values: [String], to topic: String, in cluster: TieredCluster) throws {
        var builder = RecordBatchBuilder(
            baseTimestamp: cluster.nodes.simulation.clock.wallMilliseconds
        )
        for value in values { builder.append(key: nil, value: ByteSlice(value)) }
        var request = ProduceRequest(ByteSlice(), to: topic, 0)
        request.topicData[0].partitionData[0].records = ByteRope(builder.finish().bytes)
        let response = try cluster.nodes.ask(
            request,
            version: 9,
            of: cluster[cluster.leader(topic)]
        )
        try #require(response.responses[0].partitionResponses[0].errorCode == 0)
    }

    private func holdsSecret(_ bytes: [UInt8]) -> Bool {
        bytes.withUnsafeBytes { all in
            guard let start = all.baseAddress else { return false }
            var place = 0
            while let found = memchr(start + place, Int32(UInt8(ascii: "3")), all.count - place) {
                place = UnsafeRawPointer(found) - start + 1
                if all[max(0, place - 2)...].starts(with: Self.secret.utf8) { return true }
            }
            return false
        }
    }

    private func files(withSecretOn machine: Machine) -> [String] {
        machine.disk.paths.filter { holdsSecret(machine.disk.contents($0)) }
    }

    private func objects(withSecretIn cluster: TieredCluster) -> [String] {
        cluster.store.objects.filter { holdsSecret($0.value.array) }.keys.sorted()
    }

    private func expectErased(
        _ cluster: TieredCluster,
        at location: SourceLocation = #_sourceLocation
    ) {
        for machine in cluster.nodes.machines {
            #expect(files(withSecretOn: machine) == [], sourceLocation: location)
            let returns = machine.disk.durablyHolds(
                Array(Self.secret.utf8),
                inFilesEndingWith: [""]
            )
            #expect(!returns, "after a power cut of node \(machine.id)", sourceLocation: location)
        }
        #expect(objects(withSecretIn: cluster) == [], sourceLocation: location)
    }

    private func plan(_ act: Int64, in cluster: TieredCluster) throws -> UndoPlan {
        let undo = try unwrap(cluster.nodes.up.last?.node).undo
        return try cluster.nodes.perform { _ in try await undo.planPurge(act: "\(act)") }
    }

    /// Within the time that the manual states, unless `seconds` is less.
    private func purge(
        _ act: Int64,
        in cluster: TieredCluster,
        seconds: Int64 = 60
    ) throws -> UndoProgress {
        let (undo, plan) = (
            try unwrap(cluster.nodes.up.last?.node).undo, try plan(act, in: cluster)
        )
        return try cluster.nodes.perform(seconds: 90) { _ in
            try await undo.purge(plan, within: .seconds(seconds))
        }
    }

    private func truncate(_ topic: String, before: Int64, in cluster: TieredCluster) throws -> Int64
    {
        let leader = cluster[try cluster.leader(topic)]
        try #require(cluster.nodes.truncate(topic, before: before, on: leader)[0].errorCode == 0)
        return try unwrap(cluster.nodes.hidingActs().last)
    }

    /// The values from an offset on, which may lie within a batch.
    private func read(
        _ topic: String,
        from start: Int64,
        in cluster: TieredCluster
    ) throws
        -> [String]
    {
        var (found, next) = ([String](), start)
        try cluster.wait("\(topic) is read to its end") {
            let leader = cluster[try cluster.leader(topic)]
            let response = try cluster.nodes.ask(
                FetchRequest(topic, 0, from: next),
                version: 11,
                of: leader
            )
            .responses[0].partitions[0]
            var rest = response.records?.joined() ?? ByteSlice()
            while let batch = try? RecordBatch.framed(rest) {
                try #require(batch.isIntact)
                (rest, next) = (rest.dropFirst(batch.bytes.count), batch.nextOffset.rawValue)
                found += try batch.records().compactMap(\.value).map(TieredCluster.text)
            }
            return response.errorCode == 0 && next == response.highWatermark
        }
        return found
    }

    private func points(of cluster: TieredCluster) -> [RecoveryPointID] {
        cluster.store.objects.keys.compactMap(RecoveryPointID.init(key:)).sorted()
    }

    private func takePoint(in cluster: TieredCluster) throws {
        let admin = try unwrap(cluster.nodes.up.first?.node).admin
        let before = points(of: cluster).last
        _ = try cluster.nodes.perform { _ in await admin.takeRecoveryPoint() }
        try #require(points(of: cluster).last != before)
    }

    // MARK: Disks

    @Test func `a node that is down is named, and erases its disk when it is back`() throws {
        let cluster = try cluster(3)
        for topic in ["private", "cut", "other"] { try cluster.createTopic(topic, Self.local) }
        for _ in 0..<2 {
            try cluster.flush()
            try send([Self.secret], to: "private", in: cluster)
            try send([Self.secret, Self.secret], to: "cut", in: cluster)
            try cluster.produce(3, to: "other")
        }
        try send([Self.secret, "stays"], to: "cut", in: cluster)
        try takePoint(in: cluster)
        let (before, away) = (points(of: cluster), cluster[2])
        away.kill()
        cluster.run(seconds: 10)
        let acts = [
            try cluster.nodes.deleteAndKeep("private"), try truncate("cut", before: 5, in: cluster),
        ]
        for act in acts {
            expectTrue(try plan(act, in: cluster).warnings.contains { $0.contains("Node 2") })
            try expectEqual(purge(act, in: cluster, seconds: 10), .pending(["node 2 is down"]))
        }
        expectEqual(cluster.nodes.up.flatMap(files(withSecretOn:)), [])
        #expect(files(withSecretOn: away).count > 2)

        // The next metadata leader knows nothing of the erasure so far.
        for machine in cluster.nodes.up { machine.kill() }
        try cluster.start(cluster.nodes.machines)
        try cluster.wait("the purges end") {
            cluster.nodes.up.allSatisfy { machine in
                acts.allSatisfy { machine.image.undo[$0] == nil }
            }
        }
        expectErased(cluster)
        try expectEqual(read("cut", from: 5, in: cluster), ["stays"])
        try expectEqual(
            cluster.served(by: cluster.leader("other"), "other"),
            cluster.produced("other")
        )
        expectEqual(points(of: cluster), before, "topics that were never tiered cost no point")
    }

    @Test(arguments: [1, 3])
    func `deleted records leave spare files and reused ones`(nodes: Int) throws {
        let cluster = try cluster(nodes) {
            $0.broker.directWrites = DirectWriteCluster.limits
            $0.broker.segmentWrites.mode = .reuse
        }
        try cluster.createTopic("t", Self.local.merging(["internal.segment.bytes": "32768"]) { $1 })
        let large = String(repeating: Self.secret, count: 1_000)
        for _ in 0..<16 { try send([large], to: "t", in: cluster) }
        try send([large, "a"], to: "t", in: cluster)
        try send(["b"], to: "t", in: cluster)
        try expectEqual(purge(truncate("t", before: 17, in: cluster), in: cluster), .done)
        expectErased(cluster)
        try send(["c"], to: "t", in: cluster)
        try cluster.dropCaches()
        try expectEqual(read("t", from: 17, in: cluster), ["a", "b", "c"])
    }

    @Test func `the quarantine loses the topic's entries, and one that may be another's is named`()
        throws
    {
        let cluster = try cluster(1)
        try cluster.createTopic("private", Self.local)
        try send([Self.secret], to: "private", in: cluster)
        try cluster.flush()
        let (disk, directory) = (cluster[1].disk, "/data/topics/private-0")
        let quarantine = try unwrap(cluster[1].node).admin.shards[0].dataDisk.quarantine
        let segment = directory + "/00000000000000000000.log"
        let (own, unnamed) = (
            try quarantine.preserve([directory]), try quarantine.preserve([segment])
        )
        let act = try cluster.nodes.deleteAndKeep("private")
        let warnings = try plan(act, in: cluster).warnings
        expectTrue([own, unnamed].allSatisfy { entry in warnings.contains { $0.contains(entry) } })
        guard case .pending(let awaited) = try purge(act, in: cluster, seconds: 5) else {
            Issue.record("the purge has ended beside \(unnamed)")
            return
        }
        expectTrue(awaited.count == 1 && awaited[0].contains(unnamed))
        expectTrue(!disk.exists(own))
        expectTrue(disk.exists(unnamed))
        try disk.removeTree(unnamed)
        try cluster.wait("the purge ends") { cluster[1].image.undo[act] == nil }
        expectEqual(files(withSecretOn: cluster[1]), [])
    }

    @Test func `a plan says that the quarantine cannot be searched`() throws {
        let cluster = try cluster(1)
        try cluster.createTopic("private", Self.local)
        try send([Self.secret], to: "private", in: cluster)
        try cluster.flush()
        let quarantine = try unwrap(cluster[1].node).admin.shards[0].dataDisk.quarantine
        let entry = try quarantine.preserve(["/data/topics/private-0"])
        // The search lists this path, which fails for a file.
        try cluster[1].disk.replaceAtomically(entry + "/wal", with: ByteSlice("file"))
        let warnings = try plan(cluster.nodes.deleteAndKeep("private"), in: cluster).warnings
        expectTrue(
            warnings.contains { $0.hasPrefix("The quarantine of node 1 cannot be searched") }
        )
    }

    // MARK: Without an act

    /// Returns the plan, or `nil` if there was nothing to purge.
    @discardableResult
    private func purgeRemains(
        of topic: String,
        in cluster: TieredCluster,
        searchingBucket: Bool = false
    ) throws -> UndoPlan? {
        let remains = try unwrap(cluster.nodes.up.last?.node).remains
        let plan = try cluster.nodes.perform { _ in
            try await remains.plan(of: topic, searchingBucket: searchingBucket)
        }
        guard let plan else { return nil }
        let progress = try cluster.nodes.perform(seconds: 90) { _ in
            await remains.wait(for: try await remains.begin(plan), within: .seconds(60))
        }
        expectEqual(progress, .done)
        return plan.shown
    }

    @Test(arguments: [false, true])
    func `a topic and records that were deleted for good are erased`(isTiered: Bool) throws {
        let cluster = try cluster(3) { $0.broker.segmentWrites.mode = .reuse }
        let configs = ["remote.storage.enable": "\(isTiered)"]
        try cluster.createTopic("t", configs)
        try send([Self.secret], to: "t", in: cluster)
        try takePoint(in: cluster)
        try cluster.nodes.write(undo: .yield(act: cluster.nodes.deleteAndKeep("t")))
        try cluster.createTopic("t", configs.merging(["undo.enable": "false"]) { $1 })
        try send([Self.secret, "stays"], to: "t", in: cluster)
        try cluster.flush()
        try cluster.nodes.truncate("t", before: 1, on: cluster[cluster.leader("t")])
        try expectEqual(cluster.nodes.hidingActs(), [])
        let before = points(of: cluster)
        try expectNil(purgeRemains(of: "misspelt", in: cluster))
        try expectEqual(purgeRemains(of: "t", in: cluster)?.act.isTiered, isTiered)
        expectErased(cluster)
        expectEqual(points(of: cluster) == before, !isTiered)
        try expectEqual(read("t", from: 1, in: cluster), ["stays"])
    }

    @Test func `a topic that an earlier release removed is erased by its name`() throws {
        let cluster = try cluster(1)
        try cluster.createTopic("t")
        try send([Self.secret], to: "t", in: cluster)
        try cluster.flush()
        try takePoint(in: cluster)
        let (admin, id) = (try unwrap(cluster[1].node).admin, try unwrap(cluster[1].topic("t")).id)
        _ = try admin.shards[0].dataDisk.quarantine.preserve(["/data/topics/t-0"])
        try cluster.nodes.perform { _ in
            await admin.metadata.commitIfLeading { $0.add([.removeTopic(id: id)]) }
        }
        try cluster.createTopic("t")
        try send(["stays"], to: "t", in: cluster)
        let warning = try purgeRemains(of: "t", in: cluster)?.warnings.first
        expectEqual(warning?.hasSuffix("--search-bucket."), true)
        let mistyped = try purgeRemains(of: "tt", in: cluster)?.warnings ?? []
        expectTrue(mistyped.contains { $0.hasSuffix("check its spelling.") })
        expectEqual(files(withSecretOn: cluster[1]), [])
        expectEqual(objects(withSecretIn: cluster).isEmpty, false)
        try purgeRemains(of: "t", in: cluster, searchingBucket: true)
        expectEqual(objects(withSecretIn: cluster), [])
        try expectEqual(read("t", from: 0, in: cluster), ["stays"])
    }

    // MARK: The bucket

    @Test(arguments: [1, 3])
    func `shared objects are repacked, and only points that may hold the records expire`(
        nodes: Int
    ) throws {
        let cluster = try cluster(nodes)
        try cluster.createTopic("other", partitions: 2)
        try cluster.produce(2, to: "other")
        try takePoint(in: cluster)
        let older = points(of: cluster)
        try cluster.createTopic("private")
        for round in 0..<3 {
            try send([Self.secret], to: "private", in: cluster)
            for index in 0..<Int32(2) { try cluster.produce(1, to: "other", index) }
            cluster.run(seconds: 2)
            // The last upload is in no point.
            if round < 2 { try takePoint(in: cluster) }
        }
        let shared = try (0..<2).flatMap { try cluster.remote("other", $0).extents }
            .compactMap(\.content?.object.key)
        try #require(objects(withSecretIn: cluster).contains(where: shared.contains))
        let stopped = ["remote.log.copy.disable": "true"]
        if nodes == 1 { try #require(try cluster.alter("other", stopped) == nil) }
        let holding = points(of: cluster).filter { !older.contains($0) }

        let act = try cluster.nodes.deleteAndKeep("private")
        expectTrue(try plan(act, in: cluster).warnings.contains { $0.contains("up to 2 of") })
        try expectEqual(purge(act, in: cluster), .done)
        expectErased(cluster)
        #expect(points(of: cluster).starts(with: older))
        #expect(!points(of: cluster).contains(where: holding.contains))
        try cluster.destroy()
        try cluster.restore()
        for index in 0..<Int32(2) {
            try expectEqual(
                cluster.served("other", index),
                cluster.produced("other", index).map(TieredCluster.text)
            )
        }
    }

    @Test
    func `the extent and the batch that hold the new start are cut, also in a store that fails`()
        throws
    {
        let cluster = try cluster(3)
        try cluster.createTopic("t", ["local.retention.bytes": "1"])
        try send([Self.secret], to: "t", in: cluster)
        try send([Self.secret, "a"], to: "t", in: cluster)
        try send(["b"], to: "t", in: cluster)
        try takePoint(in: cluster)
        try cluster.flush()
        let act = try truncate("t", before: 2, in: cluster)
        #expect(!objects(withSecretIn: cluster).isEmpty)
        cluster.store.condition = .flaky(percent: 10)
        try expectEqual(purge(act, in: cluster), .done)
        expectErased(cluster)
        cluster.store.condition = .healthy
        try cluster.destroy()
        try cluster.restore()
        try expectEqual(read("t", from: 2, in: cluster), ["a", "b"])
    }

    @Test func `a topic that only another node's default has tiered leaves the bucket too`() throws
    {
        let cluster = try cluster(3) {
            if $0.broker.nodeID == 2 {
                $0.broker.brokerConfigs["log.remote.storage.enable"] = "true"
            }
        }
        let admin = try unwrap(cluster[1].node).admin
        try #require(try cluster.nodes.perform { _ in await admin.metadataLeader() } != 2)
        try cluster.nodes.createTopic("t", on: [[2]])
        try send([Self.secret], to: "t", in: cluster)
        try cluster.wait("it is uploaded") {
            try cluster.on(2, "t", 0) { $0.log.remote.end > .zero }
        }
        let act = try cluster.nodes.deleteAndKeep("t")
        expectTrue(try plan(act, in: cluster).needs.contains { $0.operation == .alter })
        try expectEqual(purge(act, in: cluster), .done)
        expectErased(cluster)
    }

    @Test func `while the store is down, a purge erases the disks and does not end`() throws {
        let cluster = try cluster(1)
        try cluster.createTopic("tiered")
        try cluster.createTopic("local", Self.local)
        for topic in ["tiered", "local"] { try send([Self.secret], to: topic, in: cluster) }
        try cluster.waitUploaded("tiered")
        cluster.store.condition = .down
        let act = try cluster.nodes.deleteAndKeep("tiered")
        expectTrue(try purge(act, in: cluster, seconds: 20) != .done)
        let local = try cluster.nodes.deleteAndKeep("local")
        let warnings = try plan(local, in: cluster).warnings
        expectTrue(warnings.contains { $0.contains("only once the object store works again") })
        expectTrue(try purge(local, in: cluster, seconds: 20) != .done)
        expectEqual(files(withSecretOn: cluster[1]), [])
        cluster.store.condition = .healthy
        try cluster.wait("the purges end", seconds: 120) { cluster[1].image.undo.all.isEmpty }
        expectErased(cluster)
    }

    @Test func `an object that is shared with a topic whose tiering has ended is erased`() throws {
        let cluster = try cluster(1)
        // Only the partitions of one event loop share objects.
        try cluster.createTopic("ended", partitions: 2)
        try cluster.createTopic("private")
        for _ in 0..<3 {
            try send([Self.secret], to: "private", in: cluster)
            for index in 0..<Int32(2) { try cluster.produce(1, to: "ended", index) }
            cluster.run(seconds: 2)
        }
        let extents = try cluster.remote("ended", 0).extents + cluster.remote("ended", 1).extents
        let own = extents.compactMap(\.content?.object.key)
        try #require(objects(withSecretIn: cluster).contains(where: own.contains))
        let ending = ["remote.storage.enable": "false", "remote.log.delete.on.disable": "true"]
        try expectNil(cluster.alter("ended", ending))
        try expectEqual(purge(cluster.nodes.deleteAndKeep("private"), in: cluster), .done)
        expectErased(cluster)
    }
}
