import Bytes
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import LogStorage

struct AppendAndReadTests {
    @Test func `an empty log has nothing and nothing beyond`() throws {
        let fixture = try LogFixture()
        expectEqual(fixture.log.logStartOffset, .zero)
        expectEqual(fixture.log.logEndOffset, .zero)
        try expectEqual(fixture.read(from: 0)?.bytes.isEmpty, true)
        try expectNil(fixture.read(from: 1))
        try expectNil(fixture.read(from: -1))
        expectTrue(try !fixture.flush())
        expectNil(fixture.log.maxTimestamp)
    }

    @Test func `what is appended is read from memory`() throws {
        let fixture = try LogFixture()
        fixture.append(count: 10)
        expectEqual(fixture.log.logEndOffset, Offset(10))
        for offset in Int64(0)..<10 {
            let found = try unwrap(try fixture.read(from: offset))
            expectEqual(found.source, .memory)
            expectEqual(found.bytes, fixture.bytes(from: offset))
        }
        try expectEqual(fixture.read(from: 10)?.bytes.isEmpty, true)
        try expectNil(fixture.read(from: 11))
    }

    @Test func `an offset inside a batch gives the whole batch`() throws {
        let fixture = try LogFixture()
        for records in [5, 1, 7] { fixture.append(LogFixture.batch(records: records)) }
        expectEqual(fixture.log.logEndOffset, Offset(13))
        for round in 0..<2 {
            for offset in Int64(0)..<13 {
                let found = try fixture.read(from: offset)
                expectEqual(found?.bytes, fixture.bytes(from: offset), "round \(round)")
            }
            // The second round reads segments.
            try fixture.flush()
            try fixture.reopen()
        }
    }

    @Test func `the log behaves the same in memory, in segments and in both`() throws {
        var configuration = LogConfiguration(segmentBytes: 20_000)
        configuration.indexIntervalBytes = 1_000
        let fixture = try LogFixture(configuration: configuration)
        var generator = SeededGenerator(seed: 5)
        for _ in 0..<4 {
            for _ in 0..<40 {
                fixture.append(
                    LogFixture.batch(
                        records: 1 + generator.below(4),
                        valueBytes: generator.below(700)
                    )
                )
            }
            try fixture.checkAll(maxBytes: 5_000)
            try fixture.flush()
            try fixture.checkAll(maxBytes: 5_000)
        }
        try fixture.reopen()
        for maxBytes in [1, 300, 4_096, 70_000, 1 << 30] {
            try fixture.checkAll(maxBytes: maxBytes)
        }
        fixture.append(count: 20)
        try fixture.checkAll(maxBytes: 10_000)
    }

    @Test func `as many whole batches as fit, and one if it must be`() throws {
        let fixture = try LogFixture()
        fixture.append(count: 10, valueBytes: 300)
        let size = fixture.batches[0].bytes.count
        for cold in [false, true] {
            if cold {
                try fixture.flush()
                try fixture.reopen()
            }
            for (maxBytes, count) in [
                (size * 3, 3), (size * 3 + size - 1, 3), (size * 3 - 1, 2), (size, 1),
                (size * 100, 10),
            ] {
                let found = try fixture.read(from: 0, maxBytes: maxBytes, minOneBatch: false)
                expectEqual(found?.bytes.count, count * size, "\(maxBytes), cold: \(cold)")
            }
            for (minOneBatch, count) in [(false, 0), (true, 1)] {
                for maxBytes in [0, 1, size - 1] {
                    let found = try fixture.read(
                        from: 4,
                        maxBytes: maxBytes,
                        minOneBatch: minOneBatch
                    )
                    expectEqual(found?.bytes.count, count * size, "\(maxBytes), cold: \(cold)")
                }
            }
        }
    }

    @Test func `large batches go out as they are, small ones gathered`() throws {
        let fixture = try LogFixture()
        fixture.append(count: 5, valueBytes: 50)
        fixture.append(LogFixture.batch(valueBytes: 50_000))
        let result = fixture.log.read(from: .zero, maxBytes: 1 << 20, minOneBatch: true)
        guard case .bytes(let found) = result else {
            Issue.record("not in memory")
            return
        }
        let rope = found.records
        expectEqual(rope.pieces.count, 2)
        guard case .bytes(let large) = rope.pieces[1] else { return }
        expectEqual(large.start, fixture.batches[5].bytes.start, "not a copy")
    }

    // MARK: The tail cache

    @Test func `flushed batches leave memory oldest first when the budget is exceeded`() throws {
        let fixture = try LogFixture(cacheBytes: 20_000)
        for _ in 0..<10 {
            fixture.append(count: 10, valueBytes: 500)
            try fixture.flush()
        }
        expectTrue(fixture.cache.bytes <= 20_000)
        expectTrue(fixture.cache.bytes > 5_000)
        expectEqual(fixture.cache.unflushedBytes, 0)
        try expectEqual(fixture.read(from: 0)?.source, .segments)
        try expectEqual(fixture.read(from: 99)?.source, .memory)
        try fixture.checkAll(maxBytes: 3_000)
    }

    @Test func `tiny batches count with the memory that keeps them`() throws {
        let fixture = try LogFixture(cacheBytes: 20_000)
        fixture.append(count: 60, valueBytes: 1)
        try #require(fixture.bytes(from: 0).count < 10_000)
        expectTrue(fixture.cache.isOverBudget)
    }

    @Test func `what is in no segment stays in memory, whatever the budget`() throws {
        let fixture = try LogFixture(cacheBytes: 2_000)
        fixture.append(count: 20, valueBytes: 500)
        expectTrue(fixture.cache.isOverBudget)
        expectTrue(fixture.cache.bytes > 2_000)
        expectTrue(fixture.log.unflushedMemory == fixture.cache.bytes)
        try expectEqual(fixture.read(from: 0)?.source, .memory)
        try fixture.flush()
        expectTrue(!fixture.cache.isOverBudget)
        expectTrue(fixture.log.unflushedBytes == 0)
        try expectEqual(fixture.read(from: 0)?.source, .segments)
        try fixture.checkAll()
    }

    @Test func `two logs share a budget and one that is discarded gives its part back`() throws {
        let first = try LogFixture()
        let cache = first.cache
        let directory = first.directory + "-second"
        defer { try? LogFixture.realFiles.removeTree(directory) }
        let second = try PartitionLog.open(
            directory: LogFixture.claimed(directory),
            configuration: LogConfiguration(),
            cache: cache
        )
        first.append(count: 5)
        let own = cache.bytes
        let batch = LogFixture.batch()
        batch.assign(baseOffset: .zero, leaderEpoch: LeaderEpoch(1))
        second.append(batch: batch, raftIndex: 1, term: LeaderEpoch(1))
        expectEqual(cache.bytes, own + batch.bytes.count + BatchWindow.overhead)
        second.discard()
        expectEqual(cache.bytes, own)
        expectEqual(cache.unflushedBytes, own)
        try first.flush()
        expectEqual(cache.unflushedBytes, 0)
        try first.checkAll()
    }

    @Test func `batches appended during a flush are kept for the next`() throws {
        let fixture = try LogFixture()
        fixture.append(count: 5)
        let work = try unwrap(fixture.log.beginFlush(now: 1, membership: ByteSlice()))
        expectNil(fixture.log.beginFlush(now: 1, membership: ByteSlice()), "one at a time")
        fixture.append(count: 3)
        let result = work.perform()
        try fixture.log.finishFlush(result)
        expectEqual(fixture.log.flushedRaftIndex, 5)
        expectEqual(fixture.log.appliedRaftIndex, 8)
        expectEqual(fixture.log.unflushedBytes, fixture.bytes(from: 5).count)
        try fixture.flush()
        expectEqual(fixture.log.flushedRaftIndex, 8)
        try fixture.reopen()
        expectEqual(fixture.log.logEndOffset, Offset(8))
        try fixture.checkAll()
    }

    // MARK: Cold reads

    /// Three MiB in one segment that may grow, and none of it in memory.
    private func coldFixture(valueBytes: Int = 10_000) throws -> LogFixture {
        let fixture = try LogFixture()
        fixture.append(count: (3 << 20) / valueBytes, valueBytes: valueBytes)
        try fixture.flush()
        try fixture.reopen()
        return fixture
    }

    private func coldRead(_ fixture: LogFixture, from offset: Int64) throws -> ReadBatches {
        let result = fixture.log.read(from: Offset(offset), maxBytes: 1 << 20, minOneBatch: true)
        guard case .cold(let read) = result else { throw NotInSegments() }
        return try read.perform()
    }

    private struct NotInSegments: Error {}

    @Test(arguments: [1_000, 10_000, 300_000])
    func `a cold read is a piece of the segment's file, fit for sendfile`(valueBytes: Int) throws {
        let fixture = try coldFixture(valueBytes: valueBytes)
        let found = try coldRead(fixture, from: 3)
        guard found.records.pieces.count == 1, case .file(let region) = found.records.pieces[0]
        else {
            Issue.record("no file piece")
            return
        }
        #expect((region.file as? File)?.descriptor != nil)
        expectEqual(region.offset, fixture.bytes(from: 0, to: 3).count)
        #expect(found.end.rawValue - 3 == (1 << 20) / fixture.batches[0].bytes.count)
        let expected = fixture.bytes(from: 3, to: found.end.rawValue)
        try expectEqual(LogFixture.contents(of: found.records), expected)
    }

    @Test func `a cold read copies the bytes whose cached pages an append would drop`() throws {
        let fixture = try coldFixture()
        let found = try coldRead(fixture, from: 200)
        #expect(found.end > Offset(300))
        expectEqual(found.records.contiguous, fixture.bytes(from: 200, to: found.end.rawValue))
    }

    @Test func `a range that was served is checked again for the next consumer`() throws {
        let fixture = try coldFixture()
        expectTrue(try coldRead(fixture, from: 0).end > Offset(51))
        let position = fixture.bytes(from: 0, to: 50).count + 5_000
        try fixture.damage(LogFixture.name(0)) { $0[position] ^= 1 }
        let found = try coldRead(fixture, from: 0)
        expectNil(found.records.contiguous)
        expectEqual(found.end, Offset(50))
        #expect(throws: SegmentDamage.self) { try coldRead(fixture, from: 50) }
    }

    @Test func `a cold read ends with its segment, and the next goes on in the next one`() throws {
        let fixture = try LogFixture(configuration: LogConfiguration(segmentBytes: 3_000))
        fixture.append(count: 30)
        try fixture.flush()
        try fixture.reopen()
        let bases = fixture.names.filter { $0.hasSuffix(".log") }
        #expect(bases.count > 1)
        let first = try unwrap(try fixture.read(from: 0))
        #expect(first.bytes.count < fixture.bytes(from: 0).count)
        try fixture.checkAll()
    }

    @Test func `a reader that goes on is not led astray by remembered places`() throws {
        let fixture = try LogFixture()
        fixture.append(count: 200, valueBytes: 200)
        try fixture.flush()
        try fixture.reopen()
        // More readers than places are remembered, each at its own pace.
        var next = (0..<30).map { Int64($0 * 3) }
        for round in 0..<20 {
            for reader in next.indices {
                let maxBytes = 300 + reader * 40 + round
                let bytes = try unwrap(try fixture.read(from: next[reader], maxBytes: maxBytes))
                    .bytes
                var rest = bytes
                while !rest.isEmpty {
                    let batch = try RecordBatch.framed(rest)
                    expectEqual(batch.baseOffset.rawValue, next[reader])
                    next[reader] = batch.nextOffset.rawValue
                    rest = rest.dropFirst(batch.bytes.count)
                }
            }
        }
    }

    @Test func `a cold read sees the segment as it was when it was asked for`() throws {
        let fixture = try LogFixture(cacheBytes: 1_000)
        fixture.append(count: 10)
        try fixture.flush()
        let result = fixture.log.read(from: .zero, maxBytes: 1 << 20, minOneBatch: true)
        guard case .cold(let read) = result else {
            Issue.record("not in segments")
            return
        }
        fixture.append(count: 10)
        try fixture.flush()
        try expectEqual(read.perform().records.contiguous, fixture.bytes(from: 0, to: 10))
        try fixture.checkAll()
    }

    @Test func `replay gives every batch from the log's start on`() throws {
        let fixture = try LogFixture(configuration: LogConfiguration(segmentBytes: 2_000))
        for _ in 0..<20 { fixture.append(LogFixture.batch(records: 2)) }
        try fixture.flush()
        fixture.log.deleteRecords(before: Offset(7))
        var found: [RecordBatch] = []
        try fixture.log.replay.forEachBatch { found.append($0) }
        expectEqual(found, Array(fixture.batches[3...]))
    }
}
