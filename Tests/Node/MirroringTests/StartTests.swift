import ClusterMetadata
import KafkaProtocol
import LogStorage
import Mirroring
import Partitions
import Platform
import Raft
import RaftRuntime
import TestSupport
import Testing

/// How a mirror follows its source's log start, and when it does not.
struct StartTests {
    private static let hour: Int64 = 3_600_000

    /// Ten records, of which the first `old` are two hours old; the retention is an hour.
    private func start(
        old: Offset = 0,
        level: FeatureLevel = .level4,
        _ configs: [String: String] = ["retention.ms": "\(hour)"]
    ) throws -> MirrorCluster {
        let cluster = try MirrorCluster {
            ($0.level, $0.configs, $0.retentionCheck) = (level, configs, .seconds(3_600))
            $0.source["a"].batches = (Offset(0)..<10).map {
                let age = $0 < old ? 2 * Self.hour : 0
                return .records(at: $0, timestamp: RecordBatch.now - age, valueBytes: 1_000)
            }
        }
        try cluster.waitFor(0..<10)
        return cluster
    }

    private func physicalStarts(_ cluster: MirrorCluster) -> [Offset?] {
        cluster.nodes.map { $0.partitions["a"]?.log.logStartOffset }
    }

    private func undo(_ act: Int64, in cluster: MirrorCluster) throws {
        let command = PartitionCommand.hiding(.reveal(acts: [act]))
        let partition = try unwrap(cluster.leader().partitions["a"])
        try cluster.leader().on { _, _ in
            _ = try await partition.replica.proposeAndWait(RaftPayload(command.encoded()))
        }
    }

    /// As a restore leaves the source, with the records from `start` on.
    private func restore(_ cluster: MirrorCluster, from start: Offset) {
        cluster.source["a"].epochs += Array(repeating: 10, count: 100_000)
        cluster.source["a"].start = start
        // A restarted leader asks for the source's epoch again.
        cluster.state = .stopped
        cluster.state = .mirroring
    }

    @Test(arguments: [
        ["retention.ms": "\(hour)"], ["retention.ms": "-1", "retention.bytes": "6000"],
    ])
    func `the source's steady retention makes no act`(configs: [String: String]) throws {
        let cluster = try start(old: 4, configs)
        for start: Offset in [2, 4] {
            cluster.source["a"].start = start
            try cluster.waitFor(start..<10)
        }
        expectEqual(cluster.acts.count, 0)
        expectEqual(physicalStarts(cluster), [4, 4, 4])
    }

    @Test(arguments: [
        ["retention.ms": "\(hour)"], ["retention.ms": "-1", "retention.bytes": "6000"],
    ])
    func `a jump beyond the retention hides the records`(configs: [String: String]) throws {
        let cluster = try start(old: 4, configs)
        cluster.source["a"].start = 7
        try cluster.waitFor(7..<10)
        expectEqual(cluster.acts.count, 1)
        expectEqual(physicalStarts(cluster), [0, 0, 0])
        expectEqual(cluster.status()?.logStart, 7)
    }

    @Test func `what an undo has brought back is not hidden again, by any leader`() throws {
        let cluster = try start()
        cluster.source["a"].start = 7
        try cluster.waitFor(7..<10)
        try undo(1, in: cluster)
        for start: Offset in [7, 8, 9] {
            cluster.source["a"].start = start
            cluster.run(seconds: 3)
            try cluster.changeLeader()
            try cluster.waitFor(0..<10)
        }
        cluster.source["a"].batches.append(.records(at: 10))
        try cluster.waitFor(0..<11)
        expectEqual(cluster.acts.count, 1)
    }

    @Test func `an undo at the source is followed as far as it goes, and so is the next deletion`()
        throws
    {
        let cluster = try start(level: .level5)
        for start: Offset in [4, 10, 7, 2, 8, 0, 5] {
            cluster.source["a"].start = start
            try cluster.waitFor(start..<10)
            if start == 2 { try cluster.changeLeader() }
            cluster.run(seconds: 2)
            expectEqual(cluster.status()?.contents.revealsBefore, start)
        }
        expectEqual(physicalStarts(cluster), [0, 0, 0])
        expectEqual(cluster.status()?.contents.redundancy, .redundant)
    }

    @Test func `an undo at the source reveals nothing before a gap`() throws {
        let cluster = try start(level: .level5)
        cluster.source["a"].batches += RecordBatch.singles(10..<20)
        for start: Offset in [12, 15, 0] {
            cluster.source["a"].start = start
            try cluster.waitFor(max(12, start)..<20)
        }
        expectEqual(cluster.status()?.contents.revealsBefore, 0)
    }

    @Test func `after an undo on both sides the next deletion is followed`() throws {
        let cluster = try start()
        for act: Int64 in [1, 2] {
            cluster.source["a"].start = 7
            try cluster.waitFor(7..<10)
            try undo(act, in: cluster)
            cluster.source["a"].start = 0
            cluster.run(seconds: 2)
            try cluster.waitFor(0..<10)
        }
    }

    @Test(arguments: [FeatureLevel.level3, .level4])
    func `a source that is restored without its records erases nothing, even on a resume`(
        level: FeatureLevel
    ) throws {
        let cluster = try start(level: level)
        restore(cluster, from: 10)
        try expectEqual(cluster.waitForFailure().kind, .restored)
        cluster.source["a"].batches.append(.records(at: 10, epoch: 100_000))
        cluster.state = .stopped
        try cluster.changeLeader()
        cluster.state = .mirroring
        try expectEqual(cluster.waitForFailure().kind, .restored)
        try cluster.waitFor(0..<10)
        expectEqual(cluster.acts.count, 0)
    }

    @Test func `a source that is restored with its records is followed as before`() throws {
        let cluster = try start()
        restore(cluster, from: 0)
        cluster.run(seconds: 3)
        try cluster.changeLeader()
        cluster.source["a"].start = 10
        try cluster.waitFor(10..<10)
        expectNil(cluster.status()?.failure)
    }

    @Test func `a resume after a divergence leaves the earlier records to retention`() throws {
        let cluster = try start()
        let copied = cluster.source["a"].batches
        cluster.source["a"].batches.removeLast(3)
        try expectEqual(cluster.waitForFailure().kind, .truncated)
        cluster.source["a"].batches = copied + RecordBatch.singles(10..<12)
        cluster.source["a"].start = 9
        cluster.state = .stopped
        cluster.run(seconds: 1)
        try cluster.changeLeader()
        cluster.state = .mirroring
        try cluster.waitFor(0..<12)
        cluster.run(seconds: 3)
        try cluster.waitFor(0..<12)
        expectEqual(cluster.acts.count, 0)
    }

    @Test func `a source whose epoch stays below that of the copied records fails the topic`()
        throws
    {
        let cluster = try MirrorCluster {
            ($0.source["a"].epochs, $0.source["a"].batches) = ([0, 0], [.records(3, epoch: 1)])
        }
        try cluster.waitFor(0..<3)
        cluster.source["a"].epochs = [0]
        try cluster.changeLeader()
        cluster.run(seconds: 60)
        expectTrue(cluster.status()?.failure == nil)
        expectTrue(cluster.status()?.delay != nil)
        try expectEqual(cluster.waitForFailure().kind, .truncated)
    }
}
