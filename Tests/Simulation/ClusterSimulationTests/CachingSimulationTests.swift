import KafkaHistory
import Platform
import Simulator
import TestSupport
import Testing

@testable import ClusterSimulation

extension ClusterSimulationTests {
    @Test(arguments: [
        (killed: 0, cut: 1, records: false), (killed: 3, cut: 0, records: false),
        (killed: 2, cut: 3, records: true),
    ])
    func `cached topics record a loss only if a majority loses power`(
        killed: Int,
        cut: Int,
        records: Bool
    ) {
        var plan = ClusterPlan(seed: firstSeed(), seconds: 2, faults: [])
        plan.hasWriteCaching = true
        var hasLosses = false
        let outcome = ClusterRun.play(plan) { world, _ in
            _ = world.simulation.run(for: .seconds(sized(1, full: 2)))
            world.record(.fault("kills and power cuts"))
            for node in world.nodes.prefix(killed) { node.kill() }
            for node in world.nodes.prefix(cut) { node.cutPower() }
            for node in world.nodes.prefix(max(killed, cut)) { node.start() }
            hasLosses = world.simulation.run(for: .seconds(4)) {
                world.caching?.lastLosses.isEmpty == false
            }
        }
        expectEqual(outcome.violations, [], "\(outcome.lastEvents.joined(separator: "\n"))")
        expectEqual(hasLosses, records)
    }
}
