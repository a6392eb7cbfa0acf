import Bytes
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import LogStorage

/// Flushes, rewrites and reads on a disk that is full or fails, and what they leave behind.
struct StorageLimitTests {
    private static let directory = "/data/topics/changelog-0"
    private static let value = String(repeating: "v", count: 100_000)

    /// A flushed log of large records, all of which but the first survive.
    private static func makeLog(records: Int) throws -> CompactedLog {
        let log = try CompactedLog(segmentBytes: 64 << 20)
        for n in 0..<records { log.put("key \(max(n, 1))", value) }
        log.decide()
        log.roll()
        return log
    }

    private static func logFiles(_ log: CompactedLog) -> [String] {
        log.disk.paths.filter { $0.hasSuffix(".log") }.sorted()
    }

    @Test(arguments: [60, 5])
    func `a rewrite leaves the reserve for checkpoints free`(records: Int) async throws {
        let log = try Self.makeLog(records: records)
        let (used, disk) = (log.disk.usedBytes, log.disk)
        disk.capacity = used + (records == 5 ? 1 << 20 : 9 << 19)
        var most = used
        disk.failure = { _, _ in
            most = max(most, disk.usedBytes)
            return nil
        }
        defer { disk.failure = nil }
        let error = await #expect(throws: FileError.self) { try await log.clean() }
        expectEqual(error?.reason, .noSpace)
        expectEqual(disk.usedBytes, used)
        #expect(most - used < 3 << 20)
        disk.capacity = .max
        try await log.clean()
        try expectEqual(log.offsets(), Array(1..<Int64(records)))
    }

    @Test func `a rewrite that fails frees its space without a checkpoint`() async throws {
        let log = try Self.makeLog(records: 30)
        let (used, before) = (log.disk.usedBytes, Self.logFiles(log))
        log.disk.failure = { operation, _ in operation == .sync ? .noSpace : nil }
        await #expect(throws: FileError.self) { try await log.clean() }
        expectEqual(Self.logFiles(log), before)
        expectEqual(log.disk.usedBytes, used)
    }

    @Test func `on a full disk the sources of a rewrite go, though no batch is flushed`() throws {
        let log = try Self.makeLog(records: 3)
        let rewrite = try unwrap(log.log.beginRewrite(of: Offset(0)..<Offset(3)))
        try rewrite.finish()
        expectTrue(log.log.finishRewrite(rewrite))
        var state = log.state
        state.cleanedThrough = Offset(3)
        state.store(in: &log.log.sections)
        log.put("later", Self.value)
        log.disk.capacity = log.disk.usedBytes + 4_096
        log.flush()
        expectTrue(log.log.unflushedBytes > 0)
        expectTrue(Self.logFiles(log).count == 2)

        try log.log.finishFlush(try unwrap(log.log.beginRemoval(now: log.now)).perform())
        expectEqual(Self.logFiles(log), [Self.directory + "/" + LogFixture.name(0, "1.log")])
        try log.restart()
        expectTrue(log.log.damage.isEmpty)
        expectTrue(log.log.logEndOffset == Offset(3))
        expectEqual(log.state, state)
        expectEqual(log.log.segments.map(\.generation), [1])
    }

    @Test(arguments: [1, 9])
    func `a failed flush leaves no segment that its retry would orphan`(partitions: Int) throws {
        let disk = SimulatedFileSystem(Simulation(seed: 1))
        let size = LogFixture.batch().bytes.count
        let logs = try (0..<partitions).map { n in
            try PartitionLog.open(
                directory: LogFixture.claimed("/data/topics/t-\(n)", disk),
                configuration: LogConfiguration(segmentBytes: 3 * size, segmentMilliseconds: 100),
                cache: TailCache(budget: 1 << 20)
            )
        }
        func flush(batches: Int, now: ClusterTime) -> [Bool] {
            for log in logs {
                for _ in 0..<batches {
                    let (batch, epoch) = (LogFixture.batch(), LeaderEpoch(1))
                    batch.assign(baseOffset: log.logEndOffset, leaderEpoch: epoch)
                    log.append(batch: batch, raftIndex: log.appliedRaftIndex + 1, term: epoch)
                }
            }
            let work = logs.compactMap { $0.beginFlush(now: now, membership: ByteSlice()) }
            return zip(logs, FlushRound(work).perform()).map { (try? $0.finishFlush($1)) != nil }
        }
        #expect(!flush(batches: 1, now: 0).contains(false))
        // It rolls at offset 3 for size, and its retry at offset 1 for age.
        disk.failure = { operation, path in
            operation == .sync && !path.hasSuffix(".log") && !path.hasSuffix("index")
                ? .inputOutput : nil
        }
        #expect(!flush(batches: 3, now: 1).contains(true))
        disk.failure = nil
        #expect(!flush(batches: 0, now: 1_000).contains(false))
        expectTrue(logs.allSatisfy { $0.segments.map(\.baseOffset.rawValue) == [0, 1] })
        expectTrue(!disk.paths.contains { $0.hasSuffix(LogFixture.name(3)) })
    }

    /// The fetch then reads again, as it does when the file was gone before the read began.
    @Test func `a read whose file is removed meanwhile names it, and returns no region`() throws {
        let log = try Self.makeLog(records: 1)
        try log.restart()
        let files = log.log.segments[0].files
        guard case .cold(let read) = log.log.read(from: .zero, maxBytes: 1 << 20, minOneBatch: true)
        else { throw CleaningInterrupted() }
        log.disk.shortRead = { _, _, count in
            try? files.remove()
            return count
        }
        defer { log.disk.shortRead = nil }
        let damage = #expect(throws: SegmentDamage.self) { try read.perform() }
        expectEqual(damage?.path, files.logPath)
        expectEqual(damage?.reason, "the file is missing")
        #expect(Self.logFiles(log).isEmpty)
    }

    @Test func `the length of a long batch is confirmed by the next header alone`() throws {
        let fixture = try LogFixture()
        let long = fixture.append(LogFixture.batch(valueBytes: SegmentReader.longestBatch))
        fixture.append(count: 2)
        try fixture.flush()
        let path = fixture.path(LogFixture.name(0))
        try LogFixture.realFiles.open(path, .readWrite)
            .write(ByteSlice([0xff]), at: long.bytes.count + 100)
        try LogFixture.realFiles.remove(fixture.path(LogFixture.name(0, "index")))
        let damage = #expect(throws: SegmentDamage.self) {
            let log = fixture.log
            var reader = try SegmentReader(log.segments[0], from: Offset(2), epochs: log.epochs)
            _ = try reader.next()
        }
        expectEqual(damage?.offsets, Offset(1)..<Offset(3))
    }

    @Test func `an index entry that is one byte early costs no batch`() throws {
        let fixture = try LogFixture()
        let batches = (0..<3).map { _ in fixture.append(term: 2) }
        try fixture.flush()
        let early = UInt32(2 * batches[0].bytes.count - 1)
        try fixture.damage(LogFixture.name(0, "index")) {
            $0 = [0, 0, 0, 0] + withUnsafeBytes(of: early.bigEndian, Array.init)
        }
        let log = fixture.log
        var reader = try SegmentReader(log.segments[0], from: Offset(1), epochs: log.epochs)
        try expectEqual(reader.next(), batches[1])
        expectTrue(log.segments[0].files.isIndexDamaged)
    }

    @Test func `the cache forgets flushes whose batches a rewrite has evicted`() {
        let cache = TailCache(budget: 10 * BatchWindow.overhead)
        for _ in 0..<100 {
            cache.added(300)
            cache.flushed(300, of: ObjectIdentifier(cache)) { 0 }
            cache.evicted(300)
        }
        expectEqual(cache.bytes, 0)
        expectEqual(cache.evictableCount, 10)
    }

    @Test func `a reservation evicts flushed batches, from at most half of the cache`() {
        let cache = TailCache(budget: 8 << 20)
        func fill() {
            for _ in 0..<8 {
                cache.added(1 << 20)
                cache.flushed(1 << 20, of: ObjectIdentifier(cache)) { 1 << 20 }
            }
        }
        fill()
        cache.reserve(2 << 20)
        expectEqual(cache.bytes, 6 << 20)
        for (reserved, kept) in [(2, 6), (100, 4), (0, 8)] {
            cache.reserve(reserved << 20)
            fill()
            expectEqual(cache.bytes, kept << 20)
        }
    }

    @Test func `a checkpoint with a right CRC and impossible numbers is refused`() throws {
        let fixture = try LogFixture()
        fixture.append(count: 2)
        try fixture.flush()
        let place = fixture.claimed.place
        let good = try unwrap(try Checkpoint.read(from: place))
        let changes: [(inout Checkpoint) -> Void] = [
            { $0.raftIndex = .max }, { $0.raftTerm = LeaderEpoch(-1) },
            { $0.logStartOffset = Offset(-1) }, { $0.logStartOffset = Offset(3) },
            { $0.logEndOffset = Offset(3) }, { $0.segments[0].created = .min },
            { $0.segments[0].size = 0 }, { ($0.segments, $0.logEndOffset) = ([], Offset(.max)) },
        ]
        for change in changes {
            var checkpoint = good
            change(&checkpoint)
            #expect(throws: MalformedBytes.self) {
                try Checkpoint(decoding: checkpoint.encoded(.level2), in: place)
            }
        }
    }
}
