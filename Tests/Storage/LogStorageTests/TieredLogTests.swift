import Bytes
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import LogStorage

/// One replica's log with records in the bucket: what it uploads, drops and sends.
struct TieredLogTests {
    private static let batchBytes = LogFixture.batch().bytes.count

    /// Forty batches of one record, a second apart from 1,000 ms on, in segments of five.
    private final class Tiered {
        let fixture: LogFixture
        /// Above the entries of the batches.
        private var raftIndex: UInt64 = 10_000

        var log: PartitionLog { fixture.log }

        init(localBytes: Int = -1, localMilliseconds: Milliseconds = -1, count: Int = 40) throws {
            var configuration = LogConfiguration(
                segmentBytes: 5 * batchBytes,
                retentionMilliseconds: -1
            )
            configuration.localRetention = .init(
                bytes: Int64(localBytes),
                milliseconds: localMilliseconds
            )
            fixture = try LogFixture(configuration: configuration)
            fixture.append(count: count)
            try fixture.flush()
        }

        func upload(_ offsets: Range<Int64>, at now: ClusterTime = 50_000) throws {
            var batches: [RecordBatch] = []
            try log.localBatches(from: Offset(offsets.lowerBound), maxBytes: .max).forEach {
                batches.append($0)
                return $0.nextOffset.rawValue < offsets.upperBound
            }
            raftIndex += 1
            let name = ObjectName(incarnation: 1, writer: 1, sequence: raftIndex)
            var builder = ObjectBuilder(name: name, blockBytes: 1_000)
            let command = UploadCommand(
                term: LeaderEpoch(1),
                logStart: log.logStartOffset,
                extents: [builder.add(batches, uploaded: now)]
            )
            log.apply(command, raftIndex: raftIndex, term: LeaderEpoch(1))
        }

        func uploadAll() throws {
            for base in stride(from: Int64(0), to: 40, by: 4) { try upload(base..<base + 4) }
        }

        func nextIndex() -> UInt64 {
            raftIndex += 1
            return raftIndex
        }

        func retain(now: ClusterTime = 50_000) throws {
            if log.applyRetention(now: now) { try fixture.flush() }
        }

        func missing() -> Range<Int64>? {
            log.missingRecords(now: 50_000).map {
                $0.offsets.lowerBound.rawValue..<$0.offsets.upperBound.rawValue
            }
        }

        /// Returns the bytes that it has asked for.
        @discardableResult
        func install(snapshotOf leader: Tiered, maySkipUploaded: Bool = true) throws -> Int {
            let snapshot = leader.log.snapshot()
            let intake = LogSnapshotIntake(
                directory: fixture.claimed,
                raftIndex: snapshot.raftIndex,
                membership: ByteSlice(),
                configuration: log.configuration,
                own: log.prefix,
                maySkipUploaded: maySkipUploaded
            )
            var received = 0
            while intake.next < snapshot.byteCount {
                let count = Int(min(30, snapshot.byteCount - intake.next))
                try intake.write(try snapshot.read(at: intake.next, count: count))
                received += count
            }
            log.beginReplacing()
            log.finishReplacing(with: try intake.install())
            try snapshot.release()
            try fixture.reopen()
            return received
        }
    }

    @Test func `only segments that are wholly uploaded go, and the start stays`() throws {
        let tiered = try Tiered(localBytes: 0)
        try tiered.retain()
        expectEqual(tiered.log.segments.count, 8)
        try tiered.upload(0..<14)
        expectTrue(tiered.log.isRetentionDue)
        expectTrue(tiered.log.applyDeferredRetention(now: 50_000))
        try tiered.fixture.flush()
        try tiered.fixture.reopen()
        expectEqual(tiered.log.logStartOffset, .zero)
        expectEqual(tiered.log.localStartOffset, Offset(10))
        #expect(!tiered.fixture.names.contains(LogFixture.name(5)))
        try expectNil(tiered.fixture.read(from: 9))
        try tiered.fixture.checkAll(from: 10)
    }

    @Test func `a log without a segment still starts at its first remote record`() throws {
        let tiered = try Tiered(localMilliseconds: 1)
        try tiered.uploadAll()
        try tiered.retain()
        try tiered.fixture.reopen()
        try tiered.retain()
        expectTrue(tiered.log.segments.isEmpty)
        expectTrue(tiered.log.logStartOffset == .zero)
        tiered.fixture.append(count: 2)
        try tiered.fixture.flush()
        expectEqual(tiered.log.localStartOffset, Offset(40))
        try tiered.fixture.checkAll(from: 40)
    }

    @Test func `a compacted log, and one that does not upload, keep their segments`() throws {
        let tiered = try Tiered(localBytes: 0)
        try tiered.uploadAll()
        tiered.log.configuration.isCompacted = true
        try tiered.retain()
        tiered.log.configuration.isCompacted = false
        tiered.log.configuration.localRetention = nil
        tiered.log.configuration.retentionBytes = 0
        try tiered.retain()
        expectEqual(tiered.log.segments.count, 8)
        expectEqual(tiered.log.logStartOffset, .zero)
    }

    @Test(arguments: [-1, 0, 12, 22])
    func `retention by size never leaves less than its limit, and at most two units more`(
        localBatches: Int
    ) throws {
        let tiered = try Tiered(localBytes: max(-1, localBatches * Self.batchBytes))
        try tiered.uploadAll()
        try tiered.retain()
        for kept in 1...45 {
            tiered.log.configuration.retentionBytes = Int64(kept * Self.batchBytes)
            let left = 40 - Int(tiered.log.tieredStart(now: 50_000).rawValue)
            #expect((min(kept, 40)...kept + 9).contains(left), "\(left) left of \(kept)")
        }
    }

    @Test func `retention by time deletes old extents, unless the clock is in doubt`() throws {
        let tiered = try Tiered(localBytes: 0)
        try tiered.uploadAll()
        try tiered.retain()
        tiered.log.configuration.retentionMilliseconds = 40_000
        // The record at offset 9 is just not too old.
        expectEqual(tiered.log.tieredStart(now: 50_000), Offset(8))
        expectEqual(tiered.log.tieredStart(now: 90_000), Offset(40))
        expectEqual(tiered.log.tieredStart(now: 90_000, expires: false), .zero)
    }

    // KAFKA-17995
    @Test(arguments: [50_001, Int64.max])
    func `a retention longer than the time since 1970 deletes nothing`(milliseconds: Int64) throws {
        for localBytes in [-1, 0] {
            let tiered = try Tiered(
                localBytes: localBytes,
                localMilliseconds: Milliseconds(milliseconds)
            )
            tiered.log.configuration.retentionMilliseconds = Milliseconds(milliseconds)
            try tiered.uploadAll()
            try tiered.retain()
            expectEqual(tiered.log.tieredStart(now: 50_000), .zero)
            expectEqual(tiered.log.segments.count, (localBytes == 0 ? 1 : 8))
        }
    }

    @Test func `the end of tiering starts the log where the command says`() throws {
        let tiered = try Tiered(localBytes: 0)
        try tiered.upload(0..<14)
        try tiered.retain()
        tiered.log.endTiering(logStart: Offset(10), raftIndex: tiered.nextIndex())
        expectTrue(!tiered.log.remote.isTiered)
        expectTrue(tiered.log.logStartOffset == Offset(10))
        try tiered.upload(10..<12)
        expectEqual(tiered.log.remote.start, Offset(10))
        expectEqual(tiered.log.remote.end, Offset(12))
    }

    @Test func `batches are read from segments and memory without a gap or a repeat`() throws {
        let tiered = try Tiered()
        try tiered.fixture.reopen()
        tiered.fixture.append(count: 7)
        try tiered.fixture.flush()
        tiered.fixture.append(count: 3)
        for first in 0..<50 {
            var found: [RecordBatch] = []
            let offset = Offset(Int64(first))
            try tiered.log.localBatches(from: offset, maxBytes: .max).forEach {
                found.append($0)
                return true
            }
            expectEqual(found, Array(tiered.fixture.batches[first...]))
            let error = tiered.log.estimatedBytes(from: offset) - found.count * Self.batchBytes
            #expect(abs(error) <= 1)
        }
    }

    @Test func `a slow partition has a logarithmic number of extents per block`() throws {
        let tiered = try Tiered(count: 0)
        var (written, most) = (0, 0)
        for end in Int64(1)...128 {
            tiered.fixture.append()
            var plan = UploadPlan(tiered.log, from: tiered.log.remote.end)
            plan.absorbExtents(of: tiered.log, maxBytes: 64 * Self.batchBytes, now: 50_000)
            try tiered.upload(plan.start.rawValue..<end)
            written += Int(end - plan.start.rawValue)
            most = max(most, tiered.log.remote.extents.count)
        }
        expectEqual(tiered.log.remote.extents.map(\.offsets.upperBound), [Offset(64), Offset(128)])
        expectEqual(most, 7)
        expectEqual(written, 512)
    }

    @Test func `a long list of extents grows by objects instead of blocks`() throws {
        let tiered = try Tiered(count: 0)
        for end in Int64(1)...1_200 {
            tiered.fixture.append()
            let limit = UploadPlan.absorbedBytes(
                extents: tiered.log.remote.extents.count,
                blockBytes: Self.batchBytes,
                objectBytes: 16 * Self.batchBytes
            )
            var plan = UploadPlan(tiered.log, from: tiered.log.remote.end)
            plan.absorbExtents(of: tiered.log, maxBytes: limit, now: 50_000)
            try tiered.upload(plan.start.rawValue..<end)
        }
        let most: Int = 1_024 + 176 / 8 + 4
        let count: Int = tiered.log.remote.extents.count
        expectTrue(count >= 1_000)
        expectTrue(count <= most)
    }

    @Test func `an extent that would outlive its retention is not absorbed`() throws {
        let tiered = try Tiered(count: 2)
        try tiered.upload(0..<1, at: 0)
        tiered.log.configuration.extentMilliseconds = 1_000
        for (now, start) in [(ClusterTime(500), Offset.zero), (501, Offset(1))] {
            var plan = UploadPlan(tiered.log, from: Offset(1))
            plan.absorbExtents(of: tiered.log, maxBytes: 1 << 20, now: now)
            expectEqual(plan.start, start)
        }
    }

    @Test(arguments: [(Int64(32), false, Int64(30)), (40, false, 40), (40, true, 0)])
    func `an empty replica skips the segments of a snapshot that the bucket has`(
        uploaded: Int64,
        isCompacted: Bool,
        localStart: Int64
    ) throws {
        let (leader, follower) = (try Tiered(), try Tiered(count: 0))
        for tiered in [leader, follower] { tiered.log.configuration.isCompacted = isCompacted }
        try leader.upload(0..<uploaded)
        if isCompacted { try leader.fixture.flush() }
        try follower.install(snapshotOf: leader)
        expectEqual(follower.log.remote, leader.log.remote)
        expectEqual(follower.log.logStartOffset, .zero)
        expectEqual(follower.log.localStartOffset, Offset(localStart))
        expectEqual(follower.log.byteCount, Int(40 - localStart) * Self.batchBytes)
        expectEqual(follower.missing(), localStart > 0 ? 0..<localStart : nil)
    }

    @Test func `a replica keeps its segments, and takes all that follow them`() throws {
        let (leader, follower) = (try Tiered(), try Tiered(count: 17))
        try leader.uploadAll()
        let received = try follower.install(snapshotOf: leader)
        expectEqual(follower.log.localStartOffset, .zero)
        expectEqual(follower.log.byteCount, 40 * Self.batchBytes)
        let whole = try Tiered(count: 0).install(snapshotOf: leader, maySkipUploaded: false)
        expectTrue(received <= whole - 14 * Self.batchBytes)
    }

    @Test func `a replica that is still filling keeps its segments too`() throws {
        let (leader, follower) = (try Tiered(), try Tiered(count: 0))
        try leader.upload(0..<32)
        try follower.install(snapshotOf: leader)
        leader.fixture.append(count: 10)
        try leader.fixture.flush()
        try leader.upload(32..<50)
        try follower.install(snapshotOf: leader)
        expectEqual(follower.missing(), 0..<30)
    }

    // MARK: Missing records

    @Test(arguments: [(0, nil), (4, 36), (9, 28), (400, 0)] as [(Int, Int64?)])
    func `a limit on bytes asks for the newest extents that reach it`(
        batches: Int,
        first: Int64?
    ) throws {
        let (leader, follower) = (try Tiered(), try Tiered(count: 0))
        try leader.uploadAll()
        try follower.install(snapshotOf: leader)
        let bytes = Int64(batches * Self.batchBytes)
        follower.log.configuration.localRetention = .init(bytes: bytes, milliseconds: -1)
        expectEqual(follower.missing(), first.map { $0..<40 })
    }

    @Test(arguments: [(5_000, nil), (20_500, 28), (60_000, 0)] as [(Int64, Int64?)])
    func `a limit on age asks for the extents from the first with a young record on`(
        milliseconds: Int64,
        first: Int64?
    ) throws {
        let (leader, follower) = (try Tiered(), try Tiered(count: 0))
        try leader.uploadAll()
        try follower.install(snapshotOf: leader)
        follower.log.configuration.localRetention = .init(
            bytes: -1,
            milliseconds: Milliseconds(milliseconds)
        )
        expectEqual(follower.missing(), first.map { $0..<40 })
    }

    @Test func `what local retention has dropped is missing only once a limit is raised`() throws {
        let tiered = try Tiered(localMilliseconds: 20_500)
        try tiered.upload(0..<40)
        try tiered.retain()
        expectEqual(tiered.log.localStartOffset, Offset(25))
        expectNil(tiered.missing())
        tiered.log.configuration.localRetention?.milliseconds = -1
        expectEqual(tiered.missing(), 0..<25)
    }

    @Test(arguments: [Int64(32), 40])
    func `neither the end of tiering nor retention moves the start over missing records`(
        uploaded: Int64
    ) throws {
        let (leader, follower) = (try Tiered(), try Tiered(count: 0))
        try leader.upload(0..<uploaded)
        try follower.install(snapshotOf: leader)
        let localStart = follower.log.localStartOffset.rawValue
        follower.log.endTiering(logStart: Offset(4), raftIndex: 20_000)
        try follower.retain()
        let start = follower.log.visibleStart(retainingBytes: -1, milliseconds: -1, now: 50_000)
        expectEqual([start, follower.log.logStartOffset], [Offset(4), Offset(4)])
        expectEqual(follower.missing(), 4..<localStart)
        let result = follower.log.read(from: Offset(4), maxBytes: 1_000, minOneBatch: true)
        if case .cold = result { Issue.record("a later batch is read in its place") }
    }
}
