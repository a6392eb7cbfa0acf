import KafkaHistory
import Testing

@testable import ClusterSimulation

extension ClusterSimulationTests {
    @Test func `share groups settle every record although every leader is killed`() {
        var plan = ClusterPlan(seed: 1, faults: .kills)
        plan.hasShareGroups = true
        let outcome = ClusterRun.play(plan) { world, _ in
            world.record(.fault("a script of kills"))
            for node in world.nodes {
                let before = world.counts.deliveries
                world.expect("records are delivered") { world.counts.deliveries >= before + 30 }
                node.kill()
                node.start()
                world.expect("the node is back") { node.isUp }
            }
        }
        #expect(outcome.violations == [], "\(outcome.lastEvents.joined(separator: "\n"))")
    }

    @Test func `a share of the seeds has each workload, unless the faults are given`() {
        let seeds = 1...100 as ClosedRange<UInt64>
        let drawn = seeds.map { ClusterPlan(seed: $0).withDrawnWorkloads }
        let given = seeds.map { ClusterPlan(seed: $0, faults: .kills).withDrawnWorkloads }
        for workload in [\ClusterPlan.hasShareGroups, \.hasRegistry, \.hasStreamsGroup] {
            #expect((20..<50).contains(drawn.count { $0[keyPath: workload] == true }))
            #expect(given.allSatisfy { $0[keyPath: workload] == false })
        }
        var plan = ClusterPlan(seed: 9)
        plan.hasShareGroups = true
        #expect(plan.command == "chronik-sim cluster --seed 9 --share-groups yes")
    }
}
