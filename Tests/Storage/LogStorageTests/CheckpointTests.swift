import Bytes
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import LogStorage

/// The checkpoint's sections, and when it stays in the format of release 0.1.0.
struct CheckpointTests {
    private func version(_ fixture: LogFixture) throws -> UInt16 {
        try LogFixture.realFiles.readAll(fixture.path("checkpoint"), limit: 1 << 20).loadBigEndian(
            at: 4
        )
    }

    @Test(arguments: [LogFormat.initial, .level2])
    func `the time a batch was stamped with is kept from level 2 on`(format: LogFormat) throws {
        let fixture = try LogFixture()
        let batch = LogFixture.batch(producerID: 3, epoch: 0, sequence: 0)
        batch.setLogAppendTime(777)
        fixture.append(batch)
        let work = fixture.log.beginFlush(now: 1, membership: ByteSlice(), format: format)
        try fixture.log.finishFlush(try unwrap(work).perform())
        try fixture.reopen()
        let time = fixture.log.producers.producers[3]?.recent.first?.logAppendTime
        expectEqual(time, (format == .initial ? -1 : 777))
        try expectEqual(version(fixture), (format == .initial ? 3 : 4))
    }

    @Test(arguments: [LogFormat.level3, .level5])
    func `a producer's last timestamp is kept from level 5 on`(format: LogFormat) throws {
        var checkpoint = Checkpoint()
        checkpoint.producers[3] = .init(epoch: 0, lastActive: 50)
        checkpoint.producers[3]?.lastTimestamp = 7
        let decoded = try Checkpoint(decoding: checkpoint.encoded(format), in: nil)
        expectEqual(decoded.producers[3]?.lastTimestamp, format == .level5 ? 7 : 50)
        #expect(decoded.sections.isEmpty)
    }

    @Test func `a changed section makes a flush due, and comes back`() throws {
        let fixture = try LogFixture()
        fixture.append()
        try fixture.flush()
        try expectEqual(version(fixture), 3)
        fixture.log.sections[.compaction] = ByteSlice("state")
        expectTrue(try fixture.flush())
        try fixture.reopen()
        expectEqual(fixture.log.sections[.compaction], ByteSlice("state"))
        expectTrue(try !fixture.flush())
    }

    @Test func `a section with an unknown tag is kept`() throws {
        let fixture = try LogFixture()
        var reader = ByteReader(ByteSlice([0, 1, 0x7f, 0x7f, 0, 0, 0, 2, 8, 9]))
        var checkpoint = Checkpoint()
        checkpoint.sections = try CheckpointSections(from: &reader)
        checkpoint.features = checkpoint.sections.takeFeatures()
        let decoded = try Checkpoint(
            decoding: checkpoint.encoded(.level2),
            in: fixture.claimed.place
        )
        expectEqual(decoded, checkpoint)
        expectEqual(decoded.features.encoded(), [0x7f7f: ByteSlice([8, 9])])
    }

    @Test func `any bytes with a right CRC are decoded or refused`() throws {
        let fixture = try LogFixture(configuration: LogConfiguration(segmentBytes: 400))
        fixture.append(count: 5)
        fixture.log.sections[.compaction] = ByteSlice("state")
        try fixture.flush()
        let whole = try LogFixture.realFiles.readAll(fixture.path("checkpoint"), limit: 1 << 20)
        var refused = 0
        for place in 0..<whole.count - 4 {
            for byte in [0, 0x7f, 0x80, 0xff] as [UInt8] {
                var bytes = Array(whole.array.dropLast(4))
                bytes[place] = byte
                let sum = bytes.withUnsafeBytes { CRC32C.checksum($0) }
                let changed = ByteSlice(bytes + withUnsafeBytes(of: sum.bigEndian, Array.init))
                guard let found = try? Checkpoint(decoding: changed, in: fixture.claimed.place)
                else {
                    refused += 1
                    continue
                }
                expectTrue(found.segments.allSatisfy { $0.files.logPath.hasSuffix(".log") })
                expectTrue(
                    zip(found.segments, found.segments.dropFirst()).allSatisfy {
                        $0.nextOffset == $1.baseOffset
                    }
                )
            }
        }
        #expect(refused > 100)
    }
}
