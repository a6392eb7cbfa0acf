import Bytes
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import LogStorage

/// The last stable offset and the aborted transactions, in memory and on disk.
struct TransactionStorageTests {
    private static let chunk = AbortedIndex.chunkEntries

    private func abortedFiles(_ log: CompactedLog) -> [String] {
        log.disk.paths.filter { $0.hasSuffix(".aborted") }.sorted()
    }

    /// A full chunk and two more aborted transactions, a committed one, and an open one.
    private func makeLog() throws -> CompactedLog {
        let log = try CompactedLog()
        log.abort(count: Self.chunk + 2)
        log.send(7, ("kept", "1"))
        log.end(7, .commit)
        log.send(8, ("open", "1"))
        log.flush()
        return log
    }

    @Test(arguments: [1, 200, 1 << 20])
    func `reads end at the oldest open transaction, and leave aborted ones out`(
        maxBytes: Int
    ) throws {
        let log = try CompactedLog(segmentBytes: 250)
        log.put("plain", "1")
        log.send(1, ("a", "aborted"), ("b", "aborted"))
        log.send(2, ("c", "1"))
        log.end(1, .abort)
        log.send(1, ("a", "1"))
        log.put("plain", "2")
        expectEqual(log.log.lastStableOffset, Offset(3))
        try expectEqual(log.committed(maxBytes: maxBytes), ["plain=1"])
        log.end(2, .commit)
        try expectEqual(log.committed(maxBytes: maxBytes), ["plain=1", "c=1"])
        log.flush()
        try log.restart()
        expectEqual(log.log.lastStableOffset, Offset(5))
        try expectEqual(log.committed(maxBytes: maxBytes), ["plain=1", "c=1"])
        log.end(1, .commit)
        try expectEqual(log.committed(maxBytes: maxBytes), ["plain=1", "c=1", "a=1", "plain=2"])
    }

    @Test func `a read from a segment that no batch fits into ends where it began`() throws {
        let log = try CompactedLog()
        log.abort(count: 2)
        log.flush()
        try log.restart()
        guard case .cold(let read) = log.log.read(from: Offset(2), maxBytes: 1, minOneBatch: false)
        else {
            Issue.record("not read from a segment")
            return
        }
        try expectEqual(read.perform().end, Offset(2))
    }

    @Test func `the index finds what a search of all entries finds`() {
        var generator = SeededGenerator(seed: 1)
        var (index, all) = (AbortedIndex(), [AbortedTransaction]())
        for n in 1...Int64(3 * Self.chunk + 50) {
            let length = Int64(1 + generator.below(n % 700 == 0 ? 5_000 : 9))
            all.append(
                AbortedTransaction(
                    producerID: n,
                    firstOffset: Offset(max(0, 3 * n - length)),
                    markerOffset: Offset(3 * n)
                )
            )
            index.append(all[all.count - 1])
        }
        for start: Int64 in [0, 100, 50, 3_072, 3_073, 7_000, 9_300, 10_000] {
            index.remove(before: Offset(start))
            all.removeAll { $0.markerOffset < Offset(start) }
            expectEqual(index.count, all.count)
            for _ in 0..<30 {
                let from = Offset(Int64(generator.below(9_500)))
                let end = from + Int64(1 + generator.below(400))
                let expected = all.filter { $0.markerOffset >= from && $0.firstOffset < end }
                expectEqual(index.overlapping(from..<end), expected)
            }
        }
    }

    @Test
    func `a checkpoint does not grow with the aborted transactions, which go with the log's start`()
        throws
    {
        let log = try CompactedLog()
        for _ in 0..<3 {
            log.abort(count: Self.chunk)
            log.flush()
        }
        expectEqual(abortedFiles(log).count, 3)
        #expect(log.disk.contents(log.log.directory.place.checkpointPath).count < 500)
        log.log.deleteRecords(before: Offset(Int64(2 * Self.chunk + 21)))
        log.flush()
        expectEqual(abortedFiles(log).count, 2)
        let before = log.log.producers
        try log.restart()
        expectEqual(log.log.producers, before)
        expectEqual(log.transactions.aborted.count, 2 * Self.chunk - 10)
        expectTrue(try log.committed().isEmpty)
    }

    @Test func `a transaction outlives the deletion of its first records`() throws {
        let log = try CompactedLog(retention: 10)
        log.send(7, ("a", "1"))
        log.roll()
        log.send(7, ("b", "1"))
        log.log.deleteRecords(before: Offset(1))
        _ = log.log.applyRetention(now: log.now, expires: false)
        log.flush()
        try log.restart()
        expectEqual(log.log.segments.count, 1)
        expectEqual(log.log.lastStableOffset, Offset(1))
        log.end(7, .abort)
        expectTrue(try log.committed().isEmpty && log.log.lastStableOffset == Offset(3))
        log.flush()
        for days: Int64 in [1, 2] {
            _ = log.log.applyRetention(now: ClusterTime(days * 86_400_000))
        }
        expectEqual(log.log.logStartOffset, Offset(3))
        expectEqual(log.transactions.aborted.count, 0)
    }

    @Test func `a power cut in any step of a flush leaves a whole index`() throws {
        for changes in 0... {
            let log = try CompactedLog(seed: UInt64(changes))
            log.abort(count: Self.chunk)
            log.flush()
            log.abort(count: Self.chunk)
            log.log.deleteRecords(before: Offset(Int64(2 * Self.chunk)))
            log.disk.changesUntilPowerCut = changes
            log.flush()
            let isComplete = log.disk.isOn
            try log.restart()
            expectEqual(log.transactions.aborted.count, Self.chunk)
            expectEqual(abortedFiles(log).count, 1)
            if isComplete { break }
        }
    }

    @Test func `a snapshot carries open and aborted transactions`() throws {
        let (leader, follower) = (try makeLog(), try CompactedLog())
        follower.abort(count: Self.chunk)
        follower.flush()
        try leader.sendSnapshot(to: follower)
        expectEqual(follower.log.producers, leader.log.producers)
        expectEqual(abortedFiles(follower).count, 1)
        try follower.restart()
        expectEqual(follower.log.producers, leader.log.producers)
        try expectEqual(follower.committed(), ["kept=1"])
    }

    @Test(arguments: [false, true])
    func `a damaged file is written again from memory, and refused at a start`(
        isMissing: Bool
    ) throws {
        let log = try makeLog()
        let path = try unwrap(abortedFiles(log).first)
        func damage() {
            if isMissing { log.disk.lose(path) } else { log.disk.damage(path) { $0[7] ^= 1 } }
        }
        damage()
        try expectEqual(PartitionFileCheck(log.log)?.perform().restoredAborted, [path])
        try log.restart()
        try expectEqual(log.committed(), ["kept=1"])
        damage()
        #expect(throws: LogDamage.self) { try log.restart() }
    }

    /// Repairs the stopped log, and opens it again.
    private func repair(_ log: CompactedLog) throws {
        let survey = try PartitionSurvey(log.log.directory.place)
        let staging = StagedFiles(log.disk)
        let rebuild = try PartitionRebuild(survey, staging: staging, features: [], now: log.now)
        for state in survey.segments {
            try rebuild.rewrite(state.segment) { append in
                let scan = survey.scan(state.segment)
                while let finding = try scan.next() {
                    if case .batch(let batch) = finding { try append(batch) }
                }
            }
        }
        try rebuild.finish(topicID: "one", raftIndex: 10_000, raftTerm: LeaderEpoch(1))
        for target in staging.targets {
            try log.disk.rename(StagedFiles.path(for: target), to: target)
        }
        try log.disk.syncDirectory(log.log.directory.path)
        try log.restart()
    }

    @Test func `a repair derives the transactions from the segments`() throws {
        let log = try makeLog()
        let (aborted, stable) = (log.transactions.aborted, log.log.lastStableOffset)
        log.disk.lose(try unwrap(abortedFiles(log).first))
        try repair(log)
        expectEqual(log.transactions.aborted, aborted)
        expectEqual(log.log.lastStableOffset, stable)
        try expectEqual(log.committed(), ["kept=1"])
    }

    @Test func `a repair writes a lost abort marker again`() throws {
        let log = try CompactedLog()
        log.send(7, ("aborted", "1"))
        let position = log.log.byteCount + RecordBatch.headerBytes + 2
        log.end(7, .abort)
        log.send(7, ("kept", "1"))
        log.end(7, .commit)
        log.flush()
        log.disk.damage(log.log.segments[0].files.logPath) { $0[position] ^= 1 }
        try repair(log)
        try expectEqual(log.committed(), ["kept=1"])
    }

    @Test func `a log that never had a transaction has no section for them`() throws {
        let log = try CompactedLog()
        log.append(CompactedLog.batch([("a", "1")], producer: (7, 0)))
        log.flush()
        let bytes = log.disk.contents(log.log.directory.place.checkpointPath)
        expectEqual(Array(bytes[4..<6]), [0, 3])
    }
}
