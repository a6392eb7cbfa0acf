import Platform
import Simulator

/// Ends a node between two file operations of a flush, a cleaning or a repair.
///
/// A worker's job is a single event, so a fault at a random time never interrupts it.
enum TornFlushes {
    private static let root = "/data/topics"

    /// Arms the node's disk; it is disarmed when it strikes, or by clearing its `failure`.
    static func arm(
        _ node: SimulatedNode,
        atSharedSync: Bool,
        _ generator: inout ClusterGenerator,
        narrate: @escaping (String) -> Void
    ) {
        // Shared syncs are rare among the operations, so they are counted apart.
        var syncsLeft = atSharedSync ? 1 + generator.below(3) : 0
        var left = generator.below([atSharedSync ? 1 : 8, 60][generator.below(2)])
        let losesPower = generator.chance(3, in: 4)
        node.disk.failure = { [unowned node] operation, path in
            guard operation != .read, path.hasPrefix(root) else { return nil }
            if operation == .sync && path == root { syncsLeft -= 1 }
            guard syncsLeft <= 0 else { return nil }
            left -= 1
            guard left < 0 else { return nil }
            node.disk.failure = nil
            narrate("node \(node.id) ends at \(operation.rawValue) of \(path)")
            if losesPower { node.cutPower() } else { node.kill() }
            return nil
        }
    }
}
