import Bytes
import Platform
import TestSupport
import Testing

@testable import WriteAheadLog

/// What a commit must not wait for: other batches, and the zeros of the next file.
struct CommitLatencyTests {
    private let harness = LogHarness.spacious()

    private func submit(_ kind: WALRecord.Kind, count: Int = 1, bytes: Int = 40) {
        let payload = ByteSlice([UInt8](repeating: 1, count: bytes))
        let record = WALRecord(group: 1, kind: kind, term: 1, index: 1, payload: payload)
        let records = [WALRecord](repeating: record, count: count)
        harness.log?.submit(WALBatch(records: records, loop: harness.machine.loop) { _ in })
    }

    /// The records that are durable after all work that waits for no timer.
    private func durableAtOnce() -> UInt64? {
        harness.machine.drain()
        return harness.log?.metrics.records.current
    }

    @Test func `a reference ends the gathering`() throws {
        try harness.open()
        submit(.entry, count: 64)
        expectEqual(durableAtOnce(), 64)
        submit(.entry)
        expectEqual(durableAtOnce(), 64)
        submit(.entryReference)
        expectEqual(durableAtOnce(), 66)
    }

    @Test func `nothing gathers because there were many references`() throws {
        try harness.open()
        submit(.entryReference, count: 64)
        expectEqual(durableAtOnce(), 64)
        submit(.entry)
        expectEqual(durableAtOnce(), 65)
    }

    @Test func `a group of 128 KiB does not gather`() throws {
        try harness.open()
        submit(.entry, count: 64)
        expectEqual(durableAtOnce(), 64)
        submit(.entry, count: 7, bytes: 16 << 10)
        expectEqual(durableAtOnce(), 64)
        submit(.entry, bytes: 16 << 10)
        expectEqual(durableAtOnce(), 72)
    }

    @Test func `on a fast disk the loop writes an entry, and the worker a reference`() throws {
        harness.configuration.inlineSyncNanoseconds = 300_000
        let log = try harness.open()
        submit(.entry)
        expectEqual(durableAtOnce(), 1)
        submit(.entry)
        expectEqual(log.metrics.records.current, 2)
        submit(.entryReference)
        expectEqual(log.metrics.records.current, 2)
        expectEqual(durableAtOnce(), 3)
    }

    /// Makes so many commits, one after the other, and counts those that ran inside `submit`.
    private func commitsOnLoop(of count: Int) -> Int {
        (0..<count).count { _ in
            let before = harness.log?.metrics.records.current
            submit(.entry)
            defer { harness.machine.settle() }
            return harness.log?.metrics.records.current != before
        }
    }

    @Test(arguments: [FaultyFileSystem.Operation.write, .sync])
    func `no commit runs on the loop when it takes 1 ms`(in slow: FaultyFileSystem.Operation) throws
    {
        harness.configuration.inlineSyncNanoseconds =
            WALConfiguration(directory: "").inlineSyncNanoseconds
        let log = try harness.open()
        harness.charge(slow, .milliseconds(1))
        expectEqual(commitsOnLoop(of: 100), 0)
        expectEqual(log.metrics.records.current, 100)
    }

    @Test func `a disk that turns slow gets one more commit on the loop`() throws {
        harness.configuration.inlineSyncNanoseconds =
            WALConfiguration(directory: "").inlineSyncNanoseconds
        try harness.open()
        harness.charge(.write, .microseconds(50))
        expectEqual(commitsOnLoop(of: 20), 19)
        harness.charge(.write, .milliseconds(1))
        expectEqual(commitsOnLoop(of: 40), 1)
        harness.charge(.write, .microseconds(50))
        #expect(commitsOnLoop(of: 40) >= 30)
    }

    /// Opens a log whose second file has 2 MiB, and returns the path under which that is filled.
    private func openWithLargeNextFile() throws -> String {
        harness.configuration.fileBytes = 2 << 20
        return try "/wal/" + FileName.new(harness.open().oldestFile + 1)
    }

    @Test func `a long run of zeros is synced on the way`() throws {
        let next = try openWithLargeNextFile()
        // Nearly half of the first file, so nearly all of the next is due.
        submit(.entry, bytes: 480 << 10)
        var (unsynced, most, syncs) = (0, 0, 0)
        harness.files.failure = { operation, path in
            guard path == next else { return nil }
            if operation == .write { unsynced += ZeroFill.pieceBytes }
            if operation == .sync { (unsynced, syncs) = (0, syncs + 1) }
            most = max(most, unsynced)
            return nil
        }
        harness.machine.settle()
        expectEqual(most, ZeroFill.unsyncedBytes)
        expectEqual(syncs, 3)
    }

    @Test(arguments: [false, true])
    func `zeros whose sync failed never enter the log`(isBegun: Bool) throws {
        let next = try openWithLargeNextFile()
        if isBegun { submit(.entry, bytes: 80 << 10) }
        harness.machine.settle()
        try #require(harness.sizes(".new").count == (isBegun ? 1 : 0))
        harness.files.failure = { $0 == .sync && $1 == next ? .other(errno: 5) : nil }
        submit(.entry, bytes: 400 << 10)
        harness.machine.settle()
        expectTrue(harness.sizes(".new").isEmpty)
        expectTrue(harness.log?.state == .writing)
        harness.files.failure = { _, _ in nil }
        submit(.entry, bytes: 200 << 10)
        harness.machine.settle()
        let sizes: [Int] = [1 << 20, 2 << 20]
        expectEqual(harness.logSizes, sizes)
    }
}
