import ClusterMetadata
import KafkaProtocol
import Mirroring
import Platform
import TestSupport
import Testing

/// A source that has lost cached records, which the mirror had copied.
struct CachedLossTests {
    private let copied = RecordBatch.singles(0..<5)

    private func stopped(
        at level: FeatureLevel = .level5,
        _ configs: [String: String] = [:]
    ) throws -> MirrorCluster {
        let cluster = try MirrorCluster {
            ($0.level, $0.configs, $0.source["a"].batches) = (level, configs, copied)
        }
        try cluster.waitFor(0..<5)
        cluster.state = .stopped
        cluster.run(seconds: 2)
        return cluster
    }

    private func lose(
        from first: Offset,
        skipping count: Int64 = 1_000_000,
        in cluster: MirrorCluster
    ) {
        let gap = RecordBatch.gap(
            first..<first + count,
            leaderEpoch: LeaderEpoch(1)
        )
        cluster.source["a"].epochs.append(first)
        cluster.source["a"].batches =
            Array(copied[..<Int(first.rawValue)]) + [gap, .records(at: first + count, epoch: 1)]
    }

    @Test(arguments: [0, 2, 4] as [Offset], [FeatureLevel.level4, .level5])
    func `the mirror keeps the lost records and goes on, also if it failed before the upgrade`(
        first: Offset,
        level: FeatureLevel
    ) throws {
        let cluster = try stopped(at: level)
        lose(from: first, in: cluster)
        cluster.state = .mirroring
        if level == .level4 {
            try expectEqual(cluster.waitForFailure().kind, .truncated)
            cluster.state = .stopped
            cluster.run(seconds: 1)
            cluster.level = .level5
            for node in cluster.nodes { node.kill() }
            for node in cluster.nodes { try node.start() }
            cluster.state = .mirroring
        }
        try cluster.waitFor(0..<first + 1_000_001)
        try cluster.changeLeader()
        try cluster.eventually { cluster.status()?.lag == 0 }
        expectEqual(cluster.status()?.contents.lostAtSource, [first..<5])
        expectEqual(cluster.status()?.contents.redundancy, .hasOwnRecords)
        let all = copied + cluster.source["a"].batches.suffix(1)
        try expectEqual(cluster.leader().batches().content, all.content)
    }

    @Test func `a lost value is no missed tombstone`() throws {
        let cluster = try stopped(["cleanup.policy": "compact", "delete.retention.ms": "1000"])
        lose(from: 2, in: cluster)
        cluster.state = .mirroring
        try cluster.eventually { cluster.status()?.isBeingVerified == true }
        try cluster.eventually { cluster.status()?.isBeingVerified == false }
        expectNil(cluster.status()?.failure)
    }

    enum Divergence: CaseIterable { case reusedOffset, shortGap, otherRecordBefore, restore }

    @Test(arguments: Divergence.allCases)
    func `a divergence still stops the mirror`(divergence: Divergence) throws {
        let cluster = try stopped()
        lose(from: 2, skipping: divergence == .shortGap ? 1_000 : 1_000_000, in: cluster)
        switch divergence {
        case .reusedOffset:
            cluster.source["a"].batches[2] = .records(at: 3, epoch: 1, valueBytes: 1)
        case .shortGap: cluster.source["a"].batches.append(.records(at: 2_000_000, epoch: 1))
        case .otherRecordBefore: cluster.source["a"].batches[1] = .records(at: 1, valueBytes: 1)
        case .restore: cluster.source["a"].epochs += Array(repeating: 1_000_003, count: 100_000)
        }
        cluster.state = .mirroring
        try expectEqual(cluster.waitForFailure().kind, .truncated)
        try cluster.waitFor(0..<5)
    }
}
