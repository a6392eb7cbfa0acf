import Bytes
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import LogStorage

/// Index entries that wait in memory, and what a crash leaves without them.
struct UnwrittenIndexTests {
    /// Ten batches whose entries are written, and twenty whose entries wait.
    private func makeFixture() throws -> LogFixture {
        let fixture = try LogFixture(
            configuration: LogConfiguration(indexIntervalBytes: 0),
            cacheBytes: 1
        )
        for _ in 0..<3 { try flush(10, to: fixture) }
        expectTrue(try writtenEntries(fixture) == 10 && fixture.log.segments[0].indexEntries == 30)
        return fixture
    }

    private func flush(_ count: Int, to fixture: LogFixture, valueBytes: Int = 100) throws {
        let timestamp = 1_000 * fixture.log.logEndOffset.rawValue
        fixture.append(count: count, valueBytes: valueBytes, from: timestamp)
        try fixture.flush()
    }

    private func writtenEntries(_ fixture: LogFixture) throws -> Int {
        try fixture.size(LogFixture.name(0, "index")) / SegmentIndex.entryBytes
    }

    /// Every batch is found by offset and by time, and the scrubber finds nothing wrong.
    private func check(_ fixture: LogFixture) throws {
        for offset in (0..<fixture.log.logEndOffset.rawValue).reversed() {
            let bytes = try fixture.read(from: offset, maxBytes: 1)?.bytes
            expectEqual(bytes, fixture.bytes(from: offset, to: offset + 1))
            let found = try fixture.log.lookUp(timestamp: 1_000 * offset).perform()
            expectEqual(found?.offset, Offset(offset))
        }
        for segment in fixture.log.segments {
            let step = try SegmentScrub(segment, epochs: fixture.log.epochs, from: .zero).step()
            expectTrue(step.isLast)
            expectTrue(step.damage.isEmpty)
            expectTrue(!segment.files.isIndexDamaged)
        }
    }

    @Test func `a search uses the entries that wait`() throws {
        let fixture = try makeFixture()
        let index = SegmentIndex(segment: fixture.log.segments[0])
        for offset in Int64(1)..<30 {
            try expectEqual(index.location(before: Offset(offset))?.baseOffset, Offset(offset))
            try expectEqual(index.entry(before: 1_000 * offset)?.offset, Offset(offset - 1))
        }
        try check(fixture)
    }

    @Test func `a crash loses them without damage, and the next entries are written at once`()
        throws
    {
        let fixture = try makeFixture()
        try fixture.reopen()
        expectEqual(fixture.log.segments[0].indexEntries, 10)
        try check(fixture)
        try flush(5, to: fixture)
        try expectEqual(writtenEntries(fixture), 15)
        try flush(5, to: fixture)
        try expectEqual(writtenEntries(fixture), 15)
        try check(fixture)
    }

    @Test(arguments: [(1_700, 10), (17, 64 << 10)])
    func `they are written when they or their batches are many`(count: Int, valueBytes: Int) throws
    {
        let fixture = try makeFixture()
        try flush(count, to: fixture, valueBytes: valueBytes)
        try expectEqual(writtenEntries(fixture), 30 + count)
    }

    @Test(arguments: [false, true])
    func `sealing and a stop leave complete indexes`(isStop: Bool) throws {
        let fixture = try makeFixture()
        if isStop { fixture.log.completeIndexes() } else { fixture.log.sealNewestSegment() }
        try flush(isStop ? 0 : 1, to: fixture)
        try fixture.reopen()
        let segment = fixture.log.segments[0]
        expectEqual(segment.indexEntries, 30)
        expectEqual(segment.timeIndexEntries, 30)
        try check(fixture)
    }

    @Test func `a snapshot has them, also once they are written`() throws {
        let fixture = try makeFixture()
        let snapshot = fixture.log.snapshot()
        defer { try? snapshot.release() }
        let before = try snapshot.read(at: 0, count: Int(snapshot.byteCount))
        fixture.log.completeIndexes()
        try flush(0, to: fixture)
        try expectEqual(writtenEntries(fixture), 30)
        try expectEqual(snapshot.read(at: 0, count: Int(snapshot.byteCount)), before)
    }
}
