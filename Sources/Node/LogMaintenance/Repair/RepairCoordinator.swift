import LogStorage
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime

/// Handles one shard's partitions with damaged segments or indexes, until they are repaired.
///
/// Two tasks run concurrently per partition, both retried with backoff: a leader transfers its
/// leadership, and the files are surveyed and repaired. Only one partition is repaired at a time,
/// which bounds memory.
actor RepairCoordinator: LoopActor, PartitionObserver {
    private enum Schedule {
        case due(at: MonotonicTime)
        case running

        func isDue(at now: MonotonicTime) -> Bool {
            if case .due(let time) = self { time <= now } else { false }
        }
    }

    private struct Entry {
        let partition: Partition
        let repair: PartitionRepair
        var nextRepair = Schedule.due(at: .min)
        var repairDelay = RepairCoordinator.firstDelay
        var nextHandover = Schedule.due(at: .min)
        var handoverDelay = RepairCoordinator.firstDelay
    }

    private static let tick = Nanoseconds.milliseconds(100)
    private static let firstDelay = Nanoseconds.milliseconds(200)
    private static let longestRepairDelay = Nanoseconds.seconds(30)
    /// How long newly found damage waits at most behind the backoff of older damage.
    private static let newDamageDelay = Nanoseconds.seconds(1)
    /// Between two searches for a better replica.
    private static let longestHandoverDelay = Nanoseconds.seconds(2)
    /// Between two handovers to followers that may be damaged as well, below feature level 2.
    private static let longestBlindHandoverDelay = Nanoseconds.seconds(3_600)

    nonisolated let loop: EventLoop
    nonisolated let environment: MaintenanceEnvironment

    private weak var shard: PartitionShard?
    private var entries: [UInt64: Entry] = [:]
    private var repairing: UInt64?
    private var timer: LoopTimer?

    init(shard: PartitionShard, in environment: MaintenanceEnvironment) {
        self.environment = environment
        loop = shard.loop
        self.shard = shard
    }

    private var now: MonotonicTime { loop.clock.monotonic }

    nonisolated func damageFound(in partition: Partition) { onLoop { $0.attend(to: partition) } }

    private func attend(to partition: Partition) {
        let group = partition.groupID
        if entries[group]?.partition !== partition {
            entries[group] = Entry(
                partition: partition,
                repair: PartitionRepair(partition, on: loop, in: environment)
            )
        } else if case .due(let time) = entries[group]?.nextRepair {
            entries[group]?.nextRepair = .due(at: min(time, now + Self.newDamageDelay))
        }
        partition.yieldElections(toWholeReplica: partition.missingRecords != nil)
        if timer == nil { schedule(after: 0) }
    }

    private func schedule(after delay: Nanoseconds) {
        timer = loop.schedule(in: delay) { [weak self] in self?.onLoop { $0.startDueWork() } }
    }

    private func startDueWork() {
        timer = nil
        guard let shard else { return }
        var next: (group: UInt64, due: MonotonicTime)?
        for (group, entry) in entries.sorted(by: { $0.key < $1.key }) {
            let (partition, isDamaged) = (entry.partition, !entry.partition.log.damage.isEmpty)
            partition.yieldElections(toWholeReplica: partition.missingRecords != nil)
            let needsRepair =
                isDamaged || partition.log.segments.contains(where: \.files.isIndexDamaged)
            guard !partition.isRemoved, needsRepair || repairing == group else {
                entries[group] = nil
                continue
            }
            if isDamaged, partition.leaderEpoch != nil, !partition.replica.isAlone,
                entry.nextHandover.isDue(at: now)
            {
                entries[group]?.nextHandover = .running
                Task.immediate(executorPreference: loop) { await self.handOver(partition, shard) }
            }
            if case .due(let time) = entry.nextRepair, time <= now, time < next?.due ?? .max {
                next = (group, time)
            }
        }
        if repairing == nil, let group = next?.group {
            repairing = group
            Task.immediate(executorPreference: loop) { await self.repair(group, shard) }
        }
        if !entries.isEmpty, timer == nil { schedule(after: Self.tick) }
    }

    private func handOver(_ partition: Partition, _ shard: PartitionShard) async {
        let isBlind = !shard.localNode.repairPeers.mayBeCalled
        let hasBegun = await beginTransfer(of: partition, shard, isBlind: isBlind)
        guard var entry = entries[partition.groupID] else { return }
        var delay = min(entry.handoverDelay, Self.longestHandoverDelay)
        if isBlind && hasBegun {
            delay = entry.handoverDelay
            entry.handoverDelay = min(4 * delay, Self.longestBlindHandoverDelay)
        } else if !isBlind {
            entry.handoverDelay = hasBegun ? Self.firstDelay : 2 * delay
        }
        entry.nextHandover = .due(at: now + delay)
        entries[partition.groupID] = entry
    }

    /// Begins a transfer to a better follower; returns whether there was one.
    ///
    /// Below feature level 2 the followers cannot be asked, and any that keeps up counts as better.
    private func beginTransfer(
        of partition: Partition,
        _ shard: PartitionShard,
        isBlind: Bool
    ) async -> Bool {
        let followers = partition.replica.status.followersThatKeepUp
            .filter { shard.manager.peers.isLinked($0.id) }
            .sorted { ($1.match, $0.id) < ($0.match, $1.id) }
        var best: (id: ReplicaID, damaged: Int64)?
        for follower in followers where best?.damaged != 0 {
            let damaged =
                isBlind ? 0 : await shard.damagedOffsets(of: partition, on: follower.id.node)
            if let damaged, damaged < best?.damaged ?? .max { best = (follower.id, damaged) }
        }
        guard let best, best.damaged < partition.log.damagedOffsetCount,
            partition.replica.status.transferee == nil,
            (try? partition.replica.transferLeadership(to: best.id)) != nil
        else { return false }
        CoverageMark.damagedLeaderHandedOver.hit()
        return true
    }

    private func repair(_ group: UInt64, _ shard: PartitionShard) async {
        guard let repair = entries[group]?.repair else { return repairing = nil }
        entries[group]?.nextRepair = .running
        let hasProgressed = await repair.attempt(on: shard)
        precondition(repairing == group, "another repair began during that of group \(group)")
        repairing = nil
        if let entry = entries[group], entry.repair === repair {
            let delay = hasProgressed ? Self.firstDelay : entry.repairDelay
            entries[group]?.nextRepair = .due(at: now + delay)
            entries[group]?.repairDelay = min(2 * delay, Self.longestRepairDelay)
        }
        // The next partition need not wait for the tick.
        timer?.cancel()
        schedule(after: 0)
    }
}
