import Bytes
import Platform
import TestSupport
import Testing

@testable import WriteAheadLog

/// A log whose disk has no free space, and which has a reserve.
struct ReserveTests {
    private final class Outcomes: @unchecked Sendable {
        // Unchecked: a test runs on one thread.
        var errors: [WALError?] = []
    }

    private static let reserveBlocks = 8

    private static func open(
        reserveBlocks: Int = reserveBlocks
    ) throws -> (LogHarness, GroupCommitWAL) {
        let harness = LogHarness()
        harness.configuration.reserveFileBytes = reserveBlocks * WALBlock.size
        harness.configuration.totalBytes = 8 * harness.configuration.reserveFileBytes
        let log = try harness.open()
        harness.submitSmall()
        harness.machine.drain()
        // Not even the space of a deleted file can be used again.
        harness.files.capacity = 0
        return (harness, log)
    }

    private static func submit(
        _ bytes: Int,
        in lane: WALLane,
        isDeferrable: Bool,
        to harness: LogHarness,
        _ outcomes: Outcomes
    ) {
        var record = TestRecord.record(0)
        record.payload = ByteSlice([UInt8](repeating: 0, count: bytes))
        let loop = harness.machine.loop
        harness.log?.submit(
            WALBatch(records: [record], loop: loop, lane: lane, isDeferrable: isDeferrable) {
                if case .failure(let error) = $0 {
                    outcomes.errors.append(error)
                } else {
                    outcomes.errors.append(nil)
                }
            }
        )
    }

    @Test func `a burst is refused with the rest of its lane, and others pass it`() throws {
        let (harness, log) = try Self.open()
        let (lane, outcomes) = (WALLane(), Outcomes())
        Self.submit(20_000, in: lane, isDeferrable: true, to: harness, outcomes)
        Self.submit(10, in: lane, isDeferrable: false, to: harness, outcomes)
        harness.submitSmall()
        harness.machine.drain()
        Self.submit(10, in: lane, isDeferrable: false, to: harness, outcomes)
        harness.machine.drain()
        expectEqual(outcomes.errors, [.refused, .refused, .refused])
        expectEqual(harness.acknowledged, 2)
        expectEqual(log.pressure, .diskLow)
        expectEqual(harness.sizes(FileName.reserve), [Self.reserveBlocks * WALBlock.size])
        harness.files.capacity = .max
        harness.machine.settle()
        expectEqual(log.pressure, .normal)
    }

    @Test func `the batches of a lane are refused in their order`() throws {
        let (harness, _) = try Self.open()
        let (lane, small, large) = (WALLane(), Outcomes(), Outcomes())
        let loop = harness.machine.loop
        // The first batch keeps the writer busy, so that the other two are in one group.
        harness.submitSmall()
        harness.log?.submit(
            WALBatch(records: [TestRecord.record(0)], loop: loop, lane: lane, isDeferrable: false) {
                result in
                expectEqual(large.errors, [], "the later batch has ended first")
                if case .failure(let error) = result { small.errors.append(error) }
            }
        )
        Self.submit(20_000, in: lane, isDeferrable: true, to: harness, large)
        harness.machine.drain()
        expectEqual(small.errors + large.errors, [.refused, .refused])
    }

    @Test func `a refusal that leaves the next file empty does not spoil a clean stop`() throws {
        let (harness, _) = try Self.open()
        harness.files.capacity = .max
        for _ in 0..<2 { harness.submitSmall(); harness.machine.drain() }
        harness.files.capacity = harness.files.usedBytes + 1_000
        let outcomes = Outcomes()
        Self.submit(100_000, in: WALLane(), isDeferrable: true, to: harness, outcomes)
        harness.machine.drain()
        expectEqual(outcomes.errors, [.refused])
        expectEqual(harness.logSizes.count, 2)
        expectNil(harness.close())
        let all = harness.submitted
        try harness.open()
        expectEqual(harness.found, all)
    }

    @Test func `the log goes on in its reserve, which each released file replaces`() throws {
        let (harness, log) = try Self.open()
        for _ in 0..<20 * Self.reserveBlocks {
            let number = harness.submitSmall()
            harness.machine.drain()
            expectEqual(harness.acknowledged, harness.submitted.count)
            log.release(before: try unwrap(harness.positions[number]).file)
            harness.machine.drain()
        }
        let last = harness.submitted.last
        try harness.open()
        expectEqual(harness.found.last, last)
    }

    @Test func `a refused burst does not make the log leave its reserve for a smaller file`() throws
    {
        let (harness, log) = try Self.open(reserveBlocks: 64)
        // Of the files that are released later, one becomes the reserve and one the next file.
        harness.files.capacity = .max
        for _ in 0..<20 {
            harness.submitSmall()
            harness.machine.drain()
        }
        harness.files.capacity = 0
        var last = 0
        for _ in 0..<200 where !harness.sizes(FileName.reserve).isEmpty {
            last = harness.submitSmall()
            harness.machine.drain()
        }
        log.release(before: try unwrap(harness.positions[last]).file)
        harness.machine.drain()
        let outcomes = Outcomes()
        for _ in 0..<2 {
            harness.machine.clock.now += .seconds(1)
            Self.submit(1 << 20, in: WALLane(), isDeferrable: true, to: harness, outcomes)
            harness.machine.drain()
        }
        expectEqual(outcomes.errors, [.refused, .refused])
        for _ in 0..<55 {
            harness.submitSmall()
            harness.machine.drain()
        }
        expectEqual(harness.acknowledged, harness.submitted.count)
    }

    @Test func `the log takes a quarter of a small disk, and its own limit of a large one`() {
        let given = WALConfiguration(directory: "/wal")
        let (small, large) = (given.fitted(toDiskOf: 64 << 20), given.fitted(toDiskOf: 1 << 40))
        expectEqual(small.totalBytes, 16 << 20)
        expectEqual(
            [small.fileBytes, small.growthBytes, small.reserveFileBytes],
            [2 << 20, 2 << 20, 2 << 20]
        )
        expectEqual([large.totalBytes, large.fileBytes], [given.totalBytes, given.fileBytes])
        expectEqual(large.reserveFileBytes, 8 << 20)
    }
}
