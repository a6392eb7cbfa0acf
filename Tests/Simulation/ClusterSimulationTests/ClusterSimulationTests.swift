import Platform
import TestSupport
import Testing

@testable import ClusterSimulation

/// Whole clusters under faults: a few of the runs that `chronik-sim cluster` plays by the thousand.
///
/// One after the other, because each keeps a processor busy.
@Suite(.serialized) struct ClusterSimulationTests {
    private static func play(_ plan: ClusterPlan) -> ClusterOutcome {
        let outcome = ClusterRun.play(plan)
        for violation in outcome.violations {
            Issue.record("\(violation)\n\(plan.command)")
        }
        return outcome
    }

    /// `make test-simulation` plays more.
    @Test(arguments: sized([1], full: [1, 2]) as [UInt64])
    func `a cluster becomes whole again and has lost nothing`(seed: UInt64) {
        let outcome = Self.play(ClusterPlan(seed: seed, seconds: 3))
        #expect(outcome.produced > 0)
    }

    /// Tests/Cluster/test_simulator.py compares long runs, and runs of different processes.
    @Test func `two runs of one seed are the same to the last event, and another's are not`() {
        let seconds: Int64 = sized(1, full: 2)
        let nodes: Int = sized(1, full: 3)
        let runs = [13, 13, 11].map {
            Self.play(ClusterPlan(seed: $0, nodes: nodes, seconds: seconds))
        }
        expectEqual(runs[0].trace, runs[1].trace)
        expectEqual(runs[0].steps, runs[1].steps)
        expectEqual(runs[0].produced, runs[1].produced)
        #expect(runs[0].trace != runs[2].trace)
    }

    @Test
    func `a course has faults several times in ten minutes, and time for them passes only then`() {
        for seed in 1...sized(3, full: 50) {
            var generator = SeededGenerator(seed: UInt64(seed))
            let course = Course(seconds: 600, from: .seconds(7), &generator)
            #expect(course.episodeCount >= 4)
            expectNil(course.calm(at: .seconds(7)))
            expectNil(course.calm(at: .seconds(607)))
            var fault: Int64 = 0
            var time = Int64.seconds(7)
            while time < .seconds(607) {
                if let calm = course.calm(at: time) {
                    time += calm
                } else {
                    expectEqual(course.delay(of: fault, at: .seconds(7)), time - .seconds(7))
                    fault += .milliseconds(1)
                    time += .milliseconds(1)
                }
            }
            expectNil(course.delay(of: fault + 1, at: .seconds(7)))
            #expect(fault < .seconds(120))
        }
    }

    @Test(arguments: [(minutes: 59, hasNights: false), (minutes: 600, hasNights: true)])
    func `only a run of an hour and more has nights`(minutes: Int64, hasNights: Bool) {
        for seed in 1...sized(3, full: 50) {
            var generator = SeededGenerator(seed: UInt64(seed))
            let course = Course(seconds: 60 * minutes, from: 0, &generator)
            var longest: Int64 = 0
            for second in 0..<60 * minutes {
                longest = max(longest, course.calm(at: .seconds(second)) ?? 0)
            }
            expectEqual((longest > .seconds(540)), hasNights)
        }
    }

    @Test func `a cluster of one node and one of five are as good`() {
        for (seed, nodes) in [(21, 1), (22, 5)] {
            let plan = ClusterPlan(
                seed: UInt64(seed),
                nodes: nodes,
                seconds: 3,
                faults: [.kills, .powerCuts, .pauses]
            )
            #expect(Self.play(plan).produced > 0)
        }
    }

    @Test func `disks that lie about fdatasync are found out`() {
        let isFound = (31...40).contains { seed in
            let plan = ClusterPlan(
                seed: UInt64(seed),
                seconds: 10,
                faults: [.blackouts],
                plant: .lyingSync
            )
            return !ClusterRun.play(plan).violations.isEmpty
        }
        expectTrue(isFound)
    }

    @Test func `the command of a plan plays the same plan`() {
        let plan = ClusterPlan(
            seed: 7,
            nodes: 5,
            seconds: 90,
            faults: [.clogs, .wipes],
            plant: .lyingSync
        )
        expectEqual(
            plan.command,
            "chronik-sim cluster --seed 7 --nodes 5 --seconds 90"
                + " --faults clogs,wipes --plant lying-sync"
        )
        expectEqual(ClusterPlan(seed: 9).command, "chronik-sim cluster --seed 9")
    }

    @Test func `faults are read as they are written`() {
        for fault in ClusterFaults.names.map(\.fault) + [.all, []] {
            expectEqual(ClusterFaults(fault.text), fault)
        }
        expectNil(ClusterFaults("rain"))
        expectEqual(ClusterFaults("targeted"), .targeted)
        expectEqual(ClusterFaults("upsets"), .targeted)
    }
}
