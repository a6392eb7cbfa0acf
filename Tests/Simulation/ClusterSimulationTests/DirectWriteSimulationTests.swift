import Platform
import Simulator
import TestSupport
import Testing

@testable import ClusterSimulation
@testable import NodeCore

/// Direct writes, each scenario in a run that is sure to reach it.
extension ClusterSimulationTests {
    @Test(
        arguments: [.duringWrite, .uncommittedTail, .duringOverwrite]
            as [InterruptedWrites.Scenario]
    )
    func `an interrupted direct write loses nothing`(scenario: InterruptedWrites.Scenario) throws {
        let faults = ClusterFaults.interruptedWrites
        let seed = try unwrap(
            scriptedSeeds().first { (seed: UInt64) in
                let world = ClusterWorld(ClusterPlan(seed: seed, faults: faults), narrate: nil)
                return world.widePartitions.isEmpty && world.transactions == nil
                    && world.topics.allSatisfy { $0.keepsReplicas }
                    && world.nodes.allSatisfy {
                        world.shape.directWrites.limits(of: $0.id)
                            == .fixed(threshold: 1, leastEntryBytes: 1)
                    }
            }
        )
        let outcome = play(seed: seed, faults: faults) { world, injector in
            // A leader that is cut off may get no further batch; the scenario then begins again.
            world.expect("the scenario reaches its last step", within: 300) {
                if injector.interruptedWrites.strikes > 0 { return true }
                injector.interruptedWrites.begin(scenario)
                return false
            }
            world.pass(.milliseconds(200))
        }
        expectTrue(outcome.marks.contains { $0.mark == .directWritten && $0.count > 0 })
    }

    @Test func `seeds draw both ways of writing, also within one cluster`() {
        let directNodes = (1...100).map { (seed: UInt64) -> Int in
            let plan = DirectWritePlan(ClusterPlan(seed: seed))
            return (1...3).count { plan.limits(of: $0) != .never }
        }
        expectEqual(Set(directNodes), [0, 2, 3])
    }
}
