import Platform
import TestSupport
import Testing

@testable import WriteAheadLog

/// The zeros of the next file, which are written while the one before is in use.
struct FillAheadTests {
    /// A log that has filled a part of its second file.
    private func begun() throws -> LogHarness {
        let harness = LogHarness.spacious()
        try harness.open()
        for _ in 0..<100 where harness.sizes(".new").isEmpty { harness.write() }
        try #require(harness.sizes(".new").count == 1 && harness.logSizes.count == 1)
        return harness
    }

    @Test func `opening an empty directory writes one small file, whatever the files' size`()
        throws
    {
        let costs = try [4 << 20, 1 << 30].map { fileBytes in
            let harness = LogHarness()
            harness.configuration = WALConfiguration(
                directory: "/wal",
                fileBytes: fileBytes,
                totalBytes: 4 * fileBytes
            )
            try harness.open()
            #expect(harness.files.usedBytes <= 4 << 20 + 2 * WALBlock.size)
            #expect(harness.files.syncs <= 4)
            return harness.files.operations
        }
        expectEqual(costs[0], costs[1])
    }

    @Test func `no commit is followed by much more than one piece of them`() throws {
        let harness = LogHarness.spacious()
        try harness.open()
        for _ in 0..<200 {
            let before = harness.files.usedBytes
            harness.write()
            #expect(harness.files.usedBytes - before <= ZeroFill.pieceBytes * 5 / 4)
        }
        expectTrue(harness.logSizes == [1 << 20, 1 << 20])
        expectTrue(harness.sizes(".new").isEmpty)
    }

    @Test func `on a slow disk they take little more bandwidth than the log`() throws {
        let harness = LogHarness.spacious()
        let log = try harness.open()
        harness.charge(.write, .milliseconds(1))
        for _ in 0..<1_000 where harness.logSizes.count == 1 {
            #expect(harness.sizes(".new").reduce(0, +) <= log.metrics.bytes.current * 6 / 5)
            harness.write()
        }
        expectEqual(harness.logSizes, [Int](repeating: 1 << 20, count: 2))
    }

    @Test func `a start removes a file that is half filled, and the log goes on`() throws {
        let harness = try begun()
        try harness.open()
        #expect(harness.sizes(".new").isEmpty)
        for _ in 0..<300 { harness.write() }
        let all = harness.submitted
        try harness.open()
        expectTrue(harness.found == all)
        expectTrue(harness.logSizes.count > 1)
    }

    @Test func `a disk that gets short meanwhile has them back`() throws {
        let harness = try begun()
        harness.files.capacity = harness.files.usedBytes + (1 << 20)
        for _ in 0..<120 { harness.write() }
        expectEqual(harness.files.usedBytes, 1 << 20 + 2 * WALBlock.size)
        expectEqual(harness.acknowledged, harness.submitted.count)
    }
}
