import Bytes
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import LogStorage

/// What goes: what is deleted, too much or too old.
struct RetentionTests {
    private static let batchBytes = LogFixture.batch().bytes.count

    /// Segments of four batches; batch n is of second n + 1.
    private func fixture(
        batches: Int = 20,
        retentionBytes: Int64 = -1,
        retentionMilliseconds: Milliseconds = -1
    ) throws -> LogFixture {
        let fixture = try LogFixture(
            configuration: LogConfiguration(
                segmentBytes: Self.batchBytes * 4,
                retentionBytes: retentionBytes,
                retentionMilliseconds: retentionMilliseconds
            )
        )
        fixture.append(count: batches)
        try fixture.flush()
        return fixture
    }

    /// As the broker does it: the checkpoint first, then the files.
    private func retain(_ fixture: LogFixture, now: ClusterTime) throws -> Bool {
        guard fixture.log.applyRetention(now: now) else { return false }
        try fixture.flush()
        expectTrue(!fixture.log.hasRetiredSegments)
        return true
    }

    private func logNames(_ fixture: LogFixture) -> [String] {
        fixture.names.filter { $0.hasSuffix(".log") }
    }

    @Test func `without limits everything stays`() throws {
        let fixture = try fixture()
        expectTrue(try !retain(fixture, now: .max))
        expectEqual(logNames(fixture).count, 5)
        expectEqual(fixture.log.logStartOffset, .zero)
    }

    @Test func `segments whose newest record is too old go`() throws {
        let fixture = try fixture(retentionMilliseconds: 5_000)
        // The newest record of the second segment is of 8,000.
        try expectEqual(retain(fixture, now: 9_000 + 0), false)
        expectTrue(try retain(fixture, now: 9_001))
        expectEqual(fixture.log.logStartOffset, Offset(4))
        expectEqual(logNames(fixture).first, LogFixture.name(4))
        expectTrue(try retain(fixture, now: 13_001))
        expectEqual(fixture.log.logStartOffset, Offset(8))
        try expectNil(fixture.read(from: 7))
        try fixture.checkAll()
        try fixture.reopen()
        expectEqual(fixture.log.logStartOffset, Offset(8))
        try fixture.checkAll()
    }

    @Test(arguments: [false, true])
    func `when the newest record is too old all are gone, and offsets go on`(
        isReopened: Bool
    ) throws {
        let fixture = try fixture(batches: 10, retentionMilliseconds: 1)
        expectTrue(try retain(fixture, now: 11_000))
        if isReopened { try fixture.reopen() }
        expectEqual(fixture.log.logStartOffset, Offset(10))
        expectEqual(fixture.log.logEndOffset, Offset(10))
        expectTrue(logNames(fixture).isEmpty)
        expectTrue(fixture.log.byteCount == 0)
        try expectNil(fixture.read(from: 9))
        try expectEqual(fixture.read(from: 10)?.bytes.isEmpty, true)
        expectNil(fixture.log.maxTimestamp)
        expectTrue(try !retain(fixture, now: 12_000), "nothing is left to do")
        fixture.append(count: 3)
        try fixture.flush()
        expectEqual(logNames(fixture), [LogFixture.name(10)])
        try fixture.checkAll()
        try fixture.reopen()
        expectEqual(fixture.log.logStartOffset, Offset(10))
        expectEqual(fixture.log.logEndOffset, Offset(13))
        try fixture.checkAll()
    }

    /// Without a timestamp they are as old as the first look at them.
    @Test(arguments: [1_000, -1] as [Int64])
    func `records that are in memory alone grow too old as well`(timestamp: Int64) throws {
        let fixture = try LogFixture(configuration: LogConfiguration(retentionMilliseconds: 5_000))
        for _ in 0..<10 { fixture.append(LogFixture.batch(timestamp: timestamp)) }
        expectTrue(try !retain(fixture, now: 6_000))
        expectTrue(try retain(fixture, now: 11_001))
        expectEqual(fixture.log.logStartOffset, Offset(10))
        expectTrue(logNames(fixture).isEmpty)
        expectTrue(fixture.log.unflushedBytes == 0)
        try fixture.reopen()
        expectEqual(fixture.log.logStartOffset, Offset(10))
        fixture.append()
        expectEqual(fixture.log.logEndOffset, Offset(11))
        try fixture.checkAll()
    }

    @Test(arguments: [(0, -1), (-1, 1)] as [(Int64, Int64)])
    func `no limit moves the start past a hold, and a deletion does`(
        bytes: Int64,
        milliseconds: Int64
    ) throws {
        let fixture = try fixture(
            retentionBytes: bytes,
            retentionMilliseconds: Milliseconds(milliseconds)
        )
        let log = fixture.log
        log.holdRetention { max($0, Offset(6)) }
        expectEqual(
            log.visibleStart(
                retainingBytes: bytes,
                milliseconds: Milliseconds(milliseconds),
                now: 99_000
            ),
            Offset(6)
        )
        #expect(
            log.unheldStart(
                retainingBytes: bytes,
                milliseconds: Milliseconds(milliseconds),
                now: 99_000
            )
                >= Offset(16)
        )
        expectTrue(try retain(fixture, now: 99_000))
        expectEqual(log.logStartOffset, Offset(6))
        expectEqual(logNames(fixture).first, LogFixture.name(4))
        expectTrue(try !retain(fixture, now: 99_000))
        log.deleteRecords(before: Offset(9))
        expectTrue(try retain(fixture, now: 99_000))
        expectEqual(log.logStartOffset, Offset(9))
        expectEqual(logNames(fixture).first, LogFixture.name(8))
    }

    @Test func `a hold keeps records that are in memory alone`() throws {
        let fixture = try LogFixture(configuration: LogConfiguration(retentionMilliseconds: 1))
        fixture.append(count: 10)
        fixture.log.holdRetention { max($0, Offset(7)) }
        expectTrue(try retain(fixture, now: 99_000))
        try fixture.reopen()
        expectEqual(fixture.log.logStartOffset, Offset(7))
        expectEqual(fixture.log.logEndOffset, Offset(10))
        try expectEqual(fixture.read(from: 7)?.bytes.isEmpty, false)
    }

    @Test func `a record from the future keeps no others`() throws {
        let fixture = try LogFixture(
            configuration: LogConfiguration(
                segmentBytes: Self.batchBytes * 4,
                retentionMilliseconds: 5_000
            )
        )
        for n in Int64(0)..<20 {
            fixture.append(LogFixture.batch(timestamp: n == 2 ? .max / 2 : 1_000 * (n + 1)))
        }
        try fixture.flush()
        // What was flushed at second 10 ended then, whatever its records say.
        expectTrue(try retain(fixture, now: 16_001))
        expectEqual(fixture.log.logStartOffset, Offset(8))
    }

    @Test(arguments: [Int64.max, 100_000, -1], [false, true])
    func `without a plausible timestamp the newest records age from when they were written`(
        timestamp: Int64,
        isFlushed: Bool
    ) throws {
        let fixture = try LogFixture(configuration: LogConfiguration(retentionMilliseconds: 5_000))
        for now in [10_000, 14_000, 18_000] as [ClusterTime] {
            fixture.append(LogFixture.batch(timestamp: timestamp))
            if isFlushed { try fixture.flush(now: now) }
            expectTrue(try !retain(fixture, now: now))
        }
        expectTrue(try !retain(fixture, now: 23_000))
        expectTrue(try retain(fixture, now: 23_001))
        expectEqual(fixture.log.logStartOffset, Offset(3))
    }

    @Test func `an old segment goes though there are newer records in memory`() throws {
        let fixture = try fixture(batches: 4, retentionMilliseconds: 5_000)
        fixture.append(count: 2, from: 9_000)
        expectTrue(fixture.log.applyRetention(now: 9_001))
        expectEqual(fixture.log.logStartOffset, Offset(4))
        // On a full disk, where those in memory cannot be written.
        let work = try unwrap(fixture.log.beginRemoval(now: 9_001))
        try fixture.log.finishFlush(work.perform())
        #expect(logNames(fixture).isEmpty)
        try fixture.checkAll()
        try fixture.flush()
        expectEqual(logNames(fixture), [LogFixture.name(4)])
        try fixture.reopen()
        expectEqual(fixture.log.logStartOffset, Offset(4))
        try fixture.checkAll()
    }

    @Test func `records are in memory alone no longer than a segment is open`() throws {
        let fixture = try LogFixture(configuration: LogConfiguration(segmentMilliseconds: 1_000))
        fixture.append()
        expectTrue(try !retain(fixture, now: 5_000))
        fixture.append()
        expectTrue(try !retain(fixture, now: 6_000))
        expectTrue(try retain(fixture, now: 6_001))
        expectEqual(fixture.log.logStartOffset, .zero)
        expectEqual(fixture.log.unflushedBytes, 0)
        expectTrue(try !retain(fixture, now: 9_000))
        try fixture.checkAll()
    }

    @Test func `the log is kept at least as large as its limit`() throws {
        let size = Int64(Self.batchBytes)
        for (limit, start) in [(20, 0), (17, 0), (16, 4), (13, 4), (12, 8), (4, 16), (0, 16)]
            as [(Int64, Int64)]
        {
            let fixture = try fixture(retentionBytes: limit * size)
            _ = try retain(fixture, now: 0)
            expectEqual(fixture.log.logStartOffset, Offset(start), "\(limit) batches")
            #expect(fixture.log.byteCount >= min(limit, 4) * size)
            try fixture.checkAll()
        }
    }

    @Test func `batches in memory count towards the limit`() throws {
        let fixture = try fixture(retentionBytes: Int64(Self.batchBytes) * 20)
        fixture.append(count: 4)
        expectTrue(try retain(fixture, now: 0))
        expectEqual(fixture.log.logStartOffset, Offset(4))
        try fixture.checkAll()
    }

    @Test func `records without a timestamp age from when their segment was written`() throws {
        let fixture = try LogFixture(
            configuration: LogConfiguration(
                segmentBytes: Self.batchBytes * 2,
                retentionMilliseconds: 1_000
            )
        )
        for _ in 0..<6 { fixture.append(LogFixture.batch(timestamp: -1)) }
        try fixture.flush(now: 50_000)
        expectTrue(try !retain(fixture, now: 51_000))
        expectTrue(try retain(fixture, now: 51_001))
        expectEqual(fixture.log.logStartOffset, Offset(6))
    }

    // MARK: DeleteRecords

    @Test func `deleting records moves the start at once and frees whole segments later`() throws {
        let fixture = try fixture()
        fixture.log.deleteRecords(before: Offset(9))
        expectEqual(fixture.log.logStartOffset, Offset(9))
        try expectNil(fixture.read(from: 8))
        try expectEqual(fixture.read(from: 9)?.bytes.isEmpty, false)
        expectEqual(logNames(fixture).count, 5)
        expectTrue(try retain(fixture, now: 0))
        expectEqual(logNames(fixture).first, LogFixture.name(8))
        expectEqual(fixture.log.logStartOffset, Offset(9))
        try fixture.reopen()
        expectEqual(fixture.log.logStartOffset, Offset(9))
        try fixture.checkAll()
    }

    @Test func `a start moved and flushed survives, one moved and not flushed does not`() throws {
        let fixture = try fixture()
        fixture.log.deleteRecords(before: Offset(3))
        expectTrue(try fixture.flush(), "a checkpoint is due")
        fixture.log.deleteRecords(before: Offset(5))
        try fixture.reopen()
        expectEqual(fixture.log.logStartOffset, Offset(3))
    }

    @Test func `the start moves forward only, and not beyond the end`() throws {
        let fixture = try fixture()
        fixture.log.deleteRecords(before: Offset(10))
        for offset in [-1, 0, 9, 10, 21, .max] as [Int64] {
            fixture.log.deleteRecords(before: Offset(offset))
            expectEqual(fixture.log.logStartOffset, Offset(10))
        }
        fixture.log.deleteRecords(before: Offset(20))
        expectEqual(fixture.log.logStartOffset, Offset(20))
        try expectEqual(fixture.read(from: 20)?.bytes.isEmpty, true)
        try expectNil(fixture.read(from: 19))
        fixture.append(count: 2)
        try fixture.checkAll()
    }

    @Test func `records in memory can be deleted`() throws {
        let fixture = try LogFixture()
        fixture.append(count: 5)
        fixture.log.deleteRecords(before: Offset(3))
        try expectNil(fixture.read(from: 2))
        try fixture.checkAll()
        try fixture.flush()
        try fixture.reopen()
        expectEqual(fixture.log.logStartOffset, Offset(3))
        try fixture.checkAll()
    }

    // MARK: While other things go on

    @Test func `while a flush is under way all may go but the segment it appends to`() throws {
        let fixture = try fixture(batches: 19, retentionMilliseconds: 0)
        fixture.append()
        let work = try unwrap(fixture.log.beginFlush(now: 1, membership: ByteSlice()))
        expectTrue(fixture.log.applyRetention(now: ClusterTime(1 << 40)))
        try fixture.log.finishFlush(work.perform())
        expectEqual(fixture.log.segments.map(\.offsets), [Offset(16)..<Offset(20)])
        expectEqual(logNames(fixture).count, 5, "the checkpoint still names them")
        expectTrue(try fixture.flush())
        expectEqual(logNames(fixture), [LogFixture.name(16)])
        try fixture.reopen()
        try fixture.checkAll()
    }

    @Test func `a process that ends before the files are removed removes them next time`() throws {
        let fixture = try fixture(retentionMilliseconds: 5_000)
        let files = InterruptedFileSystem(LogFixture.realFiles)
        try fixture.reopen(files)
        expectTrue(fixture.log.applyRetention(now: 22_000))
        // The checkpoint is opened, written, synced and renamed, and its directory synced.
        files.endsAt = files.operations + 6
        try fixture.flush()
        expectTrue(logNames(fixture).count == 5)
        expectTrue(fixture.log.hasRetiredSegments)
        fixture.files = LogFixture.realFiles
        try fixture.reopen()
        expectEqual(logNames(fixture), [LogFixture.name(16)])
        try fixture.checkAll()
    }

    @Test func `a process that ends before the checkpoint has all as it was`() throws {
        let fixture = try fixture(retentionMilliseconds: 5_000)
        expectTrue(fixture.log.applyRetention(now: 22_000))
        expectEqual(fixture.log.logStartOffset, Offset(16))
        try fixture.reopen()
        expectEqual(fixture.log.logStartOffset, .zero)
        expectEqual(logNames(fixture).count, 5)
        try fixture.checkAll()
    }

    @Test func `leader epochs below the start are forgotten, but for the one it lies in`() throws {
        let fixture = try LogFixture(
            configuration: LogConfiguration(
                segmentBytes: Self.batchBytes * 4,
                retentionMilliseconds: 0
            )
        )
        for n in 0..<20 {
            fixture.append(LogFixture.batch(timestamp: Int64(n) * 1_000), term: Int32(n / 3))
        }
        try fixture.flush(now: 16_000)
        expectTrue(try retain(fixture, now: 16_000))
        expectEqual(fixture.log.logStartOffset, Offset(16))
        expectEqual(fixture.log.epochs.entries.map(\.epoch.rawValue), [5, 6])
    }

    @Test func `a snapshot does not bring back what retention took`() throws {
        let sender = try LogFixture()
        sender.append(count: 20)
        try sender.flush()
        let snapshot = sender.log.snapshot()
        let receiver = try LogFixture()
        receiver.append(count: 10)
        receiver.log.deleteRecords(before: Offset(6))
        let intake = LogSnapshotIntake(
            directory: receiver.claimed,
            raftIndex: snapshot.raftIndex,
            membership: ByteSlice(),
            configuration: receiver.configuration
        )
        try intake.write(snapshot.read(at: 0, count: Int(snapshot.byteCount)))
        receiver.log.beginReplacing()
        receiver.log.finishReplacing(with: try intake.install())
        expectEqual(receiver.log.logStartOffset, Offset(6))
        expectEqual(receiver.log.logEndOffset, Offset(20))
        // The checkpoint that came does not say so yet.
        expectTrue(try receiver.flush())
        try receiver.reopen()
        expectEqual(receiver.log.logStartOffset, Offset(6))
    }
}
