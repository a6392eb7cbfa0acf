import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform

/// Reads everything that the node's partitions have on disk once per interval, so that damage is
/// found while other replicas still have good copies.
///
/// It goes through the partitions by Raft group id, one step at a time, within the budget for
/// background work. A ``ScrubCursor`` lets it go on after a restart.
package actor Scrubber: LoopActor {
    /// Keeps the scrubber from competing with the node's startup.
    private static let startDelayMilliseconds: Milliseconds = 5_000
    /// Until the first pass over a directory that was never scrubbed.
    private static let firstPassMilliseconds: Milliseconds = 3_600_000
    /// The wall clock may jump, so it is read again after this long.
    private static let longestWaitMilliseconds: Milliseconds = 60_000
    private static let saveInterval = Nanoseconds.seconds(1)

    package nonisolated let loop: EventLoop

    private let shards: [PartitionShard]
    private let cursorShard: PartitionShard
    private let intervalMilliseconds: Milliseconds
    private let metrics: RepairMetrics
    private let limiter: LogLimiter
    private var cursor: ScrubCursor?
    private var savedAt: MonotonicTime = 0

    /// An interval of 0 turns it off; `cursorShard` reads and writes the cursor file.
    package init(
        shards: [PartitionShard],
        cursorShard: PartitionShard,
        in maintenance: MaintenanceEnvironment,
        intervalMilliseconds: Milliseconds
    ) {
        loop = cursorShard.loop
        self.shards = shards
        self.cursorShard = cursorShard
        metrics = maintenance.repairMetrics
        self.intervalMilliseconds = intervalMilliseconds
        limiter = LogLimiter(every: .seconds(60), clock: loop.clock)
    }

    private var localNode: LocalNode { cursorShard.localNode }
    private var dataDisk: DataDisk { cursorShard.dataDisk }

    package func start() {
        guard intervalMilliseconds > 0 else { return }
        wait(milliseconds: min(intervalMilliseconds, Self.startDelayMilliseconds))
    }

    private func wait(milliseconds: Milliseconds) {
        let delay = min(milliseconds, Self.longestWaitMilliseconds).inNanoseconds
        _ = loop.schedule(in: delay) { [weak self] in
            guard let self else { return }
            Task.immediate(executorPreference: loop) { await self.runIfDue() }
        }
    }

    private func runIfDue() async {
        var current = await loadedCursor()
        let now = loop.clock.wall
        if current.position == nil {
            let elapsed = Milliseconds(now.rawValue &- current.passStart.rawValue)
            guard elapsed >= intervalMilliseconds || elapsed < 0 else {
                return wait(milliseconds: intervalMilliseconds - elapsed)
            }
            current = ScrubCursor(passStart: now, position: .init())
            await save(current)
        }
        await runPass(current)
        await save(ScrubCursor(passStart: current.passStart, position: nil))
        CoverageMark.scrubPassFinished.hit()
        metrics.scrubPasses.increment()
        wait(milliseconds: 0)
    }

    private func loadedCursor() async -> ScrubCursor {
        if let cursor { return cursor }
        let (directory, files) = (dataDisk.dataDirectory, dataDisk.files)
        let stored = try? await cursorShard.step(.scrubbing) {
            (ScrubCursor.read(from: directory, files), 0)
        }
        if let stored {
            cursor = stored
            return stored
        }
        let lead = intervalMilliseconds - min(intervalMilliseconds, Self.firstPassMilliseconds)
        let first = ScrubCursor(passStart: loop.clock.wall - lead, position: nil)
        await save(first)
        return first
    }

    private func save(_ new: ScrubCursor) async {
        cursor = new
        savedAt = loop.clock.monotonic
        let (directory, files) = (dataDisk.dataDirectory, dataDisk.files)
        do {
            try await cursorShard.step(.scrubbing) { (try new.write(to: directory, files), 0) }
        } catch {
            logFailure(error)
        }
    }

    private func runPass(_ pass: ScrubCursor) async {
        let start = pass.position ?? .init()
        var partitions: [(groupID: UInt64, shard: PartitionShard)] = []
        for shard in shards {
            for group in await shard.partitions.keys where group >= start.groupID {
                partitions.append((group, shard))
            }
        }
        partitions.sort { $0.groupID < $1.groupID }
        for (groupID, shard) in partitions {
            let offset = groupID == start.groupID ? start.offset : .zero
            await scrub(groupID, on: shard, from: offset, passStart: pass.passStart)
        }
    }

    private func scrub(
        _ groupID: UInt64,
        on shard: PartitionShard,
        from start: Offset,
        passStart: WallTime
    ) async {
        func saveIfDue(_ offset: Offset) async {
            guard loop.clock.monotonic - savedAt >= Self.saveInterval else { return }
            let position = ScrubCursor.Position(groupID: groupID, offset: offset)
            await save(ScrubCursor(passStart: passStart, position: position))
        }
        await saveIfDue(start)
        let steps = PartitionScrub(groupID: groupID, metrics: metrics)
        // Later writes wait for the next pass, or this one would never end.
        guard let end = await steps.begin(on: shard) else { return }
        var offset = start
        while offset < end, let scrub = await steps.next(from: offset, on: shard) {
            do {
                while let reached = try await steps.advance(scrub, on: shard) {
                    await saveIfDue(reached)
                }
            } catch {
                logFailure(error)
            }
            offset = scrub.segment.nextOffset
            await saveIfDue(offset)
        }
    }

    private func logFailure(_ error: any Error) {
        limiter.limited { suppressed in
            localNode.log.warning(
                "the scrubber skips a file that it cannot read now",
                ["error": "\(error)", "suppressed": "\(suppressed)"]
            )
        }
    }
}

/// The scrubber's steps on the loop of a partition.
private struct PartitionScrub: Sendable {
    /// The budget charged for checking a partition's small files.
    private static let fileCheckBytes = 64 << 10

    let groupID: UInt64
    let metrics: RepairMetrics

    /// Verifies the checkpoint and `partition.metadata`; returns where the segments end.
    func begin(on shard: isolated PartitionShard) async -> Offset? {
        guard let partition = shard.partition(ofGroup: groupID) else { return nil }
        await shard.scheduler.run(.scrubbing) { ((), Self.fileCheckBytes) }
        await PartitionFileRepair(metrics: metrics).verify(partition, on: shard)
        return partition.log.flushedOffset
    }

    func next(from offset: Offset, on shard: isolated PartitionShard) -> SegmentScrub? {
        guard let log = shard.partition(ofGroup: groupID)?.log,
            let segment = log.segments.first(where: { $0.nextOffset > offset })
        else { return nil }
        return SegmentScrub(segment, epochs: log.epochs, from: offset)
    }

    /// Runs one step; returns the offset it reached, or `nil` when the segment is done or gone.
    func advance(_ scrub: SegmentScrub, on shard: isolated PartitionShard) async throws -> Offset? {
        let result = try await shard.step(.scrubbing) {
            let result = try scrub.step()
            return (result, result.bytesRead)
        }
        metrics.scrubbedBytes.increment(by: result.bytesRead)
        guard let partition = shard.partition(ofGroup: groupID),
            partition.log.current(scrub.segment) != nil
        else { return nil }
        for damage in result.damage { partition.report(damage) }
        partition.checkIndexes(of: scrub.segment)
        return result.isLast ? nil : result.nextOffset
    }
}
