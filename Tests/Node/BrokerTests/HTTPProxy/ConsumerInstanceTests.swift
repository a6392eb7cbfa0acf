import Admin
import ClusterMetadata
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing
import Undo

@testable import Broker
@testable import HTTPProxy

/// The instance `i` of the group `g`, which is subscribed to `t` and commits automatically.
struct ConsumerInstanceTests {
    private static let path = "/consumers/g/instances/i"

    private let cluster: ProxyCluster
    private let coordinator: NodeID

    private var nodes: NodeCluster { cluster.nodes }

    init() throws {
        cluster = try ProxyCluster(seed: 63)
        try cluster.send("POST /consumers/g", #"{"name":"i","auto.offset.reset":"earliest"}"#)
        try cluster.send("POST \(Self.path)/subscription", #"{"topics":["t"]}"#, expecting: 204)
        coordinator = try unwrap(cluster.nodes.up.first { $0.gauge("chronik_http_consumers") == 1 })
            .id
    }

    private func poll(_ query: String = "timeout=20000") throws -> [Int64] {
        try cluster.send("GET \(Self.path)/records?\(query)").offsets()
    }

    private func committed() throws -> [Int64] {
        let body = #"{"partitions":[{"topic":"t","partition":0}]}"#
        return try cluster.send("GET \(Self.path)/offsets", body).offsets(in: "offsets")
    }

    @Test func `records whose client has left are read again, and not committed`() throws {
        try cluster.produce(1)
        try expectEqual(poll(), [0])
        try cluster.produce(2)
        let exchange = ScriptedExchange()
        exchange.leavesAtReservation = true
        let undelivered = try cluster.begin(
            "GET \(Self.path)/records",
            at: coordinator,
            in: exchange
        )
        try expectEqual(nodes.value(of: undelivered).offsets(), [1, 2])
        try expectEqual(poll(), [1, 2])
        try expectEqual(committed(), [1])
    }

    @Test func `records that the forwarding node no longer waits for are read again`() throws {
        try cluster.produce(1)
        try expectEqual(poll(), [0])
        try cluster.produce(2)
        let (exchange, machine) = (ScriptedExchange(), nodes.machine(coordinator))
        let entry = try unwrap(nodes.up.first { $0 !== machine }).id
        let undelivered = try cluster.begin("GET \(Self.path)/records", at: entry, in: exchange)
        let delivered = try unwrap(machine.node).proxy.node.metrics.delivered
        expectTrue(nodes.simulation.run(for: .seconds(5)) { delivered.current == 3 })
        exchange.leave()
        try expectEqual(nodes.value(of: undelivered).status, 503)
        _ = nodes.simulation.run(for: .milliseconds(100))
        try expectEqual(poll(), [1, 2])
        try expectEqual(committed(), [1])
    }

    @Test func `records that the forwarding node could not send whole are read again`() throws {
        try cluster.produce(2)
        let (exchange, entry) = (
            ScriptedExchange(), try unwrap(nodes.up.first { $0.id != coordinator })
        )
        let undelivered = try cluster.begin(
            "GET \(Self.path)/records?timeout=20000",
            at: entry.id,
            in: exchange
        )
        try expectEqual(nodes.value(of: undelivered).offsets(), [0, 1])
        exchange.leave()
        _ = nodes.simulation.run(for: .milliseconds(100))
        try expectEqual(poll(), [0, 1])
    }

    /// After a pause its heartbeats have learned of its removal, and have joined again.
    @Test(arguments: [0, 8] as [Int64])
    func `an instance cannot overwrite the rewind of an undo`(pauseSeconds: Int64) throws {
        try cluster.produce(3)
        try expectEqual(poll("timeout=20000&max_bytes=1"), [0])
        try cluster.send("POST \(Self.path)/offsets")
        try nodes.truncate("t", before: 3, on: nodes.machine(1))
        try cluster.produce(2)
        try expectEqual(poll("timeout=20000&max_bytes=1"), [3])
        try expectEqual(poll(), [4])
        try expectEqual(committed(), [4])

        let undo = try unwrap(nodes.machine(1).node).undo
        let progress = try nodes.perform { _ in
            try await undo.undo(try await undo.planUndo(of: .topic("t"), act: nil, as: nil))
        }
        try #require(progress == .done)
        _ = nodes.simulation.run(for: .seconds(pauseSeconds))
        let stale = #"{"offsets":[{"topic":"t","partition":0,"offset":4}]}"#
        try cluster.send("POST \(Self.path)/offsets", stale, expecting: 409)
        try expectEqual(committed(), [1])
        try expectEqual(poll(), [1, 2, 3, 4])
        try expectEqual(committed(), [1])
    }
}
