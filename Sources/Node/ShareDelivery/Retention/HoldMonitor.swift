import ClusterMetadata
import ControlPlane
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime

/// Ends the holds in one loop's replicas that have reached their bound.
///
/// | when | the oldest held jobs |
/// |---|---|
/// | the group has Kafka's defaults | are released at once |
/// | they are `share.retention.extension.ms` beyond retention | become dead letters, or are released |
/// | the disk has less than its reserve free | are released, if only an undo could need them |
/// | the disk has less than half its reserve free | likewise, a few segments per check, if their letters fit |
/// | the disk stays full | are dropped by this replica, with or without letters |
///
/// Neither a letter nor a deletion can be taken back, so a group's holds, short of a full
/// disk, wait for the metadata's leader to confirm the settings that they follow from.
final class HoldMonitor: @unchecked Sendable {
    // Unchecked: confined to the shard's loop.
    private static let urgentInterval = Nanoseconds.seconds(1)
    private static let calmInterval = Nanoseconds.seconds(10)
    /// Longer than the acts that can be undone take to yield.
    private static let fullDiskTimeout = Nanoseconds.seconds(5)
    /// A partition whose letters make no progress for this long no longer delays the others.
    private static let stallTimeout = Nanoseconds.seconds(10)

    private enum State {
        case idle
        case waiting(LoopTimer, due: MonotonicTime)
        /// `again`: a hold was added meanwhile.
        case checking(again: Bool)
        case stopped
    }

    private let context: ShareContext
    private let shares: ShareShard
    private let staticConfigs: [String: String]
    private let report: HoldReport
    private let dropLimiter: LogLimiter
    private let yieldLimiter: LogLimiter
    /// By Raft group.
    private var watched: [UInt64: PartitionHold] = [:]
    private var state = State.idle
    private var fullSince: MonotonicTime?
    private(set) var isApplyingRetention = false

    init(
        _ context: ShareContext,
        _ shares: ShareShard,
        staticConfigs: [String: String],
        metrics: MetricsRegistry
    ) {
        self.staticConfigs = staticConfigs
        self.context = context
        self.shares = shares
        report = HoldReport(context, metrics: metrics)
        yieldLimiter = LogLimiter(every: .seconds(10), clock: context.loop.clock)
        dropLimiter = LogLimiter(every: .seconds(10), clock: context.loop.clock)
    }

    private var now: MonotonicTime { context.loop.clock.monotonic }

    var isDiskFull: Bool { context.shard?.assumeIsolated { $0.status.isDiskFull } ?? false }

    /// Watches the replica from now on, if a group holds anything back in it.
    func watch(_ hold: PartitionHold) {
        let groupID = hold.partition.groupID
        // A replica that is already watched needs a check too, to end its warning.
        guard watched[groupID] != nil || !HeldJobs(hold, context).isEmpty else { return }
        watched[groupID] = hold
        scheduleCheck(after: 0)
    }

    func forget(_ partition: Partition) { watched[partition.groupID] = nil }

    func stop() {
        context.loop.preconditionInEventLoop()
        if case .waiting(let timer, _) = state { timer.cancel() }
        (state, watched) = (.stopped, [:])
    }

    func applyRetention(to partition: Partition) {
        if case .stopped = state { return }
        isApplyingRetention = true
        defer { isApplyingRetention = false }
        context.shard?.onLoop { $0.applyRetention(to: partition) }
    }

    private func scheduleCheck(after delay: Nanoseconds) {
        context.loop.preconditionInEventLoop()
        switch state {
        case .stopped: return
        case .checking: return state = .checking(again: true)
        case .waiting(_, let due) where due <= now + delay: return
        case .waiting(let timer, _): timer.cancel()
        case .idle: break
        }
        let timer = context.loop.schedule(in: delay) { [weak self] in self?.beginCheck() }
        state = .waiting(timer, due: now + delay)
    }

    private func beginCheck() {
        guard case .waiting = state else {
            preconditionFailure("a check of holds begins while \(state)")
        }
        state = .checking(again: false)
        Task(executorPreference: context.loop) { [self] in
            let isUrgent = await check()
            guard case .checking(let again) = state else { return }
            state = .idle
            guard !watched.isEmpty || isUrgent else { return fullSince = nil }
            scheduleCheck(after: again || isUrgent ? Self.urgentInterval : Self.calmInterval)
        }
    }

    /// - Returns: Whether the next check should come soon.
    private func check() async -> Bool {
        let dataDisk = context.dataDisk
        let space = await DiskSpace.measure(in: dataDisk, on: dataDisk.coldReader)
        context.loop.preconditionInEventLoop()
        // The WAL may have a disk of its own, on which dropping jobs would free nothing.
        let lacksSpace = space.free < space.reserve / 2
        let isFull =
            lacksSpace && isDiskFull
            || context.shard?.assumeIsolated { $0.flusher.isDiskFull } == true
        fullSince = isFull ? fullSince ?? now : nil
        var all = watched.sorted { $0.key < $1.key }.map { HeldJobs($0.value, context) }
        for held in all where held.isEmpty { forget(held.partition) }
        let isShort = isFull || lacksSpace
        var freeBytes = space.free / 2
        if isShort { freeSpace(in: &all, space, freeBytes: &freeBytes) }
        for index in all.indices {
            all[index].yield(before: all[index].requestedBefore, freeBytes: &freeBytes)
        }
        for held in all { stopArchiving(in: held) }
        let isLow = isShort || space.free < space.reserve
        if isLow { all.forEach(yieldJobsKeptForUndo) }
        report.update(all, lowSpace: isLow ? space : nil)
        let overdue = all.filter { $0.groups.contains(where: \.isOverdue) }
        // Also where a group has settled jobs since the last check.
        for held in all { applyRetention(to: held.partition) }
        guard !overdue.isEmpty else { return isLow && all.contains(where: \.needsDisk) }
        // A full disk must not wait for a metadata leader that may be gone for the same reason.
        // Without its response the holds stay, and the next check asks again.
        if !staysFull, let image = try? await context.deadLetters?.metadata.linearizableImage() {
            for held in overdue where !held.partition.isRemoved {
                endHolds(in: held, confirmedBy: image)
                applyRetention(to: held.partition)
            }
        }
        return true
    }

    private var staysFull: Bool { fullSince.map { now - $0 >= Self.fullDiskTimeout } ?? false }

    private func endHolds(in held: HeldJobs, confirmedBy image: MetadataImage) {
        let partition = held.partition
        guard partition.configuration == held.configuration else { return }
        let current = image.storedTopic(partition.topicID).map {
            TopicConfigurationResolver(image).configuration(
                of: $0,
                on: context.localNode.leaders.nodeID,
                staticBroker: staticConfigs
            )
        }
        for group in held.groups where group.isOverdue {
            guard group.policy == HoldPolicy(context.configurations.resolve(group.name, in: image)),
                group.policy == .nothing || current == held.configuration
            else { continue }
            if group.policy != .nothing {
                CoverageMark.retentionBoundReached.hit(partition.groupID)
            }
            guard case .untilLetter = group.policy else {
                held.hold.release(group, before: group.bound)
                continue
            }
            // The source writes the letters that a mirror's groups owe.
            guard image.featureLevel >= .level4, !partition.configuration.mirror.isUnpromoted,
                partition.log.shares.groups[group.name]?.stateEpoch == group.stateEpoch
            else { continue }
            held.hold.archivingGroups.insert(group.name)
            // It fails on a follower, which keeps the jobs until the leader has committed letters.
            shares.onLoop {
                try? $0.partition(ofGroup: partition.groupID).activate(group.name)
                    .archiveOverdue(before: group.bound)
            }
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .holdEndsBeforeLetter {
                held.hold.release(group, before: group.bound)
            }
            #endif
        }
    }

    /// The jobs of a group that is within its bound again are delivered, unless their letters are owed.
    private func stopArchiving(in held: HeldJobs) {
        let overdue = held.groups.filter { $0.isOverdue && $0.policy != .nothing }.map(\.name)
        for group in held.hold.archivingGroups.subtracting(overdue).sorted() {
            held.hold.archivingGroups.remove(group)
            // It fails once the leadership has ended, and the archiving with it.
            shares.onLoop {
                try? $0.partition(ofGroup: held.partition.groupID)[group]?.archiveOverdue(before: 0)
            }
        }
    }

    // MARK: Short of space

    /// Has the replicas that hold the most bytes give up their oldest segments.
    ///
    /// A letter takes space before its job's space is freed, so only a part of the free space is
    /// used.
    private func freeSpace(in all: inout [HeldJobs], _ space: DiskSpace, freeBytes: inout Int) {
        let staysFull = staysFull
        // A full disk drops only enough for letters to be written again.
        let bytes =
            staysFull ? space.reserve / 16 : min(space.reserve / 2 - space.free, space.free / 4)
        var left = max(1, bytes / context.localNode.loops)
        for held in all where staysFull {
            for group in held.groups where group.policy == .nothing {
                held.hold.release(group, before: group.bound)
            }
        }
        let sizes = all.map(\.byteCount)
        for index in all.indices.sorted(by: { (sizes[$1], $0) < (sizes[$0], $1) })
        where left > 0 && all[index].needsDisk {
            let (hold, first) = (all[index].hold, all[index].offsets.lowerBound)
            let end = all[index].end(freeing: left)
            if hold.oldest?.offset != first { hold.oldest = (first, now) }
            if staysFull || now - (hold.oldest?.since ?? now) < Self.stallTimeout {
                left -= hold.partition.log.estimatedBytes(of: first..<end)
            }
            all[index].yield(before: end, freeBytes: &freeBytes)
            if all[index].shortBefore == 0 {
                all[index].yield(before: all[index].end(freeing: 1), freeBytes: &freeBytes)
            }
            if all[index].shortBefore > 0 { SpaceShortageCall.send(for: all[index], context) }
            if staysFull { drop(in: hold, before: end) }
        }
    }

    private func yieldJobsKeptForUndo(in held: HeldJobs) {
        let offsets = held.keptForUndo
        // Where a queue holds the same records, this would free nothing.
        guard offsets.lowerBound < held.offsets.lowerBound,
            held.partition.log.needsDisk(before: offsets.upperBound)
        else { return }
        held.hold.yieldedBefore = held.offsets.lowerBound
        if held.configuration.hasOwnRetention { markIncomplete(held.partition) }
        report.noteYield(in: held.partition)
        yieldLimiter.limited { suppressed in
            context.localNode.log.warning(
                "the disk is low on free space; this replica gives up jobs that were kept for undo",
                [
                    "partition": "\(held.partition.id)", "before": "\(held.hold.yieldedBefore)",
                    "suppressed": "\(suppressed)",
                ]
            )
        }
    }

    private func drop(in hold: PartitionHold, before offset: Offset) {
        hold.droppedBefore = offset
        // A mirror drops only what its source has deleted.
        guard hold.partition.configuration.hasOwnRetention else { return }
        CoverageMark.heldJobsDropped.hit(hold.partition.groupID)
        markIncomplete(hold.partition)
        dropLimiter.limited { suppressed in
            context.localNode.log.error(
                "the disk is full; this replica drops unsettled jobs that are beyond their retention",
                [
                    "partition": "\(hold.partition.id)", "before": "\(offset)",
                    "suppressed": "\(suppressed)",
                ]
            )
        }
    }

    /// A follower is about to drop jobs that others may keep; should it lead, it hands over to one of them.
    private func markIncomplete(_ partition: Partition) {
        let (localNode, log, replica) = (context.localNode, partition.log, partition.replica)
        guard !replica.isAlone, replica.info.leader != localNode.replicaID, !log.remote.isTiered,
            localNode.published.read({ $0.featureLevel >= .level4 }),
            RemovalDemand(of: partition, in: localNode).localRetention
                > log.logStartOffset
        else { return }
        log.markTrimmed(now: localNode.clusterClock.now)
    }
}
