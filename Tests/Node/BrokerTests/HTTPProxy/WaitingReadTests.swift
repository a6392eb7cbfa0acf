import Admin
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
}
