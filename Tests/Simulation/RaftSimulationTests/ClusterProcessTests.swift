import ClusterSimulation
import TestSupport
import Testing

/// Simulated clusters in processes of their own, as `chronik-sim cluster` plays them.
@Suite struct ClusterProcessTests {
    /// Tests/Cluster/test_simulator.py compares processes with each other.
    @Test func `a seed is the same run in a process of its own and among others`() async throws {
        let seconds: Int64 = sized(1, full: 2)
        let nodes: Int = sized(1, full: 3)
        let arguments = ["cluster", "--seeds", "1-2", "--seconds", "\(seconds)", "--tally"]
        let lines = try await ChronikSim.said(by: arguments + ["--nodes", "\(nodes)"]).prefix(2)
        // In this process, backwards.
        let here = (1...2 as ClosedRange<UInt64>).reversed().map { seed in
            let plan = ClusterPlan(seed: seed, nodes: nodes, seconds: seconds)
            return "\(seed) \(ClusterRun.play(plan).trace)"
        }
        let traces = lines.map {
            $0.split(separator: " ").prefix(2).joined(separator: " ")
        }
        expectEqual(traces, here.reversed())
    }
}
