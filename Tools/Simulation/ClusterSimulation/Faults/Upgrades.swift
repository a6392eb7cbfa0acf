import ClusterMetadata
import KafkaHistory
import Platform
import Simulator

/// Restarts nodes with another supported feature level, as upgrades and rollbacks do.
///
/// Invariant: once any node has a level finalized, no node that supports less is serving.
final class Upgrades {
    private static let checkInterval = Int64.milliseconds(100)

    private unowned let world: ClusterWorld
    private var generator: ClusterGenerator
    private let narrate: (String) -> Void

    init(_ world: ClusterWorld, narrate: @escaping (String) -> Void) {
        self.world = world
        self.narrate = narrate
        generator = world.simulation.makeGenerator()
    }

    /// The level of the release from which a run upgrades; consecutive seeds take turns.
    static func firstLevel(of plan: ClusterPlan) -> FeatureLevel {
        let levels: [FeatureLevel] = [.level5, .initial, .level2, .level3, .level4]
        return levels[Int(plan.seed % UInt64(levels.count))]
    }

    /// Checks the invariant for as long as a node could break it.
    func watch() {
        let finalized = world.nodes.map(\.image.featureLevel).max() ?? .initial
        if let node = world.nodes.first(where: { $0.isUp && $0.runningLevel < finalized }) {
            return world.report(
                .wrongResponse,
                "feature level \(finalized) is finalized while node \(node.id) serves with"
                    + " level \(node.runningLevel)"
            )
        }
        guard !world.isHealed else { return }
        let now = world.simulation.clock.monotonicNanoseconds
        world.simulation.after(world.course.calm(at: now) ?? Self.checkInterval) { [self] in
            if !world.isOver { watch() }
        }
    }

    /// Upgrades some nodes, at different times, and occasionally rolls one back.
    func begin() {
        for node in world.nodes where generator.chance(2, in: 3) {
            let level = generator.chance(1, in: 5) ? Self.firstLevel(of: world.plan) : .newest
            let isClean = generator.chance(1, in: 2)
            world.simulation.after(.milliseconds(Int64(generator.below(3_000)))) { [self] in
                guard !world.isHealed, node.isUp, node.runningLevel != level else { return }
                narrate("node \(node.id) restarts with feature level \(level)")
                node.maxFeatureLevel = level
                if isClean { node.stop() } else { node.kill() }
            }
        }
    }

    /// Every node supports the newest level from its next start on.
    func end() {
        for node in world.nodes { node.maxFeatureLevel = .newest }
    }
}
