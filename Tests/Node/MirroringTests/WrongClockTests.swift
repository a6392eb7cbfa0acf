import ClusterMetadata
import KafkaProtocol
import LogStorage
import Mirroring
import Partitions
import Platform
import Raft
import RaftRuntime
import Simulator
import TestSupport
import Testing

/// Mirrors on nodes whose system clocks have left the cluster's time.
struct WrongClockTests {
    private static let day: Int64 = 86_400_000

    @Test func `a clock that is ahead does not hide what an undo has brought back`() throws {
        let cluster = try MirrorCluster {
            ($0.level, $0.source["a"].batches) = (.level4, RecordBatch.singles(0..<10))
        }
        try cluster.waitFor(0..<10)
        cluster.source["a"].start = 7
        try cluster.waitFor(7..<10)
        let leader = try cluster.leader()
        let partition = try unwrap(leader.partitions["a"])
        let command = PartitionCommand.hiding(.reveal(acts: [1]))
        try leader.on { _, _ in
            _ = try await partition.replica.proposeAndWait(RaftPayload(command.encoded()))
        }
        cluster.run(seconds: 2)
        leader.platform?.wallOffsetMilliseconds = 2 * Self.day
        cluster.source["a"].start = 9
        cluster.run(seconds: 3)
        expectEqual(leader.offsets(), 0..<10)
    }

    @Test func `a new leader whose clock is behind doubts an old open transaction`() throws {
        let cluster = try MirrorCluster {
            $0.configs = ["cleanup.policy": "compact", "delete.retention.ms": "20000"]
            $0.level = .level4
            $0.source["a"].batches = [.records(producer: 4, kind: .transactional)]
        }
        try cluster.waitFor(0..<1)
        cluster.state = .stopped
        cluster.run(seconds: 25)
        for node in cluster.nodes { node.platform?.wallOffsetMilliseconds = -Self.day }
        try cluster.leader().kill()
        cluster.source["a"].batches = [.records(at: 5)]
        cluster.state = .mirroring
        let failure = try cluster.waitForFailure()
        #expect(failure.description.firstRange(of: "transaction at offset 0") != nil)
    }
}
