import Bytes
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import LogStorage

/// Many partitions that are flushed together, and read through few descriptors.
struct FlushRoundTests {
    private final class Partitions {
        let disk: SimulatedFileSystem
        let openFiles = OpenFileCache(limit: 8)
        private(set) var logs: [PartitionLog] = []

        private let configuration: LogConfiguration

        init(_ count: Int, seed: UInt64 = 1, segmentBytes: Int = 1_000) throws {
            configuration = LogConfiguration(segmentBytes: segmentBytes)
            disk = SimulatedFileSystem(Simulation(seed: seed))
            try disk.createDirectory("/data/topics")
            try open(count)
        }

        func open(_ count: Int) throws {
            logs = try (0..<count).map { number in
                let place = PartitionDirectory(
                    path: "/data/topics/t-\(number)",
                    files: disk,
                    openFiles: openFiles
                )
                return try PartitionLog.open(
                    directory: ClaimedDirectory(place, topicID: "one"),
                    configuration: configuration,
                    cache: TailCache(budget: 1)
                )
            }
        }

        var syncs: Int { disk.syncs + disk.directorySyncs }

        func append(until end: Int64, valueBytes: Int = 300) {
            for log in logs {
                while log.logEndOffset < Offset(end) {
                    let batch = LogFixture.batch(valueBytes: valueBytes)
                    batch.assign(baseOffset: log.logEndOffset, leaderEpoch: LeaderEpoch(1))
                    log.append(
                        batch: batch,
                        raftIndex: log.appliedRaftIndex + 1,
                        term: LeaderEpoch(1)
                    )
                }
            }
        }

        /// Returns how many failed.
        @discardableResult
        func flush(isPaced: Bool = false) -> Int {
            let due = logs.compactMap { log in
                log.beginFlush(now: 1, membership: ByteSlice()).map { (log: log, work: $0) }
            }
            return zip(due, FlushRound(due.map(\.work), isPaced: isPaced).perform())
                .count { (try? $0.log.finishFlush($1)) == nil }
        }

        func readAll() throws -> [Int] {
            try logs.map { log in
                var count = 0
                try log.replay.forEachBatch { _ in count += 1 }
                return count
            }
        }
    }

    @Test func `a round costs three syncs for new directories and two afterwards`() throws {
        let partitions = try Partitions(200)
        for (end, expected) in [(1, 3), (2, 2), (7, 2)] as [(Int64, Int)] {
            partitions.append(until: end)
            let before = partitions.syncs
            expectEqual(partitions.flush(), 0)
            expectEqual(partitions.syncs - before, expected)
        }
        partitions.disk.powerOn()
        try partitions.open(200)
        expectTrue(try partitions.readAll().allSatisfy { $0 == 7 })
    }

    @Test(arguments: [4, 100])
    func `a flush writes each partition's log and checkpoint once, and makes no file`(
        count: Int
    ) throws {
        let partitions = try Partitions(count, segmentBytes: 1 << 20)
        for end: Int64 in [2, 4] {
            partitions.append(until: end, valueBytes: 5_000)
            partitions.flush()
        }
        partitions.append(until: 6, valueBytes: 5_000)
        let before = partitions.disk.paths.sorted()
        var calls: [SimulatedFileSystem.Operation] = []
        partitions.disk.failure = { operation, _ in
            if [.write, .sync, .rename, .syncDirectory].contains(operation) {
                calls.append(operation)
            }
            return nil
        }
        expectEqual(partitions.flush(), 0)
        expectEqual(partitions.disk.paths.sorted(), before)
        expectEqual(before.count, 6 * count)
        // No sync lies between two changes of a step, so a journal commits each step once.
        let steps: [(SimulatedFileSystem.Operation, Int)] =
            count == 4
            ? [(.write, 8), (.sync, 8), (.rename, 4), (.syncDirectory, 4)]
            : [(.write, 200), (.sync, 1), (.rename, 100), (.sync, 1)]
        expectTrue(try PartitionSurvey(partitions.logs[0].directory.place).unnamedFiles.isEmpty)
        expectEqual(calls, steps.flatMap { Array(repeating: $0.0, count: $0.1) })
    }

    @Test func `a paced round of many small partitions leaves little in the disk's cache`() throws {
        let partitions = try Partitions(20, segmentBytes: 1 << 20)
        partitions.append(until: 1)
        partitions.flush()
        partitions.append(until: 2, valueBytes: 200_000)
        var (writes, most) = (0, 0)
        partitions.disk.failure = { operation, path in
            if operation == .sync { writes = 0 }
            if operation == .write, path.hasSuffix(".log") { writes += 1 }
            most = max(most, writes)
            return nil
        }
        expectEqual(partitions.flush(isPaced: true), 0)
        expectEqual(most, 3)
    }

    @Test func `a round does not wait for many unsynced bytes of other programs`() throws {
        let partitions = try Partitions(40)
        partitions.append(until: 1)
        partitions.flush()
        partitions.append(until: 2)
        partitions.disk.foreignDirtyBytes = 100 << 20
        let before = partitions.syncs
        expectEqual(partitions.flush(), 0)
        expectEqual(partitions.syncs - before, 3 * 40)
        expectEqual(partitions.disk.foreignDirtyBytes, 100 << 20)
    }

    @Test func `without a sync of the volume a flush costs three`() throws {
        let partitions = try Partitions(20)
        partitions.disk.hasVolumeSync = false
        partitions.append(until: 1)
        partitions.flush()
        partitions.append(until: 2)
        let before = partitions.syncs
        expectEqual(partitions.flush(), 0)
        expectEqual(partitions.syncs - before, 3 * 20)
    }

    @Test(arguments: [0, 1] as [Int64], [3, 9])
    func `the power may fail at any moment of a round`(before: Int64, count: Int) throws {
        var (place, isDone, outcomes) = (0, false, Set<Int>())
        while !isDone {
            place += 1
            let partitions = try Partitions(count, seed: UInt64(place))
            partitions.append(until: before)
            partitions.flush()
            partitions.append(until: 3)
            partitions.disk.changesUntilPowerCut = place
            partitions.flush()
            isDone = partitions.disk.isOn
            let vouched = partitions.logs.map { Int($0.flushedRaftIndex) }
            partitions.disk.powerOn()
            for number in 0..<count
            where partitions.disk.exists("/data/topics/t-\(number)/checkpoint") {
                expectTrue(partitions.disk.exists("/data/topics/t-\(number)/partition.metadata"))
            }
            try partitions.open(count)
            let counts = try partitions.readAll()
            expectTrue(zip(counts, vouched).allSatisfy { $0 >= $1 }, "after \(place) changes")
            outcomes.formUnion(counts)
        }
        expectEqual(outcomes, [Int(before), 3])
    }

    @Test(arguments: 1...3)
    func `a failed sync vouches for nothing, and each partition then syncs alone`(
        failing: Int
    ) throws {
        let partitions = try Partitions(12, seed: UInt64(failing))
        partitions.append(until: 3)
        var count = 0
        partitions.disk.failure = { operation, path in
            guard operation == .sync, path == "/data/topics" else { return nil }
            count += 1
            return count == failing ? .inputOutput : nil
        }
        expectEqual(partitions.flush(), 12)
        expectTrue(partitions.logs.allSatisfy { $0.flushedRaftIndex == 0 })
        expectEqual(partitions.flush(), 0)
        expectEqual(count, failing)
        partitions.disk.powerOn()
        try partitions.open(12)
        expectTrue(try partitions.readAll().allSatisfy { $0 == 3 })
    }

    @Test(arguments: [false, true], [3, 9])
    func `a checkpoint that a power cut may leave is never overwritten`(
        hasFailed: Bool,
        count: Int
    ) throws {
        var (place, isDone) = (0, false)
        while !isDone {
            place += 1
            let partitions = try Partitions(count, seed: UInt64(place))
            for end in Int64(1)...2 {
                partitions.append(until: end)
                partitions.flush()
            }
            expectTrue(partitions.disk.exists("/data/topics/t-0/checkpoint.tmp"))
            // The syncs that follow the exchange of the names.
            var isExchanged = false
            partitions.disk.failure = { operation, _ in
                if operation == .rename { isExchanged = true }
                let isSync = operation == .sync || operation == .syncDirectory
                return hasFailed && isExchanged && isSync ? .inputOutput : nil
            }
            partitions.append(until: 3)
            expectEqual(partitions.flush(), (hasFailed ? count : 0))
            partitions.disk.failure = nil
            partitions.append(until: 9)
            partitions.disk.changesUntilPowerCut = place
            partitions.flush()
            isDone = partitions.disk.isOn
            partitions.disk.powerOn()
            try partitions.open(count)
            let possible = hasFailed ? [2, 3, 9] : [3, 9]
            expectTrue(try partitions.readAll().allSatisfy(possible.contains), "\(place) changes")
        }
    }

    @Test func `one partition that cannot be written does not fail the others`() throws {
        let partitions = try Partitions(12)
        partitions.append(until: 3)
        partitions.disk.failure = { $0 == .write && $1.contains("/t-5/0") ? .inputOutput : nil }
        expectEqual(partitions.flush(), 1)
        expectEqual(partitions.logs.map(\.flushedRaftIndex), (0..<12).map { $0 == 5 ? 0 : 3 })
    }

    @Test func `responses that are never sent hold a bounded number of files`() throws {
        let partitions = try Partitions(40)
        partitions.append(until: 2, valueBytes: 70_000)
        partitions.flush()
        var responses: [ByteRope] = []
        for log in partitions.logs {
            let result = log.read(from: .zero, maxBytes: 1 << 20, minOneBatch: true)
            if case .cold(let read) = result { responses.append(try read.perform().records) }
            #expect(partitions.openFiles.count <= 16)
        }
        expectEqual(responses.count, 40)
        expectEqual(responses.count { $0.contiguous == nil }, 8)
        for rope in responses {
            expectTrue(try RecordBatch.framed(LogFixture.contents(of: rope)).isIntact)
        }
        responses = []
        #expect(partitions.openFiles.count <= 8)
    }
}
