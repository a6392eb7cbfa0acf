import Bytes
import Platform
import Raft
import Simulator
import TestSupport
import Testing

@testable import RaftRuntime

private final class MachineWithoutSnapshots: StateMachine {
    struct Refusal: Error {}

    let lastApplied = LogIndex.zero

    func apply(_ entry: RaftEntry) -> ByteSlice { ByteSlice() }
    func snapshot(lastIndex: LogIndex, lastTerm: Term) throws -> ByteSlice { throw Refusal() }
    func restore(_ snapshot: ByteSlice, lastIndex: LogIndex, lastTerm: Term) throws {}
}

struct HostedMachineTests {
    @Test func `a snapshot that keeps failing for a follower is reported once`() async throws {
        let result = await #expect(processExitsWith: .success, observing: [\.standardErrorContent])
        {
            let simulation = Simulation(seed: 1)
            let platform = SimulatedPlatform(simulation, host: "node")
            let hosted = HostedMachine(
                MachineWithoutSnapshots(),
                group: 7,
                files: HostFiles(files: SimulatedFileSystem(simulation), directory: "/data"),
                worker: platform.makeWorker(name: "images"),
                loop: platform.loops[0],
                budget: nil
            )
            for _ in 0..<3 { _ = try? hosted.openSnapshot(lastIndex: .zero, lastTerm: Term(1)) }
        }
        let text = String(decoding: try unwrap(result).standardErrorContent, as: UTF8.self)
        let lines = text.split(separator: "\n")
        expectEqual(lines.count { $0.contains("a follower cannot catch up") }, 1, "\(text)")
    }
}
