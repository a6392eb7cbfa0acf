import Platform
import Simulator

/// Limits the disk of one node, or of all, until the clients' load queues in front of it.
///
/// In a third of these faults another program writes to the disk, so that rounds sync file by file.
final class SlowDisks {
    private unowned let world: ClusterWorld
    private var generator: ClusterGenerator
    private let narrate: (String) -> Void
    /// By node, the faults that have begun and not ended.
    private var openFaults: [Int32: Int] = [:]

    init(_ world: ClusterWorld, narrate: @escaping (String) -> Void) {
        self.world = world
        self.narrate = narrate
        generator = world.simulation.makeGenerator()
    }

    func begin() {
        let one = world.nodes[generator.below(world.nodes.count)]
        let nodes = generator.chance(1, in: 2) ? world.nodes : [one]
        let (bytes, operations) = ((1 << 20) << generator.below(3), 200 << generator.below(3))
        let isShared = generator.chance(1, in: 3)
        for node in nodes {
            if isShared { node.disk.foreignDirtyBytes = 1 << 30 }
            narrate(
                "node \(node.id)'s disk does \(bytes >> 20) MiB and \(operations) writes a second"
            )
            node.disk.limits = DiskLimits(bytesPerSecond: bytes, operationsPerSecond: operations)
            openFaults[node.id, default: 0] += 1
        }
        world.simulation.after(.milliseconds(Int64(1_000 + generator.below(8_000)))) { [self] in
            for node in nodes {
                openFaults[node.id, default: 0] -= 1
                guard openFaults[node.id] == 0 else { continue }
                (node.disk.limits, node.disk.foreignDirtyBytes) = (nil, 0)
            }
        }
    }
}
