import ClusterMetadata
import KafkaProtocol
import LogStorage
import Mirroring
import Partitions
import Platform
import TestSupport
import Testing

/// A mirror whose source deletes records before they are copied.
struct GapTests {
    private func paused(
        _ batches: [RecordBatch],
        _ configs: [String: String] = [:]
    ) throws -> MirrorCluster {
        let cluster = try MirrorCluster {
            ($0.level, $0.configs, $0.source["a"].batches) = (.level4, configs, batches)
        }
        try cluster.waitFor(0..<cluster.source["a"].end)
        cluster.state = .stopped
        cluster.run(seconds: 1)
        return cluster
    }

    private func resume(_ cluster: MirrorCluster, from start: Offset, with batches: [RecordBatch]) {
        (cluster.source["a"].start, cluster.source["a"].batches) = (start, batches)
        cluster.state = .mirroring
    }

    private func transactional(_ producer: Int64, at offset: Offset) -> RecordBatch {
        .records(at: offset, producer: producer, kind: .transactional)
    }

    @Test(arguments: [0, 3])
    func `the copy goes on at the source's start, and every leader knows the gap`(
        left: Int64
    ) throws {
        let cluster = try paused(RecordBatch.singles(0..<5))
        // The epoch of the last copied record ends within the gap.
        cluster.source["a"].epochs = [0, 7]
        resume(cluster, from: 9, with: RecordBatch.singles(9..<9 + left, epoch: 1))
        // No consumer can read across the gap.
        try cluster.eventually { cluster.status()?.logEnd ?? 0 > 5 }
        expectEqual(cluster.status()?.logStart, 9)
        try cluster.waitFor(9..<9 + left)
        try cluster.changeLeader()
        cluster.source["a"].batches.append(.records(at: 9 + left, epoch: 1))
        try cluster.waitFor(9..<10 + left)
        expectEqual(cluster.status()?.gap, 5..<9)
        expectNil(cluster.status()?.failure)
        try expectEqual(cluster.leader().batches().content, cluster.source["a"].batches.content)
        expectTrue(cluster.nodes.allSatisfy { $0.partitions["a"]?.log.logStartOffset == .zero })
    }

    @Test(arguments: [
        ["retention.ms": "60000"], ["retention.ms": "-1", "retention.bytes": "5000"],
    ])
    func `what retention explains is deleted without an act`(configs: [String: String]) throws {
        func batches(_ offsets: Range<Offset>, age: Int64) -> [RecordBatch] {
            offsets.map { .records(at: $0, timestamp: RecordBatch.now - age, valueBytes: 1_000) }
        }
        let cluster = try paused(batches(0..<5, age: 100_000), configs)
        resume(cluster, from: 900, with: batches(900..<906, age: 0))
        try cluster.waitFor(900..<906)
        expectEqual(cluster.acts.count, 0)
    }

    @Test func `a start within a batch takes the batch whole`() throws {
        let cluster = try paused([.records(5)])
        resume(cluster, from: 7, with: [.records(5, at: 5)])
        try cluster.waitFor(7..<10)
        expectNil(cluster.status()?.gap)
    }

    @Test func `transactions that were open before a gap are not decided by later markers`() throws
    {
        let cluster = try paused([1, 2, 3].map { transactional($0, at: Offset($0 - 1)) })
        // The marker of producer 1 is in the gap, 2 aborts later, and 3 commits later.
        let later: [RecordBatch] = [
            transactional(2, at: 10), transactional(3, at: 11), .marker(.abort, of: 2, at: 12),
            .marker(.commit, of: 3, at: 13),
        ]
        resume(cluster, from: 10, with: later)
        try cluster.waitFor(10..<14)
        for node in cluster.nodes {
            let log = try unwrap(node.partitions["a"]).log
            expectEqual(log.firstUnstableOffset, Offset(14))
            let aborted = log.producers.transactions.aborted.overlapping(Offset(10)..<Offset(14))
            expectEqual(aborted.map(\.producerID), [2])
            expectEqual(aborted.first?.firstOffset, Offset(10))
        }
    }

    @Test func `a gap that is too short for its abort markers waits for the next deletion`() throws
    {
        let cluster = try paused([1, 2].map { transactional($0, at: Offset($0 - 1)) })
        resume(cluster, from: 3, with: RecordBatch.singles(3..<8))
        try cluster.eventually { cluster.status()?.delay?.firstRange(of: "too few") != nil }
        try cluster.waitFor(2..<2)
        cluster.source["a"].start = 4
        try cluster.waitFor(4..<8)
        expectEqual(cluster.status()?.lastStable, 8)
    }

    @Test func `a restored source that starts beyond the mirror erases nothing`() throws {
        let cluster = try paused(RecordBatch.singles(0..<5))
        cluster.source["a"].epochs += Array(repeating: 9, count: 100_000)
        resume(cluster, from: 9, with: [])
        try expectEqual(cluster.waitForFailure().kind, .restored)
        try cluster.waitFor(0..<5)
        expectEqual(cluster.acts.count, 0)
        expectNil(cluster.status()?.gap)
    }

    @Test func `a throttled first copy outruns the retention of full partitions`() throws {
        func batch(_ offset: Offset) -> RecordBatch { .records(at: offset, valueBytes: 4_000) }
        let cluster = try MirrorCluster {
            $0.level = .level4
            $0.source.rate = 50_000
            for topic in ["a", "b"] { $0.source[topic].batches = (0..<100).map(batch) }
        }
        // Each partition takes 12 KB a second, and loses a segment of 30 batches at a time.
        for second: Int64 in 0..<60 {
            cluster.run(seconds: 1)
            for topic in ["a", "b"] {
                let end = cluster.source[topic].end
                cluster.source[topic].batches += (end..<end + 3).map(batch)
                if second % 10 == 1 { cluster.source[topic].start += 30 }
            }
        }
        cluster.run(seconds: 2)
        for topic in ["a", "b"] {
            expectTrue(cluster.status(topic)?.lag == 0)
            expectTrue(cluster.status(topic)?.gap != nil)
        }
    }
}
