import ClusterMetadata
import Coordinators
import KafkaProtocol
import KafkaWire
import Platform

/// Decides a group's new positions on some mirrored topics.
///
/// A position is never beyond the source's, so going back needs no ``SourceCut``. It advances only
/// to a position whose cut is reached.
struct PositionRules {
    /// One group on both clusters.
    struct Group {
        let id: String
        let source: GroupPositions
        let local: LocalGroup
        /// Its positions on the source whose cut is reached.
        var settled: GroupPositions
        /// Where the source's position has changed since the last commit here.
        var existsOnSource: Set<PartitionID> = []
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

    /// Whether the link owns the position.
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

    /// Whether following could change more than the age of a position.
    func differs(_ group: Group) -> Bool {
        partitions(of: group).contains {
            follows(group.local, in: $0) || group.existsOnSource.contains($0)
        }
    }

    /// `nil` if nothing changes.
    func update(of group: Group, mayDelete: (PartitionID) -> Bool) -> GroupUpdate? {
        let changes = partitions(of: group, and: group.local.aged).compactMap {
            partition -> GroupUpdate.Change? in
            let (old, follows) = (
                group.local.positions[partition], follows(group.local, in: partition)
            )
            func change(to new: GroupOffset?) -> GroupUpdate.Change {
                GroupUpdate.Change(partition, from: old?.offset, to: new)
            }
            guard let source = group.source[partition] else {
                return follows && mayDelete(partition) ? change(to: nil) : nil
            }
            let isAhead = old?.offset ?? .min > source.offset
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .rewindNotFollowed, isAhead { return nil }
            #endif
            guard follows else {
                let wasTrial =
                    group.local.use == .hadMembers && group.existsOnSource.contains(partition)
                return wasTrial && isAhead ? change(to: source) : nil
            }
            let new = target(of: group, in: partition, source: source)
            return new != old || group.local.aged.contains(partition) ? change(to: new) : nil
        }
        return changes.isEmpty ? nil : GroupUpdate(of: group.id, use: group.local.use, changes)
    }

    private func target(
        of group: Group,
        in partition: PartitionID,
        source: GroupOffset
    ) -> GroupOffset? {
        let old = group.local.positions[partition]
        guard let report = report(of: partition) else {
            return old.map { $0.offset >= source.offset ? source : $0 }
        }
        var safe = group.settled[partition] ?? old
        // Without a position in the log, `auto.offset.reset=latest` would skip all of it. A group
        // that has consumed here would stay at the start, so it waits for the cut.
        if safe.map({ $0.offset < report.start }) ?? (group.local.use == .neverJoined) {
            safe = GroupOffset(report.start)
        }
        return safe.map { clamped($0.offset >= source.offset ? source : $0, in: partition) }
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
