import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import RaftRuntime

/// Copies the ``MissingRecords`` of one loop's replicas to their disks
/// (docs/decisions/0129-a-replica-fills-its-local-retention.md).
///
/// Replicas take turns, one ``FillAttempt`` at a time, which bounds memory. Meanwhile a filling
/// leader looks for a whole replica to hand over to. No timer runs while all replicas are whole.
actor ReplicaFiller: LoopActor, PartitionObserver {
    private struct Entry {
        let partition: Partition
        var nextAttempt: MonotonicTime
        var retryDelay = ReplicaFiller.firstDelay
        /// Why the last attempt has failed.
        var obstacle: String?
        /// The epoch whose leadership a task is trying to hand over.
        var handoverEpoch: LeaderEpoch?
    }

    private static let firstDelay = Nanoseconds.milliseconds(200)
    private static let longestDelay = Nanoseconds.seconds(10)

    nonisolated let loop: EventLoop

    /// `nil` once the node stops.
    private weak var shard: PartitionShard?
    private let maintenance: MaintenanceEnvironment
    private let report: FillingReplicas
    /// By Raft group.
    private var entries: [UInt64: Entry] = [:]
    /// The source that worked last, so that not every run waits for a store that is down.
    private var preferred = FillAttempt.Source.store
    private var isAttempting = false
    private var timer: LoopTimer?

    init(shard: PartitionShard, in maintenance: MaintenanceEnvironment) {
        loop = shard.loop
        self.shard = shard
        self.maintenance = maintenance
        report = shard.localNode.incoming.filling
    }

    // MARK: Events

    nonisolated func started(_ partition: Partition, isReopened: Bool) { changed(partition) }
    nonisolated func configurationChanged(of partition: Partition) { changed(partition) }
    nonisolated func hidingChanged(in partition: Partition) { changed(partition) }
    nonisolated func removed(_ partition: Partition) { changed(partition) }

    nonisolated func leadershipChanged(of partition: Partition, to epoch: LeaderEpoch?) {
        changed(partition)
    }

    nonisolated func retentionDue(for partition: Partition, now: ClusterTime, expires: Bool) {
        changed(partition)
    }

    nonisolated func stop() { onLoop { $0.shard = nil } }

    private nonisolated func changed(_ partition: Partition) { onLoop { $0.examine(partition) } }

    /// Brings the partition's entry and its report up to date.
    private func examine(_ partition: Partition) {
        let group = partition.groupID
        let known = entries[group].flatMap { $0.partition === partition ? $0 : nil }
        guard let missing = partition.missingRecords else {
            guard known != nil else { return }
            entries[group] = nil
            report.remove(group)
            partition.yieldElections(toWholeReplica: false)
            if entries.isEmpty { preferred = .store }
            return
        }
        var entry = known ?? Entry(partition: partition, nextAttempt: loop.clock.monotonic)
        report.update(partition, lacking: missing, obstacle: entry.obstacle)
        if let epoch = partition.leaderEpoch, epoch != entry.handoverEpoch {
            entry.handoverEpoch = epoch
            Task(executorPreference: loop) { await self.handOver(partition, in: epoch) }
        }
        entries[group] = entry
        guard known == nil else { return }
        // Until an attempt has asked the other replicas, one of them is presumed to be whole.
        partition.yieldElections(toWholeReplica: true)
        schedule(after: 0)
    }

    private func handOver(_ partition: Partition, in epoch: LeaderEpoch) async {
        var delay = Self.firstDelay
        while let shard, partition.leaderEpoch == epoch,
            entries[partition.groupID]?.handoverEpoch == epoch
        {
            await shard.handOverToWholeReplica(partition)
            await loop.sleep(for: delay)
            delay = min(2 * delay, Self.longestDelay)
        }
    }

    // MARK: Attempts

    private func schedule(after delay: Nanoseconds) {
        timer?.cancel()
        timer = loop.schedule(in: delay) { [weak self] in self?.onLoop { $0.startDueAttempt() } }
    }

    private func startDueAttempt() {
        guard !isAttempting, let shard,
            let next = entries.min(by: {
                ($0.value.nextAttempt, $0.key) < ($1.value.nextAttempt, $1.key)
            })?.value
        else { return }
        let now = loop.clock.monotonic
        guard next.nextAttempt <= now else { return schedule(after: next.nextAttempt - now) }
        isAttempting = true
        Task.immediate(executorPreference: loop) { await self.attempt(next.partition, on: shard) }
    }

    private func attempt(_ partition: Partition, on shard: PartitionShard) async {
        let outcome = await FillAttempt(
            partition: partition,
            shard: shard,
            maintenance: maintenance
        )
        .run(preferring: preferred)
        if var entry = entries[partition.groupID], entry.partition === partition {
            var delay = entry.retryDelay
            switch outcome {
            case .copied(let source): (preferred, entry.obstacle, delay) = (source, nil, 0)
            case .interrupted: break
            case .blocked(let obstacle): entry.obstacle = obstacle
            }
            entry.nextAttempt = loop.clock.monotonic + delay
            entry.retryDelay = min(max(2 * delay, Self.firstDelay), Self.longestDelay)
            entries[partition.groupID] = entry
        }
        examine(partition)
        isAttempting = false
        schedule(after: 0)
    }
}
