import Admin
import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import ControlPlane
@testable import NodeCore
@testable import Operations
@testable import Partitions

/// Every node's health shows a partition that cannot serve, with or without a replica of it.
struct HealthTests {
    private static let leaderless = ClusterHealth.Issue.leaderless(topic: "t", partition: 0)

    private func health(_ cluster: NodeCluster, _ machine: Machine) -> ClusterHealth? {
        guard let admin = machine.node?.admin else { return nil }
        return try? cluster.perform { _ in await admin.health() }
    }

    private func waitForAll(
        _ cluster: NodeCluster,
        _ what: String,
        _ holds: (ClusterHealth) -> Bool
    ) throws {
        try cluster.eventually(what, seconds: 30) {
            _ = cluster.simulation.run(for: .milliseconds(250))
            return cluster.up.allSatisfy { health(cluster, $0).map(holds) ?? false }
        }
    }

    private func makeCluster(seed: UInt64, replicas: [NodeID]) throws -> NodeCluster {
        let cluster = try NodeCluster(seed: seed)
        try cluster.createTopic("t", on: [replicas])
        let request = ProduceRequest(ByteSlice([1]), to: "t", 0)
        let response = try cluster.ask(request, version: 9, of: cluster.machine(replicas[0]))
        try #require(response.responses[0].partitionResponses[0].errorCode == 0)
        try waitForAll(cluster, "the cluster is healthy", \.isHealthy)
        return cluster
    }

    @Test func `every node's conditions show on every node`() throws {
        let cluster = try makeCluster(seed: 77, replicas: [1, 2])
        let node = try unwrap(cluster.machine(3).node)
        let conditions = node.admin.shards[0].localNode.conditions
        let shown = ClusterHealth.Issue.condition(node: 3, kind: "odd", message: "m")
        conditions.set("a", to: NodeCondition(severity: .error, kind: "odd", message: "m"))
        try waitForAll(cluster, "it is an issue") { $0.issues == [shown] }
        expectTrue(
            node.metrics.prometheusText().contains(
                #"chronik_node_conditions{kind="odd",severity="error"} 1"#
            )
        )
        conditions.set("a", to: NodeCondition(severity: .warning, kind: "odd", message: "m"))
        try waitForAll(cluster, "it is a warning") {
            $0.isHealthy && $0.warnings == [shown, .twoReplicas(topic: "t")]
        }
    }

    @Test func `a report of release 0_2_0 ends before the conditions`() throws {
        var status = NodeStatus()
        status.replicas = ReplicaReport(led: [1], offline: [], damage: [])
        let bytes = status.encoded()
        try expectEqual(NodeStatus(decoding: bytes.prefix(bytes.count - 1)), status)
    }

    @Test func `a replica that a move has yet to fill is not missed`() throws {
        let cluster = try makeCluster(seed: 78, replicas: [1])
        cluster.machine(3).kill()
        try expectEqual(cluster.reassign("t", to: [1, 3]), ErrorCode.none)
        let metadata = ClusterHealth.Issue.underReplicated(
            topic: "__chronik_metadata",
            partition: 0,
            missing: [3]
        )
        try waitForAll(cluster, "only the node is missed") {
            $0.issues == [.nodeDown(3), metadata]
        }
        expectEqual(cluster.machine(1).partition("t")?.assignment.adding, [3])
    }

    @Test func `a partition whose only replica was on a lost disk is leaderless`() throws {
        let cluster = try makeCluster(seed: 71, replicas: [3])
        let third = cluster.machine(3)
        third.kill()
        third.disk.replace()
        let first = try unwrap(cluster.machine(1).node).admin
        try cluster.eventually("its disk is given up") {
            (try? cluster.perform { _ in await first.replaceNode(3) }) == .done
        }
        third.start()
        try third.waitReady()
        _ = cluster.simulation.run(for: .seconds(5))
        for machine in cluster.machines {
            expectTrue(try unwrap(health(cluster, machine)).issues.contains(Self.leaderless))
            // Without reports, as among nodes of release 0.1.0.
            let admin = try unwrap(machine.node).admin
            let alone = try cluster.perform { _ in
                let readings = await admin.cluster.readings()
                return await admin.cluster.view().issues(readings)
            }
            #expect(alone.contains(Self.leaderless))
        }
    }

    @Test func `a partition with too few voters is leaderless until they are back`() throws {
        let cluster = try makeCluster(seed: 72, replicas: [1, 2])
        cluster.machine(2).kill()
        try waitForAll(cluster, "it is leaderless") { $0.issues.contains(Self.leaderless) }
        cluster.machine(2).start()
        try cluster.machine(2).waitReady()
        try waitForAll(cluster, "the cluster is healthy again", \.isHealthy)
    }

    @Test(arguments: [[3], [1, 2, 3]] as [[NodeID]])
    func `a replica that cannot be started is named until it starts`(replicas: [NodeID]) throws {
        let cluster = try makeCluster(seed: 73, replicas: replicas)
        let third = cluster.machine(3)
        try third.stop()
        third.disk.failure = { operation, path in
            operation == .open && path.hasPrefix("/data/topics/t-0/") ? .other(errno: 24) : nil
        }
        third.start()
        try third.waitReady()
        try waitForAll(cluster, "the replica is offline") { health in
            health.issues.contains(.offline(node: 3, topic: "t", partition: 0))
                && health.issues.contains(Self.leaderless) == (replicas.count == 1)
        }
        third.disk.failure = nil
        try waitForAll(cluster, "the cluster is healthy again", \.isHealthy)
    }

    @Test func `a leader that the metadata names but that leads no more does not count`() throws {
        let cluster = try makeCluster(seed: 74, replicas: [1, 2])
        cluster.simulation.network.partition("node1", "node2")
        let request = ProduceRequest(ByteSlice([2]), to: "t", 0)
        _ = try cluster.ask(request, version: 9, of: cluster.machine(1))
        try waitForAll(cluster, "it is leaderless") { $0.issues.contains(Self.leaderless) }
    }

    @Test func `damage shows on every node and in a gauge until its records are gone`() throws {
        let cluster = try makeCluster(seed: 76, replicas: [3])
        let third = cluster.machine(3)
        let file = "00000000000000000000.log"
        try third.stop()
        third.damage = { disk in disk.damage("/data/topics/t-0/" + file) { $0.removeLast() } }
        third.start()
        try third.waitReady()
        let records = DamagedRecords(topic: "t", partition: 0, file: file, offsets: 0..<1)
        try waitForAll(cluster, "it is named") { $0.issues == [.damaged(node: 3, records)] }
        let node = try unwrap(third.node)
        func metrics() throws -> String {
            try cluster.perform { _ in await node.admin.sampleMetrics() }
            return node.metrics.prometheusText()
        }
        let series =
            #"chronik_damaged_offsets{topic="t",partition="0",file="\#(file)","#
            + #"first_offset="0",last_offset="0"} 1"#
        expectTrue(try metrics().contains(series))
        expectTrue(try metrics().contains("\nchronik_damaged_segments 1\n"))
        let act = try cluster.deleteAndKeep("t")
        try waitForAll(cluster, "it is only a warning") { $0.isHealthy && $0.warnings.count == 1 }
        expectTrue(try !metrics().contains("chronik_damaged_offsets{"))
        try cluster.write(undo: .purge(act: act))
        try waitForAll(cluster, "the warning ends") { $0.isHealthy && $0.warnings.isEmpty }
        expectTrue(try metrics().contains("\nchronik_damaged_segments 0\n"))
    }

    @Test func `a node reports its replicas only on request`() throws {
        let cluster = try makeCluster(seed: 75, replicas: [1])
        let admin = try unwrap(cluster.machine(1).node).admin
        func status(_ payload: ByteSlice) throws -> ByteSlice? {
            try cluster.perform { _ in await admin.healthCheck.routes[0].serve(payload, from: 2) }
        }
        try expectEqual(status(ByteSlice()), ByteSlice([1, 0]))
        try expectNil(NodeStatus(decoding: ByteSlice([1, 4])).replicas)
        let full = try status(ReplicaReport.request)
        let report = try NodeStatus(decoding: try unwrap(full)).replicas
        let group = try unwrap(cluster.machine(1).partition("t")).groupID
        expectEqual(report?.led.contains(group), true)
    }

    @Test func `a report lists a hundred damaged ranges, and a cut one is refused`() throws {
        let damage = (0..<150 as Range<Int32>).map {
            DamagedRecords(topic: "t", partition: $0, file: "0.log", offsets: 3..<9)
        }
        var status = NodeStatus()
        status.replicas = ReplicaReport(led: [1, 2], offline: [3], damage: damage)
        let bytes = status.encoded()
        let decoded = try NodeStatus(decoding: bytes)
        expectEqual(decoded, status)
        expectEqual(decoded.replicas?.damage.count, 100)
        expectEqual(decoded.replicas?.unlistedDamage, 50)
        for length in 3..<100 {
            #expect(throws: MalformedBytes.self) { try NodeStatus(decoding: bytes.prefix(length)) }
        }
    }

    @Test func `a condition's subject is sent, or else a link's is read from the text`() throws {
        var report = ReplicaReport(led: [], offline: [], damage: [])
        report.conditions = [
            NodeCondition(severity: .warning, kind: "odd", message: "link c: z"),
            NodeCondition(severity: .warning, kind: "table_gap", message: "y", subject: "t"),
            NodeCondition(
                severity: .error,
                kind: "link_failed",
                message: "link b: x",
                subject: "a"
            ),
        ]
        let sent = try ReplicaReport(decoding: report.encoded())
        expectEqual(sent.conditions.map(\.subject), ["a", nil, "t"])

        report.removeSubjects()
        // As in release 0.5.0, nothing follows the last condition's text.
        expectEqual(report.encoded().array.last, UInt8(ascii: "y"))
        let released = try ReplicaReport(decoding: report.encoded())
        expectEqual(released.conditions.map(\.subject), ["b", nil, nil])
    }
}
