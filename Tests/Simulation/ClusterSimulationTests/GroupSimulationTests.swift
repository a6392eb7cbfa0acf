import KafkaHistory
import Platform
import Simulator
import TestSupport
import Testing

@testable import ClusterSimulation

/// Scripted faults for the group whose members come and go; every run checks its owners.
extension ClusterSimulationTests {
    @Test func `a group with members of both protocols survives the death of all nodes`() {
        var plan = ClusterPlan(seed: firstSeed(), faults: .kills)
        plan.groupProtocols = .alternating
        let outcome = ClusterRun.play(plan) { world, _ in
            world.expect("both protocols have owners", within: 120) {
                world.counts.mixedAssignments > 0
            }
            for node in world.nodes { node.kill() }
            for node in world.nodes { node.start() }
            world.expect("the nodes are back") { world.nodes.allSatisfy(\.isUp) }
        }
        expectEqual(outcome.violations, [], "\(outcome.lastEvents.joined(separator: "\n"))")
    }

    /// A group without members accepts the commit, as a coordinator that does not fence would.
    @Test func `an acknowledged commit of an outdated epoch is found`() {
        let outcome = ClusterRun.play(ClusterPlan(seed: 1, nodes: 1, faults: [])) { world, _ in
            let group = GroupWorkload("idle", speaking: .streams, in: world)
            Task(executorPreference: world.clients.loops[0]) {
                while world.violations.isEmpty && !world.isOver {
                    await group.members[0].commitLate(memberID: "", epoch: -1)
                    await group.members[0].client.pause(upTo: .milliseconds(100))
                }
            }
            world.expect("the commit is found") { !world.violations.isEmpty }
        }
        expectEqual(
            outcome.violations.map { $0.hasPrefix("two owners: idle-m0 committed") },
            [true]
        )
    }
}
