import Bytes
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import LogStorage

/// Consumers that read the same range of a segment one after the other.
struct SharedCheckTests {
    private let written: DirectlyWrittenLog
    private let ranges: CheckedRanges

    init() throws {
        written = try DirectlyWrittenLog(segmentBytes: 2 << 20)
        ranges = CheckedRanges(clock: written.simulation.clock)
        for _ in 0..<140 { written.propose(16_000) }
        written.writeInline()
        written.commit()
        try written.flush()
    }

    /// Reads up to `maxBytes`, compares them with the log, and returns the share of shared checks.
    private func read(
        from offset: Int,
        maxBytes: Int = 1 << 20,
        after prepare: () -> Void = {}
    ) throws -> Double {
        let result = written.log.read(
            from: Offset(Int64(offset)),
            maxBytes: maxBytes,
            minOneBatch: true
        )
        guard case .cold(var cold) = result else { throw CancellationError() }
        let alone = try cold.perform()
        cold.checkedRanges = ranges
        prepare()
        let before = ranges.sharedBytes.current
        let found = try cold.perform()
        let expected = written.batches[offset..<Int(alone.end.rawValue)].flatMap(\.bytes.array)
        let isEqual = try LogFixture.contents(of: found.records).array == expected
        expectTrue(isEqual)
        expectTrue(found.end == alone.end)
        return Double(ranges.sharedBytes.current - before) / Double(expected.count)
    }

    @Test func `the next read of a range checks nothing, and one beside it only its edges`() throws
    {
        try expectEqual(read(from: 0), 0)
        try expectEqual(read(from: 0), 1)
        #expect((0.6..<1).contains(try read(from: 3, maxBytes: 700_000)))
        #expect((0.3..<0.6).contains(try read(from: 30)))
    }

    @Test func `a check expires, and does not count for evicted pages`() throws {
        _ = try read(from: 0)
        written.disk.cachesReads = false
        try expectEqual(read(from: 0), 0)
        written.disk.cachesReads = true
        written.simulation.spend(3 * CheckedRanges.period.rawValue)
        try expectEqual(read(from: 0), 0)
    }

    @Test func `a check does not count for pages that the read's own read-ahead brings back`()
        throws
    {
        _ = try read(from: 0)
        let disk = written.disk
        defer { disk.failure = nil }
        let shared = try read(from: 0) {
            disk.cachesReads = false
            disk.failure = { operation, path in
                if operation == .read, path.hasSuffix(".log") { disk.cachesReads = true }
                return nil
            }
        }
        expectEqual(shared, 0)
    }

    @Test func `a read that fails after shared checks checks those batches itself`() throws {
        _ = try read(from: 0, maxBytes: 500_000)
        var reads = 0
        let shared = try read(from: 0) {
            written.disk.failure = { operation, path in
                guard operation == .read, path.hasSuffix(".log") else { return nil }
                reads += 1
                // The first read finds the first batch, and the second follows the shared checks.
                return reads == 2 ? .inputOutput : nil
            }
        }
        expectEqual(shared, 0)
    }

    @Test func `no check counts after a read has failed`() throws {
        _ = try read(from: 0)
        guard
            case .cold(var cold) = written.log.read(
                from: Offset(100),
                maxBytes: 1 << 20,
                minOneBatch: true
            )
        else { throw CancellationError() }
        cold.checkedRanges = ranges
        written.disk.failure = { operation, path in
            operation == .read && path.hasSuffix(".log") ? .inputOutput : nil
        }
        #expect(throws: SegmentDamage.self) { try cold.perform() }
        written.disk.failure = nil
        try expectEqual(read(from: 0), 0)
    }

    @Test func `a file that was changed after its check is checked again`() throws {
        _ = try read(from: 0)
        written.disk.damage(written.file(0)) { $0[500_000] ^= 1 }
        // Like a read that shares nothing, it ends before the damaged batch.
        try expectEqual(read(from: 0), 0)
    }
}
