import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import RaftRuntime

/// Compacts the partitions of one event loop (docs/decisions/0037-the-leader-decides-compaction.md).
///
/// Every `log.cleaner.backoff.ms` it lets the ``CompactionPlanner`` decide for the partitions that
/// this node leads, and queues the replicas that are behind the committed decisions. One pass runs
/// at a time, so the loop needs one key map; partitions that need several take turns.
package final class LogCleaner: PartitionObserver, CompactedReadGate, @unchecked Sendable {
    // Unchecked: confined to the loop of its shard.

    /// The longest time to the next check while there is work to follow up.
    private static let followUpNanoseconds = Nanoseconds.seconds(1)
    private static let maxLeaseMilliseconds: Milliseconds = 60_000

    private weak var shard: PartitionShard?
    private let loop: EventLoop
    private let localNode: LocalNode
    private let memory: NodeMemory
    private let settings: CleanerSettings
    private let metrics: CleanerMetrics
    private let backlog: CompactionBacklog
    private let rewriter: ExtentRewriter?
    private let progress = CleanerProgressTable()
    private let planner: CompactionPlanner
    private let limiter: LogLimiter
    /// `nil` before the start and after the stop.
    private var timer: LoopTimer?
    private let firstCheck = FirstCheck()
    private var nextCheck = MonotonicTime.max
    private var isPlanning = false
    /// The partition whose pass runs.
    private var current: Partition?
    private var queue: [Partition] = []
    private var reportedPending = 0

    init(
        of shard: isolated PartitionShard,
        in maintenance: MaintenanceEnvironment,
        rewriter: ExtentRewriter?
    ) {
        self.rewriter = rewriter
        settings = maintenance.cleaner
        metrics = maintenance.cleanerMetrics
        backlog = maintenance.backlog
        self.shard = shard
        loop = shard.loop
        localNode = shard.localNode
        memory = shard.memory
        limiter = LogLimiter(every: .seconds(60), clock: shard.loop.clock)
        planner = CompactionPlanner(
            localNode: shard.localNode,
            manager: shard.manager,
            flusher: shard.flusher,
            features: shard.features,
            progress: progress,
            configurations: maintenance.configurations
        )
    }

    private var backoff: Nanoseconds {
        guard let dynamic = localNode.dynamicValue(of: .cleanerBackoff) else {
            return settings.backoffMilliseconds.inNanoseconds
        }
        return .milliseconds(Int64(Int32(clamping: max(100, dynamic))))
    }

    /// A dynamic value may have been meant for nodes with more memory.
    private var keyMapBytes: Int {
        let most = max(settings.keyMapBytes, memory.budget.limit / 4)
        return min(localNode.dynamicValue(of: .cleanerKeyMapBytes) ?? settings.keyMapBytes, most)
    }

    /// Sets the gate, which the cleaner holds weakly.
    package func use(_ gate: any CompactionGate) { planner.gate = gate }

    func start() { scheduleCheck(after: backoff) }

    /// The backoff may have become shorter.
    package func configurationChanged(of partition: Partition) { checkWithin(backoff) }

    package func started(_ partition: Partition, isReopened: Bool) {
        checkWithin(backoff)
        guard isReopened else { return }
        firstCheck.schedule(on: loop, interval: backoff) { [weak self] in
            if self?.timer != nil { self?.scheduleCheck(after: 0) }
        }
    }

    package func removed(_ partition: Partition) { progress.remove(partition) }

    package func stop() {
        timer?.cancel()
        timer = nil
        queue = []
    }

    /// Keeps the captured state restorable for as long as the capture exists.
    package func hold(_ capture: PartitionManifest.Capture, of partition: Partition) {
        loop.preconditionInEventLoop()
        progress[partition].holds.add(capture)
    }

    func cleanedOffsets(of groups: [UInt64], on shard: isolated PartitionShard) -> [UInt64: Offset]
    {
        var offsets: [UInt64: Offset] = [:]
        for group in groups {
            guard let partition = shard.partition(ofGroup: group), !partition.hasFailed else {
                continue
            }
            offsets[group] = progress.reportedClean(partition)
        }
        return offsets
    }

    // MARK: Checks

    private func scheduleCheck(after delay: Nanoseconds) {
        loop.preconditionInEventLoop()
        timer?.cancel()
        nextCheck = loop.clock.monotonic + delay
        timer = loop.schedule(in: delay) { [weak self] in
            guard let self else { return }
            start()
            shard?.onLoop { self.check($0.partitions.values.filter(\.usesCompaction)) }
        }
    }

    private func followUp() { checkWithin(Self.followUpNanoseconds) }

    private func checkWithin(_ delay: Nanoseconds) {
        let due = loop.clock.monotonic + delay
        if timer != nil, due < nextCheck { scheduleCheck(after: delay) }
    }

    private func check(_ compacted: [Partition]) {
        let partitions = compacted.sorted { $0.groupID < $1.groupID }
        let now = loop.clock.monotonic
        let due = partitions.compactMap { progress.backlog(of: $0, at: now) }
        backlog.update(due, of: loop.index, in: localNode.conditions, log: localNode.log)
        enqueue(partitions.filter { !$0.hasFailed && $0.log.needsPass })
        rewriter?.clean(partitions)
        guard !isPlanning, !partitions.isEmpty else { return }
        isPlanning = true
        Task.immediate(executorPreference: loop) { [self] in
            if await planner.plan(partitions) { followUp() }
            isPlanning = false
        }
    }

    private func enqueue(_ pending: [Partition]) {
        metrics.pendingPartitions.add(pending.count - reportedPending)
        reportedPending = pending.count
        let queued = Set(queue.map(ObjectIdentifier.init))
        queue += pending.filter { $0 !== current && !queued.contains(ObjectIdentifier($0)) }
        // Replicas that cannot serve until they are clean come first.
        queue =
            queue.filter(\.log.compactionState.isStale)
            + queue.filter { !$0.log.compactionState.isStale }
        guard current == nil, !queue.isEmpty else { return }
        current = queue.removeFirst()
        Task.immediate(executorPreference: loop) { [self] in
            while let partition = current {
                if await clean(partition), timer != nil { queue.append(partition) }
                current = queue.isEmpty ? nil : queue.removeFirst()
            }
        }
    }

    // MARK: Passes

    private func mayClean(_ partition: Partition) -> Bool {
        timer != nil && !partition.isRemoved && !partition.hasFailed && partition.log.damage.isEmpty
    }

    /// Returns the host for work on a partition's segments; `nil` if no such work may run now.
    private func host(for partition: Partition) -> (some CleaningHost)? {
        guard let shard, mayClean(partition) else { return Host?.none }
        return Host(cleaner: self, shard: shard, partition: partition)
    }

    /// Runs one pass; returns true if another is due at once.
    ///
    /// After an error, the next check decides that.
    private func clean(_ partition: Partition) async -> Bool {
        guard let shard, let host = host(for: partition), partition.log.needsPass else {
            return false
        }
        precondition(
            progress[partition].cleanBeforePass == nil,
            "\(partition.id) has two passes at once"
        )
        progress[partition].cleanBeforePass = partition.log.compactionState.cleanedThrough
        defer { progress[partition].cleanBeforePass = nil }
        var pass = CleaningPass(
            partition.log,
            keyMapBytes: keyMapBytes / localNode.loops,
            host: host
        )
        do {
            record(try await pass.run(), of: partition)
        } catch is CleaningInterrupted, is SegmentRewrite.Cancelled {
            return false
        } catch {
            await failed(partition, error, on: shard)
            return false
        }
        followUp()
        return partition.log.needsPass
    }

    private func record(_ counts: CleaningCounts, of partition: Partition) {
        metrics.passes.increment()
        metrics.supersededRecords.increment(by: counts.supersededRecords)
        metrics.droppedTombstones.increment(by: counts.droppedTombstones)
        metrics.abortedRecords.increment(by: counts.abortedRecords)
        metrics.droppedMarkers.increment(by: counts.droppedMarkers)
        guard counts.keylessRecords > 0 || counts.unreadableBatches > 0 else { return }
        localNode.log.warning(
            "compaction keeps records that have no key or cannot be read, and all tombstones after"
                + " an unreadable batch; to remove them, use DeleteRecords under"
                + " cleanup.policy=compact,delete, and then `chronik undo purge`",
            [
                "partition": "\(partition.id)", "keyless-records": "\(counts.keylessRecords)",
                "unreadable-batches": "\(counts.unreadableBatches)",
            ]
        )
    }

    private func failed(
        _ partition: Partition,
        _ error: any Error,
        on shard: PartitionShard
    ) async {
        guard !partition.isRemoved else { return }
        if let damage = error as? SegmentDamage {
            // Otherwise retention or a snapshot has removed the file, which is no failure.
            guard partition.log.segment(of: damage) != nil else { return }
            metrics.failures.increment()
            partition.report(damage)
            return
        }
        metrics.failures.increment()
        limiter.limited { suppressed in
            localNode.log.error(
                "a partition could not be compacted; the next check tries again",
                [
                    "partition": "\(partition.id)", "error": "\(error)",
                    "suppressed": "\(suppressed)",
                ]
            )
        }
        // Removes what the pass had written.
        await flush(partition, on: shard)
    }

    private func flush(_ partition: Partition, on shard: isolated PartitionShard) async {
        if !partition.isRemoved { await shard.flusher.flushAndWait(partition) }
    }

    private struct Host: CleaningHost {
        let cleaner: LogCleaner
        let shard: PartitionShard
        let partition: Partition

        func perform(_ step: @escaping @Sendable () throws -> Int) async throws {
            guard cleaner.mayClean(partition) else { throw CleaningInterrupted() }
            let bytes = try await shard.step(.cleaning) {
                let bytes = try step()
                return (bytes, bytes)
            }
            cleaner.metrics.ioBytes.increment(by: bytes)
        }

        func pause() async throws(CleaningInterrupted) {
            await cleaner.loop.sleep(for: .milliseconds(20))
            guard cleaner.mayClean(partition) else { throw CleaningInterrupted() }
        }

        func flush() async { await cleaner.flush(partition, on: shard) }
    }

    // MARK: Serving

    /// Whether the replica may serve records from `offset` on without a deleted key returning.
    ///
    /// A reader that gets an old value must find its tombstone on every replica for
    /// `delete.retention.ms`. That time runs from when the live replicas were clean, so a replica
    /// that was absent cleans first. A replica may not know that it was absent, so it serves only
    /// under a lease from a read index.
    package func mayServe(_ partition: Partition, from offset: Offset) async -> Bool {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .staleReplicaServes { return true }
        #endif
        let now = loop.clock.monotonic
        if now >= progress[partition].servesUntil {
            guard await renewLease(of: partition) else { return false }
        } else if now >= progress[partition].renewsAt {
            // In the background, so that a steady consumer never waits for it.
            progress[partition].renewsAt = .max
            Task.immediate(executorPreference: loop) { [self] in _ = await renewLease(of: partition)
            }
        }
        let state = partition.log.compactionState
        guard state.isStale, offset < state.cleanEverywhere else { return true }
        CoverageMark.staleReadRefused.hit()
        metrics.refusedFetches.increment()
        followUp()
        return false
    }

    /// Waits until the replica has applied every decision so far, and extends its lease.
    private func renewLease(of partition: Partition) async -> Bool {
        loop.preconditionInEventLoop()
        let asked = loop.clock.monotonic
        guard (try? await partition.replica.readIndex()) != nil else { return false }
        let retention = partition.configuration.compaction?.deleteRetentionMilliseconds ?? .max
        let lease = min(retention / 10, Self.maxLeaseMilliseconds).inNanoseconds
        progress[partition].servesUntil = asked + lease
        progress[partition].renewsAt = asked + lease / 2
        return true
    }
}
