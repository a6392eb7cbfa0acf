import Platform
import TestSupport
import Testing

@testable import ClusterSimulation
@testable import NodeCore

extension ClusterSimulationTests {
    /// Bufstream lost committed records this way; the run's checks say that each is read.
    @Test(arguments: TransactionPlan.Version.allCases)
    func `with short timeouts, tiny fetches and restarts every committed record is read`(
        version: TransactionPlan.Version
    ) {
        var plan = ClusterPlan(seed: sized(5, full: 21), faults: [.kills, .restarts])
        plan.transactions = TransactionPlan(
            applications: [true, false].map {
                TransactionPlan.Application(
                    version: version,
                    consumes: $0,
                    timeoutMilliseconds: 1_000
                )
            },
            maxFetchBytes: 1
        )
        let commits = sized(2, full: 4)
        let outcome = ClusterRun.play(plan) { world, _ in
            for node in world.nodes {
                let before = world.counts.transactions
                world.expect("transactions commit") {
                    world.counts.transactions >= before + commits
                }
                if node.id == 2 { node.stop() } else { node.kill() }
                world.expect("the node is down") { node.state == .down }
                world.pass(.milliseconds(500))
                node.start()
                world.expect("the node is back") { node.isUp }
            }
            world.expect("a transaction times out") {
                CoverageMark.transactionTimedOut.count > 0
            }
        }
        expectEqual(outcome.violations, [], "\(outcome.lastEvents.joined(separator: "\n"))")
        #expect(outcome.transactions >= 3 * commits)
    }
}
