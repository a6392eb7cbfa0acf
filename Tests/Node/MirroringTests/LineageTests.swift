import Bytes
import ClusterMetadata
import Compression
import KafkaProtocol
import KafkaWire
import Mirroring
import Platform
import TestSupport
import Testing

/// A source whose log is not the one that was copied, although its epochs say so.
struct LineageTests {
    private let copied = RecordBatch.singles(0..<40, bytes: 20_000)

    private func other(_ offsets: Range<Offset>) -> [RecordBatch] {
        offsets.map { .records(at: $0, timestamp: RecordBatch.now + 1) }
    }

    private func mirrored(_ level: FeatureLevel = .level4) throws -> MirrorCluster {
        let cluster = try MirrorCluster { ($0.level, $0.source["a"].batches) = (level, copied) }
        try cluster.waitFor(0..<40)
        return cluster
    }

    private func restart(_ cluster: MirrorCluster, with batches: [RecordBatch]) throws {
        cluster.source.condition = .closing
        try cluster.eventually { cluster.status()?.delay != nil }
        (cluster.source["a"].batches, cluster.source.condition) = (batches, .healthy)
    }

    private func resume(_ cluster: MirrorCluster) throws {
        cluster.state = .stopped
        cluster.run(seconds: 1)
        try cluster.changeLeader()
        cluster.state = .mirroring
    }

    @Test(arguments: [FeatureLevel.level3, .level4], [40, 50] as [Offset])
    func `a source that has regrown in the same epoch is noticed, also after a resume`(
        level: FeatureLevel,
        end: Offset
    ) throws {
        let cluster = try mirrored(level)
        try restart(cluster, with: copied[..<30] + other(30..<end))
        expectTrue(try cluster.waitForFailure().description.firstRange(of: "other records") != nil)
        expectNil(cluster.status()?.lag)
        try resume(cluster)
        try expectEqual(cluster.waitForFailure().kind, .truncated)
        try expectEqual(cluster.leader().batches().content, copied.content)
    }

    @Test(arguments: [false, true])
    func `after a divergence all records are compared, not only the last`(isEqual: Bool) throws {
        let cluster = try mirrored()
        try restart(cluster, with: Array(copied[..<10]))
        try expectEqual(cluster.waitForFailure().kind, .truncated)
        var batches = copied + other(40..<42)
        if !isEqual { batches[20] = other(20..<21)[0] }
        cluster.source["a"].batches = batches
        try resume(cluster)
        try cluster.eventually { cluster.status()?.isBeingVerified == true }
        expectNil(cluster.status()?.lag)
        if !isEqual {
            expectTrue(try cluster.waitForFailure().description.firstRange(of: "offset 20") != nil)
        }
        try cluster.waitFor(0..<(isEqual ? 42 : 40))
        expectEqual(cluster.status()?.isBeingVerified, false)
    }

    @Test(arguments: [40, 45] as [Offset])
    func `a diverged source that has deleted the overlap is not followed`(start: Offset) throws {
        let cluster = try mirrored()
        try restart(cluster, with: Array(copied[..<10]))
        _ = try cluster.waitForFailure()
        (cluster.source["a"].start, cluster.source["a"].batches) = (start, other(start..<50))
        try resume(cluster)
        expectTrue(try cluster.waitForFailure().description.firstRange(of: "to compare") != nil)
        try cluster.waitFor(0..<40)
    }

    @Test func `another cluster fails only the topics that it has with the source's ID`() throws {
        let cluster = try mirrored()
        (cluster.source.isOtherCluster, cluster.source["b"].id) = (true, .init(high: 3, low: 3))
        try restart(cluster, with: [])
        try expectEqual(cluster.waitForFailure().kind, .replaced)
        cluster.run(seconds: 10)
        expectEqual(cluster.status("b")?.delay, "another cluster")
        expectNil(cluster.status("b")?.failure)
        try cluster.waitFor(0..<40)
    }

    @Test func `a source that only restarts costs one batch, and the copy goes on`() throws {
        let cluster = try mirrored()
        let sent = cluster.source.sentBytes
        try restart(cluster, with: copied + other(40..<42))
        try cluster.waitFor(0..<42)
        #expect(cluster.source.sentBytes - sent < 2 * copied[0].bytes.count)
    }

    @Test func `the lag is unknown while the source is unresponsive or the mirror is stopped`()
        throws
    {
        let cluster = try mirrored()
        try cluster.eventually { cluster.status()?.lag == 0 }
        cluster.source.condition = .unresponsive
        cluster.run(seconds: 7)
        let unresponsive = try unwrap(cluster.status())
        expectTrue(unresponsive.lag == nil)
        expectTrue(unresponsive.lastKnownLag == 0)
        expectTrue(unresponsive.lastContact != nil)
        cluster.source.condition = .healthy
        try cluster.eventually { cluster.status()?.lag == 0 }
        cluster.state = .stopped
        expectNil(cluster.status()?.lag)
    }

    @Test func `records are equal in whatever batches they come`() throws {
        func overlap(_ ours: [RecordBatch], _ theirs: [RecordBatch]) -> RecordOverlap {
            RecordOverlap(ours: ours, theirs: theirs.bytes, in: 0..<4, decoder: RecordDecoder())
        }
        let (whole, singles) = (RecordBatch.records(4, codec: .gzip), RecordBatch.singles(0..<4))
        for found in [overlap([whole], singles), overlap(singles, [whole])] {
            expectTrue(found.offsets == 0..<4)
            expectTrue(found.endsAlike == true)
            expectTrue(found.missing.isEmpty)
        }
        let thinned = overlap([try whole.keeping([0, 1, 3])], [try whole.keeping([1, 2])])
        expectEqual(thinned.missing, [0, 3])
        expectEqual(thinned.endsAlike, false)
        expectNil(thinned.conflict)
        expectEqual(overlap([whole], singles[..<2] + other(2..<4)).conflict, 2)
        #expect(overlap([whole], [singles[0].flipping(byte: 65)]).offsets.isEmpty)
    }
}
