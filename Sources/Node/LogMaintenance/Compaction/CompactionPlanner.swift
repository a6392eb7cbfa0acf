import Bytes
import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime

/// Makes the leader's decisions on compaction for one loop's partitions, and proposes them.
///
/// | decision | when |
/// |---|---|
/// | `upTo` | the closed segments are dirty enough, or hold a record past `max.compaction.lag.ms` |
/// | `cleanEverywhere` | every live replica reports that it is clean further than before, and the bucket is too |
/// | `dropBefore` | such a report is `delete.retention.ms` old; never beyond the last stable record |
///
/// An absent replica holds nothing up: it gets a snapshot, or cleans before it serves. While turning
/// compaction on can be undone, no decision removes a record that the topic's copy lacks. None
/// reaches a record that a ``RecordHold`` needs.
final class CompactionPlanner {
    private static let callTimeout = Nanoseconds.seconds(2)

    /// The cleaned offsets that a partition's live replicas on other nodes have reported.
    private struct Reports {
        var offsets: [(replica: ReplicaID, clean: Offset)] = []
        /// A live node did not respond.
        var isIncomplete = false
    }

    private let clock: ClusterClock
    private let localNode: LocalNode
    private let manager: RaftReplicaManager
    private let flusher: SegmentFlusher
    private let features: PartitionFeatures
    private let progress: CleanerProgressTable
    private let configurations: CurrentConfigurations
    /// Without a gate, a topic with a copy is not compacted.
    weak var gate: (any CompactionGate)?

    init(
        localNode: LocalNode,
        manager: RaftReplicaManager,
        flusher: SegmentFlusher,
        features: PartitionFeatures,
        progress: CleanerProgressTable,
        configurations: CurrentConfigurations
    ) {
        self.configurations = configurations
        clock = localNode.clusterClock
        self.localNode = localNode
        self.manager = manager
        self.flusher = flusher
        self.features = features
        self.progress = progress
    }

    /// Decides for the partitions that this node leads; true if that calls for another check soon.
    func plan(_ partitions: [Partition]) async -> Bool {
        guard localNode.logFormat() != .initial else { return false }
        let reports = await reports(on: partitions.filter(needsReports))
        let image = await currentImage(for: partitions)
        var isBusy = false
        for partition in partitions where partition.leaderEpoch != nil {
            let reported = reports[partition.groupID]
            if let reported { handOverIfStale(partition, reported) }
            guard let policy = CompactionPolicy(partition, clock) else { continue }
            if propose(for: partition, policy, reported, image) { isBusy = true }
            if closeActiveSegment(of: partition, policy) { isBusy = true }
        }
        return isBusy
    }

    /// Reads current metadata if a record is due to be removed, since the node's own image may lack
    /// a copy, or a setting that holds records.
    private func currentImage(for partitions: [Partition]) async -> MetadataImage? {
        let own = localNode.published.current
        guard own.featureLevel >= .level4 || partitions.contains(where: \.hasFeatureState) else {
            return own
        }
        let isDue = partitions.contains { partition in
            guard partition.leaderEpoch != nil, let policy = CompactionPolicy(partition, clock)
            else {
                return false
            }
            let state = partition.log.compactionState
            return !partition.configuration.undo.copies.isEmpty
                || upTo(of: partition, policy) > state.upTo
                || dropBefore(in: partition, policy) > state.dropBefore
        }
        return isDue ? await configurations.image() : nil
    }

    /// Without an `image`, nothing more is removed.
    private func propose(
        for partition: Partition,
        _ policy: CompactionPolicy,
        _ reports: Reports?,
        _ image: MetadataImage?
    ) -> Bool {
        let (log, now) = (partition.log, clock.now)
        let state = log.compactionState
        let current = CompactionCommand(
            upTo: state.upTo,
            dropBefore: state.dropBefore,
            cleanEverywhere: state.cleanEverywhere,
            time: now
        )
        var command = current
        let due = upTo(of: partition, policy)
        for hold in features.recordHolds { hold.compactionIsDue(in: partition, before: due) }
        let needed = image.map { features.recordHolds.firstNeeded(in: partition, by: $0) } ?? .max
        let wanted = needed >= due ? due : upTo(of: partition, policy, atMost: needed)
        let copied = image.map { copiedEnd(of: partition, wanted: wanted, in: $0) } ?? .zero
        command.upTo = copied >= wanted ? wanted : upTo(of: partition, policy, atMost: copied)
        precondition(
            command.upTo <= max(state.upTo, min(copied, needed)),
            "\(partition.id) compacts to \(command.upTo); copied: \(copied), needed: \(needed)"
        )
        if let reports, !reports.isIncomplete {
            let clean = reports.offsets.reduce(progress.reportedClean(partition)) {
                min($0, $1.clean)
            }
            command.cleanEverywhere = max(
                state.cleanEverywhere,
                min(clean, log.remote.cleanedThrough)
            )
        }
        let dropBefore = dropBefore(in: partition, policy)
        if copied >= state.upTo, needed >= dropBefore { command.dropBefore = dropBefore }
        guard command != current else { return command.upTo < wanted }
        let payload = RaftPayload(PartitionCommand.compact(command).encoded())
        // The next check, by this leader or the next, repeats a proposal that is refused or lost.
        return (try? partition.replica.propose(payload)) != nil
    }

    /// The last record stays until another follows, since readers wait for it (decision 31).
    private func dropBefore(in partition: Partition, _ policy: CompactionPolicy) -> Offset {
        let state = partition.log.compactionState
        let expired = policy.dropBefore(state: state, now: clock.now)
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .lastBatchRemoved { return expired }
        #endif
        return max(state.dropBefore, min(expired, partition.log.lastStableOffset - 1))
    }

    private func upTo(
        of partition: Partition,
        _ policy: CompactionPolicy,
        atMost most: Offset = .max
    ) -> Offset {
        let (log, state) = (partition.log, partition.log.compactionState)
        // Until the last decision is carried out, the segments' sizes say nothing of the next.
        let bucket = partition.isUploading ? log.remote.cleanedThrough : .max
        guard min(state.cleanedThrough, bucket) >= state.upTo, !log.lacksPrefix else {
            return state.upTo
        }
        var limit = firstUncleanableOffset(of: partition)
        if most < limit { limit = log.segments.last { $0.nextOffset <= most }?.nextOffset ?? .zero }
        return policy.upTo(log.segments, state: state, limit: limit, now: clock.now)
    }

    /// Below this offset, every copy that an undo needs has the partition's records.
    private func copiedEnd(
        of partition: Partition,
        wanted: Offset,
        in image: MetadataImage
    ) -> Offset {
        guard image.featureLevel >= .level4 else { return wanted }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .ownPolicyCompacts { return wanted }
        #endif
        // An undo has turned compaction off, and this replica is yet to be reconfigured.
        guard let topic = image.storedTopic(partition.topicID),
            TopicConfigurationResolver(image).clusterConfiguration(of: topic).compaction != nil
        else { return .zero }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .compactionBeforeCopy { return wanted }
        #endif
        let copies = image.undo.acts(of: partition.topicID)
            .filter { !$0.isPurging && $0.kind != .topicDeletion }.compactMap(\.keptTopicID)
        guard !copies.isEmpty else { return wanted }
        return gate?.copiedEnd(of: partition, in: copies, wanted: wanted) ?? .zero
    }

    /// Only a record that is known to be committed may displace an older value.
    private func firstUncleanableOffset(of partition: Partition) -> Offset {
        let (log, progress) = (partition.log, self.progress[partition])
        let closed = max(log.segments.last?.baseOffset ?? .zero, progress.closedThrough)
        let limit = min(closed, log.firstUnstableOffset, progress.holds.limit)
        guard partition.isUploading, log.remote.end < limit else { return limit }
        // Whole uploaded segments, so that no upload and no recovery point waits for a pass.
        return log.segments.last { $0.nextOffset <= log.remote.end }?.nextOffset ?? .zero
    }

    /// Closes the active segment when it is due, also if nothing more is produced.
    ///
    /// Records in memory belong to the active segment. They are flushed when it closes or is full,
    /// and when they begin it, so that it has a time of creation that outlives the process.
    private func closeActiveSegment(of partition: Partition, _ policy: CompactionPolicy) -> Bool {
        let log = partition.log
        let closed = max(progress[partition].closedThrough, partition.log.compactionState.upTo)
        let active = log.segments.last.flatMap { $0.nextOffset > closed ? $0 : nil }
        let isDue = active.map { policy.isDue($0, now: clock.now) } ?? false
        if isDue { progress[partition].closedThrough = log.logEndOffset }
        let isFull = (active?.size ?? 0) + log.unflushedBytes > log.configuration.segmentBytes
        guard log.unflushedBytes > 0, active == nil || isDue || isFull else { return isDue }
        flusher.requestFlush(partition)
        return true
    }

    // MARK: Other replicas

    private func needsReports(_ partition: Partition) -> Bool {
        guard partition.leaderEpoch != nil else { return false }
        let state = partition.log.compactionState
        return state.isStale
            || partition.isCompacted
                && min(progress.reportedClean(partition), partition.log.remote.cleanedThrough)
                    > state.cleanEverywhere
    }

    /// Asks each live node once for all partitions that it has a replica of.
    private func reports(on partitions: [Partition]) async -> [UInt64: Reports] {
        var reports: [UInt64: Reports] = [:]
        for partition in partitions { reports[partition.groupID] = Reports() }
        let members = partitions.map { (group: $0.groupID, ids: $0.replica.status.membership) }
        for peer in manager.peers.livePeers.sorted() where peer != manager.replicaID {
            var groups = members.filter { $0.ids.contains(peer) }.map(\.group)[...]
            while !groups.isEmpty {
                let asked = groups.prefix(CleanedOffsets.groupsPerCall)
                guard let offsets = await ask(peer, about: asked) else { break }
                for (group, clean) in zip(asked, offsets) where clean >= .zero {
                    reports[group]?.offsets.append((peer, clean))
                }
                groups = groups.dropFirst(asked.count)
            }
            for group in groups { reports[group]?.isIncomplete = true }
        }
        return reports
    }

    private func ask(_ peer: ReplicaID, about groups: ArraySlice<UInt64>) async -> [Offset]? {
        let offsets = try? await localNode.calls()?.send(
            CleanedOffsets.call,
            Array(groups),
            to: peer.node,
            within: Self.callTimeout
        )
        return offsets?.count == groups.count ? offsets : nil
    }

    /// A leader that must clean before it serves transfers leadership to a follower that need not.
    private func handOverIfStale(_ partition: Partition, _ reports: Reports) {
        let state = partition.log.compactionState
        guard state.isStale else { return }
        let target = partition.replica.status.followersThatKeepUp.first { peer in
            reports.offsets.contains { $0.replica == peer.id && $0.clean >= state.cleanEverywhere }
        }
        // The next check tries again.
        if let target { try? partition.replica.transferLeadership(to: target.id) }
    }
}

extension CompactionPolicy {
    fileprivate init?(_ partition: Partition, _ clock: ClusterClock) {
        guard partition.isCompacted, let topic = partition.configuration.compaction else {
            return nil
        }
        // A wrong clock must not end a wait.
        func wait(_ time: Milliseconds) -> Milliseconds {
            time == 0 || clock.mayExpire(after: time) ? time : .max
        }
        self.init(
            minDirtyRatio: topic.minDirtyRatio,
            minLag: wait(topic.minLagMilliseconds),
            maxLag: topic.maxLagMilliseconds,
            deleteRetention: wait(topic.deleteRetentionMilliseconds),
            segmentAge: partition.configuration.segmentMilliseconds
        )
    }
}
