import ClusterMetadata
import Coordinators
import KafkaProtocol
import KafkaWire
import Platform

/// Decides a group's new positions on some mirrored topics.
///
/// An imported position is never beyond the source's. It goes back at once, since that only repeats
/// work, and advances only to a position whose ``SourceCut`` is reached.
struct PositionRules {
    /// One group on both clusters.
    struct Group {
        let id: String
        let source: GroupPositions
        let local: LocalGroup
        /// How far its positions here may advance.
        var safe: GroupPositions
        /// The partitions in which, since the last round, the source's offset has changed and the one
        /// here has not; only for a group that has had members here, and has none now.
        var movedOnlyOnSource: Set<PartitionID> = []
    }

    private var topics: [KafkaUUID: MirroredTopic] = [:]
    private let reports: [TopicPartition: MirrorReport]

    /// Each report must be newer than the positions, or they are held back further than needed.
    init(topics: [MirroredTopic], reports: [TopicPartition: MirrorReport] = [:]) {
        for topic in topics { self.topics[topic.topic.id] = topic }
        self.reports = reports
    }

    /// Returns `nil` for a partition of another topic.
    func name(of partition: PartitionID) -> TopicPartition? {
        topics[partition.topic].map {
            TopicPartition(topic: $0.topic.name, partition: partition.index)
        }
    }

    func hasReport(of partition: PartitionID) -> Bool { report(of: partition) != nil }

    /// Whether the mirror's log starts beyond the position.
    func isDeleted(_ position: GroupOffset, in partition: PartitionID) -> Bool {
        position.offset < report(of: partition)?.start ?? .min
    }

    private func report(of partition: PartitionID) -> MirrorReport? {
        name(of: partition).flatMap { reports[$0] }
    }

    /// Whether the link may overwrite the group's position here.
    ///
    /// Members that have consumed here may be the application itself, which has moved early. Where
    /// they have no position, the source's is still better than `auto.offset.reset`.
    func follows(_ local: LocalGroup, in partition: PartitionID) -> Bool {
        guard let topic = topics[partition.topic] else { return false }
        return switch local.use {
        case .neverJoined: true
        case .hadMembers: topic.mirror.wasPrimary || local.positions[partition] == nil
        case .hasMembers: local.positions[partition] == nil
        case .shareGroup: false
        }
    }

    /// The partitions of these topics in which the two sides differ, and those of `more`; sorted.
    func partitions(of group: Group, and more: Set<PartitionID> = []) -> [PartitionID] {
        let (source, local) = (group.source, group.local.positions)
        var partitions = more
        if source != local {
            for (partition, position) in source where local[partition] != position {
                partitions.insert(partition)
            }
            for partition in local.keys where source[partition] == nil {
                partitions.insert(partition)
            }
        }
        return partitions.filter {
            topics[$0.topic]?.topic.partitions.indices.contains(Int($0.index)) == true
        }
        .sorted()
    }

    /// Whether an import could change a position, not just write it again to keep it from expiring.
    func differs(_ group: Group) -> Bool {
        partitions(of: group).contains {
            follows(group.local, in: $0) || group.movedOnlyOnSource.contains($0)
        }
    }

    /// Returns the group's changes; `nil` if there are none.
    ///
    /// `mayDelete` decides about a position here that the source does not have.
    func update(of group: Group, mayDelete: (PartitionID) -> Bool) -> GroupUpdate? {
        let changes = partitions(of: group, and: group.local.aged).compactMap {
            change(of: group, in: $0, mayDelete: mayDelete)
        }
        return changes.isEmpty ? nil : GroupUpdate(of: group.id, use: group.local.use, changes)
    }

    private func change(
        of group: Group,
        in partition: PartitionID,
        mayDelete: (PartitionID) -> Bool
    ) -> GroupUpdate.Change? {
        let old = group.local.positions[partition]
        let isFollowed = follows(group.local, in: partition)
        guard let source = group.source[partition] else {
            guard isFollowed, mayDelete(partition) else { return nil }
            return .init(partition, from: old?.offset, to: nil)
        }
        let isAhead = old.map { $0.offset > source.offset } ?? false
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .rewindNotFollowed, isAhead { return nil }
        #endif
        guard isFollowed else {
            // The application still commits on the source, so the former members here were only a
            // trial. After a failover it must not skip what they consumed.
            guard isAhead, group.movedOnlyOnSource.contains(partition) else { return nil }
            return .init(partition, from: old?.offset, to: source)
        }
        guard let new = target(of: group, in: partition, source: source) else { return nil }
        let bounds = [old?.offset, group.safe[partition]?.offset, report(of: partition)?.start]
        precondition(
            new.offset <= source.offset && bounds.contains { $0.map { new.offset <= $0 } == true },
            "\(group.id) moves to \(new.offset) in \(partition); the source is at \(source.offset), and its old position, safe position and log start are \(bounds)"
        )
        guard new != old || group.local.aged.contains(partition) else { return nil }
        return .init(partition, from: old?.offset, to: new)
    }

    /// Returns the position that the group is to have here; `nil` if it gets none yet.
    private func target(
        of group: Group,
        in partition: PartitionID,
        source: GroupOffset
    ) -> GroupOffset? {
        let old = group.local.positions[partition]
        // While the mirror's end is unknown, the position only goes back.
        guard let report = report(of: partition) else { return old?.capped(at: source) }
        var position = group.safe[partition] ?? old
        // Without a position in the log, `auto.offset.reset=latest` would skip all of it. But a group
        // that has had members here would never follow beyond the log start, so it waits for its cut.
        let needsLogStart =
            position.map { $0.offset < report.start } ?? (group.local.use == .neverJoined)
        if needsLogStart { position = GroupOffset(report.start) }
        return position.map { clamped($0.capped(at: source), in: partition) }
    }

    /// A position beyond the mirror's end becomes that end: the group has consumed all that is here.
    func clamped(_ position: GroupOffset, in partition: PartitionID) -> GroupOffset {
        guard let end = report(of: partition)?.mirroredEnd, position.offset > end else {
            return position
        }
        CoverageMark.positionClamped.hit()
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .positionNotClamped { return position }
        #endif
        return GroupOffset(end)
    }
}
