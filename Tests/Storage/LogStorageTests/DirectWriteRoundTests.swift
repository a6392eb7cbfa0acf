import Bytes
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import LogStorage

/// Direct writes of several partitions on one simulated disk, with a shared sync.
struct DirectWriteRoundTests {
    private final class Partitions {
        let disk: SimulatedFileSystem
        private(set) var logs: [PartitionLog] = []
        /// Per log, the batches that no round has failed to write.
        private(set) var written: [[RecordBatch]]

        init(seed: UInt64 = 1, count: Int = 3) throws {
            written = Array(repeating: [], count: count)
            disk = SimulatedFileSystem(Simulation(seed: seed))
            logs = try written.indices.map { index in
                try PartitionLog.open(
                    directory: LogFixture.claimed("/data/topics/t-\(index)", disk),
                    configuration: LogConfiguration(segmentBytes: 12_000),
                    cache: TailCache(budget: 1)
                )
            }
        }

        deinit { for log in logs { log.discard() } }

        /// Begins a round that writes one more batch to each of these logs, up to its sync.
        func write(_ indices: Range<Int>) throws -> () -> [DirectWriteError?] {
            let batches = written.map { earlier in
                let batch = LogFixture.batch(valueBytes: 5_000, timestamp: Int64(earlier.count))
                batch.assign(baseOffset: Offset(Int64(earlier.count)), leaderEpoch: LeaderEpoch(1))
                return batch
            }
            let writes = try indices.map { index in
                let all = (written[index] + [batches[index]]).reversed()
                return try unwrap(
                    logs[index].beginDirectWrite(unappliedNewestFirst: all, reserveBytes: 0, now: 0)
                )
            }
            let round = DirectWriteRound(writes)
            round.write()
            return { [self] in
                defer { round.dropCache() }
                return zip(indices, round.sync(in: .init())).map { index, result in
                    do throws(DirectWriteError) {
                        try logs[index].finishDirectWrite(result)
                        written[index].append(batches[index])
                        return nil
                    } catch {
                        return error
                    }
                }
            }
        }

        /// Writes one more batch to each log; returns the errors.
        @discardableResult
        func round() throws -> [DirectWriteError?] { try write(logs.indices)() }

        func expectWrittenAfterPowerCut() throws {
            disk.powerOn()
            for (log, batches) in zip(logs, written) {
                for batch in batches {
                    let location = try unwrap(log.location(of: batch))
                    try expectEqual(location.read(in: log.home, epoch: LeaderEpoch(1)), batch)
                }
                guard !batches.isEmpty else { continue }
                try expectEqual(log.directory.place.owner(), .topic("one"))
            }
        }
    }

    @Test func `a round takes one sync, or two with new directories, also when segments roll`()
        throws
    {
        let partitions = try Partitions()
        try partitions.disk.createDirectory("/data/topics")
        for expected in [2, 1, 1, 1] {
            let before = partitions.disk.syncs + partitions.disk.directorySyncs
            try expectEqual(partitions.round(), [nil, nil, nil])
            expectEqual(partitions.disk.syncs + partitions.disk.directorySyncs - before, expected)
        }
        expectEqual(partitions.disk.paths.count { $0.hasSuffix(".log") }, 6)
        try partitions.expectWrittenAfterPowerCut()
    }

    enum Sharing: CaseIterable {
        case volume, noVolumeSync, foreignWrites

        func apply(to disk: SimulatedFileSystem) {
            disk.hasVolumeSync = self != .noVolumeSync
            disk.foreignDirtyBytes = self == .foreignWrites ? 100 << 20 : 0
        }
    }

    @Test(arguments: [(0, 1, 0), (700 << 10, 1, 0), (800 << 10, 3, 800 << 10)])
    func `a round syncs only its own files once other programs have left more to write`(
        dirtyBytes: Int,
        syncs: Int,
        left: Int
    ) throws {
        let partitions = try Partitions()
        try partitions.round()
        partitions.disk.foreignDirtyBytes = dirtyBytes
        let before = partitions.disk.syncs
        try expectEqual(partitions.round(), [nil, nil, nil])
        expectEqual(partitions.disk.syncs - before, syncs)
        expectEqual(partitions.disk.foreignDirtyBytes, left)
        try partitions.expectWrittenAfterPowerCut()
    }

    @Test(arguments: Sharing.allCases)
    func `a power cut at any step keeps what rounds have reported`(sharing: Sharing) throws {
        for step in 1...70 {
            let partitions = try Partitions(seed: UInt64(step))
            sharing.apply(to: partitions.disk)
            partitions.disk.changesUntilPowerCut = step
            for _ in 0..<4 where partitions.disk.isOn { try partitions.round() }
            try partitions.expectWrittenAfterPowerCut()
        }
    }

    @Test(arguments: Sharing.allCases)
    func `a round fails if the sync of an overlapping round has lost its bytes`(
        sharing: Sharing
    ) throws {
        let partitions = try Partitions(count: 4)
        try partitions.round()
        let first = try partitions.write(0..<2)
        sharing.apply(to: partitions.disk)
        let second = try partitions.write(2..<4)
        partitions.disk.failure = { operation, _ in operation == .sync ? .inputOutput : nil }
        expectEqual(first().count { $0 != nil }, 2)
        partitions.disk.failure = nil
        expectEqual(second().count { $0 != nil }, 2)
        try partitions.expectWrittenAfterPowerCut()
    }

    @Test func `a failed sync fails every write, and a failed write only its own`() throws {
        for (path, failures) in [
            ("/data/topics", 3), ("/data/topics/t-1/" + LogFixture.name(0), 1),
        ] {
            let partitions = try Partitions()
            try partitions.round()
            partitions.disk.failure = { operation, failing in
                failing == path && [.sync, .write].contains(operation) ? .inputOutput : nil
            }
            try expectEqual(partitions.round().count { $0 != nil }, failures)
            for (log, batches) in zip(partitions.logs, partitions.written) {
                let size = partitions.disk.contents(log.home.segment(at: .zero).logPath).count
                expectEqual(size, batches.reduce(0) { $0 + $1.bytes.count })
            }
            try partitions.expectWrittenAfterPowerCut()
        }
    }
}
