import Platform
import Simulator

/// Limits the disk of one node, or of all, until the clients' load queues in front of it.
final class SlowDisks {
    private unowned let world: ClusterWorld
    private var generator: ClusterGenerator
    private let narrate: (String) -> Void

    init(_ world: ClusterWorld, narrate: @escaping (String) -> Void) {
        self.world = world
        self.narrate = narrate
        generator = world.simulation.makeGenerator()
    }

    func begin() {
        let one = world.nodes[generator.below(world.nodes.count)]
        let nodes = generator.chance(1, in: 2) ? world.nodes : [one]
        let (bytes, operations) = ((1 << 20) << generator.below(3), 200 << generator.below(3))
        for node in nodes {
            narrate(
                "node \(node.id)'s disk does \(bytes >> 20) MiB and \(operations) writes a second"
            )
            node.disk.limits = DiskLimits(bytesPerSecond: bytes, operationsPerSecond: operations)
        }
        world.simulation.after(.milliseconds(Int64(1_000 + generator.below(8_000)))) {
            for node in nodes { node.disk.limits = nil }
        }
    }
}
