import Bytes
import Compression
import KafkaProtocol
import Partitions
import Platform
import TestSupport
import Testing

@testable import LogStorage
@testable import ShareDelivery

struct DeadLetterBatchTests {
    private static let prefix = "__dlq.errors."

    private func format(
        from source: String = "jobs",
        to target: String = "dlq",
        copies: Bool = true,
        maxBytes: Int = 1 << 20
    ) -> DeadLetter.Format {
        .init(
            source: TopicPartition(topic: source, partition: 3),
            group: "a:b",
            target: target,
            maxBytes: maxBytes,
            copiesRecords: copies,
            copiesExpiredJobs: true,
            timestamp: 5
        )
    }

    private func batch(
        _ keys: [String],
        at offset: Offset = 0,
        value: ByteSlice = ByteSlice("v"),
        headers: [DeadLetter.Header] = [],
        codec: Codec = .none
    ) -> RecordBatch {
        var builder = RecordBatchBuilder(baseTimestamp: 1)
        for key in keys { builder.append(key: ByteSlice(key), value: value, headers: headers) }
        let batch = builder.finish(compressedBy: Compressor(codec))
        batch.assign(baseOffset: offset, leaderEpoch: LeaderEpoch(0))
        return batch
    }

    /// Bytes that no codec shortens.
    private func noise(_ count: Int) -> ByteSlice {
        var state: UInt64 = 1
        return ByteSlice(
            (0..<count).map { _ in
                state = state &* 6_364_136_223_846_793_005 &+ 1
                return UInt8(state >> 56)
            }
        )
    }

    private func round(
        _ offsets: Range<Offset>,
        of batches: [RecordBatch],
        _ format: DeadLetter.Format,
        cause: ArchiveCause = .rejected,
        preserved: [Offset: String] = [:]
    ) -> [DeadLetterBatch] {
        DeadLetterRound.batches(
            for: [ShareUpdate(offsets, .archiving(deliveries: 2, cause))],
            from: batches.map { DataBatch($0) },
            format,
            preserved: preserved,
            decoder: RecordDecoder(limit: 8 << 20)
        )
    }

    private func letters(in round: [DeadLetterBatch]) throws -> [Record] {
        try round.compactMap(\.batch).flatMap { try RecordBatch.validated($0.bytes).records() }
    }

    private func headers(of record: Record) -> [String] {
        record.headers.map { "\($0.key)=\(String(decoding: $0.value?.array ?? [], as: UTF8.self))" }
    }

    private func field(_ name: String, of record: Record) -> String? {
        record.headers.last { $0.key == Self.prefix + name }?.value
            .map { String(decoding: $0.array, as: UTF8.self) }
    }

    @Test(arguments: [false, true])
    func `a letter has the record's headers, and then where it came from`(copies: Bool) throws {
        let jobs = batch(["x", "y", "z"], headers: [("trace", ByteSlice("1"))], codec: .gzip)
        let written = round(1..<2, of: [jobs], format(copies: copies))
        let records = try letters(in: written)
        expectEqual(written.flatMap(\.settled), [ShareUpdate(1..<2, .deadLettered)])
        expectEqual(records.map(\.key), [copies ? ByteSlice("y") : nil])
        let context = [
            "topic=jobs", "partition=3", "offset=1", "group=a:b", "delivery.count=2",
            "message=rejected by a member",
        ]
        expectEqual(headers(of: records[0]), ["trace=1"] + context.map { Self.prefix + $0 })
    }

    @Test func `an expired job is copied although other letters are not`() throws {
        let records = try letters(
            in: round(0..<1, of: [batch(["x"])], format(copies: false), cause: .expired)
        )
        expectEqual(records.map(\.value), [ByteSlice("v")])
        expectEqual(field("message", of: records[0]), "retention could not keep it any longer")
    }

    @Test func `scenario 54: a rejected range that exceeds the target's limit is split`() throws {
        let value = ByteSlice([UInt8](repeating: 7, count: 10_000))
        let jobs = batch((0..<400).map { "\($0)" }, value: value, codec: .zstd)
        var (keys, rounds) = ([ByteSlice?](), 0)
        while keys.count < 400 {
            let written = round(
                Offset(Int64(keys.count))..<400,
                of: [jobs],
                format(maxBytes: 100_000)
            )
            for one in written {
                let batch = try unwrap(one.batch)
                #expect(batch.bytes.count <= 100_000)
                #expect(one.settled[0].offsets.count == batch.recordCount)
            }
            keys += try letters(in: written).map(\.key)
            rounds += 1
        }
        expectEqual(keys, (0..<400).map { ByteSlice("\($0)") })
        expectEqual(rounds, 2)
    }

    @Test func `scenario 54: a record that expands beyond the target's limit is compressed again`()
        throws
    {
        let value = ByteSlice([UInt8](repeating: 7, count: 5 << 20))
        let written = round(0..<1, of: [batch(["a"], value: value, codec: .zstd)], format())
        expectTrue(try unwrap(written[0].batch).bytes.count < 1 << 20)
        try expectEqual(letters(in: written).map(\.value?.count), [5 << 20])
    }

    @Test(arguments: [Codec.none, .gzip])
    func `a job that just fits the target's limit keeps its value`(codec: Codec) throws {
        let job = batch(["a"], value: noise(5_000), codec: codec)
        let written = round(0..<1, of: [job], format(maxBytes: job.bytes.count))
        try expectEqual(letters(in: written).map(\.value), [noise(5_000)])
        expectTrue(written[0].isOversized && written[0].incidents.isEmpty)
    }

    @Test func `a job that is too large loses its value, then its headers, then its key`() throws {
        let job = batch(
            [String(repeating: "k", count: 2_000)],
            value: noise(9_000),
            headers: [("h", noise(4_000))]
        )
        for (maxBytes, hasHeader, hasKey) in [
            (7_000, true, true), (3_000, false, true), (0, false, false),
        ] {
            var format = format(maxBytes: maxBytes)
            format.compressor = Compressor(.none)
            let written = round(0..<2, of: [job, batch(["b"], at: 1)], format)
            let records = try letters(in: written)
            expectEqual(records.map { field("offset", of: $0) }, ["0", "1"])
            expectTrue(records[0].value == nil && (records[0].key != nil) == hasKey)
            expectEqual(records[0].headers.contains { $0.key == "h" }, hasHeader)
            expectEqual(field("incomplete", of: records[0]), "size")
            expectEqual(
                field("message", of: records[0])?.hasSuffix("too large for this topic"),
                true
            )
            expectEqual(written[0].incidents[.tooLarge]?.count, 1)
        }
    }

    @Test func `a record that the log no longer has still gets its letter`() throws {
        let records = try letters(in: round(0..<3, of: [batch(["b"], at: 1)], format()))
        expectEqual(records.map(\.key), [nil, ByteSlice("b"), nil])
        expectEqual(field("message", of: records[2])?.hasSuffix("no longer has the record"), true)
    }

    @Test func `a letter whose record was removed is an incident if it should have a copy`() {
        var format = format()
        let written = round(0..<3, of: [batch(["b"], at: 1)], format)
        expectEqual(written.flatMap(\.incidents.values).map(\.count), [2])
        format.copiesRecords = false
        expectTrue(round(0..<3, of: [], format).allSatisfy(\.incidents.isEmpty))
    }

    @Test func `a round ends although millions of letters are owed`() {
        let written = round(0..<5_000_000, of: [], format())
        #expect(written.compactMap(\.batch).reduce(0) { $0 + $1.bytes.count } <= 2 << 20)
        #expect(written.flatMap(\.settled).reduce(0) { $0 + $1.offsets.count } > 5_000)
    }

    @Test(arguments: [Codec.none, .zstd])
    func `the bytes of an unreadable batch are in one letter`(codec: Codec) throws {
        let bad = batch(["a", "b", "c"]).replacingPayload(with: noise(100), codec: codec)
        let first = round(0..<2, of: [bad], format())
        let second = round(2..<3, of: [bad], format(), preserved: first[0].preserved)
        let records = try letters(in: first + second)
        expectEqual(records.map(\.value), [bad.bytes, nil, nil])
        expectTrue(records.allSatisfy { field("incomplete", of: $0) == "unreadable" })
        expectEqual(field("message", of: records[2])?.hasSuffix("the letter for offset 0"), true)
        try expectNil(letters(in: round(0..<1, of: [bad], format(copies: false)))[0].value)
    }

    @Test func `an unreadable batch that is too large is tried once`() throws {
        let bad = batch(["a", "b"]).replacingPayload(with: noise(9_000), codec: .zstd)
        let written = round(0..<2, of: [bad], format(maxBytes: 2_000))
        let message =
            "rejected by a member; its batch cannot be read (it cannot be decompressed), and is too"
            + " large for this topic"
        try expectEqual(letters(in: written).map { field("message", of: $0) }, [message, message])
        expectEqual(written.map(\.isOversized), [true, false])
    }

    @Test func `an incomplete letter has nothing that release 0_3_0 would requeue`() throws {
        var format = format(maxBytes: 2_000)
        format.isReadByOldReleases = true
        // An unreadable batch ends its round, so it comes last.
        let bad = batch(["b"], at: 2).replacingPayload(with: ByteSlice("bad"), codec: .zstd)
        let jobs = [batch(["a"], value: noise(9_000)), batch(["c"], at: 1), bad]
        let records = try letters(in: round(0..<3, of: jobs, format))
        expectEqual(records.map(\.key), [nil, ByteSlice("c"), nil])
        expectEqual(records.map(\.value), [nil, ByteSlice("v"), nil])
        expectEqual(field("key", of: records[0]), "a")
        expectEqual(records[2].headers.first?.value, bad.bytes)
    }

    /// How many letters a job gets, if it is rejected in each topic and sent on to the next.
    private func chainLength(_ topics: [String], of job: RecordBatch) -> Int {
        var record = job
        for (count, (source, target)) in zip(topics, topics.dropFirst()).enumerated() {
            let written = round(0..<1, of: [record], format(from: source, to: target))[0]
            guard let letter = written.batch else {
                expectEqual(written.settled, [ShareUpdate(0..<1, .discarded)])
                expectEqual(written.incidents[.circle]?.count, 1)
                return count
            }
            record = letter
        }
        return topics.count - 1
    }

    @Test func `a circle is broken, and a chain is not`() {
        let job = batch(["a"])
        expectEqual(chainLength(["jobs", "x", "x"], of: job), 1)
        expectEqual(chainLength(["x", "x", "x"], of: job), 1)
        expectEqual(chainLength(["jobs", "x", "y", "z", "x"], of: job), 3)
        expectEqual(chainLength(["y", "x", "y", "x"], of: job), 2)
        expectEqual(chainLength(["jobs", "retry", "parked"], of: job), 2)
        expectEqual(chainLength((0..<30).map { "t\($0)" }, of: job), 16)
    }

    @Test func `a producer's headers do not make a job pass for a letter`() throws {
        let forged = [DeadLetter.Header](
            repeating: (Self.prefix + "topic", ByteSlice("y")),
            count: 20
        )
        let job = batch(["a"], headers: forged)
        expectEqual(chainLength(["x", "x"], of: job), 1)
        expectEqual(chainLength(["jobs", "x", "y"], of: job), 2)
        try expectEqual(letters(in: round(0..<1, of: [job], format()))[0].headers.count, 27)
    }
}
