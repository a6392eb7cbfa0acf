import Platform
import TestSupport
import Testing

@testable import ClusterSimulation

extension ClusterSimulationTests {
    /// Redpanda documents that its restore may tear transactions; the run's checks say that ours does not.
    @Test(arguments: [(nodes: 3, isRunning: true), (nodes: 1, isRunning: false)])
    func `a cluster is restored amid transactions, and goes on`(nodes: Int, isRunning: Bool) throws
    {
        let plans = scriptedSeeds().lazy.map {
            ClusterPlan(seed: $0, seconds: 3, faults: [.restores, .flakyStore])
        }
        let plan = try unwrap(
            plans.first {
                let world = ClusterWorld($0, narrate: nil)
                let restore = world.shape.objectStorage?.restore
                return restore?.nodes == nodes && restore?.leavesOldClusterRunning == isRunning
                    && world.transactions != nil && world.widePartitions.isEmpty
                    && world.topics.allSatisfy { $0.tiering?.course == .fromCreation }
            }
        )
        let outcome = ClusterRun.play(plan)
        expectEqual(outcome.violations, [], "\(plan.command)")
        expectTrue(outcome.faultCounts.contains { $0 == ("restores", 1) })
    }

    @Test func `a wrong bucket, a copy and a rehearsal leave a cluster its records and backups`() {
        var plan = ClusterPlan(
            seed: 1,
            seconds: 3,
            faults: [.wrongBucket, .clonedClusters, .rehearsals]
        )
        plan.nodes = 1
        let outcome = ClusterRun.play(plan)
        expectEqual(outcome.violations, [], "\(plan.command)")
        expectTrue(outcome.faultCounts.contains { $0 == ("cloned-clusters", 1) })
        expectTrue(outcome.faultCounts.contains { $0 == ("rehearsals", 1) })
    }

    @Test func `the store's faults come with a store, and leave the seed's other faults alone`() {
        var withStore = 0
        for seed in 1...40 as ClosedRange<UInt64> {
            let worlds = [nil, true, false].map { hasStore in
                var plan = ClusterPlan(seed: seed)
                plan.hasStore = hasStore
                return ClusterWorld(plan, narrate: nil)
            }
            if worlds[0].bucket != nil { withStore += 1 }
            expectTrue(worlds[1].bucket != nil && worlds[2].bucket == nil)
            expectEqual(worlds[1].faults.subtracting(.ofStore), worlds[2].faults)
            expectNil(ClusterWorld(ClusterPlan(seed: seed, faults: .kills), narrate: nil).bucket)
        }
        #expect((1..<20).contains(withStore))
    }
}
