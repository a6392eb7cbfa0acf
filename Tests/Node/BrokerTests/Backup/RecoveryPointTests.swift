import Admin
import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import LogStorage
import ObjectStorage
import Platform
import ServerDefaults
import Simulator
import TestSupport
import Testing

@testable import Backup
@testable import Broker
@testable import ControlPlane
@testable import NodeCore
@testable import Operations

struct `Recovery points` {
    /// A point with all of its parts.
    private struct Saved {
        let root: RecoveryPoint
        let image: MetadataImage
        let parts: [RecoveryPart]

        func manifest(_ topic: String, _ index: Int32 = 0) throws -> PartitionManifest {
            let found = parts.flatMap(\.partitions).filter {
                $0.topicID == image.topic(topic)?.id && $0.index == index
            }
            try #require(found.count == 1)
            return found[0].manifest
        }

        var objects: [ObjectName] { parts.flatMap(\.usage.named.keys).sorted() }
    }

    private func request(
        _ cluster: TieredCluster,
        through node: NodeID = 1
    ) throws -> RecoveryPointOutcome {
        let admin = try unwrap(cluster[node].node).admin
        return try cluster.nodes.perform(seconds: 90) { _ in await admin.takeRecoveryPoint() }
    }

    @discardableResult
    private func take(_ cluster: TieredCluster, through node: NodeID = 1) throws -> Saved {
        try read(request(cluster, through: node), in: cluster)
    }

    private func read(_ outcome: RecoveryPointOutcome, in cluster: TieredCluster) throws -> Saved {
        var id: RecoveryPointID?
        if case .written(let summary) = outcome { id = RecoveryPointID(summary.id) }
        let (known, store) = (try unwrap(id, "\(outcome)"), cluster.store)
        return try cluster.nodes.perform { _ in
            let root = try await RecoveryPoint.read(known, from: store)
            var parts: [RecoveryPart] = []
            for part in root.parts { parts.append(try await part.read(from: store)) }
            return Saved(
                root: root,
                image: try await root.readMetadata(from: store).image,
                parts: parts
            )
        }
    }

    private func storeIssues(_ cluster: TieredCluster, on node: NodeID = 1) throws -> [String] {
        let admin = try unwrap(cluster[node].node).admin
        return try cluster.nodes.perform { _ in await admin.health() }.issues.compactMap {
            if case .objectStore(_, let text) = $0 { text } else { nil }
        }
    }

    private func metadataLeader(_ cluster: TieredCluster) throws -> NodeID {
        let admin = try unwrap(cluster.nodes.up.first?.node).admin
        return try unwrap(try cluster.nodes.perform { _ in await admin.metadataLeader() })
    }

    private func roots(_ cluster: TieredCluster) -> [RecoveryPointID] {
        cluster.store.objects.keys.compactMap(RecoveryPointID.init(key:)).sorted()
    }

    private func metric(_ name: String, of admin: NodeAdmin) throws -> Int {
        let line = admin.metrics.prometheusText().split(separator: "\n").first {
            $0.hasPrefix(name + " ")
        }
        return try unwrap(line.flatMap { Int($0.dropFirst(name.count + 1)) })
    }

    private func age(on machine: Machine, in cluster: TieredCluster) throws -> Int {
        let admin = try unwrap(machine.node).admin
        try cluster.nodes.perform { _ in await admin.sampleMetrics() }
        return try metric("chronik_recovery_point_age_seconds", of: admin)
    }

    private func commit(_ offset: Int64, of group: String, in cluster: TieredCluster) throws {
        var find = FindCoordinatorRequest()
        find.key = group
        var partition = OffsetCommitRequest.OffsetCommitRequestPartition()
        (partition.committedOffset, partition.committedMetadata) = (offset, "note")
        var topic = OffsetCommitRequest.OffsetCommitRequestTopic()
        (topic.name, topic.partitions) = (TieredCluster.topic, [partition])
        var request = OffsetCommitRequest()
        (request.groupId, request.topics) = (group, [topic])
        try cluster.wait("the offset is committed") {
            let found = try cluster.nodes.ask(find, version: 3)
            guard found.errorCode == 0 else { return false }
            return try cluster.nodes.ask(request, version: 8, of: cluster[NodeID(found.nodeId)])
                .topics[0].partitions[0].errorCode == 0
        }
    }

    @Test(arguments: [1, 3])
    func `a requested point has all that was acknowledged`(nodes: Int) throws {
        let cluster = try TieredCluster(nodes) {
            $0.objectStorage?.uploadIntervalMilliseconds = 3_600_000
        }
        try cluster.createTopic(partitions: 2, ["retention.ms": "86400001"])
        try cluster.createTopic("local", ["remote.storage.enable": "false"])
        try cluster.produce(4, to: "local")
        for node in 1...Int32(nodes) {
            try cluster.produce(3)
            try commit(Int64(node), of: "readers", in: cluster)
            let saved = try take(cluster, through: NodeID(node))
            let manifest = try saved.manifest("orders")
            expectTrue(manifest.offsets == Offset(0)..<Offset(Int64(3 * node)))
            expectTrue(manifest.isComplete)
            expectTrue(manifest.extents.allSatisfy { $0.content != nil })
            expectTrue(saved.objects.allSatisfy { cluster.store.objects[$0.key] != nil })
            expectTrue(try saved.manifest("orders", 1).offsets.isEmpty)
            try expectEqual(saved.manifest("local").offsets, Offset(4)..<Offset(4))
            expectEqual(
                saved.root.topics.map { "\($0.name) \($0.isTiered)" },
                [
                    "local false", "orders true",
                ]
            )
            expectTrue(saved.root.nodeCount == nodes)
            expectTrue(saved.root.highestEpoch > 0)
            expectEqual(saved.image.topic("orders")?.configs["retention.ms"], "86400001")
            let offsets = saved.parts.flatMap(\.groups).flatMap(\.offsets)
            expectEqual(offsets.map { "\($0.offset) \($0.metadata)" }, ["\(node) note"])
        }
    }

    // Scenario 45: Redpanda documents that it does not guarantee this.
    @Test(arguments: [false, true])
    func `a transaction is committed in all of its partitions or in none`(bumpsEpoch: Bool) throws {
        let cluster = try TieredCluster { $0.broker.options.transactionPartitions = 6 }
        let topics = ["a", "b", "c"]
        for (node, name) in zip([1, 2, 3] as [NodeID], topics) {
            try cluster.nodes.createTopic(name, on: [[node]])
            try #require(try cluster.alter(name, ["remote.storage.enable": "true"]) == nil)
        }
        let leader = try metadataLeader(cluster)
        let producers = try (0..<6).map {
            try TransactionalProducer(cluster.nodes, id: "app \($0)", bumpsEpoch: bumpsEpoch)
        }
        let producer = try unwrap(try producers.first { try $0.coordinator().id != leader })
        // One node takes each step 40 ms after the others, and gets markers without that delay.
        let slow = NodeID(6 - leader.rawValue - (try producer.coordinator().id.rawValue))
        let simulation = cluster.nodes.simulation
        simulation.network.clog(from: "node\(leader)", to: "node\(slow)", by: .milliseconds(40))
        let admin = try unwrap(cluster[leader].node).admin
        var outcomes: Set<Int64> = []
        for round in 0..<14 as Range<Int64> {
            for topic in topics { try producer.send("value", to: topic) }
            let point = Task(executorPreference: cluster.nodes.clients.loops[0]) {
                await admin.takeRecoveryPoint()
            }
            // The commit comes ever later into the cut.
            _ = simulation.run(for: .milliseconds(20 * round))
            try producer.end(commits: true)
            let saved = try read(cluster.nodes.perform { _ in await point.value }, in: cluster)
            // A transaction is a record and a marker.
            let commits = try topics.map { try saved.manifest($0).offsets.upperBound.rawValue / 2 }
            expectEqual(Set(commits).count, 1, "round \(round): \(commits)")
            outcomes.insert(commits[0] - round)
            cluster.run(seconds: 1)
        }
        expectEqual(outcomes, [0, 1], "points from before and after the commit")
    }

    @Test func `a restart keeps the age of the newest point, and takes none early`() throws {
        let cluster = try TieredCluster(1) {
            $0.objectStorage?.recoveryIntervalMilliseconds = 60_000
        }
        try cluster.wait("the first point") { roots(cluster).count == 1 }
        cluster.run(seconds: 30)
        cluster[1].kill()
        try cluster.start([cluster[1]])
        cluster.run(seconds: 20)
        expectTrue(try roots(cluster).count == 1 && age(on: cluster[1], in: cluster) >= 50)
        cluster.run(seconds: 15)
        expectTrue(try roots(cluster).count == 2 && age(on: cluster[1], in: cluster) <= 6)
    }

    @Test func `a topic that is deleted during its upload does not cost the point`() throws {
        let cluster = try TieredCluster(1) {
            $0.objectStorage?.uploadIntervalMilliseconds = 3_600_000
        }
        for name in ["orders", "gone"] {
            try cluster.createTopic(name)
            try cluster.produce(3, to: name)
        }
        cluster.run(seconds: 3)
        for name in ["orders", "gone"] { try cluster.produce(3, to: name) }
        let admin = try unwrap(cluster[1].node).admin
        let failures = try metric("chronik_recovery_point_failures_total", of: admin)
        cluster.store.condition = .slow(.seconds(1))
        let puts = cluster.store.requests.puts
        let point = Task(executorPreference: cluster.nodes.clients.loops[0]) {
            await admin.takeRecoveryPoint()
        }
        try cluster.nodes.eventually("the upload begins") { cluster.store.requests.puts > puts }
        try cluster.nodes.deleteTopic("gone")
        let saved = try read(cluster.nodes.perform { _ in await point.value }, in: cluster)
        expectEqual(saved.root.topics.map(\.name), ["orders"])
        try expectEqual(saved.manifest("orders").offsets.upperBound, Offset(6))
        try expectEqual(metric("chronik_recovery_point_failures_total", of: admin), failures)
    }

    @Test func `a commit that lacks a marker prevents the point until it has it`() throws {
        let cluster = try TieredCluster { $0.broker.options.transactionPartitions = 1 }
        let producer = try TransactionalProducer(cluster.nodes, bumpsEpoch: false)
        let coordinator = try producer.coordinator().id
        let absent = try unwrap(
            [1, 2, 3].first { try $0 != coordinator && $0 != metadataLeader(cluster) }
        )
        for (node, name) in [(coordinator, "a"), (absent, "b")] {
            try cluster.nodes.createTopic(name, on: [[node]])
            try #require(try cluster.alter(name, ["remote.storage.enable": "true"]) == nil)
            try producer.send("value", to: name)
        }
        cluster[absent].kill()
        try producer.end(commits: true)
        let outcome = try request(cluster, through: coordinator)
        expectEqual(outcome, .failed(reason: "no recovery point was written: b-0 has no leader"))
        try cluster.start([cluster[absent]])
        let saved = try take(cluster)
        try expectEqual(
            ["a", "b"].map { try saved.manifest($0).offsets.upperBound.rawValue },
            [2, 2]
        )
    }

    @Test func `the timer goes on when the metadata leader fails`() throws {
        let cluster = try TieredCluster { $0.objectStorage?.recoveryIntervalMilliseconds = 2_000 }
        try cluster.createTopic()
        try cluster.wait("two points") { roots(cluster).count >= 2 }
        cluster[try metadataLeader(cluster)].kill()
        let count = roots(cluster).count
        try cluster.wait("three more points") { roots(cluster).count >= count + 3 }
        for machine in cluster.nodes.up {
            let admin = try unwrap(machine.node).admin
            expectTrue(try age(on: machine, in: cluster) <= 3)
            let listing = try cluster.nodes.perform { _ in await admin.recoveryPoints() }
            guard case .listed(let points, []) = listing else { throw CutError("\(listing)") }
            expectTrue(points.count >= count + 3)
            expectTrue(points.last?.id == "1-1")
        }
    }

    @Test func `a deleted topic's objects go once no kept point names them`() throws {
        let cluster = try TieredCluster { $0.objectStorage?.keptRecoveryPoints = 2 }
        try cluster.createTopic()
        try cluster.produce(100)
        let objects = try take(cluster).objects
        try cluster.nodes.keepNothingForUndo()
        try cluster.nodes.deleteTopic("orders")
        try take(cluster)
        cluster.run(seconds: 2)
        expectTrue(!objects.isEmpty && objects.allSatisfy { cluster.store.objects[$0.key] != nil })
        try take(cluster)
        cluster.run(seconds: 2)
        // The owner, two generations, and a root and its metadata per point.
        expectEqual(cluster.store.objects.count, 7, "\(cluster.store.objects.keys.sorted())")
    }

    @Test func `collection amid uploads to a slow store deletes nothing that is named later`()
        throws
    {
        let cluster = try TieredCluster {
            $0.objectStorage?.keptRecoveryPoints = 1
            $0.objectStorage?.recoveryIntervalMilliseconds = 100
            $0.objectStorage?.uploadIntervalMilliseconds = 50
        }
        try cluster.createTopic()
        cluster.store.condition = .slow(.milliseconds(50))
        for _ in 0..<150 {
            try cluster.produce(2)
            _ = cluster.nodes.simulation.run(for: .milliseconds(60))
            let named = try cluster.remote().extents.compactMap { $0.content?.object.key }
            expectEqual(named.filter { cluster.store.objects[$0] == nil }, [])
        }
        #expect(roots(cluster).last?.number ?? 0 >= 4)
    }

    @Test func `health names a failing store and an overdue point, while produces go on`() throws {
        let cluster = try TieredCluster { $0.objectStorage?.recoveryIntervalMilliseconds = 1_000 }
        try cluster.createTopic()
        try take(cluster)
        try expectEqual(storeIssues(cluster), [])
        cluster.store.condition = .refusingCredentials
        try cluster.produce(3)
        expectContains("\(try request(cluster, through: 2))", "the credentials are refused")
        cluster.run(seconds: 5)
        for node in [1, 2, 3] as [NodeID] {
            let issues = try storeIssues(cluster, on: node)
            expectTrue(issues.contains { $0.hasPrefix("the object store fails") }, "\(issues)")
            expectTrue(
                issues.contains {
                    $0.hasPrefix("no recovery point for") && $0.hasSuffix("refused")
                },
                "\(issues)"
            )
            let admin = try unwrap(cluster[node].node).admin
            try expectEqual(cluster.nodes.perform { _ in await admin.readiness() }, .ready)
        }
        cluster.store.condition = .healthy
        try cluster.wait("health returns") { try storeIssues(cluster).isEmpty }
    }

    @Test func `health names an object that a kept point has lost`() throws {
        let cluster = try TieredCluster()
        try cluster.createTopic()
        try cluster.produce(3)
        let lost = try unwrap(try take(cluster).objects.first).key
        cluster.store.objects[lost] = nil
        try take(cluster)
        try cluster.wait("the loss is reported") {
            try storeIssues(cluster, on: 3).contains { $0.contains(lost) }
        }
    }

    @Test func `a node without a store is named, and no point omits its partitions`() throws {
        let cluster = try TieredCluster { if $0.broker.nodeID == 3 { $0.objectStorage = nil } }
        try cluster.createTopic()
        try cluster.produce(100)
        try cluster.nodes.createTopic("far", on: [[3]])
        try #require(try cluster.alter("far", ["remote.storage.enable": "true"]) == nil)
        try expectEqual(request(cluster, through: 3), .noStore)
        expectContains(
            "\(try request(cluster))",
            "node 3: it is starting or stopping, or has no object.store.url"
        )
        expectTrue(
            try storeIssues(cluster).contains { $0.contains("orders-0, but no object store") }
        )
    }

    @Test func `a point of 200 partitions takes no request per partition`() throws {
        let cluster = try TieredCluster(1) {
            $0.objectStorage?.uploadIntervalMilliseconds = 3_600_000
            $0.objectStorage?.uploadBytes = 1 << 20
        }
        try cluster.createTopic(partitions: 200)
        // The point that a new cluster takes by itself must not be counted below.
        _ = try request(cluster)
        cluster.run(seconds: 2)
        for index in 0..<200 as Range<Int32> { try cluster.produce(1, to: "orders", index) }
        cluster.store.requests = .init()
        _ = try request(cluster)
        cluster.run(seconds: 2)
        // Beside the GET of the claim that follows each PUT.
        #expect(cluster.store.requests.count - cluster.store.requests.puts < 40)
        #expect(cluster.store.requests.puts < 10)
        try expectEqual(
            take(cluster).parts.flatMap(\.partitions).count { $0.manifest.byteCount > 0 },
            200
        )
    }
}
