import ClusterSimulation
import TestSupport
import Testing

/// Simulated clusters in processes of their own, as `chronik-sim cluster` plays them.
struct ClusterProcessTests {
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

    /// The seed decides the objects' encryption keys too.
    @Test func `a swarm replicates through a bucket that alters objects, alike in two runs`()
        async throws
    {
        let arguments = [
            "swarm", "--seed", "1", "--seconds", "1", "--features", "bucket-replication",
            "--faults", "object-damage",
        ]
        let first = try await ChronikSim.said(by: arguments)
        let reached = try unwrap(first.first { $0.hasPrefix("reached ") }).split(separator: " ")
        let marks: [Substring] = [
            "used-bucket-replication", "replication-object-refused", "fallback-named",
            "replication-objects-swept",
        ]
        expectEqual(marks.filter(reached.contains), marks)
        let second = try await ChronikSim.said(by: arguments)
        let trace = try unwrap(first.last?.split(separator: " ").last)
        expectEqual(second.last?.split(separator: " ").last, trace)
    }
}
