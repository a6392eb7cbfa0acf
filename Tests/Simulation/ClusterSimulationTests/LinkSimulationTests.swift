import ClusterMetadata
import KafkaHistory
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import ClusterSimulation

extension ClusterSimulationTests {
    /// `make test-simulation` plays more.
    @Test func `a standby takes over and the link is reversed, twice to the same last event`() {
        var plan = ClusterPlan(seed: sized(4, full: 1), seconds: 1, faults: .kills)
        plan.link = LinkChoices(cutOver: .promotion, reverses: true)
        let runs = [LinkRun.play(plan), LinkRun.play(plan)]
        expectEqual(runs[0].violations, [], "\(runs[0].lastEvents.joined(separator: "\n"))")
        #expect(runs[0].polled > 0)
        expectEqual(runs[0].trace, runs[1].trace)
    }

    @Test func `a failover keeps one history of a source that went back`() {
        var plan = ClusterPlan(
            seed: sized(5, full: 2),
            seconds: 1,
            faults: [.partitions, .powerCuts]
        )
        plan.link = LinkChoices(cutOver: .failover, reverses: false, setback: .oldDisks)
        let outcome = LinkRun.play(plan)
        expectEqual(outcome.violations, [], "\(outcome.lastEvents.joined(separator: "\n"))")
        #expect(outcome.polled > 0)
    }

    @Test func `a write to a topic that the operator has not promoted is found`() {
        var plan = ClusterPlan(seed: sized(5, full: 3), seconds: sized(2, full: 3), faults: [])
        plan.link = LinkChoices(cutOver: .failover, setback: .never)
        let outcome = LinkRun.play(plan) { source, target in
            let other = LinkOperator(on: target, from: source)
            target.start { await other.promote(isForced: true) }
        }
        expectTrue(outcome.violations.contains { $0.contains("is a mirror, and took a write") })
    }

    @Test func `a change of the source during a promotion is found`() {
        var plan = ClusterPlan(seed: sized(5, full: 3), seconds: 1, faults: [])
        plan.link = LinkChoices(cutOver: .promotion, setback: .never)
        let outcome = LinkRun.play(plan) { source, target in
            let (link, admin) = (LinkOperator(on: target, from: source), Operator(in: source.world))
            let client = SimulatedClient("script", in: source.world)
            source.start {
                while !link.topics.contains(where: { known in
                    guard case .promoting = known.mirror.state else { return false }
                    return known.topic.name == "t0"
                }) {
                    await client.pause(upTo: .milliseconds(100))
                }
                while !(await admin.configure(.topic, "t0", [("flush.ms", "1234")])) {}
            }
        }
        expectTrue(outcome.violations.contains { $0.contains("has changed the source") })
    }

    @Test func `a topic may fail only if its source can have outrun the link`() throws {
        let plans = (1...50).map { LinkPlan(ClusterPlan(seed: $0)) }.filter { $0.isCompacted("t1") }
        func isAccepted(
            _ topic: String,
            _ cause: TopicFailure.Cause,
            mayOutrun: Bool
        ) throws -> Bool {
            let plan = try unwrap(plans.first { $0.mayOutrun == mayOutrun })
            return CutOverAudit(plan: plan, source: .init(), target: .init(), topics: [])
                .check(failures: [topic: TopicFailure(cause, "a reason", hasRemedy: false)]).isEmpty
        }
        expectTrue(try isAccepted("t1", .compacted, mayOutrun: true))
        expectTrue(try !isAccepted("t1", .compacted, mayOutrun: false))
        expectTrue(try !isAccepted("t0", .compacted, mayOutrun: true))
        expectTrue(try !isAccepted("t0", .expired, mayOutrun: true))
        expectTrue(try !isAccepted("t1", .other, mayOutrun: true))
    }
}
