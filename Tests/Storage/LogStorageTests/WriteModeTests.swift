import Bytes
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import LogStorage

/// The ways to append, the choice between them, and flushes beside direct writes.
struct WriteModeTests {
    @Test(arguments: 1...6 as ClosedRange<UInt64>)
    func `buffered and unbuffered writes take turns in one file`(seed: UInt64) throws {
        var settings = SegmentWriteSettings()
        settings.trialWrites = 1
        let replica = try DirectlyWrittenLog(seed: seed, segmentBytes: 18_000, writes: settings)
        for _ in 0..<seed {
            replica.propose(1_500, 30, 2_500)
            try replica.writeDirectly()
        }
        try replica.restart()
        try replica.checkAll()
        try replica.checkIndexes()
    }

    @Test(arguments: [SegmentWriteMode.buffered, .unbuffered])
    func `a steady direct write opens no file and writes no index`(mode: SegmentWriteMode) throws {
        let replica = try DirectlyWrittenLog(writes: SegmentWriteSettings(mode: mode))
        var calls: [SimulatedFileSystem.Operation] = []
        replica.disk.failure = { operation, _ in
            calls.append(operation)
            return nil
        }
        for _ in 0..<3 {
            calls = []
            replica.propose(2_000)
            try replica.writeDirectly()
        }
        expectEqual(calls, [.write, .sync])
        expectEqual((replica.disk.contents(replica.file(0)).count == 8_192), (mode == .unbuffered))
        // The descriptor that is kept does not hide the loss of its file.
        replica.disk.lose(replica.file(0))
        replica.propose(2_000)
        try replica.writeDirectly()
        expectEqual(replica.entries[3].location?.path(in: replica.log.home), replica.file(3))
    }

    private func beginAdoption(_ replica: DirectlyWrittenLog) -> FlushWork? {
        replica.log.beginFlush(now: replica.now, membership: ByteSlice(), besideWrites: true)
    }

    private func committed(seed: UInt64 = 1) throws -> DirectlyWrittenLog {
        let settings = SegmentWriteSettings(mode: .buffered)
        let replica = try DirectlyWrittenLog(seed: seed, segmentBytes: 7_000, writes: settings)
        replica.propose(2_000, 2_000)
        try replica.writeDirectly()
        replica.commit()
        return replica
    }

    @Test func `only a flush that adopts all its batches overlaps with direct writes`() throws {
        let replica = try committed()
        let adoption = try unwrap(beginAdoption(replica))
        replica.propose(2_000, 2_000)
        expectTrue(try replica.writeDirectly() != nil)
        try replica.log.finishFlush(adoption.perform())
        replica.propose(20)
        replica.writeInline()
        replica.commit()
        let flush = try unwrap(beginAdoption(replica))
        replica.propose(2_000)
        try expectNil(replica.writeDirectly())
        try replica.log.finishFlush(flush.perform())
        try replica.checkIndexes()
        try replica.restart()
        try replica.checkAll()
    }

    @Test(arguments: 1...4 as ClosedRange<UInt64>)
    func `an adoption does not make up for a failed sync beside it`(seed: UInt64) throws {
        let replica = try committed(seed: seed)
        let adoption = try unwrap(beginAdoption(replica))
        replica.propose(2_000)
        replica.disk.failure = { operation, _ in operation == .sync ? .inputOutput : nil }
        #expect(throws: DirectWriteError.self) { try replica.writeDirectly() }
        replica.disk.failure = nil
        try replica.log.finishFlush(adoption.perform())
        replica.commit()
        replica.propose(2_000)
        try expectNil(replica.writeDirectly())
        try expectEqual(replica.flush(), replica.batches[2].bytes.count)
        try replica.restart()
        try replica.checkAll()
    }

    @Test func `an adoption leaves a lost file to a flush that runs alone`() throws {
        let replica = try committed()
        replica.disk.lose(replica.file(0))
        let adoption = try unwrap(beginAdoption(replica))
        #expect(throws: FileError.self) { try replica.log.finishFlush(adoption.perform()) }
        expectTrue(replica.logFiles.isEmpty)
        expectTrue(!replica.log.canFlushBesideWrites)
        try replica.flush()
        try replica.checkAll()
    }

    @Test func `the faster way gets the writes, also after the disk has changed`() {
        var chooser = WriteModeChooser(trialWrites: 2)
        func bufferedWrites(inCycleAt cost: Nanoseconds) -> Int {
            var count = 0
            for _ in 0..<128 {
                let mode = chooser.appendMode
                if mode == .buffered { count += 1 }
                chooser.record(mode, bytes: 1_000, nanoseconds: mode == .buffered ? cost : 1_000)
            }
            return count
        }
        expectEqual(bufferedWrites(inCycleAt: 700), 124)
        expectEqual(bufferedWrites(inCycleAt: 1_500), 4)
        chooser.record(.reuse, bytes: 1_000, nanoseconds: 600)
        expectTrue(chooser.reusesFiles)
        chooser.record(.reuse, bytes: 1_000, nanoseconds: 5_000)
        expectTrue(!chooser.reusesFiles)
        for _ in 0..<16 { _ = bufferedWrites(inCycleAt: 1_500) }
        expectTrue(chooser.reusesFiles)
    }
}
