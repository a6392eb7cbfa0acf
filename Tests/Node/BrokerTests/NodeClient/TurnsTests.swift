import NodeClient
import Platform
import Simulator
import TestSupport
import Testing

struct TurnsTests {
    /// Tasks that enter a queue, and stay inside until the test lets one leave.
    private final class Visitors: @unchecked Sendable {
        // Unchecked: the simulation runs on one thread.
        let queue = Turns(2)
        private(set) var admitted: [Int] = []
        private(set) var turnedAway: [Int] = []
        private let simulation = Simulation(seed: 1)
        private lazy var platform = SimulatedPlatform(simulation, host: "node")

        func arrive(_ number: Int, unless cancellation: Cancellation? = nil) {
            run { [self] in
                if await queue.enter(unless: cancellation) {
                    admitted.append(number)
                } else {
                    turnedAway.append(number)
                }
            }
        }

        func leave() { run { [self] in queue.leave() } }

        func run(_ body: @escaping @Sendable () async -> Void) {
            Task(executorPreference: platform.loops[0]) { await body() }
            _ = simulation.run(for: .milliseconds(100))
        }
    }

    private let visitors = Visitors()

    @Test func `tasks enter in the order of their arrival, as others leave`() {
        for number in 0..<4 { visitors.arrive(number) }
        expectEqual(visitors.admitted, [0, 1])
        visitors.leave()
        visitors.arrive(4)
        expectEqual(visitors.admitted, [0, 1, 2])
        for _ in 0..<3 { visitors.leave() }
        expectEqual(visitors.admitted, [0, 1, 2, 3, 4])
        expectTrue(!visitors.queue.isIdle)
        visitors.leave()
        expectTrue(visitors.queue.isIdle)
    }

    @Test func `a cancelled task gives up its place, unless it was let in first`() {
        let (early, late) = (Cancellation(), Cancellation())
        for (number, cancellation) in [nil, nil, early, late, nil].enumerated() {
            visitors.arrive(number, unless: cancellation)
        }
        visitors.run { [visitors] in
            early.cancel()
            visitors.queue.leave()
            late.cancel()
        }
        visitors.arrive(5, unless: early)
        expectEqual(visitors.admitted, [0, 1, 3])
        expectEqual(visitors.turnedAway, [2, 5])
        for _ in 0..<3 { visitors.leave() }
        expectEqual(visitors.admitted, [0, 1, 3, 4])
        expectTrue(visitors.queue.isIdle)
    }
}
