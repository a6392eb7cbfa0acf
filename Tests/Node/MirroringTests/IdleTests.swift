import ClusterMetadata
import KafkaProtocol
import LogStorage
import Partitions
import Platform
import Raft
import RaftRuntime
import TestSupport
import Testing

@testable import Mirroring

/// A mirror that has everything, and that the fetches of its session no longer look at.
struct IdleTests {
    private func idle() throws -> MirrorCluster {
        let cluster = try MirrorCluster {
            ($0.level, $0.retentionCheck) = (.level4, .seconds(3_600))
            $0.source["a"].batches = RecordBatch.singles(0..<10)
        }
        try cluster.waitFor(0..<10)
        cluster.run(seconds: 3)
        return cluster
    }

    @Test func `its lag is known for as long as the source responds`() throws {
        let cluster = try idle()
        let contact = try unwrap(cluster.status()?.lastContact)
        cluster.run(seconds: 20)
        expectEqual(cluster.status()?.lag, 0)
        expectTrue(try unwrap(cluster.status()?.lastContact) > contact + 18_000)
        cluster.source.condition = .unresponsive
        cluster.run(seconds: 7)
        expectNil(cluster.status()?.lag)
    }

    @Test func `a throttled response says nothing of it, and is named as a delay`() throws {
        let cluster = try idle()
        cluster.source.throttleMilliseconds = 50
        cluster.run(seconds: 7)
        expectNil(cluster.status()?.lag)
        #expect(cluster.status()?.delay?.firstRange(of: "throttles") != nil)
        cluster.source.throttleMilliseconds = 0
        cluster.run(seconds: 2)
        expectEqual(cluster.status()?.lag, 0)
        expectNil(cluster.status()?.delay)
    }

    @Test func `its last record is compared on a new connection`() throws {
        let cluster = try idle()
        cluster.source.condition = .closing
        cluster.run(seconds: 2)
        #expect(cluster.status()?.delay != nil)
        cluster.source["a"].batches[9] = .records(at: 9, valueBytes: 77)
        cluster.source["a"].start = 5
        cluster.source.condition = .healthy
        try expectEqual(cluster.waitForFailure().kind, .truncated)
        try cluster.waitFor(0..<10)
    }

    @Test func `the time that it was idle does not count as behind`() throws {
        let cluster = try MirrorCluster {
            $0.configs = ["cleanup.policy": "compact", "delete.retention.ms": "40000"]
            ($0.retentionCheck, $0.source["a"].batches) = (.seconds(5), [.records(at: 0)])
        }
        try cluster.waitFor(0..<1)
        cluster.run(seconds: 50)
        try cluster.leader().kill()
        cluster.source["a"].batches.append(.records(at: 5))
        try cluster.waitFor(0..<6)
    }

    @Test func `an undo of its hidden records is recorded at once`() throws {
        let cluster = try idle()
        cluster.source["a"].start = 7
        try cluster.waitFor(7..<10)
        cluster.run(seconds: 3)
        let partition = try unwrap(cluster.leader().partitions["a"])
        let command = PartitionCommand.hiding(.reveal(acts: [1]))
        try cluster.leader().on { _, _ in
            _ = try await partition.replica.proposeAndWait(RaftPayload(command.encoded()))
        }
        cluster.run(seconds: 2)
        expectTrue(try unwrap(partition.log.mirror).history.undoneAt > 0)
    }
}
