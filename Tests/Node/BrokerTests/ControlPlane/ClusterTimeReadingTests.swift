import Admin
import ClusterMetadata
import ControlPlane
import Coordination
import Coordinators
import KafkaMessages
import KafkaProtocol
import NodeCore
import ObjectStorage
import Platform
import ServerDefaults
import ShareDelivery
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import KafkaAPIs
@testable import Links
@testable import Operations
@testable import Undo

/// What is stamped with the cluster's time, or compared with it, on nodes whose clocks are wrong.
struct ClusterTimeReadingTests {
    private static let day: Int64 = 86_400_000

    /// Sets all clocks a month ahead, which the cluster's time does not follow.
    private func jump(_ cluster: TieredCluster) {
        for machine in cluster.nodes.up { machine.platform?.wallOffsetMilliseconds = 30 * Self.day }
        cluster.run(seconds: 3)
    }

    private func isRecent(_ time: Int64, in cluster: TieredCluster) -> Bool {
        abs(time - cluster.nodes.simulation.clock.wallMilliseconds) < 60_000
    }

    /// Of the offset that ``TieredCluster/commit(offset:in:_:)`` writes.
    private func commitTime(in cluster: TieredCluster) throws -> Int64 {
        var times: [Int64] = []
        try cluster.wait("a coordinator has the offset") {
            times = try cluster.nodes.up.compactMap { machine in
                let groups = try unwrap(machine.node).clients.apis.groups
                let found: CommittedOffset?? = try cluster.nodes.perform { _ in
                    await groups.read(key: "readers") {
                        $0.committedOffset(group: "readers", topic: "orders", partition: 0)
                    }
                }
                return found??.commitTimestamp.rawValue
            }
            return !times.isEmpty
        }
        return try unwrap(times.first)
    }

    @Test func `transactions, forecasts and the health go by the cluster's time`() throws {
        let cluster = try TieredCluster(1) { $0.broker.options.transactionPartitions = 2 }
        try cluster.wait("level 5") { cluster[1].image.featureLevel >= .level5 }
        for topic in ["orders", "deleted"] {
            try cluster.createTopic(topic, ["remote.storage.enable": "false"])
        }
        try cluster.produce(2, to: "deleted")
        let act = try cluster.nodes.deleteAndKeep("deleted")
        try cluster.nodes.write(undo: .yield(act: act))
        let producer = try TransactionalProducer(cluster.nodes, bumpsEpoch: true)
        try producer.send("open", to: "orders")
        jump(cluster)
        let node = try unwrap(cluster[1].node)

        func transactions(olderThan milliseconds: Int64) throws -> [String] {
            var request = ListTransactionsRequest()
            request.durationFilter = milliseconds
            return try cluster.nodes.ask(request, version: 2).transactionStates
                .map(\.transactionalId)
        }
        try expectEqual(transactions(olderThan: 1_000), [producer.id])
        try expectEqual(transactions(olderThan: 60_000), [])

        try cluster.nodes.perform { _ in await node.admin.sampleMetrics() }
        let series = "chronik_partition_oldest_transaction_age_seconds"
        let age = try unwrap(cluster[1].gauge(series + #"{topic="orders",partition="0"}"#))
        expectTrue(age > 1)
        expectTrue(age < 60)

        let forecast = try cluster.nodes.perform { _ in
            await node.forecasts.forecast(for: .deleteTopics(["orders"]))
        }
        let until = try unwrap(forecast.until).rawValue
        expectTrue(isRecent(until - Self.day, in: cluster))

        let warnings = try cluster.nodes.perform { _ in await node.admin.health() }.warnings
        let reason = "a disk is low on free space"
        expectTrue(warnings.contains(.endedEarly(topic: "deleted", act: act, reason: reason)))
    }

    @Test func `a link does not take a fresh position for an old one`() throws {
        let cluster = try TieredCluster(1)
        try cluster.createTopic("orders", ["remote.storage.enable": "false"])
        try cluster.commit(offset: 1, in: "orders")
        let committed = try commitTime(in: cluster)
        jump(cluster)
        let node = try unwrap(cluster[1].node)
        let (apis, loop) = (node.clients.apis, node.admin.cluster.loop)
        let importer = PositionImporter(
            cluster: node.admin.cluster,
            groups: apis.groups,
            shares: apis.shares.state,
            topics: apis.creator
        )
        let same = ImportedOffset(
            TopicPartition(topic: "orders", partition: 0),
            topicID: try unwrap(cluster[1].topic("orders")).id,
            offset: 1,
            metadata: "at 1"
        )
        let imports = [GroupImport(group: "readers", isShareGroup: false, offsets: [same])]
        let refused = try cluster.nodes.perform { _ in
            await Task(executorPreference: loop) { await importer.commit(imports).count }.value
        }
        expectEqual(refused, 0)
        try expectEqual(commitTime(in: cluster), committed)
    }

    @Test func `a recovery point and its restored offsets have the cluster's time`() throws {
        let old = try TieredCluster.takingPoints(1)
        try old.createTopic()
        try old.produce(2)
        try old.commit(offset: 1, in: "orders")
        jump(old)
        let point = try old.nextPoint()
        expectTrue(isRecent(point.time.rawValue, in: old))
        // One of them restores the group.
        for wrong: NodeID in [1, 2, 3] {
            let new = try TieredCluster.empty(3, objects: old.store.objects)
            for machine in new.nodes.machines { try new.prepare(machine) }
            for machine in new.nodes.machines { machine.start() }
            new[wrong].platform?.wallOffsetMilliseconds = -Self.day
            for machine in new.nodes.machines { try machine.waitReady() }
            try new.waitRestored()
            let committed = try commitTime(in: new)
            expectTrue(isRecent(committed, in: new), "node \(wrong) is behind")
        }
    }
}
