import Bytes
import Compression
import Platform
import TestSupport
import Testing

@testable import KafkaProtocol

struct BatchRecordsTests {
    /// Ten records at offset 100, whose timestamps rise and then fall.
    private static func batch(_ codec: Codec) -> RecordBatch {
        var builder = RecordBatchBuilder(baseTimestamp: 1_000)
        (builder.producerID, builder.producerEpoch, builder.baseSequence) = (7, 3, 40)
        for n in 0..<10 {
            builder.append(
                key: ByteSlice("key \(n)"),
                value: n == 4 ? nil : ByteSlice("value \(n)"),
                headers: [("header", ByteSlice("\(n)"))],
                timestamp: 1_005 - Int64(abs(n - 5))
            )
        }
        let batch = builder.finish(compressedBy: Compressor(codec))
        batch.assign(baseOffset: Offset(100), leaderEpoch: LeaderEpoch(9))
        return batch
    }

    private static func thin(_ batch: RecordBatch, removing offsets: [Int64]) throws -> RecordBatch
    {
        let decoder = RecordDecoder()
        return try BatchRecords(batch, decoder: decoder)
            .removing { offsets.contains($0.offset.rawValue) }
    }

    @Test(arguments: Codec.allCases)
    func `a thinned batch keeps offsets, producer, codec and records`(codec: Codec) throws {
        let batch = Self.batch(codec)
        let removed: [Int64] = [100, 105, 109]
        let thinned = try Self.thin(batch, removing: removed)
        expectTrue(try RecordBatch.framed(thinned.bytes).isIntact)
        expectEqual(thinned.baseOffset, Offset(100))
        expectEqual(thinned.lastOffset, Offset(109))
        expectEqual(thinned.partitionLeaderEpoch, LeaderEpoch(9))
        expectEqual(thinned.compression, codec)
        expectEqual(thinned.producerID, 7)
        expectEqual(thinned.producerEpoch, 3)
        expectEqual(thinned.baseSequence, 40)
        expectEqual(thinned.lastSequence, 49)
        expectEqual(thinned.maxTimestamp, 1_004)
        let expected = try batch.records().filter { !removed.contains($0.offset.rawValue) }
        try expectEqual(thinned.records(), expected)
        try expectEqual(Self.thin(thinned, removing: [101]).records(), Array(expected.dropFirst()))
    }

    @Test(arguments: Codec.allCases)
    func `a batch that loses nothing is not copied`(codec: Codec) throws {
        let batch = Self.batch(codec)
        try expectEqual(Self.thin(batch, removing: []).bytes.start, batch.bytes.start)
    }

    @Test(arguments: Codec.allCases)
    func `a batch that loses everything is a bare header`(codec: Codec) throws {
        let empty = try Self.thin(Self.batch(codec), removing: Array(100..<110))
        expectTrue(empty.bytes.count == RecordBatch.headerBytes)
        expectTrue(empty.isIntact)
        expectEqual(empty.recordCount, 0)
        expectEqual(empty.codec, 0)
        expectEqual(empty.maxTimestamp, -1)
        expectEqual(empty.lastOffset, Offset(109))
        expectEqual(empty.lastSequence, 49)
    }

    @Test func `the broker's time stays the time of every record`() throws {
        let batch = Self.batch(.lz4)
        batch.setLogAppendTime(5_000)
        let thinned = try Self.thin(batch, removing: [105])
        expectTrue(thinned.usesLogAppendTime)
        try expectEqual(thinned.records().map(\.timestamp), Array(repeating: 5_000, count: 9))
    }

    @Test func `records that the header contradicts are not read`() {
        let changes: [(ByteSlice) -> Void] = [
            { $0.patchBigEndian(Int32(1), at: 23) },
            { $0.patchBigEndian(Int32(2), at: 57) },
            { $0.patchBigEndian(Int32(4), at: 57) },
            { $0.patchBigEndian(Int32(-1), at: 57) },
            // The first record's offset delta becomes that of the second.
            { $0.patchBigEndian(UInt8(2), at: 64) },
            { $0.patchBigEndian(Int16(4), at: 21) },
        ]
        for change in changes {
            let batch = RecordBatch(committed: BatchFixture.altered(BatchFixture.batch(), change))
            #expect(throws: InvalidBatch.self) { try Self.thin(batch, removing: []) }
        }
    }

    @Test func `a compacted topic refuses a null key, after a bad timestamp`() throws {
        func error(_ records: [(key: String?, time: Int64)]) -> InvalidBatch? {
            var builder = RecordBatchBuilder(baseTimestamp: 10)
            for (key, time) in records {
                builder.append(key: key.map { ByteSlice($0) }, value: nil, timestamp: time)
            }
            let batch = builder.finish()
            do {
                _ = try RecordRules(timestamps: 0...20, requiresKeys: true)
                    .check(batch, with: RecordDecoder())
                return nil
            } catch {
                return error
            }
        }
        expectNil(error([("a", 10), ("", 10)]))
        let keyless = try unwrap(error([("a", 10), (nil, 10), (nil, 99)]))
        expectEqual(keyless.errorCode, .invalidRecord)
        expectEqual(keyless.rejectedRecords?.map(\.index), [1, 2])
        let mixed = error([(nil, 10), ("a", 10), ("a", 99), ("a", 98)])?.rejectedRecords ?? []
        expectEqual(mixed.map(\.index), [0, 2, 3])
        expectEqual(mixed.map(\.reason), [.missingKey, .timestamp, .timestamp])
        let many = error(Array(repeating: (nil, 10), count: RejectedRecord.limit + 1))
        expectEqual(many?.rejectedRecords?.count, RejectedRecord.limit)
        expectEqual(error([(nil, 10), ("a", 99)])?.errorCode, .invalidTimestamp)
    }
}
