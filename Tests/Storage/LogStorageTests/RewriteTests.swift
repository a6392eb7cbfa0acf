import Bytes
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import LogStorage

/// Segments that are replaced by others with fewer batches, and the gaps that leaves.
struct RewriteTests {
    private static let batchBytes = LogFixture.batch().bytes.count

    private func fixture(
        batches: Int = 20,
        perSegment: Int = 4,
        files: FileSystem = LogFixture.realFiles
    ) throws -> LogFixture {
        let configuration = LogConfiguration(
            segmentBytes: Self.batchBytes * perSegment,
            indexIntervalBytes: 200,
            retentionMilliseconds: -1
        )
        let fixture = try LogFixture(configuration: configuration, files: files)
        for n in 0..<batches {
            fixture.append(LogFixture.batch(timestamp: Int64(n) * 1_000), term: Int32(1 + n / 7))
        }
        try fixture.flush()
        return fixture
    }

    /// Writes the replacement without the batches at some offsets.
    private func written(
        _ fixture: LogFixture,
        without removed: Set<Int64>
    ) throws -> SegmentRewrite {
        let offsets = Offset(removed.min() ?? 0)..<Offset((removed.max() ?? 0) + 1)
        let rewrite = try unwrap(fixture.log.beginRewrite(of: offsets))
        for source in rewrite.sources {
            guard removed.contains(where: { source.offsets.contains(Offset($0)) }) else {
                try rewrite.keep(source)
                continue
            }
            var reader = try SegmentReader(
                source,
                from: .zero,
                epochs: rewrite.epochs,
                access: .direct
            )
            while let batch = try reader.next() {
                if !removed.contains(batch.baseOffset.rawValue) { try rewrite.append(batch) }
            }
        }
        try rewrite.finish()
        return rewrite
    }

    private func remove(_ removed: Set<Int64>, from fixture: LogFixture) throws {
        expectTrue(fixture.log.finishRewrite(try written(fixture, without: removed)))
        try fixture.flush()
    }

    /// The offsets with records that a consumer gets from an offset on.
    private func consume(_ fixture: LogFixture, from start: Int64, maxBytes: Int) throws -> [Int64]
    {
        var (next, found) = (start, [Int64]())
        while next < fixture.log.logEndOffset.rawValue {
            var rest = try unwrap(try fixture.read(from: next, maxBytes: maxBytes)).bytes
            try #require(!rest.isEmpty)
            let whole = rest.count
            while !rest.isEmpty {
                let batch = try RecordBatch.framed(rest)
                try #require(batch.isIntact && batch.lastOffset.rawValue >= next)
                expectTrue(!batch.isGap || batch.bytes.count == whole, "a gap beside records")
                if !batch.isGap { found.append(batch.baseOffset.rawValue) }
                next = batch.nextOffset.rawValue
                rest = rest.dropFirst(batch.bytes.count)
            }
        }
        return found
    }

    private func expectAll(of fixture: LogFixture, but removed: Set<Int64>) throws {
        let end = fixture.log.logEndOffset.rawValue
        for start in fixture.log.logStartOffset.rawValue..<end {
            let expected = (start..<end).filter { !removed.contains($0) }
            for maxBytes in [1, 1 << 20] {
                try expectEqual(consume(fixture, from: start, maxBytes: maxBytes), expected)
            }
        }
    }

    @Test(arguments: 0..<sized(4, full: 12) as Range<UInt64>)
    func `a read gives the first batch at or after its offset, also after a restart`(
        seed: UInt64
    ) throws {
        var generator = SeededGenerator(seed: seed)
        let fixture = try fixture()
        var removed: Set<Int64> = []
        for _ in 0..<2 {
            let more = Set((0...generator.below(14)).map { _ in Int64(generator.below(20)) })
            try remove(more, from: fixture)
            removed.formUnion(more)
            try expectAll(of: fixture, but: removed)
        }
        fixture.append(LogFixture.batch(timestamp: 20_000), term: 3)
        try fixture.flush()
        let named = fixture.log.segments.count * 3 + 2
        expectEqual(fixture.names.count, named, "the old files are gone")
        try fixture.reopen()
        expectEqual(fixture.names.count, named)
        try expectAll(of: fixture, but: removed)
        for offset in Int64(0)...20 {
            let found = try fixture.log.lookUp(timestamp: offset * 1_000).perform()
            expectEqual(found?.offset.rawValue, (offset...20).first { !removed.contains($0) })
        }
    }

    @Test func `a flipped base offset behind a gap is noticed`() throws {
        let fixture = try fixture(perSegment: 20)
        try remove(Set(1...16), from: fixture)
        // Offset 17 becomes 16, which would still be in order.
        let place = Self.batchBytes + RecordBatch.headerBytes + 7
        try fixture.damage("00000000000000000000.1.log") { $0[place] ^= 1 }
        try fixture.reopen()
        #expect(throws: SegmentDamage.self) { try consume(fixture, from: 0, maxBytes: 1 << 20) }
    }

    @Test func `a gap of more offsets than an index can hold is split`() throws {
        let fixture = try fixture(batches: 1)
        for _ in 0..<5 {
            let start = fixture.log.logEndOffset
            fixture.append(.gap(start..<start + Int64(Int32.max), leaderEpoch: LeaderEpoch(1)))
        }
        let last = fixture.append().baseOffset.rawValue
        try fixture.flush()
        let rewrite = try unwrap(fixture.log.beginRewrite(of: .zero..<Offset(.max)))
        for batch in fixture.batches { try rewrite.append(batch) }
        try rewrite.finish()
        expectTrue(fixture.log.finishRewrite(rewrite))
        try fixture.flush()
        try fixture.reopen()
        try expectEqual(consume(fixture, from: 0, maxBytes: 1 << 20), [0, last])
    }

    @Test func `an edit is not lost to a flush that began before it`() throws {
        let fixture = try fixture(batches: 19)
        let rewrite = try written(fixture, without: [1, 9])
        fixture.append(term: 3)
        let work = try unwrap(fixture.log.beginFlush(now: 10_000, membership: ByteSlice()))
        expectNil(fixture.log.beginRewrite(of: .zero..<Offset(1)), "one at a time")
        expectTrue(fixture.log.finishRewrite(rewrite))
        expectNil(fixture.log.beginRewrite(of: Offset(18)..<Offset(19)), "it still grows")
        try fixture.log.finishFlush(work.perform())
        #expect(fixture.names.contains(LogFixture.name(0)), "that checkpoint names it")
        expectTrue(try fixture.flush())
        try fixture.reopen()
        try expectAll(of: fixture, but: [1, 9])
    }

    @Test(arguments: [4, 8, 12] as [Int64])
    func `retention may drop sources while they are rewritten`(start: Int64) throws {
        let fixture = try fixture()
        let rewrite = try written(fixture, without: [1, 2, 5, 9])
        fixture.log.deleteRecords(before: Offset(start))
        expectTrue(fixture.log.applyRetention(now: 10_000))
        expectEqual(fixture.log.finishRewrite(rewrite), (start < 12))
        try fixture.flush()
        expectEqual(fixture.names.count, fixture.log.segments.count * 3 + 2)
        try fixture.reopen()
        expectEqual(fixture.log.logStartOffset, Offset(start))
        try expectAll(of: fixture, but: [1, 2, 5, 9])
    }

    @Test func `a rewrite of a deleted log writes nothing more`() throws {
        let fixture = try fixture()
        let rewrite = try unwrap(fixture.log.beginRewrite(of: .zero..<Offset(1)))
        let names = fixture.names
        fixture.log.discard()
        #expect(throws: SegmentRewrite.Cancelled.self) { try rewrite.append(fixture.batches[0]) }
        #expect(throws: SegmentRewrite.Cancelled.self) { try rewrite.finish() }
        expectEqual(fixture.names, names)
    }

    @Test func `wherever the process ends, there are the old segments or the new`() throws {
        var outcomes: Set<Int> = []
        for place in 1...60 {
            let files = InterruptedFileSystem(LogFixture.realFiles)
            let fixture = try fixture(batches: 9, files: files)
            files.endsAt = files.operations + place
            if let rewrite = try? written(fixture, without: [1, 6]) {
                expectTrue(fixture.log.finishRewrite(rewrite))
                _ = try? fixture.flush()
            }
            try fixture.reopen(LogFixture.realFiles)
            let found = try consume(fixture, from: 0, maxBytes: 1 << 20)
            expectTrue(found == Array(0..<9) || found == [0, 2, 3, 4, 5, 7, 8])
            let names = fixture.names.filter { $0 != "checkpoint.tmp" }
            expectEqual(names.count, fixture.log.segments.count * 3 + 2)
            outcomes.insert(found.count)
        }
        expectEqual(outcomes, [7, 9])
    }

    /// The follower has the offsets below 11.
    @Test(arguments: [(8, 8, true), (7, 8, false), (11, 11, false)] as [(Int64, Int64, Bool)])
    func `a compacted log stays if both are cleaned alike, and only below its end`(
        own: Int64,
        theirs: Int64,
        isKept: Bool
    ) throws {
        let (leader, follower) = (try fixture(), try fixture(batches: 11, perSegment: 3))
        for (replica, upTo) in [(leader, Offset(theirs)), (follower, Offset(own))] {
            var state = CompactionState()
            let command = CompactionCommand(
                upTo: upTo,
                dropBefore: .zero,
                cleanEverywhere: .zero,
                time: 0
            )
            state.apply(command, logEnd: upTo)
            state.cleanedThrough = upTo
            state.store(in: &replica.log.sections)
        }
        var checkpoint = leader.log.checkpoint
        checkpoint.sections = leader.log.sections
        expectEqual(
            follower.log.prefix.kept(in: checkpoint).last?.nextOffset,
            (isKept ? Offset(11) : nil)
        )
    }

    @Test(arguments: [false, true], [1, 100, 1 << 20])
    func `replicas with different gaps can send each other their logs`(
        isCompacted: Bool,
        chunkBytes: Int
    ) throws {
        let (leader, follower) = (try fixture(), try fixture(batches: 11, perSegment: 3))
        if isCompacted { leader.log.sections[.compaction] = ByteSlice("state") }
        try remove([2, 9, 10, 11, 15, 19], from: leader)
        try remove([4, 5], from: follower)
        let snapshot = leader.log.snapshot()
        defer { try? snapshot.release() }
        let intake = LogSnapshotIntake(
            directory: follower.claimed,
            raftIndex: snapshot.raftIndex,
            membership: ByteSlice(),
            configuration: follower.configuration,
            own: isCompacted ? follower.log.prefix : .none
        )
        while intake.next < snapshot.byteCount {
            let count = min(chunkBytes, Int(snapshot.byteCount - intake.next))
            // A chunk that is lost is read again.
            _ = try snapshot.read(at: intake.next, count: count)
            try intake.write(try snapshot.read(at: intake.next, count: count))
        }
        follower.log.beginReplacing()
        follower.log.finishReplacing(with: try intake.install())
        try follower.reopen()
        try expectAll(of: follower, but: [2, 9, 10, 11, 15, 19])
        expectEqual(follower.log.sections, leader.log.sections)
    }
}
