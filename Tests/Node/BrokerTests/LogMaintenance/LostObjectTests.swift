import Admin
import Bytes
import KafkaMessages
import KafkaProtocol
import LogStorage
import ObjectStorage
import Platform
import Simulator
import TestSupport
import Testing

@testable import Backup
@testable import Broker
@testable import Operations
@testable import Partitions

struct `Backups that restore` {
    private func request(
        _ cluster: TieredCluster,
        through node: NodeID = 1
    ) throws -> RecoveryPointOutcome {
        let admin = try unwrap(cluster[node].node).admin
        return try cluster.nodes.perform(seconds: 90) { _ in await admin.takeRecoveryPoint() }
    }

    @discardableResult
    private func take(
        _ cluster: TieredCluster,
        through node: NodeID = 1
    ) throws -> RecoveryPointSummary {
        let outcome = try request(cluster, through: node)
        guard case .written(let point) = outcome else { throw CutError("\(outcome)") }
        return point
    }

    private func verify(_ id: String, in cluster: TieredCluster) throws -> [VerificationStep] {
        let admin = try unwrap(cluster[1].node).admin
        var steps: [VerificationStep] = []
        while let position = steps.isEmpty ? 0 : steps.last?.next {
            let outcome = try cluster.nodes.perform { _ in
                await admin.verifyRecoveryPoint(id, from: position)
            }
            guard case .checked(let step) = outcome else { throw CutError("\(outcome)") }
            steps.append(step)
        }
        return steps
    }

    private func health(_ cluster: TieredCluster) throws -> String {
        let admin = try unwrap(cluster[1].node).admin
        return "\(try cluster.nodes.perform { _ in await admin.health() }.issues)"
    }

    /// With 100 records that are in segments and in a point.
    private func saved(_ nodes: Int = 3, _ configs: [String: String] = [:]) throws -> TieredCluster
    {
        let cluster = try TieredCluster(nodes) { $0.objectStorage?.keptRecoveryPoints = 1 }
        try cluster.createTopic("orders", configs)
        try cluster.produce(100)
        try take(cluster)
        try cluster.flush()
        return cluster
    }

    private func keys(_ cluster: TieredCluster) throws -> [String] {
        try cluster.remote().extents.compactMap { $0.content?.object.key }
    }

    @Test(arguments: [false, true])
    func `missing and truncated objects are uploaded again before a point counts`(
        truncates: Bool
    ) throws {
        let cluster = try saved()
        for key in try keys(cluster) {
            let start = cluster.store.objects[key]?.prefix(50)
            cluster.store.objects[key] = truncates ? start : nil
        }
        let point = try take(cluster, through: 2)
        try expectEqual(verify(point.id, in: cluster).flatMap(\.defects), [])
        try expectEqual(cluster.uploaded(), cluster.produced())
        try expectEqual(health(cluster), "[]")
    }

    @Test func `a leader that lacks the records gets them from a follower when a fetch fails`()
        throws
    {
        let cluster = try saved()
        let leader = try cluster.leader()
        try cluster.on(leader) {
            $0.log.configuration.localRetention = .init(bytes: -1, milliseconds: 1)
        }
        try cluster.wait("the leader has dropped its segments") {
            try cluster.on(leader) { $0.log.localStartOffset > Offset(50) }
        }
        for key in try keys(cluster) { cluster.store.objects[key] = nil }
        try cluster.wait("all is served") { try cluster.served(by: leader) == cluster.produced() }
        try cluster.wait("health returns") { try health(cluster) == "[]" }
    }

    @Test func `records that no replica has fail backups and health until they are back`() throws {
        let cluster = try saved(3, ["local.retention.bytes": "1"])
        try cluster.dropCaches()
        let key = try keys(cluster)[0]
        let object = cluster.store.objects.removeValue(forKey: key)
        for node: NodeID in [1, 2, 3] {
            let outcome = "\(try request(cluster, through: node))"
            expectContains(outcome, "was written, but", "\(outcome)")
            expectTrue(outcome.contains(key), "\(outcome)")
        }
        expectTrue(try health(cluster).contains("the bucket has lost offsets 0 to"))
        cluster.store.objects[key] = object
        try take(cluster)
        cluster.run(seconds: 1)
        try expectEqual(health(cluster), "[]")
    }

    @Test func `local retention spares the records of a lost object until they are uploaded`()
        throws
    {
        let cluster = try saved(1)
        let point = try take(cluster)
        cluster.store.objects[try keys(cluster)[0]] = nil
        cluster.store.condition = .full
        try expectEqual(verify(point.id, in: cluster).flatMap(\.defects).count, 1)
        try cluster.alter("orders", ["local.retention.ms": "1"])
        cluster.run(seconds: 15)
        try expectEqual(cluster.on(1) { $0.log.localStartOffset }, .zero)
        cluster.store.condition = .healthy
        try cluster.wait("segments go") { try cluster.on(1) { $0.log.localStartOffset > .zero } }
        try expectEqual(cluster.uploaded(), cluster.produced())
    }

    @Test func `verifying takes steps, and finds a flipped bit that the next point is rid of`()
        throws
    {
        let cluster = try saved(1)
        try cluster.produce(30, bytes: 4096)
        let point = try take(cluster)
        let key = try keys(cluster)[0]
        var bytes = try unwrap(cluster.store.objects[key]).array
        bytes[200] ^= 1
        cluster.store.objects[key] = ByteSlice(bytes)
        cluster.store.condition = .slow(.milliseconds(400))
        let steps = try verify(point.id, in: cluster)
        cluster.store.condition = .healthy
        expectTrue(steps.count > 1)
        expectTrue(steps.map(\.byteCount).reduce(0, +) == point.byteCount)
        expectEqual(steps.flatMap(\.defects).flatMap(\.records).map(\.offsets.lowerBound), [0])
        try expectEqual(verify(take(cluster).id, in: cluster).flatMap(\.defects), [])
    }

    @Test(arguments: [[3], [2, 3]] as [[NodeID]])
    func `an offline partition that is not tiered is named, and nothing is collected`(
        replicas: [NodeID]
    ) throws {
        let cluster = try saved()
        try cluster.nodes.createTopic("scratch", on: [replicas])
        try cluster.produce(3, to: "scratch")
        cluster[3].kill()
        cluster.run(seconds: 5)
        try cluster.produce(5)
        let before = Set(cluster.store.objects.keys.filter { $0.hasPrefix(ObjectName.prefix) })
        for node: NodeID in [1, 2] {
            try expectEqual(take(cluster, through: node).omittedTopics, ["scratch"])
        }
        cluster.run(seconds: 2)
        #expect(before.isSubset(of: cluster.store.objects.keys))
        let restored = try TieredCluster.empty(1, objects: cluster.store.objects)
        try restored.restore()
        try expectEqual(restored.served(), cluster.produced().map(TieredCluster.text))
        try expectEqual(restored.served("scratch"), [])
    }

    @Test func `an offline partition that has stopped uploading is not omitted`() throws {
        let cluster = try TieredCluster(brokerConfigs: ["log.remote.storage.enable": "true"])
        try cluster.nodes.createTopic("archive", on: [[3]])
        try cluster.produce(3, to: "archive")
        try take(cluster)
        try #require(try cluster.alter("archive", ["remote.log.copy.disable": "true"]) == nil)
        cluster[3].kill()
        expectContains("\(try request(cluster))", "no recovery point was written: archive-0")
    }

    @Test func `a partition with 131,072 extents goes on uploading`() throws {
        let cluster = try TieredCluster(1)
        try cluster.createTopic()
        let count: Int64 = 1 << 17
        var builder = RecordBatchBuilder(
            baseTimestamp: cluster.nodes.simulation.clock.wallMilliseconds
        )
        for _ in 0..<count / 4 { builder.append(key: nil, value: nil) }
        var request = ProduceRequest(ByteSlice(), to: "orders", 0)
        request.topicData[0].partitionData[0].records = ByteRope(builder.finish().bytes)
        for _ in 0..<4 { _ = try cluster.nodes.ask(request, version: 9) }
        try cluster.waitUploaded()
        try cluster.on(1) { partition in
            let log = partition.log
            let extents = (0..<count).map { RemoteExtent.gap(Offset($0)..<Offset($0 + 1), at: 0) }
            let upload = UploadCommand(term: log.appliedTerm, logStart: .zero, extents: extents)
            log.apply(upload, raftIndex: log.appliedRaftIndex + 1, term: upload.term)
        }
        try cluster.produce(1)
        try cluster.waitUploaded()
        expectTrue(try cluster.remote().extents.count == count + 1)
    }
}
