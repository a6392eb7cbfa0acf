import Bytes
import Platform
import TestSupport
import Testing

@testable import WriteAheadLog

struct ErasureTests {
    /// A log with live files, free ones, and a next file that was recycled.
    private func usedLog() throws -> LogHarness {
        let harness = LogHarness()
        let log = try harness.open()
        for _ in 0..<2 {
            let oldest = log.oldestFile
            while harness.currentFile < oldest + 4 { harness.write(1) }
            log.release(before: harness.currentFile - 1)
            harness.machine.settle()
        }
        while harness.logSizes.count < 3 { harness.write(1) }
        try #require(!harness.sizes(".free").isEmpty)
        return harness
    }

    /// Plays the log's owner, who needs nothing but the records that it writes when asked.
    @discardableResult
    private func erase(_ harness: LogHarness) -> WALErasure? {
        guard let log = harness.log else { return nil }
        nonisolated(unsafe) var first: UInt64?
        nonisolated(unsafe) var asked: UInt64 = 0
        log.inventory.beginErasure { first = try? $0.get() }
        harness.machine.settle()
        guard let first else { return nil }
        log.onPressure { asked = $0 }
        var progress = WALErasure.preparing
        for _ in 0..<4 where progress != .done {
            progress = log.continueErasure(below: first)
            harness.machine.settle()
            guard progress == .releasing, asked >= first else { continue }
            harness.write(1)
            if harness.currentFile >= first { log.release(before: first) }
            harness.machine.settle()
        }
        return progress
    }

    @Test func `no file holds an earlier record afterwards`() throws {
        let harness = try usedLog()
        let earlier = harness.submitted
        #expect(harness.holders(of: earlier).count > 3)
        expectEqual(erase(harness), .done)
        expectEqual(harness.holders(of: earlier), [])
        for _ in 0..<40 { harness.write(1) }
        let later = Array(harness.submitted.dropFirst(earlier.count))
        try harness.open()
        expectEqual(harness.found, later)
    }

    @Test func `a log that has one file moves on to a new one`() throws {
        let harness = LogHarness.spacious()
        try harness.open()
        harness.write(20)
        expectEqual(erase(harness), .done)
        expectEqual(harness.holders(of: Array(0..<20)), [])
    }

    @Test func `on a full disk the log keeps the files that it recycles`() throws {
        let harness = try usedLog()
        let earlier = harness.submitted
        harness.files.capacity = harness.files.usedBytes
        expectEqual(erase(harness), .done)
        expectEqual(harness.holders(of: earlier), [])
        let file = harness.currentFile
        for _ in 0..<20 { harness.write(1) }
        expectTrue(harness.acknowledged == harness.submitted.count)
        expectTrue(harness.currentFile > file)
    }

    @Test func `a file that cannot be overwritten is removed`() throws {
        let harness = try usedLog()
        let earlier = harness.submitted
        let free = harness.paths.filter { $0.hasSuffix(".free") }
        harness.files.failure = { $0 == .sync && free.contains($1) ? .inputOutput : nil }
        expectEqual(erase(harness), .done)
        expectEqual(harness.holders(of: earlier), [])
    }

    @Test func `a power cut at any step loses no record, and the next erasure is whole`() throws {
        for step in 1... {
            let harness = try usedLog()
            let earlier = harness.submitted
            harness.files.cutAt = harness.files.operations + step
            erase(harness)
            guard harness.files.isDown else {
                #expect(step > 20)
                return
            }
            let last = harness.submitted[harness.acknowledged - 1]
            var generator = SeededGenerator(seed: UInt64(step))
            harness.files.restart(&generator)
            try harness.open()
            #expect(harness.found.contains(last), "step \(step)")
            expectEqual(erase(harness), .done, "step \(step)")
            expectEqual(harness.holders(of: earlier), [], "step \(step)")
        }
    }
}

extension LogHarness {
    fileprivate var currentFile: UInt64 {
        submitted.prefix(acknowledged).last.flatMap { positions[$0]?.file } ?? 0
    }

    /// The files that have the beginning of one of the records' random payloads.
    fileprivate func holders(of records: [Int]) -> [String] {
        let starts = Set(
            records.map(TestRecord.record).filter { $0.payload.count >= 16 }
                .map { $0.payload.loadLittleEndian(at: 8, as: UInt64.self) }
        )
        return paths.filter { path in
            files.contents(path).withUnsafeBytes { bytes in
                (0..<max(0, bytes.count - 7)).contains {
                    let word = bytes.loadUnaligned(fromByteOffset: $0, as: UInt64.self)
                    return word != 0 && starts.contains(UInt64(littleEndian: word))
                }
            }
        }
    }
}
