import ClusterMetadata
import Compression
import KafkaMessages
import KafkaProtocol
import LogStorage
import Mirroring
import NodeCore
import Partitions
import Platform
import Simulator
import TestSupport
import Testing

struct CopyTests {
    private static let compacted = ["cleanup.policy": "compact", "delete.retention.ms": "5000"]

    @Test func `scenario 69: every replica keeps odd batches and huge gaps through a restart`()
        throws
    {
        let (start, far): (Offset, Offset) = (Offset(5 << 31), Offset(8 << 31))
        var sent = Codec.allCases.enumerated().map {
            RecordBatch.records(2, at: start + 2 * Int64($0), codec: $1)
        }
        sent.append(try RecordBatch.records(5, at: start + 20, codec: .gzip).keeping([start + 21]))
        sent.append(.records(2, at: far, producer: 4, kind: .transactional))
        sent.append(.marker(.abort, of: 4, at: far + 2))
        sent.append(.records(at: far + 3, producer: 5, kind: .transactional))
        let cluster = try MirrorCluster {
            ($0.source["a"].start, $0.source["a"].batches) = (start + 1, sent)
        }
        try cluster.waitFor(start + 1..<far + 4)
        for (index, node) in cluster.nodes.enumerated() {
            try expectEqual(node.batches().content, sent.content)
            try expectEqual(node.batches().count, sent.count, "no gap batch comes from memory")
            if index > 0 { try node.flush() }
            node.kill()
            try node.start()
            try cluster.waitFor(start + 1..<far + 4)
            try expectEqual(node.batches().content, sent.content)
            try expectEqual(node.batches().count, sent.count, "nor from a run of segments")
            let log = try unwrap(node.partitions["a"]).log
            expectEqual(log.lastStableOffset, far + 3)
            expectEqual(log.producers.transactions.aborted.count, 1)
        }
    }

    @Test func `a backlog is copied once although leaders are killed`() throws {
        let sent = RecordBatch.singles(0..<300, bytes: 4_000)
        let cluster = try MirrorCluster { $0.source["a"].batches = sent }
        for end: Offset in [1, 100, 200] {
            try cluster.eventually { cluster.status()?.logEnd ?? 0 >= end }
            try cluster.changeLeader()
        }
        try cluster.waitFor(0..<300)
        for node in cluster.nodes { try expectEqual(node.batches().content, sent.content) }
        try cluster.eventually { cluster.status()?.lag == 0 }
    }

    @Test func `the link's rate bounds the copying, and can be lifted`() throws {
        let cluster = try MirrorCluster {
            ($0.source["a"].batches, $0.source.rate) = (
                RecordBatch.singles(0..<200, bytes: 4_000), 40_000
            )
        }
        try cluster.eventually { cluster.status()?.logEnd ?? 0 > 0 }
        cluster.run(seconds: 8)
        let status = try unwrap(cluster.status())
        #expect((280_000...360_000).contains(status.copiedBytes))
        #expect((30_000...50_000).contains(status.bytesPerSecond))
        expectEqual(status.lag, 200 - status.logEnd)
        cluster.source.rate = nil
        cluster.run(seconds: 2)
        expectEqual(cluster.status()?.logEnd, 200)
    }

    @Test func `scenario 67: after a change of leader an idle mirror follows the source's start`()
        throws
    {
        let cluster = try MirrorCluster { $0.source["a"].batches = [.records(10)] }
        try cluster.waitFor(0..<10)
        for start: Offset in [4, 10] {
            try cluster.changeLeader()
            cluster.source["a"].start = start
            try cluster.waitFor(start..<10)
        }
    }

    @Test func `our retention deletes nothing until the topic is promoted`() throws {
        let cluster = try MirrorCluster {
            $0.configs = ["retention.ms": "1000", "retention.bytes": "1"]
            $0.source["a"].batches = RecordBatch.singles(0..<3)
        }
        try cluster.waitFor(0..<3)
        cluster.run(seconds: 10)
        expectTrue(cluster.nodes.allSatisfy { $0.offsets() == 0..<3 })
        cluster.state = .committing
        _ = try cluster.promote()
        cluster.state = .promoted
        try cluster.waitFor(3..<3)
    }

    @Test(arguments: [2, 99] as [Int64])
    func `scenario 68: a start time copies no earlier history`(later: Int64) throws {
        let first = Offset(min(later, 4))
        let cluster = try MirrorCluster {
            $0.startTime = RecordBatch.now + later
            $0.source["a"].batches = (0..<4).map {
                .records(at: Offset($0), timestamp: RecordBatch.now + $0)
            }
        }
        try cluster.waitFor(first..<4)
        try cluster.changeLeader()
        cluster.source["a"].batches.append(.records(at: 4))
        try cluster.waitFor(first..<5)
        let expected = Array(cluster.source["a"].batches[Int(first.rawValue)...])
        try expectEqual(cluster.leader().batches().content, expected.content)
    }

    // MARK: Divergence

    enum Change: CaseIterable {
        case recreated, outrun, cut, cutAndRegrown, malformed

        var kind: MirrorFailure.Kind {
            switch self {
            case .recreated: .recreated
            case .outrun: .expired
            case .cut, .cutAndRegrown: .truncated
            case .malformed: .malformed
            }
        }
    }

    @Test(arguments: Change.allCases)
    func `scenario 72: a source that diverges fails that topic, which keeps its records`(
        change: Change
    ) throws {
        let sent = RecordBatch.singles(0..<5)
        let cluster = try MirrorCluster { $0.source["a"].batches = sent }
        try cluster.waitFor(0..<5)
        var log = cluster.source["a"]
        switch change {
        case .recreated:
            (log.id, log.batches) = (KafkaUUID(high: 3, low: 3), RecordBatch.singles(0..<9))
        case .outrun: (log.start, log.batches) = (7, RecordBatch.singles(7..<9))
        case .cut: log.batches.removeLast(2)
        case .cutAndRegrown:
            (log.epochs, log.batches) = (
                [0, 3], RecordBatch.singles(0..<3) + RecordBatch.singles(3..<9, epoch: 1)
            )
        case .malformed: log.batches += [RecordBatch.records(at: 5).flipping(byte: 65)]
        }
        cluster.source["a"] = log
        try expectEqual(cluster.waitForFailure().kind, change.kind)
        // The next leader finds it by the log alone.
        try cluster.changeLeader()
        try expectEqual(cluster.waitForFailure().kind, change.kind)
        cluster.source["b"].batches = RecordBatch.singles(0..<2)
        try cluster.waitFor(0..<2, of: "b")
        try cluster.waitFor(0..<5)
        for node in cluster.nodes { try expectEqual(node.batches().content, sent.content) }
    }

    @Test func `a new leader at the source is no divergence`() throws {
        let cluster = try MirrorCluster { $0.source["a"].batches = RecordBatch.singles(0..<3) }
        try cluster.waitFor(0..<3)
        cluster.source["a"].epochs = [0, 5]
        cluster.source["a"].batches += RecordBatch.singles(8..<10, epoch: 1)
        try cluster.waitFor(0..<10)
        try cluster.changeLeader()
        cluster.source["a"].batches += RecordBatch.singles(10..<11, epoch: 1)
        try cluster.waitFor(0..<11)
    }

    @Test func `a failed topic is tried again when it is resumed`() throws {
        let cluster = try MirrorCluster {
            $0.source["a"].batches = [.records(), RecordBatch.records(at: 1).flipping(byte: 65)]
        }
        _ = try cluster.waitForFailure()
        try cluster.waitFor(0..<1)
        cluster.state = .stopped
        cluster.source["a"].batches = RecordBatch.singles(0..<2)
        cluster.state = .mirroring
        try cluster.waitFor(0..<2)
    }

    @Test(
        arguments: [(1, true, false), (10, false, false), (10, true, true)] as [(Int64, Bool, Bool)]
    )
    func `below level 4 a compacted topic fails if it was behind for too long and has holes`(
        pause: Int64,
        hasHole: Bool,
        fails: Bool
    ) throws {
        let cluster = try MirrorCluster {
            ($0.configs, $0.source["a"].batches) = (Self.compacted, RecordBatch.singles(0..<3))
        }
        try cluster.waitFor(0..<3)
        // Being idle is not being behind, also for the next leader.
        cluster.run(seconds: 10)
        cluster.state = .stopped
        try cluster.changeLeader()
        cluster.source["a"].batches += RecordBatch.singles((hasHole ? 5 : 3)..<6)
        cluster.run(seconds: pause)
        cluster.state = .mirroring
        if fails { try expectEqual(cluster.waitForFailure().kind, .compacted) }
        try cluster.waitFor(0..<(fails ? 3 : 6))
    }

    @Test(arguments: [
        (ScriptedSource.Condition.closing, "closed the connection"), (.unresponsive, "in time"),
        (.refusingLogin, "no such user"),
    ])
    func `a failing source only delays the link, which says why`(
        condition: ScriptedSource.Condition,
        reason: String
    ) throws {
        let cluster = try MirrorCluster { $0.source["a"].batches = RecordBatch.singles(0..<2) }
        try cluster.waitFor(0..<2)
        cluster.source.condition = condition
        try cluster.eventually { cluster.status()?.delay?.firstRange(of: reason) != nil }
        cluster.source["a"].batches += RecordBatch.singles(2..<4)
        cluster.source.condition = .healthy
        try cluster.waitFor(0..<4)
        expectNil(cluster.status()?.delay)
        expectNil(cluster.status()?.failure)
    }

    @Test func `a source without epochs and a log start is copied, also by the next leader`() throws
    {
        let cluster = try MirrorCluster {
            ($0.source.isMinimal, $0.source["a"].batches) = (
                true, RecordBatch.singles(0..<3, epoch: 7)
            )
        }
        try cluster.waitFor(0..<3)
        try cluster.changeLeader()
        cluster.source["a"].batches += RecordBatch.singles(6..<8, epoch: 7)
        try cluster.waitFor(0..<8)
    }

    @Test func `a source that sends nothing below its end is a delay, and nothing is skipped`()
        throws
    {
        let cluster = try MirrorCluster { $0.source["a"].batches = RecordBatch.singles(0..<3) }
        try cluster.waitFor(0..<3)
        cluster.source["a"].emptyTail = 2
        try cluster.eventually {
            cluster.status()?.delay?.firstRange(of: "sends no records") != nil
        }
        expectEqual(cluster.status()?.lag, 2)
        cluster.source["a"].emptyTail = 0
        cluster.source["a"].batches += RecordBatch.singles(5..<6)
        try cluster.waitFor(0..<6)
    }

    @Test func `a stopped link sends no fetch and holds no memory`() throws {
        let cluster = try MirrorCluster {
            $0.source["a"].batches = RecordBatch.singles(0..<50, bytes: 4_000)
        }
        try cluster.waitFor(0..<50)
        cluster.state = .stopped
        for node in cluster.nodes { try node.flush() }
        cluster.run(seconds: 1)
        let fetches = cluster.source.fetches
        cluster.run(seconds: 5)
        expectEqual(cluster.source.fetches, fetches)
        expectEqual(cluster.nodes.map { $0.shard?.memory.budget.heldBytes }, [0, 0, 0])
    }

    @Test func `a mirror does not remember the source's many producers`() throws {
        let cluster = try MirrorCluster {
            $0.source["a"].batches = (0..<600).map { .records(at: $0, producer: 1_000 - $0) }
        }
        try cluster.waitFor(0..<600)
        for node in cluster.nodes {
            expectTrue(try unwrap(node.partitions["a"]).log.producers.producers.count <= 256)
        }
        expectEqual(cluster.status()?.highestProducerID, 1_000)
    }
}
