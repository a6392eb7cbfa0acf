import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime

/// Protects the unsettled jobs in one loop's replicas from retention and compaction.
///
/// Every replica applies its own retention and may lead later, so each holds records according to
/// its own committed delivery state. This type decides what is kept; the ``HoldMonitor`` ends
/// holds.
final class QueueRetention: PartitionObserver, RecordHold, @unchecked Sendable {
    // Unchecked: confined to the shard's loop.
    private let context: ShareContext
    private let monitor: HoldMonitor
    /// By Raft group.
    private var holds: [UInt64: PartitionHold] = [:]
    /// Whether any group has queue settings, as of a version of the image.
    private var queuesExist: (version: UInt64, exist: Bool)?

    private init(_ context: ShareContext, _ monitor: HoldMonitor) {
        self.context = context
        self.monitor = monitor
    }

    static func attach(
        _ context: ShareContext,
        _ shares: ShareShard,
        staticConfigs: [String: String],
        metrics: MetricsRegistry,
        to shard: isolated PartitionShard
    ) -> QueueRetention {
        let monitor = HoldMonitor(context, shares, staticConfigs: staticConfigs, metrics: metrics)
        let retention = QueueRetention(context, monitor)
        shard.features.add(retention)
        shard.features.recordHolds.append(retention)
        return retention
    }

    var loop: EventLoop { context.loop }

    private func hold(of partition: Partition) -> PartitionHold {
        loop.preconditionInEventLoop()
        if let known = holds[partition.groupID], known.partition === partition { return known }
        let new = PartitionHold(partition, context.configurations)
        if !partition.isRemoved { holds[partition.groupID] = new }
        return new
    }

    // MARK: What is kept

    func firstKept(in partition: Partition, from offset: Offset) -> Offset {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .retentionIgnoresJobs { return .max }
        if PlantedMistake.inForce == .followerIgnoresJobs, partition.leaderEpoch == nil {
            return .max
        }
        #endif
        let (groups, mayLag) = (partition.log.shares.groups, mayLackStarts(partition))
        guard mayLag || partition.log.shares.mayHoldRecords else { return .max }
        let hold = hold(of: partition)
        var limit = hold.firstKeptForUndo(from: offset)
        if mayLag { limit = min(limit, max(offset, hold.caughtUpBefore)) }
        return groups.reduce(min(limit, hold.firstCaptured(from: offset))) {
            min($0, hold.firstHeld(by: $1.key, $1.value, from: offset))
        }
    }

    func firstNeeded(in partition: Partition, by image: MetadataImage) -> Offset {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .compactionIgnoresJobs { return .max }
        #endif
        let start = partition.log.logStartOffset
        let captured = holds[partition.groupID]?.firstCaptured(from: start) ?? .max
        let kept =
            partition.log.shares.keptJobs.isEmpty
            ? .max : hold(of: partition).firstKeptForUndo(from: start)
        return min(captured, kept, firstJob(in: partition, by: image))
    }

    /// The first offset that a group with queue settings holds now.
    func firstJob(in partition: Partition, by image: MetadataImage) -> Offset {
        let start = partition.log.logStartOffset
        var first = Offset.max
        for (group, progress) in partition.log.shares.groups
        where context.configurations.resolve(group, in: image).usesQueueSettings {
            first = min(first, hold(of: partition).firstHeld(by: group, progress, from: start))
        }
        return first
    }

    func keep(_ jobs: CapturedJobs, in partition: Partition) { hold(of: partition).keep(jobs) }

    func lacksNeededRecords(_ partition: Partition) -> Bool {
        let (shares, start) = (partition.log.shares, partition.log.logStartOffset)
        if shares.keptJobs.values.contains(where: { $0.first < start }) { return true }
        return shares.groups.contains { group, progress in
            progress.start < start && context.configurations[group].usesQueueSettings
        }
    }

    func heldBytes(in partition: Partition) -> (forJobs: Int, forUndo: Int) {
        let log = partition.log
        guard log.shares.mayHoldRecords else { return (0, 0) }
        let held = HeldJobs(hold(of: partition), context)
        let local = max(log.localStartOffset, log.visibleStartOffset)..<Offset.max
        let jobs = log.estimatedBytes(of: held.offsets.clamped(to: local))
        return (jobs, max(0, log.estimatedBytes(of: held.keptForUndo.clamped(to: local)) - jobs))
    }

    /// A follower that is behind may not have applied a queue's start in its partition.
    private func mayLackStarts(_ partition: Partition) -> Bool {
        guard partition.leaderEpoch == nil, !partition.replica.isAlone, !partition.isInternal
        else { return false }
        let published = context.localNode.published
        if case let version = published.version, queuesExist?.version != version {
            let image = published.current
            let exist = image.entityConfigs.configuredGroups.contains {
                context.configurations.resolve($0, in: image).usesQueueSettings
            }
            queuesExist = (version, exist)
        }
        return queuesExist?.exist == true
    }

    // MARK: Events

    func retentionDue(for partition: Partition, now: ClusterTime, expires: Bool) {
        let (hasGroups, mayLag) = (partition.log.shares.mayHoldRecords, mayLackStarts(partition))
        guard hasGroups || mayLag, !monitor.isApplyingRetention else { return }
        let hold = hold(of: partition)
        if hasGroups { monitor.watch(hold) }
        guard mayLag else { return }
        let demand = RemovalDemand(of: partition, in: context.localNode)
        // Size grows only by applied entries, so a group's start that is not applied yet comes
        // after them.
        hold.caughtUpBefore = max(hold.caughtUpBefore, demand.bySize)
        let wanted = demand.localRetention
        guard wanted > max(hold.caughtUpBefore, partition.log.logStartOffset) else { return }
        Task(executorPreference: context.loop) { [monitor, dataDisk = context.dataDisk] in
            if (try? await partition.replica.readIndex()) == nil {
                // The follower may need the space in order to catch up. The groups that it knows
                // keep their holds.
                let space = await DiskSpace.measure(in: dataDisk, on: dataDisk.coldReader)
                guard space.free < space.reserve || monitor.isDiskFull else { return }
            }
            hold.caughtUpBefore = max(hold.caughtUpBefore, wanted)
            monitor.applyRetention(to: partition)
        }
    }

    func compactionIsDue(in partition: Partition, before offset: Offset) {
        guard partition.log.shares.mayHoldRecords else { return }
        let hold = hold(of: partition)
        hold.compactionEnd = offset
        monitor.watch(hold)
    }

    /// A follower's disk is short of space for the jobs below `offset`.
    func followerIsShort(of groupID: UInt64, before offset: Offset) {
        guard let partition = context.partition(ofGroup: groupID), partition.leaderEpoch != nil,
            !partition.log.shares.groups.isEmpty
        else { return }
        let hold = hold(of: partition)
        hold.shortage = (offset, loop.clock.monotonic + SpaceShortageCall.lifetime)
        monitor.watch(hold)
    }

    func configurationChanged(of partition: Partition) {
        guard let hold = holds[partition.groupID] else { return }
        hold.forgetReleases()
        if !hold.archivingGroups.isEmpty { monitor.watch(hold) }
    }

    func removed(_ partition: Partition) {
        holds[partition.groupID] = nil
        monitor.forget(partition)
    }

    func stop() {
        holds = [:]
        monitor.stop()
    }
}
