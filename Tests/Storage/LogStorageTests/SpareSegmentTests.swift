import Bytes
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import LogStorage

/// Segments that are written over the files of dropped ones.
struct SpareSegmentTests {
    /// A log with two full segments, at the offsets 0 and 4.
    private func filled(
        seed: UInt64 = 1,
        mostSpareBytes: Int = 1 << 20
    ) throws -> DirectlyWrittenLog {
        var settings = SegmentWriteSettings(mode: .reuse)
        (settings.stepBytes, settings.mostSpareBytes) = (8_192, mostSpareBytes)
        let replica = try DirectlyWrittenLog(seed: seed, segmentBytes: 21_000, writes: settings)
        for _ in 0..<8 { replica.propose(5_000) }
        try replica.writeDirectly()
        replica.commit()
        try replica.flush()
        return replica
    }

    private func drop(before offset: Int64 = 4, of replica: DirectlyWrittenLog) throws {
        replica.log.deleteRecords(before: Offset(offset))
        expectTrue(replica.log.applyRetention(now: replica.now))
        try replica.flush()
    }

    private func spares(of replica: DirectlyWrittenLog) -> [String] {
        replica.disk.paths.filter { $0.hasSuffix(SpareSegments.suffix) }
    }

    /// Begins the segment at offset 8; returns whether its file is a reused one.
    private func roll(_ replica: DirectlyWrittenLog, valueBytes: Int = 2_000) throws -> Bool {
        replica.propose(valueBytes)
        try replica.writeDirectly()
        return replica.disk.contents(replica.file(8)).count > 20_000
    }

    @Test func `a reused file is sealed with nothing but its batches`() throws {
        let replica = try filled()
        try drop(of: replica)
        expectTrue(try roll(replica))
        replica.propose(20_000)
        try replica.writeDirectly()
        expectEqual(replica.disk.contents(replica.file(8)), replica.batches[8].bytes.array)
        expectEqual(replica.segmentDisk?.spareBudget.reservedBytes, 0)
        try replica.checkAll()
        try replica.checkIndexes()
    }

    @Test(arguments: 1...16)
    func `a power cut at any step of a reuse leaves no old byte after the start`(step: Int) throws {
        let replica = try filled(seed: UInt64(step))
        try drop(of: replica)
        replica.disk.changesUntilPowerCut = step
        for _ in 0..<2 where replica.disk.isOn { _ = try? roll(replica) }
        try replica.restart()
        expectTrue(spares(of: replica).isEmpty)
        expectTrue(replica.disk.contents(replica.file(8)).count <= 8_192)
        try replica.checkAll()
    }

    @Test func `without a checkpoint, old bytes that look like the next batch are not taken`()
        throws
    {
        let replica = try filled()
        try drop(of: replica)
        let lookalike = LogFixture.batch()
        lookalike.assign(baseOffset: Offset(9), leaderEpoch: LeaderEpoch(1))
        replica.disk.damage(try unwrap(spares(of: replica).first)) {
            $0.replaceSubrange(4_096..<4_096 + lookalike.bytes.count, with: lookalike.bytes.array)
        }
        // The new batch ends with a block, so it needs no padding.
        let overhead = LogFixture.batch(valueBytes: 4_000).bytes.count - 4_000
        expectTrue(try roll(replica, valueBytes: 4_096 - overhead))
        try #require(replica.batches[8].bytes.count == 4_096)
        let directory = replica.log.directory.place
        replica.disk.lose(directory.checkpointPath)
        replica.disk.lose(replica.file(8, "reused.tmp"))
        let survey = try PartitionSurvey(directory)
        expectEqual(survey.logStartOffset, Offset(4))
        expectEqual(survey.logEndOffset, Offset(9))
    }

    @Test func `without a checkpoint, an old batch behind a torn write's offset is not taken`()
        throws
    {
        let replica = try filled()
        let old = replica.batches[1].bytes.copied()
        try drop(of: replica)
        expectTrue(try roll(replica, valueBytes: 5_000))
        replica.commit()
        try replica.flush()
        RecordBatch(committed: old).assign(baseOffset: Offset(9), leaderEpoch: LeaderEpoch(1))
        replica.disk.damage(replica.file(8)) {
            $0.replaceSubrange(old.count..<2 * old.count, with: old.array)
        }
        let directory = replica.log.directory.place
        replica.disk.lose(directory.checkpointPath)
        try expectEqual(PartitionSurvey(directory).logEndOffset, Offset(9))
    }

    @Test(arguments: ["reader", "link", "sendfile", "snapshot"])
    func `a file that is held is neither overwritten nor cut`(holder: String) throws {
        let replica = try filled()
        let (disk, files) = (replica.disk, replica.log.segments[0].files)
        let old = disk.contents(files.logPath)
        var reader: File?
        switch holder {
        case "reader": reader = try disk.open(files.logPath, .read)
        case "link": try disk.link(files.logPath, to: "/data/copy")
        case "sendfile": _ = try files.leaseLog()
        default: files.pin()
        }
        try drop(of: replica)
        expectTrue(try !roll(replica))
        var cuts = 0
        disk.failure = { operation, _ in
            if operation == .truncate { cuts += 1 }
            return nil
        }
        _ = replica.simulation.run(for: .seconds(1))
        expectTrue(cuts == 0)
        expectTrue(spares(of: replica).isEmpty)
        if let reader { try expectEqual(reader.read(old.count, at: 0).array, old) }
        if holder == "link" { expectEqual(disk.contents("/data/copy"), old) }
    }

    @Test func `a file beyond the budget is freed in steps, after the flush`() throws {
        let replica = try filled(mostSpareBytes: 10_000)
        var cuts = 0
        replica.disk.failure = { operation, _ in
            if operation == .truncate { cuts += 1 }
            return nil
        }
        try drop(of: replica)
        expectTrue(cuts == 0)
        expectTrue(spares(of: replica).isEmpty)
        expectTrue(replica.logFiles == [replica.file(4)])
        _ = replica.simulation.run(for: .seconds(1))
        expectEqual(cuts, 3)
    }

    @Test(arguments: [false, true], [false, true])
    func `old bytes go with time or with the free space`(isReused: Bool, isShort: Bool) throws {
        let replica = try filled()
        try drop(of: replica)
        if isReused { expectTrue(try roll(replica)) }
        expectTrue(replica.log.hasSpares)
        expectTrue(replica.log.releaseSpares(all: false).isEmpty)
        if isShort {
            replica.segmentDisk?.spareBudget.observe(freeBytes: 1 << 20)
        } else {
            replica.simulation.after(.seconds(600)) {}
            _ = replica.simulation.run(for: .seconds(601))
        }
        for job in replica.log.releaseSpares(all: false) { job() }
        expectTrue(spares(of: replica).isEmpty)
        expectTrue(replica.disk.contents(replica.file(8)).count < 4_096)
        expectEqual(replica.segmentDisk?.spareBudget.reservedBytes, 0)
        try replica.checkAll()
    }

    @Test func `old bytes that expire during a write are cut by the next`() throws {
        let replica = try filled()
        try drop(of: replica)
        expectTrue(try roll(replica))
        replica.propose(2_000)
        let write = try unwrap(replica.beginDirectWrite())
        #expect(replica.log.releaseSpares(all: true).isEmpty)
        try replica.log.finishDirectWrite(write.perform())
        expectTrue(try !roll(replica))
        try replica.checkAll()
    }

    @Test func `a nearly full disk keeps no spare, and a deleted partition leaves none`() throws {
        let (full, deleted) = (try filled(), try filled())
        full.disk.capacity = 100 << 20
        for replica in [full, deleted] { try drop(of: replica) }
        expectTrue(spares(of: full).isEmpty)
        expectTrue(spares(of: deleted).count == 1)
        try deleted.log.directory.place.remove()
        #expect(deleted.disk.paths.isEmpty)
    }
}
