import KafkaHistory
import Testing

@testable import ClusterSimulation

extension ClusterSimulationTests {
    @Test func `the registry and a streams group go on although every leader is killed`() {
        var plan = ClusterPlan(seed: 1, faults: .kills)
        (plan.hasRegistry, plan.hasStreamsGroup) = (true, true)
        let outcome = ClusterRun.play(plan) { world, _ in
            world.record(.fault("a script of kills"))
            world.expect("tasks are assigned") { world.counts.tasks > 0 }
            for node in world.nodes {
                let before = world.counts.schemas
                world.expect("schemas are registered") { world.counts.schemas >= before + 5 }
                node.kill()
                node.start()
                world.expect("the node is back") { node.isUp }
            }
        }
        #expect(outcome.violations == [], "\(outcome.lastEvents.joined(separator: "\n"))")
    }
}
