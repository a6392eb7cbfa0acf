import Bytes
import Compression
import Platform
import Simulator
import TestSupport
import Testing

@testable import KafkaProtocol
@testable import LogStorage

struct CleaningPassTests {
    /// Batches of every codec over few keys, a fifth of the records tombstones.
    private static func fill(_ logs: [CompactedLog], batches: Int, _ random: inout SeededGenerator)
    {
        for _ in 0..<batches {
            let records = (0...random.below(6)).map { _ -> (key: String?, value: String?) in
                (
                    random.chance(1, in: 40)
                        ? nil : String(repeating: "k", count: random.below(14)),
                    random.chance(1, in: 5) ? nil : "value \(random.below(1_000))"
                )
            }
            let compressor = Compressor(Codec.allCases[random.below(Codec.allCases.count)])
            for log in logs {
                log.append(CompactedLog.batch(records, compressor))
                if random.chance(1, in: 8) { log.roll() }
            }
        }
    }

    @Test(arguments: 1...sized(4, full: 12) as ClosedRange<UInt64>)
    func `what survives depends on records and decisions alone`(seed: UInt64) async throws {
        var random = SeededGenerator(seed: seed)
        let (tight, spacious, late) = (
            try CompactedLog(segmentBytes: 400), try CompactedLog(), try CompactedLog()
        )
        for _ in 0..<4 {
            Self.fill([tight, spacious, late], batches: 12, &random)
            let upTo = tight.log.logEndOffset.rawValue - Int64(random.below(10))
            let dropBefore = Int64(random.below(Int(upTo) + 1))
            for log in [tight, spacious, late] { log.decide(upTo: upTo, dropBefore: dropBefore) }
            try await tight.clean(keyMapBytes: 200)
            try await spacious.clean()
            try expectEqual(tight.records(), tight.survivors)
            try expectEqual(spacious.records(), tight.survivors)
        }
        try await late.clean(keyMapBytes: 300)
        try late.restart()
        try expectEqual(late.records(), tight.survivors)
        expectTrue(!late.state.needsCleaning)
    }

    @Test(arguments: 1...sized(4, full: 12) as ClosedRange<UInt64>)
    func `no deleted key returns wherever the power is cut`(seed: UInt64) async throws {
        var random = SeededGenerator(seed: seed)
        // Retention keeps segments of different ages apart, so a pass has several rewrites.
        let log = try CompactedLog(seed: seed, segmentBytes: 500, retention: 400)
        for _ in 0..<4 {
            Self.fill([log], batches: 6, &random)
            log.roll()
            log.now += 1_000
        }
        log.decide(dropBefore: log.log.logEndOffset.rawValue)
        log.flush()
        var cuts = 0
        while log.state.needsCleaning {
            log.disk.changesUntilPowerCut = 1 + random.below(8 + 4 * cuts)
            _ = try? await log.clean(keyMapBytes: 250)
            try log.restart()
            cuts += 1
            try #require(cuts < 200)
            expectEqual(CompactedLog.table(try log.records()), CompactedLog.table(log.history))
        }
        #expect(cuts > 2)
        try expectEqual(log.records(), log.survivors)
        expectEqual(log.disk.paths.count { $0.hasSuffix(".log") }, log.log.segments.count)
    }

    @Test func `a full key map means more passes, also within a batch`() async throws {
        let log = try CompactedLog()
        let records: [(key: String?, value: String?)] = (0..<40).map { ("key \($0 % 20)", "\($0)") }
        log.append(CompactedLog.batch(records, Compressor(.zstd)))
        log.decide()
        // Four keys fit beside the table.
        try await expectEqual(log.clean(keyMapBytes: 128 + 4 * 18).count, 10)
        try expectEqual(log.offsets(), Array(20..<40))
    }

    @Test func `unchanged segments keep their files, and unchanged batches their bytes`()
        async throws
    {
        let log = try CompactedLog(segmentBytes: 1_000)
        let padding = String(repeating: "x", count: 600)
        log.put("a", padding)
        log.roll()
        log.put("b", "old")
        log.append(CompactedLog.batch([("c", padding)], Compressor(.gzip, level: 1)))
        log.roll()
        log.put("b", padding)
        log.roll()
        let (files, batches) = (log.log.segments.map(\.files.logPath), try log.fetched())
        log.decide()
        try await log.clean()
        let after = log.log.segments.map(\.files.logPath)
        expectTrue(after.count == 3 && after[0] == files[0] && after[2] == files[2])
        try expectEqual(log.fetched(), [batches[0], batches[2], batches[3]])
    }

    @Test func `small segments are merged, but not across much of the retention time`() async throws
    {
        for (retention, segments) in [(Int64(-1), 1), (8_000, 4)] {
            let log = try CompactedLog(retention: Milliseconds(retention))
            for n in 0..<12 {
                log.put("key \(n)", "value")
                log.roll()
                log.now += 1_000
            }
            log.decide()
            try await log.clean()
            expectEqual(log.log.segments.count, segments)
            try expectEqual(log.records(), log.history)
        }
    }

    @Test func `a log that ends in a dropped tombstone is read to its end`() async throws {
        let log = try CompactedLog()
        log.put("kept", "value")
        log.put("gone", "value")
        log.put("gone", nil)
        log.decide(dropBefore: 3)
        try await log.clean()
        try expectEqual(log.offsets(), [0])
        try expectEqual(log.fetched(maxBytes: 1).last?.nextOffset, Offset(3))
    }

    @Test func `large offset gaps neither loop the cleaner nor overflow indexes`() async throws {
        let log = try CompactedLog()
        for n in 0..<5 {
            let wide = CompactedLog.batch([("wide", "\(n)")])
            wide.bytes.patchBigEndian(Int32.max - 1, at: 23)
            wide.updateChecksum()
            log.append(wide)
            for key in 0..<3 { log.put("key \(n % 2) \(key)", "\(n)") }
        }
        log.decide()
        try await expectEqual(log.clean().count, 1)
        // The next pass begins in the gaps, and ends in one.
        log.put("wide", nil)
        log.decide(dropBefore: log.log.logEndOffset.rawValue)
        try await expectEqual(log.clean().count, 2)
        try log.restart()
        #expect(log.log.logEndOffset.rawValue > 1 << 33)
        try expectEqual(log.records(), log.survivors)
        expectEqual(log.survivors.count, 6)
        expectTrue(log.log.segments.allSatisfy { !$0.files.isIndexDamaged })
    }

    @Test func `recompression that grows a segment past its limit splits it`() async throws {
        var random = SeededGenerator(seed: 9)
        let words = (0..<300).map { _ in String(random.next(), radix: 36).prefix(6) }
        let batches = (0..<6).map { n -> RecordBatch in
            let text = (0..<4_000).map { _ in words[random.below(300)] }.joined(separator: " ")
            return CompactedLog.batch([("same", ""), ("\(n)", text)], Compressor(.lz4, level: 12))
        }
        let limit = batches.reduce(0) { $0 + $1.bytes.count }
        let log = try CompactedLog(segmentBytes: limit)
        for batch in batches { log.append(batch) }
        log.flush()
        try #require(log.log.segments.count == 1)
        log.decide()
        try await log.clean()
        #expect(log.log.byteCount > limit)
        expectTrue(log.log.segments.allSatisfy { $0.size <= limit })
        try expectEqual(log.records(), log.survivors)
    }

    @Test func `a producer's last batch stays as a header until it writes again`() async throws {
        let log = try CompactedLog()
        func send(_ sequence: Int32) -> RecordBatch {
            CompactedLog.batch([("key", "\(sequence)")], producer: (7, sequence))
        }
        func storedSequences() throws -> [Int32] {
            var sequences: [Int32] = []
            for segment in log.log.segments {
                let epochs = log.log.epochs
                var reader = try SegmentReader(segment, from: segment.baseOffset, epochs: epochs)
                while let batch = try reader.next() {
                    if batch.hasProducer { sequences.append(batch.baseSequence) }
                }
            }
            return sequences
        }
        for sequence: Int32 in 0..<3 { log.append(send(sequence)) }
        log.put("key", "another producer's")
        log.decide()
        try await log.clean()
        try log.restart()
        try expectEqual(log.offsets(), [3])
        try expectEqual(storedSequences(), [2])
        expectEqual(log.log.producers.check(send(1), now: log.now), .duplicate(Offset(1)))
        expectEqual(log.log.producers.check(send(3), now: log.now), .new)
        log.append(send(3))
        log.decide()
        try await log.clean()
        try expectEqual(storedSequences(), [3])
    }

    @Test func `keyless records and unreadable batches stay, with the tombstones after those`()
        async throws
    {
        let log = try CompactedLog()
        log.put("early", nil)
        log.append(CompactedLog.batch([(nil, "keyless"), ("a", "old"), (nil, nil)]))
        log.put("b", "readable")
        // It states more records than it has: its "b" must not displace the readable one.
        let unreadable = CompactedLog.batch([("b", "unreadable"), ("c", "unreadable")])
        unreadable.bytes.patchBigEndian(Int32(3), at: 57)
        unreadable.updateChecksum()
        log.append(unreadable)
        log.put("a", "new")
        log.put("c", nil)
        log.decide(dropBefore: 9)
        let passes = try await log.clean()
        expectEqual(passes.map(\.keylessRecords), [2, 0])
        expectEqual(passes.map(\.unreadableBatches), [1, 0])
        try expectEqual(log.offsets(), [1, 3, 4, 7, 8])
        expectTrue(try log.fetched().contains(unreadable))
    }

    @Test func `a control record and a record of the same key leave each other alone`() async throws
    {
        let log = try CompactedLog()
        for isControl in [true, false, true] {
            let batch = CompactedLog.batch([("key", "value")])
            batch.bytes.patchBigEndian(Int16(isControl ? 0x30 : 0), at: 21)
            batch.updateChecksum()
            log.append(batch)
        }
        log.decide(dropBefore: 3)
        try await log.clean()
        try expectEqual(log.offsets(), [0, 1, 2])
    }

    @Test func `a step is bounded by what it decompresses`() async throws {
        let log = try CompactedLog()
        let value = String(repeating: "0", count: 1 << 20)
        for n in 0..<8 { log.append(CompactedLog.batch([("\(n)", value)], Compressor(.zstd))) }
        log.decide()
        try await log.clean()
        #expect(log.log.byteCount < 4_000)
        #expect(log.steps >= 16)
    }

    @Test func `a flush may end after the segment that it sealed was rewritten`() async throws {
        let log = try CompactedLog()
        for value in ["old", "new"] { log.put("key", value) }
        log.flush()
        log.decide()
        var late: FlushResult?
        // The steps map, look for changes, and rewrite.
        log.beforeStep = { [unowned log] in
            guard log.steps == 3 else { return }
            log.put("later", "value")
            late = log.log.beginFlush(now: log.now, membership: ByteSlice())?.perform()
        }
        try await log.clean()
        try log.log.finishFlush(unwrap(late))
        log.flush()
        try log.restart()
        try expectEqual(log.offsets(), [1, 2])
        expectEqual(log.log.segments.map(\.generation), [1, 0])
    }

    @Test func `damage ends the pass and replaces nothing`() async throws {
        let log = try CompactedLog()
        for n in 0..<10 { log.put("key", "\(n)") }
        log.flush()
        let path = try unwrap(log.log.segments.first).files.logPath
        log.disk.damage(path) { $0[400] ^= 1 }
        log.decide()
        await #expect(throws: SegmentDamage.self) { try await log.clean() }
        expectEqual(log.log.segments.map(\.files.logPath), [path])
        expectEqual(log.state.cleanedThrough, .zero)
    }

    @Test func `a segment that is replaced behind the pass is not taken for clean`() async throws {
        let log = try CompactedLog(retention: 400)
        for value in ["old", "new"] {
            log.put("key", value)
            log.roll()
            log.now += 1_000
        }
        log.put("key", nil)
        log.decide()
        let original = try unwrap(log.fetched().first)
        var isReplaced = false
        // As a repair does, with the copy of a peer that has not cleaned yet.
        log.beforeStep = { [unowned log] in
            guard !isReplaced, log.log.segments[0].generation > 0,
                let rewrite = log.log.beginRewrite(of: Offset(0)..<Offset(1))
            else { return }
            try rewrite.append(original)
            try rewrite.finish()
            isReplaced = log.log.finishRewrite(rewrite)
        }
        await #expect(throws: CleaningInterrupted.self) { try await log.clean() }
        expectTrue(isReplaced)
        expectTrue(log.state.cleanedThrough == .zero)
        try await log.clean()
        try expectEqual(log.offsets(), [2])
    }
}
