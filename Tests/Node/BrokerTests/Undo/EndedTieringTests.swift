import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import LogStorage
import Platform
import Raft
import RaftRuntime
import Simulator
import TestSupport
import Testing

@testable import Backup
@testable import Broker
@testable import NodeCore
@testable import Partitions
@testable import ShareDelivery
@testable import Undo

/// What the end of tiering hides, deletes and brings back on whole nodes.
struct EndedTieringTests {
    private static let topic = TieredCluster.topic
    private static let ending = [
        "remote.storage.enable": "false", "remote.log.delete.on.disable": "true",
    ]

    /// A topic of 100 records; with `localBytes`, no disk has the first half of them.
    private func fill(
        _ cluster: TieredCluster,
        at level: FeatureLevel = .level6,
        localBytes: String? = "8000"
    ) throws {
        try cluster.wait("level \(level)") {
            cluster.nodes.up.allSatisfy { $0.image.featureLevel == level }
        }
        try cluster.createTopic(Self.topic, localBytes.map { ["local.retention.bytes": $0] } ?? [:])
        for _ in 0..<5 {
            try cluster.produce(20, bytes: 300)
            try cluster.flush()
        }
        try cluster.waitUploaded()
        guard localBytes != nil else { return }
        try cluster.wait("the disks drop uploaded segments") {
            try offsets(in: cluster) { $0.localStartOffset }.allSatisfy { $0 > 50 }
        }
    }

    /// The distinct values among the replicas.
    private func offsets(
        in cluster: TieredCluster,
        _ read: @escaping @Sendable (PartitionLog) -> Offset
    ) throws -> Set<Offset> {
        Set(try cluster.nodes.up.map { try cluster.on($0.id) { read($0.log) } })
    }

    /// The plan, from a node that does not lead the partition if there is one.
    private func plan(in cluster: TieredCluster) throws -> UndoForecast {
        let forecasts = try unwrap(cluster.nodes.up.last?.node).forecasts
        let changes = Self.ending.map { MetadataCommand.ConfigAlteration($0, .set($1)) }
        return try cluster.nodes.perform { _ in
            await forecasts.forecast(for: .configure(topic: Self.topic, changes))
        }
    }

    /// Ends tiering, and returns the start that its plan has named once clients see it.
    private func end(in cluster: TieredCluster) throws -> Offset {
        let start = try unwrap(plan(in: cluster).offsets.first).offsets.upperBound
        try expectNil(cluster.alter(Self.topic, Self.ending))
        try cluster.wait("clients see the planned start \(start)") {
            try offsets(in: cluster) { $0.visibleStartOffset } == [start]
        }
        return start
    }

    private func purge(
        _ act: Int64,
        in cluster: TieredCluster,
        seconds: Int64 = 60
    ) throws -> UndoProgress {
        let undo = try unwrap(cluster.nodes.up.last?.node).undo
        return try cluster.nodes.perform(seconds: 90) { _ in
            try await undo.purge(undo.planPurge(act: "\(act)"), within: .seconds(seconds))
        }
    }

    @Test(arguments: [1, 3])
    func `all records return, also after a collection and a restart`(nodes: Int) throws {
        let cluster = try TieredCluster.takingPoints(nodes, kept: 1)
        try fill(cluster)
        try expectEqual(plan(in: cluster).worst, .kept)
        let start = try end(in: cluster)
        // 8,000 bytes are 22 records, and an upload has at most 20.
        #expect((58...78).contains(start.rawValue))
        for _ in 0..<3 { try cluster.nextPoint() }
        try cluster.dropCaches()
        try cluster.nodes.undoHiding(unwrap(cluster.nodes.hidingActs().last))
        try expectEqual(cluster.served(by: cluster.leader()), cluster.produced())
        try cluster.produce(3)
        try cluster.waitUploaded()
    }

    @Test func `an earlier deletion is still undone, and the end of tiering with it`() throws {
        let cluster = try TieredCluster(1)
        try fill(cluster)
        try expectEqual(cluster.nodes.truncate(Self.topic, before: 30).map(\.errorCode), [0])
        _ = try end(in: cluster)
        cluster.run(seconds: 5)
        try cluster.nodes.undoHiding(unwrap(cluster.nodes.hidingActs().first))
        try expectEqual(cluster.served(by: 1), cluster.produced())
    }

    @Test func `once it is final, every replica starts where the plan said, and stays there`()
        throws
    {
        let cluster = try TieredCluster()
        try fill(cluster)
        let start = try end(in: cluster)
        try cluster.produce(40, bytes: 300)
        try cluster.nodes.finalizeHiding()
        try cluster.flush()
        try cluster.wait("the remote log is forgotten") { try !cluster.remote().isTiered }
        cluster.run(seconds: 5)
        try expectEqual(offsets(in: cluster) { $0.logStartOffset }, [start])
        try expectEqual(offsets(in: cluster) { $0.localStartOffset }, [start])
    }

    @Test func `jobs that a queue holds do not delay it`() throws {
        let cluster = try TieredCluster()
        try fill(cluster)
        var backoff = IncrementalAlterConfigsRequest()
        backoff.resources = [.init()]
        (backoff.resources[0].resourceType, backoff.resources[0].resourceName) = (32, "g")
        backoff.resources[0].configs = [.init()]
        backoff.resources[0].configs[0].name = "share.retry.backoff.ms"
        backoff.resources[0].configs[0].value = "300000"
        try expectEqual(cluster.nodes.ask(backoff, version: 1).errors, [])
        let leader = try cluster.leader()
        let command = ShareCommand(group: "g", stateEpoch: 1, .start(at: 0))
        _ = try cluster.on(leader) { try? $0.replica.propose(RaftPayload(command.entry)) }
        try cluster.wait("the queue holds every record") {
            let image = cluster[leader].image
            let firstHeld: Offset = try cluster.on(leader) {
                $0.events.features.recordHolds.firstNeeded(in: $0, by: image)
            }
            return firstHeld == 0
        }
        let start = try end(in: cluster)
        #expect(start > 50)
        try cluster.nodes.finalizeHiding()
        try cluster.flush()
        try cluster.wait("the remote log is forgotten") { try !cluster.remote().isTiered }
        try cluster.wait("every replica has deleted the jobs") {
            try offsets(in: cluster) { $0.logStartOffset } == [start]
        }
    }

    @Test func `a topic without local retention loses nothing, and leaves the bucket when final`()
        throws
    {
        let cluster = try TieredCluster()
        try fill(cluster, localBytes: nil)
        try expectEqual(end(in: cluster), 0)
        cluster.run(seconds: 5)
        try expectTrue(cluster.remote().isTiered)
        try cluster.nodes.finalizeHiding()
        try cluster.wait("the remote log is forgotten") { try !cluster.remote().isTiered }
        try expectEqual(cluster.served(by: cluster.leader()), cluster.produced())
    }

    @Test func `a purge waits for records that the act has not hidden, and names the later act`()
        throws
    {
        let cluster = try TieredCluster()
        try cluster.wait("level 6") {
            cluster.nodes.up.allSatisfy { $0.image.featureLevel == .level6 }
        }
        try cluster.nodes.makeTopics([Self.topic], on: [[3]])
        try expectNil(
            cluster.alter(
                Self.topic,
                ["remote.storage.enable": "true", "local.retention.bytes": "1"]
            )
        )
        for end: Offset in [5, 10] {
            try cluster.produce(5)
            try cluster.wait("it is uploaded") { try cluster.remote().end >= end }
        }
        let start = try unwrap(cluster.remote().extents.last).offsets.lowerBound
        // Without a leader, the partition hides nothing before the purge begins.
        cluster[3].kill()
        cluster.run(seconds: 10)
        try expectNil(cluster.alter(Self.topic, Self.ending))
        try expectNil(cluster.alter(Self.topic, ["retention.ms": "86400000"]))
        let acts = try cluster.nodes.hidingActs()
        try #require(acts.count == 2)
        try expectTrue(purge(acts[0], in: cluster, seconds: 1) != .done)
        try cluster.start([cluster[3]])
        let progress = try purge(acts[0], in: cluster, seconds: 30)
        expectContains("\(progress)", "while the later act \(acts[1]) can be undone")
        try expectEqual(purge(acts[1], in: cluster), .done)
        try expectEqual(cluster.on(3) { $0.log.logStartOffset }, start)
    }

    @Test func `a purge does not wait for what a lower local retention has hidden since`() throws {
        let cluster = try TieredCluster(1)
        try fill(cluster)
        let start = try end(in: cluster)
        try expectNil(cluster.alter(Self.topic, ["local.retention.bytes": "1"]))
        try cluster.wait("more is hidden") {
            try cluster.on(1) { $0.log.visibleStartOffset } > start
        }
        try expectEqual(purge(unwrap(cluster.nodes.hidingActs().first), in: cluster), .done)
        try expectEqual(offsets(in: cluster) { $0.logStartOffset }, [start])
    }

    @Test(arguments: [false, true])
    func `the plan says what the replicas must download`(hasDropped: Bool) throws {
        let cluster = try TieredCluster()
        try fill(cluster, localBytes: hasDropped ? "8000" : nil)
        let stopping = ["remote.log.copy.disable": "true", "local.retention.bytes": "-2"]
        try expectNil(cluster.alter(Self.topic, stopping))
        let forecast = try plan(in: cluster)
        expectEqual(forecast.sentence.contains("The replicas must download about"), hasDropped)
        // Each of three replicas lacks more than 50 records of 300 bytes.
        expectEqual(forecast.downloadBytes > 45_000, hasDropped)
    }

    @Test func `the health names the node that the end waits for`() throws {
        let cluster = try TieredCluster()
        func warnings() -> [String] {
            let nodes: [Node] = cluster.nodes.up.compactMap(\.node)
            let all: [NodeCondition] = nodes.flatMap { $0.partitions.localNode.conditions.all }
            return all.filter { $0.kind == "tiering_end_waits" }.map(\.message)
        }
        try fill(cluster)
        _ = try end(in: cluster)
        cluster[3].kill()
        cluster.run(seconds: 10)
        try cluster.nodes.finalizeHiding()
        try cluster.wait("the warning") {
            warnings().contains { $0.contains("orders-0: node 3 does not respond") }
        }
        try expectTrue(cluster.remote().isTiered)
        try cluster.start([cluster[3]])
        try cluster.wait("tiering ends") { try !cluster.remote().isTiered && warnings().isEmpty }
    }

    @Test func `below level 6 the plan says that it is final, and the records go at once`() throws {
        let cluster = try TieredCluster(1) { $0.broker.maxFeatureLevel = .level5 }
        try fill(cluster, at: .level5)
        try expectEqual(
            plan(in: cluster).worst,
            .final("the end of tiering can be undone only from feature level 6 on")
        )
        let start = try end(in: cluster)
        try expectEqual(offsets(in: cluster) { $0.logStartOffset }, [start])
        try expectEqual(cluster.nodes.hidingActs(), [])
    }

    @Test func `a restore names the deleted records whose undo it drops`() throws {
        let cluster = try TieredCluster.takingPoints(1)
        try fill(cluster)
        try expectEqual(cluster.nodes.truncate(Self.topic, before: 30).map(\.errorCode), [0])
        for _ in 0..<2 { try cluster.nextPoint() }
        let restored = try TieredCluster.empty(1, objects: cluster.store.objects)
        let lost = try restored.prepare(restored[1]).differences.filter { $0.name == Self.topic }
        expectEqual(
            lost.map(\.detail),
            ["the deleted records of orders that are kept for undo (act 1) are not restored"]
        )
    }

    @Test func `a restore during the end keeps the records that clients saw in the bucket`() throws
    {
        let cluster = try TieredCluster.takingPoints(1)
        try fill(cluster, localBytes: nil)
        try expectNil(cluster.alter(Self.topic, ["local.retention.ms": "20000"]))
        let start = try end(in: cluster)
        let uploaded = try cluster.remote().end
        cluster.run(seconds: 30)
        try cluster.produce(3)
        for _ in 0..<2 { try cluster.nextPoint() }
        let restored = try TieredCluster.empty(1, objects: cluster.store.objects)
        try restored.restore()
        restored.run(seconds: 30)
        #expect(start < uploaded)
        try expectEqual(restored.on(1) { $0.log.logStartOffset }, start)
    }

    @Test func `a partition can hide records for every act that the metadata keeps`() {
        #expect(UndoState.maxActsPerTopic < HiddenRecords.maxActs)
    }
}
