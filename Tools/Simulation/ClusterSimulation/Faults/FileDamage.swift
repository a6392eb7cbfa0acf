import ClusterMetadata
import LogStorage
import Platform
import Simulator

/// Flips bits in the files of partitions, cuts them and deletes them, on running and stopped nodes.
///
/// Invariant: no record loses its last good copy. Only one node per partition is ever damaged, and
/// only in partitions that keep three replicas. Indexes hold nothing of their own, so any will do.
/// A batch that was written directly has no copy in the WAL, so a hit on its segment or on that
/// directory can make the replica abstain; the partition's other replicas are still a majority.
final class FileDamage {
    private static let root = "/data/topics/"

    private unowned let world: ClusterWorld
    private var generator: ClusterGenerator
    private let narrate: (String) -> Void
    /// By the name of a partition's directory, the node that may be damaged.
    private var victims: [Substring: Int32] = [:]

    init(_ world: ClusterWorld, narrate: @escaping (String) -> Void) {
        self.world = world
        self.narrate = narrate
        generator = world.simulation.makeGenerator()
    }

    /// Damages a few files of the kind that `fault` names, on one node.
    func begin(_ fault: ClusterFaults) {
        let hasVictim =
            (world.faults.losesNodeData || world.faults.contains(.wrongSettings))
            && fault != .indexDamage
        let node = hasVictim ? world.victim : world.nodes[generator.below(world.nodes.count)]
        guard node.isUp, !candidates(fault, on: node).isEmpty else { return strike(fault, node) }
        switch generator.below(5) {
        case 0:
            narrate("node \(node.id) is killed")
            node.kill()
            strike(fault, node)
        case 1:
            narrate("node \(node.id) is stopped")
            node.stop()
            strikeOnceStopped(fault, node)
        case 2 where fault != .indexDamage: strikeDecidingVoter(fault, node)
        default: strike(fault, node)
        }
    }

    /// Leaves the damaged node alone with one that lags, while the last good copy is cut off.
    ///
    /// If the two elect a leader, it lacks what was committed meanwhile.
    private func strikeDecidingVoter(_ fault: ClusterFaults, _ node: SimulatedNode) {
        let others = world.nodes.filter { $0 !== node }.shuffled(using: &generator)
        let (laggard, holder) = (others[0], others[1])
        let lag = Int64.milliseconds(Int64(500 + generator.below(2_000)))
        cutOff(laggard, for: lag)
        world.simulation.after(lag) { [self] in
            guard !world.isHealed, node.isUp else { return }
            narrate("node \(node.id) is killed")
            node.kill()
            strike(fault, node)
            cutOff(holder, for: .seconds(4))
            node.start()
        }
    }

    private func cutOff(_ node: SimulatedNode, for nanoseconds: Int64) {
        narrate("\(node.host) is cut off from the other nodes")
        let network = world.simulation.network
        for other in world.nodes where other !== node {
            network.partition(node.host, other.host)
            world.simulation.after(nanoseconds) {
                network.reset(node.host, other.host)
                network.heal(node.host, other.host)
            }
        }
    }

    private func strikeOnceStopped(_ fault: ClusterFaults, _ node: SimulatedNode) {
        guard node.state == .stopping else { return strike(fault, node) }
        world.simulation.after(.milliseconds(10)) { [self] in
            if !world.isHealed { strikeOnceStopped(fault, node) }
        }
    }

    private func strike(_ fault: ClusterFaults, _ node: SimulatedNode) {
        for _ in 0...generator.below(3) {
            let all = candidates(fault, on: node)
            // The internal partitions have most of the files of a short run.
            let users = all.filter { !Self.partition(of: $0).hasPrefix("__") }
            let paths = users.isEmpty || generator.chance(1, in: 3) ? all : users
            guard !paths.isEmpty else { return }
            let path = paths[generator.below(paths.count)]
            if fault != .indexDamage {
                victims[Self.partition(of: path)] = node.id
                world.noteDamage(on: node)
            }
            if fault == .segmentDamage, Self.isInUninstalledSnapshot(path, on: node) {
                node.incarnationWithDamagedSnapshot = node.incarnation
            }
            narrate("\(path) of node \(node.id) \(Self.damage(path, on: node.disk, &generator))")
        }
    }

    /// Only of an internal topic, whose state is loaded from a snapshot before it is installed.
    private static func isInUninstalledSnapshot(_ path: String, on node: SimulatedNode) -> Bool {
        let name = partition(of: path)
        let folder = path.split(separator: "/").first { $0.hasPrefix("snapshot-") }
        guard name.hasPrefix("__"),
            let index = folder?.split(separator: "-").last.flatMap({ UInt64($0) })
        else { return false }
        let files = node.disk.copy(of: root + name + "/")
        let directory = PartitionDirectory(path: root + name, files: files)
        guard
            case .success(let checkpoint) = Result(catching: {
                try Checkpoint.read(from: directory)
            })
        else { return false }
        return index > checkpoint?.snapshotIndex ?? 0
    }

    private static func partition(of path: String) -> Substring {
        path.dropFirst(root.count).prefix { $0 != "/" }
    }

    private func candidates(_ fault: ClusterFaults, on node: SimulatedNode) -> [String] {
        let endings =
            switch fault {
            case .segmentDamage: [".log"]
            case .indexDamage: [".index", ".timeindex"]
            default: ["/checkpoint", "/partition.metadata"]
            }
        return node.disk.paths.filter { path in
            guard path.hasPrefix(Self.root), endings.contains(where: path.hasSuffix) else {
                return false
            }
            let name = Self.partition(of: path)
            return fault == .indexDamage
                || (mayLose(name, on: node) && victims[name] ?? node.id == node.id)
        }
    }

    private func mayLose(_ partition: Substring, on node: SimulatedNode) -> Bool {
        // Read errors too can cost a node its copy of an internal partition.
        if partition.hasPrefix("__") { return world.nodes.count >= 3 && node === world.victim }
        if [SharePlan.queue, SchemasTopic.name].contains(where: { partition.hasPrefix($0 + "-") })
            || UndoWorkload.owns(partition)
        {
            return world.nodes.count >= 3
        }
        return world.topics.contains {
            partition.hasPrefix($0.name + "-") && $0.keepsReplicas && $0.replicas >= 3
        }
    }

    /// Flips a bit of a file, cuts it or deletes it; returns what was done, in words.
    static func damage(
        _ path: String,
        on disk: SimulatedFileSystem,
        _ generator: inout ClusterGenerator
    ) -> String {
        // Zeros at the end are padding, or space for later writes.
        let used = (disk.contents(path).lastIndex { $0 != 0 } ?? -1) + 1
        guard used > 0, generator.chance(3, in: 4) else {
            disk.lose(path)
            return "is deleted"
        }
        // No CRC covers the first bytes of a segment: a base offset, a length and a leader epoch.
        let position = generator.below(generator.chance(1, in: 6) ? min(used, 16) : used)
        guard generator.chance(2, in: 3) else {
            disk.damage(path) { $0.removeLast(max(0, $0.count - position)) }
            return "is cut to \(position) of \(used) bytes"
        }
        let bit = UInt8(1) << generator.below(8)
        disk.damage(path) { if position < $0.count { $0[position] ^= bit } }
        return "has a bit flipped in byte \(position) of \(used)"
    }
}
