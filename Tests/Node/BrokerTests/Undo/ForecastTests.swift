import Admin
import ClusterMetadata
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import NodeCore
@testable import Operations
@testable import Undo

/// What a plan forecasts while the last node's disk is low, and what then happens.
struct ForecastTests {
    private func start(_ count: Int) throws -> TieredCluster {
        let cluster = try TieredCluster(count)
        try cluster.wait("level 5") {
            cluster.nodes.up.allSatisfy { $0.image.featureLevel >= .level5 }
        }
        for topic in ["small", "large"] {
            try cluster.createTopic(topic, ["remote.storage.enable": "false"])
        }
        try cluster.produce(2, to: "small")
        try cluster.produce(20, bytes: 20_000, to: "large")
        try cluster.flush()
        let disk = cluster[NodeID(Int32(count))].disk
        disk.capacity = disk.usedBytes * 5 / 4
        return cluster
    }

    private func forecast(_ planned: PlannedAct, in cluster: TieredCluster) throws -> UndoForecast {
        let forecasts = try unwrap(cluster[1].node).forecasts
        return try cluster.nodes.perform { _ in await forecasts.forecast(for: planned) }
    }

    @Test func `a small topic returns, and the plan and the health name the large one`() throws {
        let cluster = try start(3)
        let reason = "node 3 has too little free disk space"
        try expectEqual(
            forecast(.deleteRecords(topic: "large"), in: cluster).worst,
            .atRisk(reason)
        )
        try expectEqual(
            forecast(.deleteTopics(["small", "large"]), in: cluster).sentence,
            "This cannot be undone for large. Node 3 has too little free disk space."
                + " The rest can be undone for 1 day."
        )
        let small = try cluster.nodes.deleteAndKeep("small")
        cluster.run(seconds: 2)
        try cluster.nodes.deleteTopic("large")
        cluster.run(seconds: 4)
        let admin = try unwrap(cluster[1].node).admin
        try expectEqual(
            cluster.nodes.perform { _ in await admin.health() }.warnings,
            [.endedEarly(topic: "large", act: small + 1, reason: "a disk is low on free space")]
        )
        try cluster.nodes.bringBack(small, as: "small")
        try expectEqual(
            cluster.served(by: cluster.leader("small"), "small"),
            cluster.produced("small")
        )

        cluster[3].kill()
        cluster.run(seconds: 10)
        try expectEqual(
            forecast(.deleteTopics(["small"]), in: cluster).worst,
            .unknown("node 3, which may be low on disk space, does not respond")
        )
    }

    @Test func `a node's own retention is final where it has the only replica, at any level`()
        throws
    {
        let cluster = try TieredCluster(3) { $0.broker.maxFeatureLevel = .level5 }
        try cluster.wait("level 5") {
            cluster.nodes.up.allSatisfy { $0.image.featureLevel == .level5 }
        }
        try cluster.nodes.makeTopics(["alone"], on: [[2]])
        try cluster.createTopic("replicated", ["remote.storage.enable": "false"])
        for topic in ["alone", "replicated"] { try cluster.produce(5, to: topic) }
        let changes = [MetadataCommand.ConfigAlteration("log.retention.bytes", .set("0"))]
        try expectEqual(forecast(.configureBrokers(3, changes), in: cluster).deletes, false)
        let plan = try forecast(.configureBrokers(2, changes), in: cluster)
        expectEqual(plan.outcomes.map(\.subject), [.topic("alone")])
        expectEqual(
            plan.worst,
            .final("node 2 has the only replica, and a node's own retention is final")
        )
        expectEqual(plan.offsets.map(\.offsets), [0..<5])
    }

    @Test func `produces wait while the measurement of a nearly full disk is late`() throws {
        let cluster = try start(1)
        try cluster.nodes.deleteAndKeep("small")
        cluster.run(seconds: 1)
        let clock = cluster.nodes.simulation.clock
        let end = clock.monotonicNanoseconds + .seconds(2)
        cluster[1].platform?.holdUp(workers: "free-space", for: .seconds(2))
        cluster.run(seconds: 1)
        try cluster.produce(1, to: "large")
        #expect((end..<end + .seconds(1)).contains(clock.monotonicNanoseconds))
    }

    @Test func `a shortage that no act could help is examined again as soon as it grows`() throws {
        let cluster = try start(1)
        let small = try cluster.nodes.deleteAndKeep("small")
        _ = cluster.nodes.simulation.run(for: .milliseconds(50))
        try cluster.nodes.deleteTopic("large")
        cluster[1].disk.capacity = cluster[1].disk.usedBytes * 9 / 8
        _ = cluster.nodes.simulation.run(for: .milliseconds(100))
        expectEqual(cluster[1].image.undo.all.map(\.id), [small])
    }
}
