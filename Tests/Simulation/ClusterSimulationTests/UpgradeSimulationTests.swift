import TestSupport
import Testing

@testable import ClusterSimulation

extension ClusterSimulationTests {
    // The seed selects the feature level that the nodes start from.
    @Test(arguments: [1, 2, 3, 4, 5] as [UInt64])
    func `nodes are upgraded and taken back among crashes and partitions`(seed: UInt64) {
        let faults: ClusterFaults = [.upgrades, .kills, .partitions]
        let plan = ClusterPlan(seed: seed, seconds: sized(6, full: 20), faults: faults)
        let outcome = ClusterRun.play(plan)
        expectEqual(outcome.violations, [], "\(plan.command)")
        expectTrue(outcome.faultCounts.contains { $0.name == "upgrades" })
        expectTrue(outcome.produced > 0)
    }
}
