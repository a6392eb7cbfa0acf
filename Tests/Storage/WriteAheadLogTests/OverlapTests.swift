import Platform
import TestSupport
import Testing

@testable import WriteAheadLog

/// Several commits in flight: their order, their errors, and what a crash leaves of them.
struct OverlapTests {
    private let harness = LogHarness.spacious()
    private let path = "/wal/" + FileName.log(1)

    /// Opens a log with one durable batch, and starts so many more; returns all record numbers.
    @discardableResult
    private func start(_ count: Int) throws -> [Int] {
        harness.overlapAlways()
        try harness.open()
        harness.submitSmall()
        harness.machine.settle()
        for _ in 0..<count { startOne() }
        return harness.submitted
    }

    private func startOne() {
        harness.submitSmall()
        while harness.machine.writing.step() {}
    }

    /// Runs so many of the three jobs of a batch's commit.
    private func run(batch: UInt64, jobs: Int = 3) {
        let lane = harness.machine.lanes[PipelinedCommit.lane(ofBatch: batch)]
        for _ in 0..<jobs { expectTrue(lane.step()) }
        while harness.machine.loop.step() {}
    }

    /// Batch *n* is in block *n* of the file.
    private func damage(batch: Int, at byte: Int) {
        harness.files.change(path) { $0[batch * WALBlock.size + byte] ^= 1 }
    }

    private func expectRefusal() {
        let error = #expect(throws: WALError.self) { try harness.open() }
        if case .damaged = error {} else { Issue.record("\(String(describing: error))") }
    }

    @Test func `three commits are in flight at most, and are acknowledged in order`() throws {
        try start(5)
        run(batch: 4)
        run(batch: 3)
        expectEqual(harness.acknowledged, 1)
        run(batch: 2)
        expectEqual(harness.acknowledged, 4)
        harness.machine.settle()
        expectEqual(harness.acknowledged, 6)
        expectEqual(harness.log?.metrics.fdatasyncs.current, 5)
        expectEqual(harness.log?.metrics.overlappedCommits.current, 2)
        for number in harness.submitted { try harness.checkRead(number) }
    }

    @Test(arguments: [100_000, 1_000_000] as [Int64], [false, true])
    func `commits overlap only on a slow disk, and where it is allowed`(
        latency: Int64,
        isAllowed: Bool
    ) throws {
        harness.allowsOverlap = isAllowed
        let log = try harness.open()
        harness.charge(.write, latency)
        harness.write()
        for _ in 0..<3 {
            startOne()
            harness.machine.clock.now += latency
        }
        harness.machine.settle()
        let overlaps = isAllowed && latency == 1_000_000
        expectEqual(log.metrics.overlappedCommits.current, (overlaps ? 2 : 0))
        expectTrue(harness.acknowledged == 4)
        expectTrue(harness.machine.lanes.isEmpty != overlaps)
    }

    @Test(arguments: 0..<8, [false, true])
    func `of any subset in flight a crash leaves a prefix, and the rest stays away`(
        written: Int,
        losesErasure: Bool
    ) throws {
        let numbers = try start(3)
        for place in 0..<3 where written >> place & 1 == 1 {
            run(batch: UInt64(2 + place), jobs: 2)
        }
        let image = harness.files.contents(path)
        var expected = Array(numbers.prefix(1 + (~written).trailingZeroBitCount))
        try harness.open()
        expectEqual(harness.found, expected)
        let behindEnd = harness.files.contents(path).dropFirst((1 + expected.count) * WALBlock.size)
        expectTrue(behindEnd.prefix(3 * WALBlock.size).allSatisfy { $0 == 0 })
        for _ in 0..<2 {
            if losesErasure {
                let cut = (1 + expected.count) * WALBlock.size..<8 * WALBlock.size
                harness.files.change(path) { $0.replaceSubrange(cut, with: image[cut]) }
            }
            expected.append(harness.submitSmall())
            harness.machine.settle()
            try harness.open()
            expectEqual(harness.found, expected)
        }
    }

    @Test func `a start writes again all batches that a killed process may not have synced`() throws
    {
        try start(3)
        for batch in UInt64(2)...4 { run(batch: batch, jobs: 1) }
        let found = try WALRecovery.run(harness.files, "/wal", nil) { _, _, _ in }
        expectEqual(found?.end?.unconfirmed, 2 * WALBlock.size)
        expectEqual(found?.end?.offset, 5 * WALBlock.size)
    }

    /// In the header, and in the record.
    @Test(arguments: 2...4, [20, 100])
    func `damage to the last batches before an idle period is no torn tail`(
        batch: Int,
        byte: Int
    ) throws {
        try start(3)
        harness.machine.settle()
        damage(batch: batch, at: byte)
        expectRefusal()
    }

    @Test(arguments: [20, 100])
    func `damage that a later header proves costs only its own batch`(byte: Int) throws {
        let numbers = try start(3)
        run(batch: 2)
        startOne()
        harness.machine.drain()
        damage(batch: 2, at: byte)
        expectRefusal()
        harness.survivesDamage = true
        try harness.open()
        expectEqual(harness.damage.map(\.found), [1])
        expectTrue(harness.found.count == 4 && !harness.found.contains(numbers[1]))
    }

    /// The intake learns of a commit's end only after the acknowledgement.
    @Test func `a header does not count an acknowledged commit as in flight`() throws {
        let (log, machine) = (try harness.open(), harness.machine)
        let pipeline = CommitPipeline(
            maxWriteBytes: 4_096,
            clock: machine.clock,
            makeWorker: machine.makeLane
        )
        let file = WALFile(
            try harness.files.open(path, .readWrite),
            header: .init(sequence: 1, checksum: 0),
            capacity: 0
        )
        for number in UInt64(3)...4 {
            let header = BatchHeader(
                sequence: 1,
                number: number,
                incarnation: 1,
                offset: 0,
                length: 0,
                count: 1,
                highestTerm: 0,
                overlap: 2
            )
            let commit = PipelinedCommit([], header: header, file: file)
            pipeline.start(commit, for: log)
            expectEqual(commit.header.durableBelow, 3)
        }
    }

    @Test(arguments: UInt64(2)...4, [FaultyFileSystem.Operation.write, .sync])
    func `one error fails every commit in flight and all behind them`(
        batch: UInt64,
        operation: FaultyFileSystem.Operation
    ) throws {
        try start(4)
        nonisolated(unsafe) var isReported = false
        harness.log?.onPoisoned { isReported = true }
        for other in UInt64(2)...4 where other != batch { run(batch: other, jobs: 2) }
        harness.files.failure = { found, _ in found == operation ? .inputOutput : nil }
        run(batch: batch, jobs: operation == .write ? 1 : 2)
        harness.files.failure = { _, _ in nil }
        let operations = harness.files.operations
        harness.machine.settle()
        expectEqual(harness.acknowledged, 1)
        expectEqual(harness.failures.count, 4)
        expectTrue(harness.log?.isPoisoned == true)
        expectTrue(isReported)
        expectTrue(harness.close() != nil)
        expectTrue(harness.files.operations == operations)
    }

    @Test func `a write that finds the disk full is made again in its place`() throws {
        try start(3)
        harness.files.failure = { found, _ in found == .write ? .noSpace : nil }
        run(batch: 2, jobs: 1)
        harness.files.failure = { _, _ in nil }
        startOne()
        harness.machine.drain()
        expectEqual(harness.acknowledged, 1)
        expectEqual(harness.log?.state, .full)
        harness.machine.settle()
        expectEqual(harness.acknowledged, 5)
        expectEqual(harness.log?.state, .writing)
        let numbers = harness.submitted
        try harness.open()
        expectEqual(harness.found, numbers)
    }

    @Test func `closing waits for the commits in flight`() throws {
        let numbers = try start(4)
        expectNil(harness.close())
        expectEqual(harness.acknowledged, 5)
        try harness.open()
        expectEqual(harness.found, numbers)
    }

    @Test func `starts are spread over the latency`() {
        var policy = OverlapPolicy()
        policy.started(now: 1_000)
        expectEqual(policy.delay(latency: 900, now: 1_100), 200)
    }

    @Test func `overlapping pauses while the disk only queues the commits`() {
        var policy = OverlapPolicy()
        func record(_ count: Int, microseconds: Int64, isOverlapped: Bool) {
            let time = Int64.microseconds(microseconds)
            for _ in 0..<count {
                policy.record(CommitTiming(nanoseconds: time, isOverlapped: isOverlapped))
            }
        }
        record(1, microseconds: 1_000, isOverlapped: false)
        for _ in 0..<100 {
            record(3, microseconds: 50_000, isOverlapped: true)
            record(10, microseconds: 1_100, isOverlapped: true)
        }
        expectTrue(!policy.isPaused)
        record(OverlapPolicy.slowLimit, microseconds: 3_000, isOverlapped: true)
        expectTrue(policy.isPaused)
        record(OverlapPolicy.pauseCommits, microseconds: 1_000, isOverlapped: false)
        expectTrue(!policy.isPaused)
    }
}
