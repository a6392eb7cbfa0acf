import TestSupport
import Testing

@testable import ClusterSimulation

extension ClusterSimulationTests {
    /// KAFKA-13649: the run's checks see the users and ACLs with which the node begins to serve.
    @Test func `a node that missed changes of the ACLs has them when it serves again`() {
        var plan = ClusterPlan(seed: firstSeed(), faults: .kills)
        plan.isSecured = true
        let outcome = ClusterRun.play(plan) { world, _ in
            world.expect("a user is refused") { world.counts.refusals > 0 }
            world.nodes[0].kill()
            let before = world.counts.securityChanges
            world.expect("changes go on") { world.counts.securityChanges >= before + 5 }
            world.nodes[0].start()
            world.expect("the node is back") { world.nodes[0].isUp }
        }
        expectEqual(outcome.violations, [], "\(outcome.lastEvents.joined(separator: "\n"))")
    }

    @Test func `a share of the seeds is secured, unless the faults are given`() {
        let seeds = 1...100 as ClosedRange<UInt64>
        #expect((10..<40).contains(seeds.count { SecurityPlan.isSecured(ClusterPlan(seed: $0)) }))
        expectTrue(
            !seeds.contains { SecurityPlan.isSecured(ClusterPlan(seed: $0, faults: .kills)) }
        )
        var plan = ClusterPlan(seed: 9)
        plan.isSecured = true
        expectEqual(plan.command, "chronik-sim cluster --seed 9 --security yes")
    }
}
