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
        private(set) var written: [[RecordBatch]] = [[], [], []]

        init(seed: UInt64 = 1) throws {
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

        /// Writes one more batch to each log; returns the errors.
        @discardableResult
        func round() throws -> [DirectWriteError?] {
            let batches = written.map { earlier in
                let batch = LogFixture.batch(valueBytes: 5_000, timestamp: Int64(earlier.count))
                batch.assign(baseOffset: Offset(Int64(earlier.count)), leaderEpoch: LeaderEpoch(1))
                return batch
            }
            let writes = try logs.indices.map { index in
                let all = (written[index] + [batches[index]]).reversed()
                return try unwrap(
                    logs[index].beginDirectWrite(unappliedNewestFirst: all, reserveBytes: 0, now: 0)
                )
            }
            return DirectWriteRound(writes).perform().enumerated().map { index, result in
                do throws(DirectWriteError) {
                    try logs[index].finishDirectWrite(result)
                    written[index].append(batches[index])
                    return nil
                } catch {
                    return error
                }
            }
        }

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

    @Test func `without a sync of the volume a round writes nothing`() throws {
        let partitions = try Partitions()
        partitions.disk.hasVolumeSync = false
        try expectEqual(partitions.round(), Array(repeating: .noSharedSync, count: 3))
        expectEqual(partitions.disk.writtenBytes, 0)
    }

    @Test func `a power cut at any step keeps what rounds have reported`() throws {
        for step in 1...40 {
            let partitions = try Partitions(seed: UInt64(step))
            partitions.disk.changesUntilPowerCut = step
            for _ in 0..<4 where partitions.disk.isOn { try partitions.round() }
            try partitions.expectWrittenAfterPowerCut()
        }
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
