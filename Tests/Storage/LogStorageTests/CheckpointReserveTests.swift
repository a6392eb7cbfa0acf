import Bytes
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import LogStorage

/// Removing segments on a disk whose every free byte another program takes at once.
struct CheckpointReserveTests {
    /// A flushed log with one batch in each segment, on a disk that is then kept full.
    private static func makeLog(seed: UInt64 = 1, segments: Int) throws -> DirectlyWrittenLog {
        let log = try DirectlyWrittenLog(seed: seed, segmentBytes: 3_000, hasReserve: true)
        for _ in 0..<segments { log.propose(2_000) }
        log.writeInline()
        log.commit()
        try log.flush()
        log.disk.isKeptFull = true
        return log
    }

    private static func remove(before offset: Int64, in log: DirectlyWrittenLog) throws {
        log.log.deleteRecords(before: Offset(offset))
        _ = log.log.applyRetention(now: log.now)
        try log.log.finishFlush(unwrap(log.log.beginRemoval(now: log.now)).perform())
    }

    private static func segmentCount(_ log: DirectlyWrittenLog) -> Int {
        log.disk.paths.count { $0.hasSuffix(".log") }
    }

    private static func reserveSizes(_ log: DirectlyWrittenLog) -> [Int] {
        log.disk.paths.filter { $0.contains("reserve") }.map { log.disk.contents($0).count }
    }

    @Test func `segments are removed again and again, and the reserve stays whole`() throws {
        let log = try Self.makeLog(segments: 30)
        let sizes = Self.reserveSizes(log)
        for offset in 1..<30 {
            try Self.remove(before: Int64(offset), in: log)
            expectEqual(Self.segmentCount(log), 30 - offset)
        }
        expectEqual(Self.reserveSizes(log), sizes)
        try log.restart()
        expectEqual(log.log.logStartOffset, 29)
    }

    @Test(arguments: 1...16)
    func `a power cut at any step leaves either checkpoint, and a usable reserve`(step: Int) throws
    {
        let log = try Self.makeLog(seed: UInt64(step), segments: 4)
        for path in log.disk.paths { log.disk.makeDurable(path) }
        try log.disk.syncDirectory("/data/topics")
        log.disk.changesUntilPowerCut = step
        try? Self.remove(before: 2, in: log)
        try log.restart()
        expectContains([0, 2], log.log.logStartOffset.rawValue)
        expectEqual(log.log.damage.count, 0)
        try Self.remove(before: 3, in: log)
        expectEqual(Self.segmentCount(log), 1)
    }

    @Test func `a snapshot without records replaces a log, and frees its segments`() throws {
        let (leader, follower) = (try Self.makeLog(segments: 5), try Self.makeLog(segments: 3))
        try Self.remove(before: 5, in: leader)
        let (snapshot, sizes) = (leader.log.snapshot(), Self.reserveSizes(follower))
        let intake = LogSnapshotIntake(
            directory: follower.log.directory,
            raftIndex: snapshot.raftIndex,
            membership: ByteSlice(),
            configuration: follower.log.configuration,
            own: follower.log.prefix
        )
        try intake.write(snapshot.read(at: 0, count: Int(snapshot.byteCount)))
        follower.log.beginReplacing()
        follower.log.finishReplacing(with: try intake.install())
        expectEqual(follower.log.logStartOffset, 5)
        expectEqual(Self.segmentCount(follower), 0)
        expectEqual(Self.reserveSizes(follower), sizes)
    }

    @Test func `a checkpoint that the quarantine has too is not overwritten`() throws {
        let log = try Self.makeLog(segments: 3)
        try log.disk.link(DirectlyWrittenLog.path + "/checkpoint", to: "/data/kept")
        let kept = log.disk.contents("/data/kept")
        try Self.remove(before: 1, in: log)
        try Self.remove(before: 2, in: log)
        expectEqual(Self.segmentCount(log), 1)
        expectEqual(log.disk.contents("/data/kept"), kept)
    }

    @Test func `directly written batches hold no segment once all records are deleted`() throws {
        let log = try DirectlyWrittenLog(hasReserve: true)
        log.propose(2_000)
        try log.writeDirectly()
        log.commit()
        try log.flush()
        log.propose(2_000)
        try log.writeDirectly()
        log.disk.isKeptFull = true
        log.propose(100)
        log.writeInline()
        log.commit()
        #expect(throws: FileError.self) { try log.flush() }
        log.log.deleteRecords(before: 2)
        log.log.abandonWrittenAhead(now: log.now, expires: true)
        expectTrue(log.log.hasWrittenAhead)
        log.log.deleteRecords(before: 3)
        log.log.abandonWrittenAhead(now: log.now, expires: true)
        // The write-ahead log still refers to the file.
        expectNil(log.log.beginRemoval(now: log.now))
        try log.flush()
        expectEqual(Self.segmentCount(log), 0)
        try log.restart()
        expectEqual(log.log.logStartOffset, 3)
    }
}
