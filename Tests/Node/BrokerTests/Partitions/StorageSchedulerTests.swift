import Platform
import Simulator
import Synchronization
import TestSupport
import Testing
import WriteAheadLog

@testable import Partitions

/// The order and the pace of background work, in simulated time.
struct StorageSchedulerTests {
    private final class Steps: Sendable {
        let done = Mutex<[(priority: StorageScheduler.Priority, time: Int64)]>([])
    }

    /// Commits that every step delays for its whole duration, or not at all.
    private struct Commits: CommitDelaySource {
        var clock: (any Platform.Clock)?

        var commitDelay: Int64 { clock?.monotonicNanoseconds ?? 0 }
    }

    private let simulation = Simulation(seed: 1)
    private let steps = Steps()

    /// Runs jobs of steps of a megabyte each, on a scheduler per loop that share one budget.
    private func run(
        _ jobs: [(loop: Int, priority: StorageScheduler.Priority, steps: Int)],
        stoppingAfter stop: Int64? = nil
    ) -> [(priority: StorageScheduler.Priority, time: Int64)] {
        let platform = SimulatedPlatform(simulation, host: "node", loopCount: 2)
        defer { platform.end() }
        let budget = DiskBudget(bytesPerSecond: 10_000_000)
        let schedulers = platform.loops.map {
            StorageScheduler(
                loop: $0,
                worker: SegmentWorker(on: platform),
                budget: budget,
                wal: Commits()
            )
        }
        for job in jobs {
            let (loop, scheduler) = (platform.loops[job.loop], schedulers[job.loop])
            Task(executorPreference: loop) { [steps] in
                for _ in 0..<job.steps {
                    await scheduler.run(job.priority) {
                        steps.done.withLock {
                            $0.append((job.priority, loop.clock.monotonicNanoseconds))
                        }
                        return ((), 1_000_000)
                    }
                }
            }
        }
        if let stop {
            _ = simulation.run(for: stop)
            platform.loops[0].execute { schedulers[0].stop() }
        }
        _ = simulation.run(for: .seconds(10))
        return steps.done.withLock { $0 }
    }

    @Test func `the loops of a node share one budget`() throws {
        let done = run([(0, .cleaning, 10), (1, .scrubbing, 10)])
        try #require(done.count == 20)
        // Each loop may be one step ahead of what is paid for.
        #expect(
            (.milliseconds(1_700)...Int64.milliseconds(2_000)).contains(
                done[19].time - done[0].time
            )
        )
    }

    @Test func `a slow flush stalls direct writes only once an exclusive job waits for it`() {
        let platform = SimulatedPlatform(simulation, host: "node", loopCount: 1)
        defer { platform.end() }
        let worker = SegmentWorker(on: platform)
        let scheduler = StorageScheduler(
            loop: platform.loops[0],
            worker: worker,
            budget: DiskBudget(bytesPerSecond: 1),
            wal: Commits()
        )
        scheduler.flush([], isPaced: true) { _ in }
        let later = platform.clock.monotonic + .seconds(1)
        expectTrue(scheduler.isStalled(at: later))
        expectTrue(!scheduler.areWritesStalled(at: later))
        worker.execute {}
        expectTrue(scheduler.areWritesStalled(at: later))
    }

    @Test func `a repair goes before cleaning, and cleaning before scrubbing`() {
        let done = run([(0, .scrubbing, 3), (0, .cleaning, 3), (0, .repair, 3)])
        let last = StorageScheduler.Priority.allCases.compactMap { priority in
            done.lastIndex { $0.priority == priority }
        }
        expectEqual(done.count, 9)
        expectEqual(last, last.sorted())
    }

    @Test(arguments: StorageScheduler.Priority.allCases)
    func `only a repair holds up direct writes`(priority: StorageScheduler.Priority) {
        let platform = SimulatedPlatform(simulation, host: "node", loopCount: 1)
        defer { platform.end() }
        let (main, writer) = (HeldWorker(), HeldWorker())
        let worker = SegmentWorker(main: main, writers: [writer])
        let budget = DiskBudget(bytesPerSecond: 10_000_000)
        let scheduler = StorageScheduler(
            loop: platform.loops[0],
            worker: worker,
            budget: budget,
            wal: Commits()
        )
        Task(executorPreference: platform.loops[0]) { await scheduler.run(priority) { ((), 0) } }
        _ = simulation.run(for: .seconds(1))
        worker.executeDirectWrite({}, then: {})
        expectEqual(main.jobs.count, 1)
        expectEqual(writer.jobs.count, (priority == .repair ? 0 : 1))
        main.finishOne()
        _ = simulation.run(for: .seconds(1))
    }

    @Test(arguments: [(false, 10), (true, 30)])
    func `a step that delays commits is followed by a longer pause`(delays: Bool, pause: Int) {
        let (clock, budget) = (simulation.clock, DiskBudget(bytesPerSecond: 10_000_000))
        let step = BackgroundStep(beside: Commits(clock: delays ? clock : nil), clock: clock)
        simulation.spend(.milliseconds(10))
        budget.charge(1, for: step)
        expectEqual(budget.delay(now: clock.monotonic), .milliseconds(Int64(pause)))
    }

    @Test func `no step begins once the node stops`() {
        expectEqual(run([(0, .cleaning, 10)], stoppingAfter: .milliseconds(250)).count, 3)
    }
}
