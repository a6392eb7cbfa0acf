import Bytes
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import LogStorage

/// Batches that are written to their segment before they commit, and the flushes that follow.
struct DirectWriteTests {
    /// Counts the writes to log files from now on.
    private func countWrites(of replica: DirectlyWrittenLog) -> () -> Int {
        var count = 0
        replica.disk.failure = { operation, path in
            if operation == .write, path.hasSuffix(".log") { count += 1 }
            return nil
        }
        return { count }
    }

    @Test func `each byte is written once, and the files are those that a flush makes`() throws {
        let direct = try DirectlyWrittenLog(segmentBytes: 12_000)
        let flushed = try DirectlyWrittenLog(segmentBytes: 12_000)
        var written = 0
        for round in 0..<8 {
            for replica in [direct, flushed] {
                replica.propose(20)
                replica.writeInline()
                if round % 2 == 0 { replica.commit() }
                replica.propose(2_000, 30, 3_000)
            }
            written += try unwrap(try direct.writeDirectly())
        }
        expectEqual(written, direct.batches.reduce(0) { $0 + $1.bytes.count })
        let writes = countWrites(of: direct)
        for replica in [direct, flushed] { try replica.checkAll() }
        expectEqual(writes(), 0)
        expectTrue(direct.log.segments.count > 2)
        expectTrue(direct.log.segments == flushed.log.segments)
        expectEqual(direct.disk.paths.sorted(), flushed.disk.paths.sorted())
        for path in direct.disk.paths where path.hasSuffix("log") || path.hasSuffix("index") {
            expectEqual(direct.disk.contents(path), flushed.disk.contents(path), "\(path)")
        }
    }

    @Test func `a direct write costs one write and one sync`() throws {
        let replica = try DirectlyWrittenLog()
        replica.propose(2_000)
        try replica.writeDirectly()
        let (disk, writes) = (replica.disk, countWrites(of: replica))
        let before = disk.syncs + disk.directorySyncs
        replica.propose(2_000, 2_000)
        try replica.writeDirectly()
        expectEqual(writes(), 1)
        expectEqual(disk.syncs + disk.directorySyncs, before + 1)
    }

    @Test func `an uncommitted batch is not read, padded over or trimmed`() throws {
        let replica = try DirectlyWrittenLog()
        replica.propose(2_000, 2_000, 2_000)
        try replica.writeDirectly()
        replica.commit(through: 2)
        try expectEqual(replica.flush(), 0)
        var count = 0
        try replica.log.replay.forEachBatch { _ in count += 1 }
        expectEqual(count, 2)
        expectNil(replica.log.beginTrim())
        // Nor by a flush that finds the disk full.
        replica.log.requireCheckpoint()
        replica.disk.failure = { operation, _ in operation == .write ? .noSpace : nil }
        #expect(throws: FileError.self) { try replica.flush() }
        replica.disk.failure = nil
        try replica.restart()
        try replica.checkAll()
    }

    @Test func `a partition has one writer at a time`() throws {
        let replica = try DirectlyWrittenLog()
        replica.propose(2_000)
        replica.writeInline()
        replica.commit()
        replica.propose(2_000)
        let work = try unwrap(replica.log.beginFlush(now: 1, membership: ByteSlice()))
        expectNil(replica.beginDirectWrite())
        try replica.log.finishFlush(work.perform())
        replica.log.requireCheckpoint()
        let write = try unwrap(replica.beginDirectWrite())
        expectTrue(replica.log.isWritingDirectly)
        expectTrue(replica.beginDirectWrite() == nil)
        expectNil(replica.log.beginFlush(now: 1, membership: ByteSlice()))
        expectTrue(replica.log.beginTrim() == nil)
        expectTrue(!replica.log.sealNewestSegment())
        replica.log.discard()
        try replica.log.finishDirectWrite(write.perform())
        expectTrue(!replica.log.hasWrittenAhead)
        expectTrue(replica.beginDirectWrite() == nil)
    }

    @Test func `nothing is written or cut where batches are missing`() throws {
        let replica = try DirectlyWrittenLog()
        replica.propose(2_000)
        try replica.writeDirectly()
        replica.propose(2_000, 2_000)
        for given in [[], [replica.batches[2]], [replica.batches[2], replica.batches[0]]] {
            let log = replica.log
            expectNil(log.beginDirectWrite(unappliedNewestFirst: given, reserveBytes: 0, now: 1))
        }
        #expect(replica.log.location(of: replica.batches[0]) != nil)
    }

    // MARK: Replaced entries

    @Test(arguments: [false, true])
    func `the same records of a later leader are not the batch in place`(isDirect: Bool) throws {
        let replica = try DirectlyWrittenLog()
        replica.propose(2_000, 2_000)
        try replica.writeDirectly()
        let retry = RecordBatch(committed: replica.batches[1].bytes.copied())
        replica.elect(keeping: 1)
        replica.append(retry)
        expectNil(replica.log.location(of: retry))
        if isDirect { try expectEqual(replica.writeDirectly(), retry.bytes.count) }
        try replica.checkAll()
        try replica.checkIndexes()
    }

    @Test(arguments: [false, true])
    func `a batch that a third leader brings back is in place unless it was overwritten`(
        isOverwritten: Bool
    ) throws {
        let replica = try DirectlyWrittenLog()
        replica.propose(2_000, 2_000)
        try replica.writeDirectly()
        let original = replica.entries[1]
        replica.elect(keeping: 1)
        replica.propose(2_000)
        if isOverwritten { try replica.writeDirectly() } else { replica.writeInline() }
        replica.replace(after: 1, with: [original])
        replica.elect(keeping: 2)
        replica.propose(2_000)
        let length = replica.batches[0].bytes.count
        try expectEqual(replica.writeDirectly(), (isOverwritten ? 2 : 1) * length)
        try replica.restart()
        try replica.checkAll()
    }

    @Test(arguments: 0...4)
    func `a truncated tail leaves the disk with the next flush`(kept: Int) throws {
        let replica = try DirectlyWrittenLog(segmentBytes: 5_000)
        replica.propose(2_000, 2_000, 2_000, 2_000, 2_000)
        try replica.writeDirectly()
        replica.elect(keeping: kept)
        replica.commit()
        try expectEqual(replica.flush(), 0)
        expectTrue(!replica.log.hasWrittenAhead)
        expectEqual(
            replica.logFiles.flatMap(replica.disk.contents),
            replica.batches.flatMap(\.bytes.array)
        )
    }

    @Test func `a truncated tail that cannot be cut off is left to the next flush`() throws {
        let replica = try DirectlyWrittenLog()
        replica.propose(2_000, 2_000)
        try replica.writeDirectly()
        replica.elect(keeping: 1)
        replica.commit()
        replica.disk.failure = { operation, path in
            operation == .truncate && path.hasSuffix(".log") ? .inputOutput : nil
        }
        #expect(throws: FileError.self) { try replica.flush() }
        replica.disk.failure = nil
        try replica.flush()
        expectEqual(replica.disk.contents(replica.file(0)), replica.batches[0].bytes.array)
    }

    @Test(arguments: [false, true])
    func `a dead file is not removed again once a new one has its name`(isDirect: Bool) throws {
        let replica = try DirectlyWrittenLog(segmentBytes: 3_000)
        replica.propose(2_000, 2_000)
        try replica.writeDirectly()
        replica.elect(keeping: 1)
        replica.propose(2_100)
        if isDirect { try replica.writeDirectly() } else { replica.writeInline() }
        replica.commit()
        replica.disk.failure = { operation, _ in operation == .rename ? .inputOutput : nil }
        #expect(throws: FileError.self) { try replica.flush() }
        replica.disk.failure = nil
        try replica.checkAll()
    }

    // MARK: Failures

    @Test func `a nearly full disk declines, and is not touched`() throws {
        let replica = try DirectlyWrittenLog()
        replica.disk.capacity = 50_000
        replica.propose(2_000)
        #expect(throws: DirectWriteError.lowOnSpace) {
            try replica.writeDirectly(reserveBytes: 49_000)
        }
        expectTrue(!replica.disk.exists(DirectlyWrittenLog.path))
        replica.propose(2_000)
        expectTrue(try replica.writeDirectly(reserveBytes: 40_000) != nil)
        // Adopting needs no space for batches.
        try replica.checkAll()
    }

    @Test(arguments: 1...4 as ClosedRange<UInt64>)
    func `after a failed sync only a flush writes, and writes those bytes again`(
        seed: UInt64
    ) throws {
        let replica = try DirectlyWrittenLog(seed: seed)
        replica.propose(2_000)
        try replica.writeDirectly()
        replica.propose(3_000)
        replica.disk.failure = { operation, _ in operation == .sync ? .inputOutput : nil }
        #expect(throws: DirectWriteError.self) { try replica.writeDirectly() }
        replica.disk.failure = nil
        expectNil(replica.log.location(of: replica.batches[1]))
        replica.commit()
        replica.propose(2_000)
        try expectNil(replica.writeDirectly())
        try expectEqual(replica.flush(), replica.batches[1].bytes.count)
        replica.propose(2_000)
        expectTrue(try replica.writeDirectly() != nil)
        try replica.restart()
        try replica.checkAll()
    }

    @Test(arguments: 1...8 as ClosedRange<UInt64>)
    func `the name of the topics directory is synced again after a failure`(seed: UInt64) throws {
        let replica = try DirectlyWrittenLog(seed: seed)
        replica.disk.lose("/data/topics")
        replica.disk.failure = { operation, path in
            operation == .syncDirectory && path == "/data" ? .inputOutput : nil
        }
        replica.propose(2_000)
        #expect(throws: DirectWriteError.self) { try replica.writeDirectly() }
        replica.disk.failure = nil
        replica.commit()
        try replica.flush()
        try replica.restart()
        expectEqual(replica.log.logEndOffset, Offset(1))
    }

    @Test(arguments: [0, 2, 4], [false, true])
    func `the batches of a missing or short file are written from memory`(
        base: Int64,
        isMissing: Bool
    ) throws {
        let replica = try DirectlyWrittenLog(segmentBytes: 5_000)
        replica.propose(2_000, 2_000, 2_000, 2_000, 2_000, 2_000)
        try replica.writeDirectly()
        replica.commit()
        if isMissing {
            replica.disk.lose(replica.file(base))
        } else {
            replica.disk.damage(replica.file(base)) { $0.removeLast($0.count - 3_000) }
        }
        try replica.flush()
        try replica.checkAll()
        try replica.checkIndexes()
    }

    @Test func `unreadable bytes beyond the checkpoint are not taken for padding`() throws {
        let replica = try DirectlyWrittenLog()
        replica.propose(2_000)
        replica.writeInline()
        replica.commit()
        try replica.flush()
        var (reads, failing) = (0, 0)
        replica.disk.failure = { operation, path in
            guard operation == .read, path.hasSuffix(".log") else { return nil }
            reads += 1
            return reads == failing ? .inputOutput : nil
        }
        let place = replica.log.directory.place
        expectTrue(try !PartitionSurvey(place).segments[0].hasBytesBeyondCheckpoint)
        // The padding is read last.
        failing = 2 * reads
        let state = try PartitionSurvey(place).segments[0]
        expectTrue(state.damage.isEmpty)
        expectTrue(state.hasBytesBeyondCheckpoint)
    }

    // MARK: Retention and rewrites

    @Test func `retention waits for a held segment, and has the next write leave it`() throws {
        let replica = try DirectlyWrittenLog()
        let log = replica.log
        replica.propose(2_000, 2_000)
        try replica.writeDirectly()
        replica.commit(through: 1)
        try replica.flush()
        log.configuration.retentionMilliseconds = 1_000
        expectTrue(!log.applyRetention(now: replica.now))
        expectTrue(log.segments.count == 1)
        expectTrue(!log.isRetentionDue)
        replica.propose(2_000, 2_000)
        try replica.writeDirectly()
        replica.commit(through: 3)
        try replica.flush()
        expectTrue(log.applyDeferredRetention(now: replica.now))
        try replica.flush()
        expectEqual(replica.logFiles, [replica.file(2)])
        try replica.restart()
        try replica.checkAll()
    }

    @Test func `deleted batches that are in place are adopted, and then dropped`() throws {
        let replica = try DirectlyWrittenLog()
        replica.propose(2_000, 2_000, 2_000)
        try replica.writeDirectly()
        replica.commit(through: 2)
        replica.log.deleteRecords(before: Offset(2))
        try expectEqual(replica.flush(), 0)
        try replica.checkAll()
        replica.log.deleteRecords(before: Offset(3))
        expectTrue(replica.log.applyRetention(now: replica.now))
        try replica.flush()
        #expect(replica.logFiles.isEmpty)
    }

    @Test func `a held segment is not rewritten, and one that no checkpoint names gets no batch`()
        throws
    {
        let replica = try DirectlyWrittenLog()
        replica.propose(2_000, 2_000, 2_000)
        try replica.writeDirectly()
        replica.commit(through: 2)
        try replica.flush()
        expectTrue(try !replica.rewrite(.zero..<Offset(2)))
        replica.commit()
        try replica.flush()
        // The rewrite splits it, and its last part has space left.
        replica.log.configuration.segmentBytes = 5_000
        expectTrue(try replica.rewrite(.zero..<Offset(3)))
        replica.propose(2_000)
        try replica.writeDirectly()
        expectEqual(replica.entries[3].location?.path(in: replica.log.home), replica.file(3))
        try replica.restart()
        try replica.checkAll()
    }

    // MARK: Pacing

    @Test func `a paced flush leaves at most half a MiB unsynced`() throws {
        for (isPaced, expected) in [(false, "ws"), (true, "wwcwws")] {
            let replica = try DirectlyWrittenLog(segmentBytes: 8 << 20)
            replica.propose(300_000, 300_000, 300_000)
            replica.writeInline()
            replica.commit()
            var calls = ""
            replica.disk.failure = { operation, path in
                if path.hasSuffix(".log"), operation == .write { calls += "w" }
                if path.hasSuffix(".log"), operation == .sync { calls += "s" }
                // It empties the disk's cache, and commits no journal.
                if path.hasSuffix("/partition.metadata"), operation == .sync { calls += "c" }
                return nil
            }
            try replica.flush(isPaced: isPaced)
            expectEqual(calls, expected)
            try replica.checkAll()
        }
    }
}
