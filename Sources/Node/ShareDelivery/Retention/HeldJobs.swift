import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import RaftRuntime

/// The records that retention and compaction would now remove from one replica, if no group held
/// them back.
///
/// Each offset is the end of a prefix of the log.
struct RemovalDemand {
    private let log: PartitionLog
    private let clock: ClusterClock
    private let now: ClusterTime
    /// The limits that delete for the whole partition; -1 is none.
    private var limits: [(bytes: Int64, milliseconds: Milliseconds)]
    /// The end of the prefix that `limits` would remove.
    private(set) var retention: Offset = 0
    /// Like ``retention``, but including this node's own limits, which trim a follower.
    private(set) var localRetention: Offset = 0
    /// The part of ``localRetention`` that exceeds a size limit, regardless of age.
    private(set) var bySize: Offset = 0

    init(of partition: Partition, in localNode: LocalNode) {
        let configuration = partition.configuration
        (log, clock) = (partition.log, localNode.clusterClock)
        now = clock.now
        limits = [(configuration.retentionBytes, configuration.retentionMilliseconds)]
        // Under an act, the leader hides by the cluster's limits even if this node keeps more.
        if configuration.undo.retention != nil, case let image = localNode.published.current,
            let topic = image.storedTopic(partition.topicID)
        {
            let cluster = TopicConfigurationResolver(image).clusterConfiguration(of: topic)
            limits.append((cluster.retentionBytes, cluster.retentionMilliseconds))
        }
        let own = log.remote.isTiered ? nil : configuration.ownRetention
        if let own, partition.replica.isAlone { limits.append((own.bytes, own.milliseconds)) }
        retention = limits.reduce(0) { max($0, start($1.bytes, $1.milliseconds)) }
        localRetention = retention
        bySize = limits.reduce(0) { max($0, start($1.bytes, -1)) }
        if let own, partition.leaderEpoch == nil {
            localRetention = max(retention, start(own.bytes, own.milliseconds))
            bySize = max(bySize, start(own.bytes, -1))
        }
    }

    /// Returns the end of the records that were held `milliseconds` beyond their normal removal.
    ///
    /// Size limits and compaction have no age of their own, so for them the time counts from the
    /// record's timestamp.
    func overdue(by milliseconds: Milliseconds, compaction: Offset) -> Offset {
        let old = start(-1, milliseconds)
        let compacted = min(compaction, old)
        var end = compacted > CompactionState(log.sections).upTo ? compacted : 0
        for limit in limits {
            if limit.bytes >= 0 { end = max(end, min(start(limit.bytes, -1), old)) }
            if limit.milliseconds >= 0 {
                end = max(
                    end,
                    start(-1, min(limit.milliseconds, .max - milliseconds) + milliseconds)
                )
            }
        }
        return end
    }

    /// Nothing expires by age while the clock is in doubt.
    private func start(_ bytes: Int64, _ milliseconds: Milliseconds) -> Offset {
        let age = milliseconds >= 0 && clock.mayExpire(after: milliseconds) ? milliseconds : -1
        return log.unheldStart(retainingBytes: bytes, milliseconds: age, now: now)
    }
}

/// A share group whose unsettled records would be removed if it did not hold them.
struct HeldGroup {
    let name: String
    let stateEpoch: ShareStateEpoch
    let policy: HoldPolicy
    let first: Offset
    let lettersHaveCopies: Bool
    /// Its hold is to end below this offset.
    var bound: Offset
    /// Whether a job is in the last tenth of the group's extension, or beyond it.
    var isNearBound = false

    var isOverdue: Bool { bound > first }
}

/// The records that the share groups of one replica hold back at one moment, by this node's
/// metadata.
struct HeldJobs {
    /// About what the headers of a dead letter take.
    private static let letterOverheadBytes = 300.0

    let hold: PartitionHold
    let configuration: EffectiveTopicConfiguration
    /// Sorted by name.
    private(set) var groups: [HeldGroup] = []
    /// The end of the records that would be removed.
    let end: Offset
    /// The end of those that low space releases on every replica.
    private var sharedEnd: Offset
    /// A follower is short of space for the records below this offset.
    private(set) var requestedBefore: Offset = 0
    /// Space is short, here or on a follower, and the records below this offset must be removed.
    private(set) var shortBefore: Offset = 0

    init(_ hold: PartitionHold, _ context: ShareContext) {
        let (partition, log) = (hold.partition, hold.partition.log)
        (self.hold, configuration) = (hold, partition.configuration)
        let demand = RemovalDemand(of: partition, in: context.localNode)
        let leads = partition.leaderEpoch != nil
        // A follower does not know what is due for compaction; any closed segment could be.
        let compactable = leads ? hold.compactionEnd : log.segments.last?.baseOffset ?? 0
        let isDirty = partition.isCompacted && compactable > CompactionState(log.sections).upTo
        let compaction = isDirty ? compactable : 0
        if leads, let shortage = hold.shortage, context.loop.clock.monotonic < shortage.until {
            requestedBefore = min(shortage.before, log.logEndOffset)
        }
        sharedEnd = max(demand.retention, requestedBefore)
        end = max(demand.localRetention, compaction, requestedBefore)

        for (name, progress) in log.shares.groups.sorted(by: { $0.key < $1.key }) {
            let policy = HoldPolicy(context.configurations[name])
            // Hidden jobs get no letters: they are kept until their act is final.
            let start = policy == .nothing ? log.logStartOffset : log.visibleStartOffset
            let first = hold.firstHeld(by: name, progress, from: start)
            guard first < (policy == .nothing ? demand.localRetention : end) else { continue }
            var group = HeldGroup(
                name: name,
                stateEpoch: progress.stateEpoch,
                policy: policy,
                first: first,
                lettersHaveCopies: context.configurations[name].copiesExpiredJobs,
                bound: demand.localRetention
            )
            if let time = policy.extensionMs {
                let due = leads ? compaction : 0
                group.bound = demand.overdue(by: time, compaction: due)
                group.isNearBound = demand.overdue(by: time - time / 10, compaction: due) > first
            }
            groups.append(group)
        }
        let needsLetters = groups.contains {
            if case .untilLetter = $0.policy { true } else { false }
        }
        if !needsLetters { sharedEnd = max(sharedEnd, compaction) }
    }

    var partition: Partition { hold.partition }

    /// The records that would be removed, but for the undo of an act on a queue.
    var keptForUndo: Range<Offset> {
        min(end, hold.firstKeptForUndo(from: partition.log.logStartOffset))..<end
    }

    var isEmpty: Bool { groups.isEmpty && keptForUndo.isEmpty }

    /// Like ``byteCount``, with the records that are kept for an undo.
    var totalByteCount: Int {
        max(byteCount, keptForUndo.isEmpty ? 0 : partition.log.estimatedBytes(of: keptForUndo))
    }

    /// The groups with queue settings.
    var queues: [HeldGroup] { groups.filter { $0.policy != .nothing } }

    /// From the oldest job of a queue to the end of what would be removed.
    var offsets: Range<Offset> { (queues.map(\.first).min() ?? end)..<end }

    /// Whether low space can end the hold on the oldest job.
    var yieldsToLowSpace: Bool { sharedEnd > offsets.lowerBound }

    var byteCount: Int { offsets.isEmpty ? 0 : partition.log.estimatedBytes(of: offsets) }

    var needsDisk: Bool { !offsets.isEmpty && partition.log.needsDisk(before: offsets.upperBound) }

    /// Returns the end of the oldest held segments that add up to `bytes`; at least one segment.
    func end(freeing bytes: Int) -> Offset {
        var (left, first) = (bytes, offsets.lowerBound)
        for segment in partition.log.segments where segment.nextOffset > first {
            left -= segment.size
            if left <= 0 { return min(end, segment.nextOffset) }
        }
        return end
    }

    /// Advances the queues' bounds if their letters fit into `freeBytes`, and deducts the letters
    /// from it.
    ///
    /// A node's own retention ends no job here, and compaction none that needs a letter: the
    /// letters could take more space than is freed.
    mutating func yield(before offset: Offset, freeBytes: inout Int) {
        let offset = min(offset, sharedEnd)
        // The segments are removed only if all groups release them.
        let bytes = groups.reduce(0) { $0 + letterBytes(of: $1, before: offset) }
        guard offset > offsets.lowerBound, bytes <= Double(freeBytes) else { return }
        freeBytes -= Int(bytes)
        shortBefore = max(shortBefore, offset)
        for index in groups.indices where groups[index].policy != .nothing {
            groups[index].bound = max(groups[index].bound, shortBefore)
        }
    }

    /// An estimate that assumes jobs of average size.
    private func letterBytes(of group: HeldGroup, before end: Offset) -> Double {
        guard case .untilLetter = group.policy, group.first < end,
            let progress = partition.log.shares.groups[group.name]
        else { return 0 }
        let stored = partition.log.estimatedBytes(of: group.first..<end)
        let copy = group.lettersHaveCopies ? Double(stored) / Double(end - group.first) : 0
        return Double(progress.unsettledCount(in: group.first..<end))
            * (copy + Self.letterOverheadBytes)
    }
}
