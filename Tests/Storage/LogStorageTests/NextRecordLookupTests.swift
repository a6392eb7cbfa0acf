import Bytes
import Compression
import KafkaProtocol
import TestSupport
import Testing

@testable import LogStorage

/// The time of the first record that a consumer has yet to read.
struct NextRecordLookupTests {
    private func time(_ log: PartitionLog, from offset: Int64) throws -> NextRecordLookup.Time {
        let lookup = log.lookUpNextRecord(from: Offset(offset))
        return lookup.time(given: lookup.needsDisk(given: nil) ? try lookup.perform() : nil)
    }

    @Test(arguments: [false, true])
    func `it is that of the batch at the offset, or at the log's start`(inSegments: Bool) throws {
        let fixture = try LogFixture()
        fixture.append(count: 5)
        if inSegments {
            try fixture.flush()
            try fixture.reopen()
        }
        let log: PartitionLog = fixture.log
        expectEqual(log.lookUpNextRecord(from: .zero).needsDisk(given: nil), inSegments)
        for batch in fixture.batches {
            try expectEqual(time(log, from: batch.lastOffset.rawValue), .at(batch.maxTimestamp))
        }
        try expectEqual(time(log, from: log.logEndOffset.rawValue), .noRecord)
        try expectEqual(time(log, from: .max), .noRecord)
        log.deleteRecords(before: fixture.batches[2].baseOffset)
        try expectEqual(time(log, from: 0), .at(fixture.batches[2].maxTimestamp))
    }

    @Test func `a marker is no record, and what was found before the log grew is not trusted`()
        throws
    {
        let fixture = try LogFixture()
        fixture.append(CompactedLog.marker(.commit, by: 7))
        try expectEqual(time(fixture.log, from: 0), .noRecord)
        try fixture.flush()
        try fixture.reopen()
        let before = try fixture.log.lookUpNextRecord(from: .zero).perform()
        expectEqual(fixture.log.lookUpNextRecord(from: .zero).time(given: before), .noRecord)
        let batch = fixture.append()
        try fixture.flush()
        try fixture.reopen()
        expectEqual(fixture.log.lookUpNextRecord(from: .zero).time(given: before), .unknown)
        try expectEqual(time(fixture.log, from: 0), .at(batch.maxTimestamp))
    }

    @Test func `a record that was found while its transaction was open is gone with the abort`()
        throws
    {
        let fixture = try LogFixture()
        fixture.append(CompactedLog.transactional(sequence: 0))
        try fixture.flush()
        try fixture.reopen()
        let open = try fixture.log.lookUpNextRecord(from: .zero).perform()
        expectEqual(fixture.log.lookUpNextRecord(from: .zero).time(given: open), .at(1_000))
        fixture.append(CompactedLog.marker(.abort, by: 7))
        expectTrue(fixture.log.lookUpNextRecord(from: .zero).needsDisk(given: open))
        try expectEqual(time(fixture.log, from: 0), .noRecord)
    }

    @Test func `a record that compaction has removed is looked up again`() async throws {
        let compacted = try CompactedLog()
        for timestamp: Int64 in [1_000, 2_000] {
            var builder = RecordBatchBuilder(baseTimestamp: timestamp)
            builder.append(key: ByteSlice("key"), value: ByteSlice("value"))
            compacted.append(builder.finish(compressedBy: Compressor(.none)))
        }
        compacted.roll()
        try compacted.restart()
        let before = try compacted.log.lookUpNextRecord(from: .zero).perform()
        expectEqual(compacted.log.lookUpNextRecord(from: .zero).time(given: before), .at(1_000))
        compacted.decide()
        try await compacted.clean()
        expectTrue(compacted.log.lookUpNextRecord(from: .zero).needsDisk(given: before))
        try expectEqual(time(compacted.log, from: 0), .at(2_000))
    }
}
