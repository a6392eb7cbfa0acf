import KafkaHistory
import Platform
import ShareDelivery
import TestSupport
import Testing

@testable import ClusterSimulation

extension ClusterSimulationTests {
    @Test func `share groups settle every record although every leader is killed`() {
        var plan = ClusterPlan(seed: firstSeed(), faults: .kills)
        plan.hasShareGroups = true
        let outcome = ClusterRun.play(plan) { world, _ in
            world.record(.fault("a script of kills"))
            for node in world.nodes {
                let before = world.counts.deliveries
                let wanted = before + sized(10, full: 30)
                world.expect("records are delivered") { world.counts.deliveries >= wanted }
                node.kill()
                node.start()
                world.expect("the node is back") { node.isUp }
            }
        }
        expectEqual(outcome.violations, [], "\(outcome.lastEvents.joined(separator: "\n"))")
    }

    /// Plays the first seed that draws such queues, without faults, until each mark is reached.
    private func playQueues(
        reaching marks: [CoverageMark],
        where fits: (SharePlan, ClusterShape) -> Bool
    ) throws {
        let plans = (sized(500, full: 1)...20_000 as ClosedRange<UInt64>).lazy.map { seed in
            var plan = ClusterPlan(seed: seed, faults: [])
            plan.hasShareGroups = true
            return plan
        }
        let found = plans.first { plan in
            let world = ClusterWorld(plan, narrate: nil)
            guard sized(world.widePartitions.isEmpty, full: true) else { return false }
            return world.shares.map { fits($0, world.shape) } ?? false
        }
        let outcome = ClusterRun.play(try unwrap(found)) { world, _ in
            for mark in marks { world.expect("\(mark.rawValue) is reached") { mark.count > 0 } }
        }
        expectEqual(outcome.violations, [], "\(outcome.lastEvents.joined(separator: "\n"))")
    }

    @Test func `a deserted queue's jobs become dead letters, also those at the size limit`() throws
    {
        let marks: [CoverageMark] = [
            .retentionHeld, .retentionBoundReached, .deadLetterOversized, .deadLetterReduced,
        ]
        try playQueues(reaching: marks) { plan, _ in
            plan.queue.stranded == .deserted && plan.queue.maxLetterBytes == 1_500
                && plan.groups[0].rules.deadLetters?.copiesRecords == true
        }
    }

    @Test func `a compacted queue keeps its jobs, and its letters go in no circle`() throws {
        try playQueues(reaching: [.compactionHeld, .deadLetterCircleBroken]) { plan, _ in
            let rules = plan.groups[0].rules
            // A letter must fail as often as its job did before it could go in a circle.
            let failsSoon = plan.queue.hasPoison && rules.deliveryLimit == 2 && rules.backoff < 100
            return plan.queue.isCompacted && plan.groups[0].topics.contains(SharePlan.deadLetters)
                && rules.delay > 0 && sized(failsSoon, full: true)
        }
    }

    @Test func `waiting jobs leave memory, and a timestamp that is ahead holds none`() throws {
        let marks: [CoverageMark] = [
            .shareRecordsDeferred, .shareDeferredReread, .shareKeySearched, .shareWaitCorrected,
        ]
        try playQueues(reaching: marks) { plan, shape in
            shape.shareWaitingRecords == 4 && plan.queue.hasEarlyTimestamps
                && plan.groups.contains { $0.rules.ordersByKey && $0.rules.delay > 0 }
        }
    }

    @Test func `a share of the seeds has each workload, unless the faults are given`() {
        let seeds = 1...100 as ClosedRange<UInt64>
        let drawn = seeds.map { ClusterPlan(seed: $0).withDrawnWorkloads }
        let given = seeds.map { ClusterPlan(seed: $0, faults: .kills).withDrawnWorkloads }
        for workload in [\ClusterPlan.hasShareGroups, \.hasRegistry, \.hasStreamsGroup] {
            #expect((20..<50).contains(drawn.count { $0[keyPath: workload] == true }))
            expectTrue(given.allSatisfy { $0[keyPath: workload] == false })
        }
        var plan = ClusterPlan(seed: 9)
        plan.hasShareGroups = true
        expectEqual(plan.command, "chronik-sim cluster --seed 9 --share-groups yes")
    }
}
