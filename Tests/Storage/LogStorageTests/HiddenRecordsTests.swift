import Bytes
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import LogStorage

/// What the commands that hide records do to one replica's log.
struct HiddenLogTests {
    private static let batchBytes = LogFixture.batch().bytes.count

    /// Twenty batches of one record, a second apart from 1,000 ms on, in segments of five.
    private func makeFixture() throws -> LogFixture {
        var configuration = LogConfiguration(
            segmentBytes: 5 * Self.batchBytes,
            retentionMilliseconds: -1
        )
        configuration.latestAct = .max
        let fixture = try LogFixture(configuration: configuration)
        fixture.append(count: 20)
        try fixture.flush()
        return fixture
    }

    private static func hide(_ act: Int64, _ offsets: Range<Int64>) -> HidingCommand {
        .hide(act: act, offsets: Offset(offsets.lowerBound)..<Offset(offsets.upperBound))
    }

    @Test func `hidden segments outlast retention and a restart, until their act is final`() throws
    {
        let fixture = try makeFixture()
        fixture.log.apply(Self.hide(1, 0..<7), raftIndex: 101)
        fixture.log.apply(Self.hide(2, 7..<12), raftIndex: 102)
        expectTrue(!fixture.log.applyRetention(now: 50_000))
        try fixture.flush()
        try fixture.reopen()
        expectEqual(fixture.log.visibleStartOffset, Offset(12))
        let freed = fixture.log.freedByteCount(before: fixture.log.visibleStartOffset)
        expectEqual(fixture.log.byteCount - freed, 10 * Self.batchBytes)
        expectEqual(fixture.log.localByteCount(before: Offset(10)), 10 * Self.batchBytes)
        try fixture.checkAll(from: 0)

        fixture.log.apply(.finalize(acts: [1]), raftIndex: 103)
        fixture.log.apply(.reveal(acts: [2]), raftIndex: 104)
        expectEqual(fixture.log.visibleStartOffset, Offset(7))
        expectTrue(fixture.log.applyRetention(now: 50_000))
        expectTrue(fixture.log.segments.count == 3)
    }

    @Test func `commands that come after an act's undo change nothing`() throws {
        let fixture = try makeFixture()
        fixture.log.apply(Self.hide(1, 0..<7), raftIndex: 101)
        fixture.log.apply(.reveal(acts: [1, 2]), raftIndex: 102)
        fixture.log.apply(Self.hide(2, 0..<9), raftIndex: 103)
        fixture.log.apply(.finalize(acts: [1, 2]), raftIndex: 104)
        expectEqual(fixture.log.visibleStartOffset, .zero)
    }

    @Test func `a replay onto a newer section ends in the same state`() throws {
        let fixture = try makeFixture()
        let commands: [HidingCommand] = [
            Self.hide(1, 0..<23), .finalize(acts: [1]), Self.hide(1, 23..<24),
            Self.hide(2, 24..<25), .reveal(acts: [2]),
        ]
        func play() {
            fixture.append(count: 5)
            for (place, command) in commands.enumerated() {
                fixture.log.apply(command, raftIndex: 101 + UInt64(place))
            }
        }
        play()
        let state = fixture.log.hidden
        // Its checkpoint has the section, and neither the new batches nor the start among them.
        try fixture.log.finishFlush(try unwrap(fixture.log.beginRemoval(now: 1)).perform())
        try fixture.reopen()
        expectEqual(fixture.log.hidden, state)
        expectEqual(fixture.log.visibleStartOffset, Offset(20))
        play()
        expectEqual(fixture.log.hidden, state)
        expectEqual(fixture.log.logStartOffset, Offset(23))
        expectEqual(fixture.log.visibleStartOffset, Offset(24))
    }

    @Test func `stricter limits put the visible start where they would put the start`() throws {
        for (bytes, milliseconds) in [(-1, 12_500), (7 * Self.batchBytes, -1), (-1, 1)] {
            let (hiding, deleting) = (try makeFixture(), try makeFixture())
            for fixture in [hiding, deleting] { fixture.append(count: 2, from: 21_000) }
            deleting.log.configuration.retentionBytes = Int64(bytes)
            deleting.log.configuration.retentionMilliseconds = Milliseconds(milliseconds)
            expectTrue(deleting.log.applyRetention(now: 25_000))
            let start = hiding.log.visibleStart(
                retainingBytes: Int64(bytes),
                milliseconds: Milliseconds(milliseconds),
                now: 25_000
            )
            expectEqual(start, deleting.log.logStartOffset)
        }
    }

    @Test func `new records do not join a segment that is wholly hidden`() throws {
        let fixture = try makeFixture()
        fixture.append()
        try fixture.flush()
        fixture.log.apply(Self.hide(1, 0..<21), raftIndex: 101)
        _ = fixture.log.applyRetention(now: 50_000)
        fixture.append()
        try fixture.flush()
        expectEqual(fixture.log.segments.last?.baseOffset, Offset(21))
    }

    @Test func `beyond the limit of acts the oldest is final`() throws {
        let fixture = try makeFixture()
        fixture.log.apply(Self.hide(1, 0..<3), raftIndex: 101)
        for act in 2...Int64(HiddenRecords.maxActs) + 1 {
            expectEqual(fixture.log.logStartOffset, .zero)
            fixture.log.apply(Self.hide(act, 3..<4), raftIndex: 100 + UInt64(act))
        }
        expectEqual(fixture.log.logStartOffset, Offset(3))
        expectEqual(fixture.log.hidden.entries.count, HiddenRecords.maxActs)
    }

    @Test func `a recovery point has neither hidden records nor acts`() throws {
        let fixture = try makeFixture()
        fixture.log.apply(Self.hide(1, 0..<20), raftIndex: 101)
        let capture = PartitionManifest.Capture(of: fixture.log, isUploading: true)
        let saved = try unwrap(PartitionManifest(capture, of: fixture.log, now: 1))
        expectEqual(saved.offsets, Offset(20)..<Offset(20))
        expectEqual(saved.state.sections.hidden, HiddenRecords())
    }
}
