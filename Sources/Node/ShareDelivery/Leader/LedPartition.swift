import ClusterMetadata
import KafkaProtocol
import LogStorage
import Partitions
import Platform

/// The share groups of a partition that this node leads.
final class LedPartition {
    let partition: Partition
    private let leaderEpoch: LeaderEpoch
    private let context: ShareContext
    /// The groups in use, in the order of their first use.
    private(set) var active: [SharePartition] = []
    private var byGroup: [String: SharePartition] = [:]
    private let heads: BacklogHeads
    /// The latest refusal to start a group.
    private(set) var refusal: StartRefusal?

    init(_ partition: Partition, leaderEpoch: LeaderEpoch, _ context: ShareContext) {
        self.partition = partition
        self.leaderEpoch = leaderEpoch
        self.context = context
        heads = BacklogHeads(of: partition, context)
    }

    subscript(group: String) -> SharePartition? { byGroup[group] }

    func activate(_ group: String) throws(ShareError) -> SharePartition {
        if let current = byGroup[group] {
            current.refresh()
            guard current.isRetired else { return current }
            removeRetired()
        }
        guard let progress = partition.log.shares.groups[group] else {
            throw ShareError(
                .unknownTopicOrPartition,
                "the share group has no start offset in this partition; subscribe, or reset its offsets"
            )
        }
        let new = SharePartition(group, progress, in: partition, leaderEpoch: leaderEpoch, context)
        byGroup[group] = new
        active.append(new)
        // Two queues of one group would deliver the same records.
        precondition(
            active.count == byGroup.count,
            "\(active.count) queues serve \(byGroup.count) share groups in \(partition.id)"
        )
        return new
    }

    func checkCapacity(for group: String) throws(ShareError) {
        let found = StartRefusal(
            of: group,
            in: partition.id,
            partition.log.shares,
            memory: context.memory,
            now: context.loop.clock.monotonic
        )
        guard let found else { return }
        refusal = found
        throw ShareError(.policyViolation)
    }

    /// Frees idle groups, and starts those that owe dead letters or may have waiting records, which
    /// are written and counted without a member.
    func maintain() {
        for group in active {
            group.freeIfIdle()
            group.resumeDeadLetters()
        }
        removeRetired()
        let groups = partition.log.shares.groups
        let owing = groups.filter {
            byGroup[$0] == nil && ($1.archivingCount > 0 || mayWait($0, $1))
        }
        // Until the promotion, the source writes the letters that a mirror's groups owe.
        if !partition.configuration.mirror.isUnpromoted {
            for group in owing.keys.sorted() { _ = try? activate(group) }
        }
        heads.keep(only: Set(groups.values.map(start)))
    }

    private func mayWait(_ group: String, _ progress: ShareProgress) -> Bool {
        start(of: progress) < partition.log.logEndOffset
            && context.configurations[group].hasWaits
    }

    private func removeRetired() {
        for group in active where group.isRetired { byGroup[group.group] = nil }
        active.removeAll { $0.isRetired }
    }

    private func start(of progress: ShareProgress) -> Offset {
        progress.firstUnsettled(from: partition.log.visibleStartOffset)
    }

    /// The start offset is -1 for a group that has not started here.
    func summary(of group: String) async -> SharePartitionSummary {
        await figures(of: group).summary
    }

    /// `ready` is the figure for an autoscaler; it is `nil` while the group searches its log for
    /// ready records.
    func figures(of group: String) async -> (summary: SharePartitionSummary, ready: Int64?) {
        var summary = SharePartitionSummary(error: .none)
        summary.leaderEpoch = leaderEpoch
        let log = partition.log
        let isCommitted = context.configurations[group].readsCommitted
        let logEnd = isCommitted ? log.lastStableOffset : log.logEndOffset
        let isMirror = partition.configuration.mirror.isUnpromoted
        if !isMirror, await needsRead(group, before: logEnd) {
            // A group that was deleted meanwhile has nothing to read.
            await (try? activate(group))?.readAhead(to: logEnd)
        }
        guard let progress = log.shares.groups[group] else { return (summary, nil) }
        let (logStart, start) = (log.visibleStartOffset, start(of: progress))
        let end = max(start, logEnd)
        summary.startOffset = start
        summary.lag = progress.unsettledCount(in: start..<end)
        summary.archiving = progress.archivingCount
        summary.redeliveries = progress.totals.redeliveries
        summary.deadLetters = progress.totals.deadLetters
        summary.discarded = progress.totals.discarded
        // Only a group in use commits the expiry of deleted records, and none commits that of
        // hidden ones.
        summary.expired = progress.totals.expired &+ progress.releasedCount(in: 0..<logStart)
        var isSearching = false
        if let active = byGroup[group], active.progress != nil {
            summary.inFlight = Int64(active.window.lockedCount)
            summary.waiting = active.waitingCount(before: end)
            summary.expired &-= Int64(active.window.inFlightCount(before: logStart))
            isSearching = mayWait(group, progress) && active.isSearching(before: end)
        }
        if summary.lag > 0 {
            summary.oldestTimestamp = await heads.head(at: start, readsCommitted: isCommitted)?
                .timestamp
        }
        // A mirror's jobs are for its source's workers; a worker that joined here would stop the
        // group following its source.
        return (summary, isMirror ? 0 : isSearching ? nil : summary.ready)
    }

    /// Whether unread offsets would count as ready, though they wait or hold no job.
    private func needsRead(_ group: String, before end: Offset) async -> Bool {
        guard let progress = partition.log.shares.groups[group] else { return false }
        if mayWait(group, progress) { return true }
        guard start(of: progress) < end else { return false }
        let isCommitted = context.configurations[group].readsCommitted
        return await heads.head(at: start(of: progress), readsCommitted: isCommitted)?.isJob
            == false
    }
}
