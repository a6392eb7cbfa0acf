import Bytes
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import LogStorage

/// What a log is after its process ended, cleanly or not.
struct RecoveryTests {
    @Test func `everything the checkpoint vouches for comes back`() throws {
        var configuration = LogConfiguration(segmentBytes: 3_000)
        configuration.indexIntervalBytes = 300
        let fixture = try LogFixture(configuration: configuration)
        for term in Int32(1)...4 {
            for sequence in 0..<5 {
                let batch = LogFixture.batch(
                    timestamp: Int64(term) * 1_000 + Int64(sequence),
                    producerID: Int64(term % 2),
                    epoch: Int16(term),
                    sequence: Int32(sequence)
                )
                fixture.append(batch, term: term)
            }
        }
        fixture.log.advance(raftIndex: 33, term: LeaderEpoch(5))
        fixture.log.deleteRecords(before: Offset(2))
        try fixture.flush()
        let before = fixture.log
        let (segments, epochs) = (before.segments, before.epochs)
        let (producers, newest) = (before.producers, before.maxTimestamp)
        try fixture.reopen()
        let log = fixture.log
        expectEqual(log.logStartOffset, Offset(2))
        expectEqual(log.logEndOffset, Offset(20))
        expectEqual(log.appliedRaftIndex, 33)
        expectEqual(log.flushedRaftIndex, 33)
        expectEqual(log.appliedTerm, LeaderEpoch(5))
        expectEqual(log.epochs, epochs)
        expectEqual(log.producers, producers)
        expectEqual(log.segments, segments)
        expectEqual(log.maxTimestamp, newest)
        expectTrue(try !fixture.flush(), "nothing is due")
        try fixture.checkAll()
    }

    @Test func `what was not flushed is gone, and may be appended again`() throws {
        let fixture = try LogFixture()
        fixture.append(count: 10)
        try fixture.flush()
        fixture.append(count: 5)
        try fixture.reopen()
        expectEqual(fixture.log.logEndOffset, Offset(10))
        expectEqual(fixture.log.appliedRaftIndex, 10)
        fixture.append(count: 7, valueBytes: 33)
        try fixture.flush()
        try fixture.reopen()
        expectEqual(fixture.log.logEndOffset, Offset(17))
        try fixture.checkAll()
    }

    @Test func `an entry without records moves the checkpoint as well`() throws {
        let fixture = try LogFixture()
        fixture.log.advance(raftIndex: 7, term: LeaderEpoch(3))
        expectTrue(try fixture.flush())
        try fixture.reopen()
        expectEqual(fixture.log.appliedRaftIndex, 7)
        expectEqual(fixture.log.logEndOffset, .zero)
        fixture.append()
        try fixture.checkAll()
    }

    @Test func `what a crash left beyond the checkpoint is cut`() throws {
        let fixture = try LogFixture(configuration: LogConfiguration(segmentBytes: 2_000))
        fixture.append(count: 15)
        try fixture.flush()
        let names = fixture.names
        let last = try unwrap(names.last { $0.hasSuffix(".log") })
        try fixture.damage(last) { $0 += [UInt8](repeating: 0xee, count: 10_000) }
        for ending in ["index", "timeindex"] {
            let name = last.replacing("log", with: ending)
            try fixture.damage(name) { $0 += [UInt8](repeating: 0xee, count: 24) }
        }
        for name in [
            LogFixture.name(15), LogFixture.name(15, "index"), LogFixture.name(15, "timeindex"),
            "partition.metadata.tmp",
        ] { _ = try LogFixture.realFiles.open(fixture.path(name), .create) }
        try fixture.reopen()
        expectEqual(fixture.names, names)
        expectEqual(fixture.log.logEndOffset, Offset(15))
        try fixture.checkAll()
        fixture.append(count: 30)
        try fixture.flush()
        try fixture.reopen()
        try fixture.checkAll()
        expectTrue(try fixture.log.segments.allSatisfy { try indexIsRight($0) })
    }

    /// Whether every index entry is the beginning of the batch it names.
    private func indexIsRight(_ segment: Segment) throws -> Bool {
        var reader = try SegmentReader(segment, from: .zero, epochs: LeaderEpochs())
        var lastOffsets: [Int: Offset] = [:]
        while let batch = try reader.next() {
            lastOffsets[reader.position - batch.bytes.count] = batch.lastOffset
        }
        let entries = try LogFixture.realFiles.readAll(segment.files.indexPath, limit: 1 << 20)
        return (0..<segment.indexEntries).allSatisfy {
            let relative = entries.loadBigEndian(at: $0 * 8, as: UInt32.self)
            let position = entries.loadBigEndian(at: $0 * 8 + 4, as: UInt32.self)
            return lastOffsets[Int(position)] == segment.baseOffset + Int64(relative)
        }
    }

    @Test func `a process may end in any operation of a flush`() throws {
        var ends = 0
        for place in 1...60 {
            let files = InterruptedFileSystem(LogFixture.realFiles)
            let fixture = try LogFixture(
                configuration: LogConfiguration(segmentBytes: 2_000),
                files: files
            )
            fixture.append(count: 6)
            try fixture.flush()
            fixture.append(count: 20)
            files.endsAt = files.operations + place
            let isDone = (try? fixture.flush()) == true
            if !isDone { ends += 1 }
            let kept = fixture.batches
            try fixture.reopen(LogFixture.realFiles)
            let end = fixture.log.logEndOffset.rawValue
            // The checkpoint may already be in place when its flush does not report success.
            expectTrue(isDone ? end == 26 : end == 6 || end == 26, "after \(place) operations")
            try fixture.checkAll()
            for batch in kept[Int(end)...] { fixture.append(batch) }
            fixture.append(count: 3)
            try fixture.flush()
            try fixture.reopen()
            expectEqual(fixture.log.logEndOffset, Offset(29))
            try fixture.checkAll()
        }
        expectTrue(ends > 20, "the process has ended in every operation once")
        expectTrue(ends < 60, "the process has ended in every operation once")
    }
}
