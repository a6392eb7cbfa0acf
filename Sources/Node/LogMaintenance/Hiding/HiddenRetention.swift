import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime

/// Moves the visible start of one loop's partitions by their configurations, and ends hiding.
///
/// | who | when | does |
/// |---|---|---|
/// | the leader | retention is checked during an act that shortened it | hides by the cluster's limits |
/// | the leader | an act has ended tiering | hides what local retention does not keep |
/// | the leader | an act is final | proposes to delete what it hides |
/// | each replica | its disk stays full | drops what acts keep: no command may get committed |
///
/// A proposal that is refused or lost is made again by the next check.
final class HiddenRetention: PartitionObserver, @unchecked Sendable {
    // Unchecked: confined to the shard's loop.
    private static let checkInterval = Nanoseconds.milliseconds(500)
    /// During this time the metadata leader can make acts final, oldest first and on all replicas
    /// alike.
    static let fullDiskTimeout = Nanoseconds.seconds(3)

    private weak var shard: PartitionShard?
    private let loop: EventLoop
    private let published: PublishedImage
    private let configurations: CurrentConfigurations
    private let drops: KeptRecordDrops
    /// By Raft group, the partitions that keep records for an act.
    private var watched: [UInt64: Partition] = [:]
    /// The groups with a proposal to finalize under way.
    private var finalizing: Set<UInt64> = []
    private var timer: LoopTimer?
    private var fullSince: MonotonicTime?

    init(shard: PartitionShard, configurations: CurrentConfigurations, drops: KeptRecordDrops) {
        self.shard = shard
        self.configurations = configurations
        loop = shard.loop
        published = shard.localNode.published
        self.drops = drops
    }

    func started(_ partition: Partition, isReopened: Bool) { follow(partition) }

    func configurationChanged(of partition: Partition) {
        follow(partition)
        hideRemoteRecords(of: partition)
    }

    func leadershipChanged(of partition: Partition, to epoch: LeaderEpoch?) {
        hideRemoteRecords(of: partition)
    }

    func hidingChanged(in partition: Partition) {
        partition.dropDeletedSegments()
        follow(partition)
    }

    func removed(_ partition: Partition) { watched[partition.groupID] = nil }

    func stop() {
        watched = [:]
        timer.take()?.cancel()
    }

    func retentionDue(for partition: Partition, now: ClusterTime, expires: Bool) {
        hideRemoteRecords(of: partition)
        let configuration = partition.configuration
        guard configuration.undo.retention != nil, configuration.hasOwnRetention else { return }
        // Records dropped here are still recorded for the act, so that an undo reports them as
        // missing.
        let beforeDrop = staysFull ? partition.log.visibleStartOffset : nil
        if staysFull {
            drop(in: partition, before: configuration.start(of: partition.log, now: now, expires))
        }
        hide(in: partition, from: beforeDrop, under: \.shortensRetention) { image, topic in
            TopicConfigurationResolver(image).clusterConfiguration(of: topic).start(
                of: partition.log,
                now: now,
                expires
            )
        }
    }

    /// A mirror's visible start follows its source's, so its records stay visible until they go.
    private func hideRemoteRecords(of partition: Partition) {
        guard partition.configuration.hasOwnRetention, !partition.configuration.undo.acts.isEmpty,
            let start = partition.startAfterTiering, start > partition.log.visibleStartOffset
        else { return }
        hide(in: partition, under: \.endsTiering) { image, topic in
            TieringEndRules(image).tieringEnd(of: topic).flatMap {
                partition.log.startAfterTiering(bytes: $0.bytes, milliseconds: $0.milliseconds)
            } ?? .zero
        }
    }

    /// On the leader, hides the records below `start` under the latest kept act that `isCause`.
    private func hide(
        in partition: Partition,
        from earlierStart: Offset? = nil,
        under isCause: @escaping @Sendable (UndoAct) -> Bool,
        below start: @escaping @Sendable (MetadataImage, MetadataImage.Topic) -> Offset
    ) {
        guard let epoch = partition.leaderEpoch, let acts = shard?.localNode.deletionActs else {
            return
        }
        // Hidden records are deleted later, so neither this node's settings nor its image may
        // decide.
        Task(executorPreference: loop) { [configurations] in
            guard let image = await configurations.image(), partition.leaderEpoch == epoch,
                let topic = image.storedTopic(partition.topicID),
                let act = image.undo.acts(of: topic.id)
                    .last(where: { $0.state == .kept && isCause($0) })
            else { return }
            let first = earlierStart ?? partition.log.visibleStartOffset
            let due = start(image, topic)
            guard due > first,
                await acts.savePositions(
                    in: topic.id,
                    partition: partition.id.partition,
                    below: due,
                    for: act.id
                ),
                partition.leaderEpoch == epoch
            else { return }
            // A queue may have begun to hold records meanwhile.
            let end = min(due, start(image, topic))
            guard end > first else { return }
            CoverageMark.retentionHidden.hit()
            let command = PartitionCommand.hiding(.hide(act: act.id, offsets: first..<end))
            _ = try? partition.replica.propose(RaftPayload(command.encoded()))
        }
    }

    private func follow(_ partition: Partition) {
        loop.preconditionInEventLoop()
        let keeps =
            !partition.log.hidden.entries.isEmpty || partition.configuration.undo.retention != nil
        watched[partition.groupID] = keeps && !partition.isRemoved ? partition : nil
        guard keeps else { return }
        finalize(in: partition, by: published.current.undo)
        scheduleCheck()
    }

    private func scheduleCheck() {
        guard timer == nil else { return }
        timer = loop.schedule(in: Self.checkInterval) { [weak self] in self?.check() }
    }

    private func check() {
        timer = nil
        guard !watched.isEmpty, let shard else { return fullSince = nil }
        let isFull = shard.assumeIsolated { $0.status.isDiskFull }
        fullSince = isFull ? fullSince ?? loop.clock.monotonic : nil
        let undo = published.current.undo
        for partition in watched.values.sorted(by: { $0.groupID < $1.groupID }) {
            finalize(in: partition, by: undo)
            if staysFull { drop(in: partition, before: partition.log.visibleStartOffset) }
        }
        scheduleCheck()
    }

    private var staysFull: Bool {
        fullSince.map { loop.clock.monotonic - $0 >= Self.fullDiskTimeout } ?? false
    }

    /// When an act becomes final, so do the earlier ones, so the oldest entries suffice.
    private func finalize(in partition: Partition, by undo: UndoState) {
        let group = partition.groupID
        guard partition.leaderEpoch != nil, !finalizing.contains(group) else { return }
        let acts = partition.log.hidden.entries.prefix { undo.isFinal($0.act) }.map(\.act)
        guard !acts.isEmpty else { return }
        finalizing.insert(group)
        CoverageMark.hiddenRecordsDeleted.hit()
        let command = PartitionCommand.hiding(.finalize(acts: acts))
        partition.replica.propose(RaftPayload(command.encoded())) { [weak self] _ in
            guard let self else { return }
            let removed = finalizing.remove(group)
            precondition(removed != nil, "the proposal of group \(group) to finalize ends twice")
        }
    }

    private func drop(in partition: Partition, before offset: Offset) {
        precondition(
            fullSince != nil,
            "\(partition.id) drops kept records, but the disk is not full"
        )
        if drops.drop(in: partition, before: offset) { partition.dropDeletedSegments() }
    }
}

extension EffectiveTopicConfiguration {
    fileprivate func start(of log: PartitionLog, now: ClusterTime, _ expires: Bool) -> Offset {
        log.visibleStart(
            retainingBytes: retentionBytes,
            milliseconds: expires ? retentionMilliseconds : -1,
            now: now
        )
    }
}
