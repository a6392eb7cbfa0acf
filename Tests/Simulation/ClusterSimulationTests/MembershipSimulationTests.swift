import TestSupport
import Testing

@testable import ClusterSimulation

extension ClusterSimulationTests {
    @Test func `a node joins, takes replicas and leaves while clients work`() {
        let faults: ClusterFaults = [
            .membership, .kills, .powerCuts, .partitions, .oneWay, .pauses, .restarts, .resets,
        ]
        let plan = ClusterPlan(seed: 13, seconds: 6, faults: faults)
        let outcome = ClusterRun.play(plan)
        expectEqual(outcome.violations, [], "\(plan.command)")
        expectTrue(outcome.faultCounts.contains { $0.name == "membership" })
        expectTrue(outcome.produced > 0)
    }
}
