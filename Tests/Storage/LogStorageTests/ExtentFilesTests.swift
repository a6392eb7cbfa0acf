import Bytes
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import LogStorage

struct `Long lists of extents` {
    private static let run = Int64(ExtentFile.maxExtents)

    /// One extent per offset.
    private func upload(_ offsets: Range<Int64>, writer: UInt64 = 1, to log: PartitionLog) {
        let extents = offsets.map {
            let name = ObjectName(incarnation: 1, writer: writer, sequence: UInt64($0))
            return RemoteExtent(
                offsets: Offset($0)..<Offset($0 + 1),
                maxTimestamp: 1,
                uploaded: 1,
                content: .init(
                    object: name,
                    position: 0,
                    indexBytes: 36,
                    indexChecksum: 0,
                    batchBytes: 9
                )
            )
        }
        apply(UploadCommand(term: LeaderEpoch(1), logStart: .zero, extents: extents), to: log)
    }

    private func apply(_ upload: UploadCommand, to log: PartitionLog) {
        let index = log.appliedRaftIndex + 1
        log.apply(upload, raftIndex: index, term: upload.term)
        log.advance(raftIndex: index, term: upload.term)
    }

    private func flush(_ log: PartitionLog, _ format: LogFormat = .level3) throws {
        let work = log.beginFlush(now: 0, membership: ByteSlice(), format: format)
        try log.finishFlush(FlushRound([try unwrap(work)]).perform()[0])
    }

    private func makeLog(extents: Int64, _ format: LogFormat = .level3) throws -> CompactedLog {
        let replica = try CompactedLog()
        replica.append(.gap(Offset(0)..<Offset(extents), leaderEpoch: LeaderEpoch(1)))
        upload(0..<extents, to: replica.log)
        try flush(replica.log, format)
        return replica
    }

    private func files(_ replica: CompactedLog) -> Set<String> {
        Set(replica.disk.paths.filter { $0.hasSuffix(".extents") })
    }

    @Test func `a flush writes only the runs that changed`() throws {
        let replica = try makeLog(extents: 4 * Self.run + 5)
        let (log, before) = (replica.log, files(replica))
        expectEqual(before.count, 4)
        upload(2 * Self.run + 1..<2 * Self.run + 3, writer: 2, to: log)
        log.deleteRecords(before: Offset(Self.run + 7), raftIndex: log.appliedRaftIndex + 1)
        try flush(log)
        expectEqual(files(replica).count, 3)
        expectEqual(files(replica).intersection(before).count, 1)
        #expect(replica.disk.contents(log.directory.place.checkpointPath).count < 1024)
        let remote = log.remote
        try replica.restart()
        expectEqual(replica.log.remote, remote)
        expectEqual(files(replica).count, 3)
    }

    @Test func `below feature level 3 the checkpoint holds them all`() throws {
        let replica = try makeLog(extents: Self.run, .level2)
        try replica.restart()
        expectTrue(files(replica).isEmpty)
        expectTrue(replica.log.remote.extents.count == Self.run)
    }

    @Test func `a power cut during a flush leaves the old list or the new`() throws {
        var outcomes: Set<Bool> = []
        for changes in 1...14 {
            let replica = try makeLog(extents: Self.run + 1)
            let old = replica.log.remote
            upload(3..<4, writer: 2, to: replica.log)
            let new = replica.log.remote
            replica.disk.changesUntilPowerCut = changes
            try? flush(replica.log)
            try replica.restart()
            expectTrue([old, new].contains(replica.log.remote))
            expectTrue(files(replica).count == 1)
            outcomes.insert(replica.log.remote == new)
        }
        expectEqual(outcomes.count, 2)
    }

    @Test func `a damaged file is written again, or else stops the log from opening`() throws {
        let replica = try makeLog(extents: Self.run)
        let path = try unwrap(files(replica).first)
        replica.disk.lose(path)
        try expectEqual(PartitionFileCheck(replica.log)?.perform().restoredExtents, [path])
        try replica.restart()
        replica.disk.damage(path) { $0[30] ^= 1 }
        #expect(throws: LogDamage.self) { try replica.restart() }
    }

    @Test func `a snapshot and the entries of a restore carry the whole list`() throws {
        let (leader, follower) = (try makeLog(extents: 2 * Self.run + 1), try CompactedLog())
        try leader.sendSnapshot(to: follower)
        try follower.restart()
        expectEqual(follower.log.remote, leader.log.remote)

        let capture = PartitionManifest.Capture(of: leader.log, isUploading: true)
        let manifest = try unwrap(PartitionManifest(capture, of: leader.log, now: 0))
        let entries = manifest.entries(in: LeaderEpoch(1))
        let restored = try TieredReplicas().restore(entries.first)
        // The second leader begins again.
        for upload in entries.rest.prefix(1) + entries.rest { apply(upload, to: restored.log) }
        expectEqual(entries.rest.count, 3)
        expectEqual(restored.log.remote.extents, manifest.extents)
    }
}
