import Platform
import Simulator
import TestSupport
import Testing

extension Simulations {
    /// What runs at an `await` that has nothing to wait for.
    struct SchedulingTests {
        private actor Gate: LoopActor {
            nonisolated let loop: EventLoop
            private var isOpen = false
            private var waiter: UnsafeContinuation<Void, Never>?

            init(_ loop: EventLoop) { self.loop = loop }

            func pass(checkingInOneStep: Bool) async {
                loop.execute {
                    self.onLoop {
                        $0.isOpen = true
                        $0.waiter.take()?.resume()
                    }
                }
                if checkingInOneStep {
                    await suspend(unless: isOpen) { waiter = $0 }
                } else if !isOpen {
                    await withUnsafeContinuation { waiter = $0 }
                }
            }
        }

        /// Whether a task that prefers the first loop passes a gate of the loop with that index.
        private func passes(_ scheduling: Scheduling, on index: Int, inOneStep: Bool) -> Bool {
            let simulation = Simulation(seed: 1, scheduling: scheduling)
            let platform = SimulatedPlatform(simulation, host: "one", loopCount: 2)
            let gate = Gate(platform.loops[index])
            return platform.run(for: .seconds(1)) {
                await gate.pass(checkingInOneStep: inOneStep)
            } != nil
        }

        @Test(arguments: [0, 1])
        func `interleaving loses the wake-up of a wait that checks before its await`(loop: Int) {
            expectTrue(!passes(.interleaving, on: loop, inOneStep: false))
            expectTrue(passes(.continuing, on: loop, inOneStep: false))
        }

        @Test(arguments: [Scheduling.interleaving, .continuing], [0, 1])
        func `a wait that checks and registers in one step ends`(_ kind: Scheduling, loop: Int) {
            expectTrue(passes(kind, on: loop, inOneStep: true))
        }

        @Test func `half of the seeds interleave, whatever their remainder`() {
            for remainder in 0..<4 as Range<UInt64> {
                let seeds = stride(from: remainder, to: 400, by: 4)
                expectEqual(seeds.count { Simulation(seed: $0).scheduling == .interleaving }, 50)
            }
        }
    }
}
