import Bytes
import Compression
import KafkaProtocol
import Mirroring
import Platform
import TestSupport
import Testing

struct MirrorIntakeTests {
    private func take(
        _ bytes: ByteSlice,
        logEnd: Offset = 0,
        from fetchOffset: Offset? = nil,
        highWatermark: Offset = Offset(1 << 50),
        isFirst: Bool = true,
        decoder: RecordDecoder = RecordDecoder()
    ) -> MirrorIntake {
        var intake = MirrorIntake(
            bytes,
            logEnd: logEnd,
            fetchOffset: fetchOffset ?? logEnd,
            highWatermark: highWatermark,
            isFirstInResponse: isFirst
        )
        var budget = Int.max
        intake.advance(with: decoder, budget: &budget)
        return intake
    }

    @Test(arguments: Codec.allCases) func `batches keep their bytes`(codec: Codec) {
        let sent: [RecordBatch] = [
            .records(3, at: 0, epoch: 2, codec: codec),
            .records(2, at: 3, epoch: 4, producer: 9, kind: .transactional, codec: codec),
            .marker(.commit, of: 9, at: 5).placed(at: 5, epoch: 4),
        ]
        let intake = take(sent.bytes)
        expectEqual(intake.batches, sent)
        expectNil(intake.failure)
        expectNil(intake.firstRemoved)
        expectEqual(intake.end, 6)
        expectEqual(intake.lastEpoch, 4)
    }

    @Test func `scenario 69: a thinned batch keeps its last offset`() throws {
        let thinned = try RecordBatch.records(5, codec: .zstd).keeping([1])
        let emptied = try RecordBatch.records(4, at: 5, producer: 1).keeping([])
        let intake = take([thinned, emptied, .records(at: 9)].bytes)
        expectEqual(intake.batches.map(\.offsets), [0..<5, 5..<9, 9..<10])
        expectEqual(intake.batches[0], thinned)
        expectEqual(intake.firstRemoved, 0)
    }

    @Test func `scenario 69: a hole beyond 2^31 offsets becomes several gap batches`() {
        let far: Offset = Offset(1 + (2 << 31) + 7)
        let intake = take([.records(at: 0), RecordBatch.records(at: far)].bytes)
        let bases: [Offset] = [0, 1, 1 + RecordBatch.longestGap, far - 7, far]
        expectEqual(intake.batches.map(\.baseOffset), bases)
        expectEqual(intake.batches.map(\.isGap), [false, true, true, true, false])
        expectEqual(intake.firstRemoved, 1)
    }

    @Test func `a copy that begins inside a batch takes it whole`() {
        let intake = take([RecordBatch.records(5, at: 100)].bytes, from: 102)
        expectEqual(intake.batches.map(\.offsets), [0..<100, 100..<105])
        expectNil(intake.firstRemoved)
    }

    @Test func `an empty response moves the log only to the source's end`() {
        expectEqual(take(ByteSlice(), from: 100, highWatermark: 100).end, 100)
        // Offset 100 may be inside a batch for which the response had no space.
        #expect(take(ByteSlice(), from: 100, highWatermark: 105).batches.isEmpty)
    }

    @Test func `a tail that is cut anywhere is dropped`() {
        let sent: [RecordBatch] = [.records(2), .records(2, at: 2)]
        for length in sent[0].bytes.count..<sent.bytes.count {
            let intake = take(sent.bytes.prefix(length))
            expectTrue(intake.batches == [sent[0]], "\(length) bytes")
            expectTrue(intake.failure == nil, "\(length) bytes")
        }
    }

    @Test func `a first batch that is cut is malformed only at the front of a response`() {
        let cut = RecordBatch.records(2).bytes.prefix(70)
        expectNil(take(cut, isFirst: false).failure)
        expectEqual(take(cut, isFirst: true).failure?.kind, .malformed)
    }

    @Test func `no changed byte of a batch passes but its epoch and a higher offset`() {
        let good = RecordBatch.records(2, at: 0)
        let victim = RecordBatch.records(2, at: 2)
        for byte in 0..<victim.bytes.count where !(12..<16).contains(byte) {
            let intake = take([good, victim.flipping(byte: byte)].bytes, highWatermark: 4)
            expectEqual(intake.batches, [good], "byte \(byte)")
            // A longer length looks like a cut tail, until the batch is first in a response.
            expectTrue(intake.failure != nil || (8..<12).contains(byte), "byte \(byte)")
        }
    }

    @Test(arguments: Codec.allCases) func `bad records behind a right CRC are found`(codec: Codec) {
        let bad = RecordBatch.records(2).replacingPayload(with: ByteSlice([9, 9, 9]), codec: codec)
        expectEqual(take(bad.bytes).failure?.kind, .malformed)
    }

    @Test func `a batch that is too large to decompress is copied on its CRC`() {
        let large = RecordBatch.records(codec: .lz4, valueBytes: 5_000)
        expectEqual(take(large.bytes, decoder: RecordDecoder(limit: 1_000)).batches, [large])
    }

    @Test(arguments: [UInt8(0), 1]) func `an old format is refused by name`(magic: UInt8) {
        let message = [UInt8](repeating: 0, count: 11) + [22, 0, 0, 0, 0, magic]
        let failure = take(ByteSlice(message + [UInt8](repeating: 0, count: 17))).failure
        expectEqual(failure?.kind, .unsupported)
        expectEqual(
            failure?.description.hasPrefix(
                "the records at offset 0 are in message format \(magic)"
            ),
            true
        )
    }

    @Test func `records that overlap the log show that it has diverged`() {
        expectEqual(take(RecordBatch.records(5, at: 8).bytes, logEnd: 10).failure?.kind, .truncated)
    }

    @Test func `a gap batch that overlaps the log is shortened`() {
        let merged = RecordBatch.gap(Offset(5)..<Offset(20), leaderEpoch: LeaderEpoch(3))
        let intake = take(merged.bytes, logEnd: 10)
        expectEqual(intake.batches.map(\.offsets), [10..<20])
        expectEqual(intake.lastEpoch, 3)
    }

    @Test func `offsets that go back within a response are malformed`() {
        let intake = take([.records(2, at: 10), RecordBatch.records(2, at: 4)].bytes, logEnd: 10)
        expectEqual(intake.end, 12)
        expectEqual(intake.failure?.kind, .malformed)
    }

    @Test func `offsets beyond the limit are refused before any gap is made`() {
        let beyond = MirrorIntake.offsetLimit + 1
        for intake in [
            take(RecordBatch.records(at: beyond).bytes),
            take(ByteSlice(), from: beyond, highWatermark: beyond),
        ] {
            expectTrue(intake.batches.isEmpty && intake.failure?.kind == .unsupported)
        }
    }

    @Test func `work stops at its budget and goes on from there`() {
        let sent = (0..<3).map { RecordBatch.records(at: $0) }
        var intake = MirrorIntake(
            sent.bytes,
            logEnd: 0,
            fetchOffset: 0,
            highWatermark: 3,
            isFirstInResponse: true
        )
        var counts: [Int] = []
        while !intake.isDone {
            var budget = 1
            intake.advance(with: RecordDecoder(), budget: &budget)
            counts.append(intake.batches.count)
        }
        expectEqual(counts, [1, 2, 3, 3])
        expectEqual(intake.batches, sent)
    }
}
