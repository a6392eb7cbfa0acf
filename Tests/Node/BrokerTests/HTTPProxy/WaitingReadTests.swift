import Admin
import ClusterMetadata
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import NodeClient

struct WaitingReadTests {
    @Test func `a thousand waiting reads cause no request until a record arrives`() throws {
        let cluster = try ProxyCluster(seed: 62)
        let simulation = cluster.nodes.simulation
        func steps(inSeconds seconds: Int64) -> Int {
            let before = simulation.steps
            _ = simulation.run(for: .seconds(seconds))
            return simulation.steps - before
        }
        let idle = steps(inSeconds: 10)
        let reads = try (0..<1_000).map {
            try cluster.begin(
                "GET /topics/t/partitions/0/records?offset=0&timeout=30000",
                at: $0 % 2 == 0 ? 1 : 2
            )
        }
        _ = steps(inSeconds: 2)
        // Each call to the leader takes a number.
        let calls = try unwrap(cluster.nodes.machine(2).node).clients.inside.calls
        let number = calls.nextID()
        let waiting = steps(inSeconds: 10)
        expectEqual(calls.nextID(), number &+ 1)
        // A waiting fetch wakes once a second, to see whether the node needs its memory.
        expectTrue(waiting - idle < 2 * 10 * reads.count, "\(waiting) steps, and \(idle) when idle")
        expectTrue(reads.allSatisfy { $0.value == nil })
        try cluster.produce(1)
        try expectEqual(Set(reads.map { try cluster.nodes.value(of: $0).offsets() }), [[0]])
    }

    /// The other leader's empty response comes at the end of the wait, and may come first.
    @Test(arguments: [0, 20, 75, 100, 130, 1_000])
    func `events report a leader that cannot be read, whatever the wait`(timeout: Int) throws {
        let cluster = try ProxyCluster(seed: 64)
        let nodes = cluster.nodes
        try nodes.createTopic("two", on: [[1], [3]])
        let id = "\(try unwrap(nodes.machine(1).topic("two")).id).0.0"
        func listen() throws -> AdminResponse {
            try nodes.value(
                of: cluster.begin(
                    "GET /topics/two/events?timeout=\(timeout)",
                    at: 1,
                    lastEventID: id
                )
            )
        }
        try expectEqual(listen().status, 200)
        nodes.machine(3).kill()
        for _ in 0..<3 { try expectEqual(listen().status, 503) }
    }
}
