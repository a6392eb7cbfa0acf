import Bytes
import Compression
import Platform
import TestSupport
import Testing

@testable import KafkaProtocol

/// What a produced batch must be, record by record, in every codec.
struct RecordRulesTests {
    private static let compressed = Codec.allCases.filter { $0 != .none }

    private func batch(
        _ timestamps: [Int64],
        _ codec: Codec,
        valueBytes: Int = 20
    ) -> RecordBatch {
        var builder = RecordBatchBuilder(baseTimestamp: timestamps[0])
        for (index, timestamp) in timestamps.enumerated() {
            builder.append(
                key: ByteSlice("key \(index)"),
                value: ByteSlice([UInt8](repeating: 0x61, count: valueBytes)),
                headers: [("header", nil)],
                timestamp: timestamp
            )
        }
        return builder.finish(compressedBy: Compressor(codec))
    }

    private func batch(records: [UInt8], count: Int32, _ codec: Codec) -> RecordBatch {
        RecordBatch(committed: BatchFixture.batch(records: [], count: count))
            .replacingPayload(
                with: records.withUnsafeBytes(Compressor(codec).compress),
                codec: codec
            )
    }

    private func error(
        _ batch: RecordBatch,
        _ rules: RecordRules = RecordRules(),
        _ decoder: RecordDecoder = RecordDecoder()
    ) -> InvalidBatch? {
        do throws(InvalidBatch) {
            _ = try rules.check(batch, with: decoder)
            return nil
        } catch {
            return error
        }
    }

    private func payload(_ batch: RecordBatch) -> ByteSlice {
        batch.bytes.dropFirst(RecordBatch.headerBytes)
    }

    @Test(arguments: Codec.allCases) func `a good batch keeps its bytes`(codec: Codec) throws {
        let sent = batch([5, 9, 7], codec)
        let before = sent.bytes.copied()
        let rules = RecordRules(compressor: Compressor(codec, level: 1))
        let stored = try rules.check(sent, with: RecordDecoder()).batch
        expectEqual(stored.bytes, before)
        expectEqual(stored.bytes.start, sent.bytes.start)
    }

    @Test(arguments: Codec.allCases, [-1, 6, 1 << 50] as [Int64])
    func `a wrong largest timestamp is corrected`(codec: Codec, stated: Int64) throws {
        let right = batch([5, 9, 7], codec)
        let sent = BatchFixture.altered(right) { $0.patchBigEndian(stated, at: 35) }
        let stored = try RecordRules().check(.validated(sent), with: RecordDecoder()).batch
        expectEqual(stored, right)
    }

    @Test(arguments: Codec.allCases) func `malformed records are refused`(codec: Codec) {
        func record(_ delta: UInt8) -> [UInt8] { [12, 0, 0, delta * 2, 1, 1, 0] }
        let two = record(0) + record(1)
        expectNil(error(batch(records: two, count: 2, codec)))
        let bad: [([UInt8], Int32)] = [
            (two, 1), (two, 3), (two, .max), (two + [0], 2), (Array(two.dropLast()), 2),
            (record(0) + record(0), 2), (record(1) + record(2), 2),
            // A record longer than its fields, a length of -2, a null header key, no record body.
            ([14, 0, 0, 0, 1, 1, 0, 0], 1), ([12, 0, 0, 0, 3, 1, 0], 1),
            ([16, 0, 0, 0, 1, 1, 2, 1, 1], 1), ([0], 1),
        ]
        for (records, count) in bad {
            let found = error(batch(records: records, count: count, codec))
            expectEqual(found?.errorCode, .invalidRecord, "\(records) as \(count)")
        }
    }

    @Test func `a header key need not be text`() throws {
        let sent = batch(records: [18, 0, 0, 0, 1, 1, 2, 2, 0xff, 0], count: 1, .none)
        expectNil(error(sent))
        try expectEqual(sent.records()[0].headers.map(\.key), ["\u{fffd}"])
    }

    @Test(arguments: compressed)
    func `a payload that is cut or extended is refused, and the decoder goes on`(codec: Codec) {
        let (good, decoder) = (batch([1, 2, 3], codec), RecordDecoder())
        let whole = payload(good).array
        let bad = (0..<whole.count).map { Array(whole[..<$0]) } + [whole + [0], whole + whole]
        for bytes in bad {
            let sent = good.replacingPayload(with: ByteSlice(bytes), codec: codec)
            expectEqual(error(sent, RecordRules(), decoder)?.errorCode, .invalidRecord)
            expectNil(error(good, RecordRules(), decoder), "after \(bytes.count) bytes")
        }
    }

    @Test(arguments: Codec.allCases, Codec.allCases)
    func `a payload in another codec than stated is refused`(real: Codec, stated: Codec) {
        let good = batch([1, 2, 3], real)
        let sent = good.replacingPayload(with: payload(good), codec: stated)
        expectEqual(error(sent)?.errorCode, (real == stated ? nil : .invalidRecord))
    }

    @Test func `snappy is read raw as well as framed`() throws {
        let framed = batch([1, 2, 3], .snappy)
        let raw = framed.replacingPayload(with: payload(framed).dropFirst(20), codec: .snappy)
        expectNil(error(raw))
        try expectEqual(raw.records(), framed.records())
    }

    @Test func `linked LZ4 blocks are refused, as the Java client cannot read them`() {
        let good = batch([1], .lz4)
        var bytes = payload(good).array
        bytes[4] &= ~0x20
        let found = error(good.replacingPayload(with: ByteSlice(bytes), codec: .lz4))
        expectEqual(found, .payload("the payload is not valid lz4: its blocks must be independent"))
    }

    @Test(arguments: compressed, [1_000, 3 << 20])
    func `decompression ends at its limit`(codec: Codec, valueBytes: Int) throws {
        let sent = batch([1], codec, valueBytes: valueBytes)
        let size = try RecordRules().check(sent, with: RecordDecoder()).records.count
        expectNil(error(sent, RecordRules(), RecordDecoder(limit: size)))
        let found = error(sent, RecordRules(), RecordDecoder(limit: size - 1))
        expectEqual(found, .decompressedTooLarge(limit: size - 1))
    }

    @Test(arguments: Codec.allCases) func `every timestamp is checked`(codec: Codec) {
        let rules = RecordRules(timestamps: 100...200)
        expectNil(error(batch([100, -1, 200], codec), rules))
        for outside in [99, 201, -2] as [Int64] {
            let found = error(batch([150, outside, 150], codec), rules)
            expectEqual(found?.description.contains("\(outside), outside 100 to 200"), true)
            expectEqual(found?.errorCode, .invalidTimestamp)
            expectEqual(found?.rejectedRecords, [RejectedRecord(index: 1, reason: .timestamp)])
        }
    }

    @Test func `the timestamp type is the topic's, not the producer's`() throws {
        let right = batch([5, 9], .none)
        let claimed = RecordBatch(committed: right.bytes.copied())
        claimed.setLogAppendTime(77)
        expectEqual(error(claimed, RecordRules(timestamps: nil)), .logAppendTime)
        try expectEqual(RecordRules().check(claimed, with: RecordDecoder()).batch, right)
    }

    @Test(arguments: Codec.allCases, Codec.allCases)
    func `a batch is stored in the topic's codec`(sent: Codec, wanted: Codec) throws {
        let original = batch(Array(1...3_000), sent)
        let rules = RecordRules(compressor: Compressor(wanted))
        let stored = try rules.check(original, with: RecordDecoder()).batch
        expectEqual(stored.compression, wanted)
        try expectEqual(RecordBatch.validated(stored.bytes).records(), original.records())
    }

    @Test func `the size limit holds for the recompressed batch too`() {
        let sent = batch([1], .zstd, valueBytes: 10_000)
        expectNil(error(sent, RecordRules(maxBatchBytes: 1_000)))
        let rules = RecordRules(compressor: Compressor(.none), maxBatchBytes: 1_000)
        expectEqual(error(sent, rules)?.errorCode, .messageTooLarge)
    }

    @Test(
        arguments: [(Codec.gzip, 1, 9), (.lz4, 1, 12), (.zstd, -5, 12)] as [(Codec, Int32, Int32)]
    )
    func `a higher level compresses better`(codec: Codec, low: Int32, high: Int32) {
        var generator = SeededGenerator(seed: 1)
        let text = (0..<20_000).flatMap { _ in "word\(generator.below(300)) ".utf8 }
        let sizes = [low, high].map { text.withUnsafeBytes(Compressor(codec, level: $0).compress) }
        #expect(sizes[1].count < sizes[0].count)
    }
}
