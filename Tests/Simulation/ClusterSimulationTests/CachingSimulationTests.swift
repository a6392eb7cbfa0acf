import KafkaHistory
import Platform
import Simulator
import TestSupport
import Testing

@testable import ClusterSimulation

extension ClusterSimulationTests {
    @Test(arguments: [(crashed: 1, records: false), (crashed: 3, records: true)])
    func `cached topics record a loss only if a majority crashes`(crashed: Int, records: Bool) {
        var plan = ClusterPlan(seed: firstSeed, seconds: 2, faults: [])
        plan.hasWriteCaching = true
        var hasLosses = false
        let outcome = ClusterRun.play(plan) { world, _ in
            _ = world.simulation.run(for: .seconds(sized(1, full: 2)))
            world.record(.fault("power cut"))
            for node in world.nodes.prefix(crashed) { node.cutPower() }
            for node in world.nodes.prefix(crashed) { node.start() }
            hasLosses = world.simulation.run(for: .seconds(4)) {
                world.caching?.lastLosses.isEmpty == false
            }
        }
        expectEqual(outcome.violations, [], "\(outcome.lastEvents.joined(separator: "\n"))")
        expectEqual(hasLosses, records)
    }
}
