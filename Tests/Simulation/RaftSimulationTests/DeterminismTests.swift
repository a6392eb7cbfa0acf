import RaftSimulation
import TestSupport
import Testing

/// One seed is one run: whatever the process, its hash seed, and what it played before.
struct DeterminismTests {
    @Test func `a seed is the same run in every process, alone or among others`() async throws {
        let last: Int = sized(10, full: 30)
        let together = try await ChronikSim.said(by: ["groups", "--tally", "--seeds", "1-\(last)"])
        expectEqual(together.count, last)
        let alike = try await ChronikSim.said(
            by: ["groups", "--tally", "--seeds", "1-\(last)"],
            hashesAlike: true
        )
        expectEqual(together, alike)
        for seed in [last, 7, 1] {
            let alone = try await ChronikSim.said(by: ["groups", "--tally", "--seeds", "\(seed)"])
            expectEqual(alone, [together[seed - 1]])
        }
        // In this process, backwards.
        let here: [String] = (1...last).reversed().map { seed in
            let outcome = Simulation(SimulationPlan(seed: UInt64(seed))).run()
            return "\(seed) \(String(outcome.trace, radix: 16)) ok"
        }
        let there: [String] = together.reversed().map { String($0) }
        expectEqual(there, here)
    }

    @Test func `a run is narrated in the same words in every process`() async throws {
        let arguments = ["groups", "--seed", "9", "--events", "300", "--verbose"]
        let words = try await ChronikSim.said(by: arguments)
        #expect(words.count > 100)
        try await expectEqual(ChronikSim.said(by: arguments, hashesAlike: true), words)
    }
}
