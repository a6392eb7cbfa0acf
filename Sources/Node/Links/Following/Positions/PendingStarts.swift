import ClusterMetadata
import Coordinators
import KafkaProtocol
import Platform

/// The source's log starts that mirrors have yet to follow.
///
/// They are read before the positions, so a group that had passed a start is seen beyond it. While
/// such a group is held back here, a failover needs the records from its position on.
struct PendingStarts: Sendable {
    private var starts: [PartitionID: MirrorCall.Start] = [:]

    init() {}

    init(of topics: [MirroredTopic], reports: [TopicPartition: MirrorReport]) {
        for known in topics where known.isFetched {
            for id in known.partitions {
                guard let report = reports[id], report.sourceStart > report.start else { continue }
                let partition = PartitionID(topic: known.topic.id, index: id.partition)
                starts[partition] = .init(id: id, offset: report.sourceStart)
            }
        }
    }

    /// Below feature level 4 the mirrors do not wait.
    init(in scope: ComparisonScope) async {
        let isApplied = scope.occasion == .round || scope.occasion == .lastStep
        guard isApplied, scope.context.image.featureLevel >= .level4 else {
            self.init()
            return
        }
        self.init(of: scope.topics, reports: await scope.reportsBeforeGroups())
    }

    /// Returns how far each start may be followed; `reading` has the positions here after the
    /// import.
    func allowed(by reading: PositionReading) -> [MirrorCall.Start] {
        guard reading.local.unread.isEmpty else { return [] }
        let rules = PositionRules(topics: reading.topics)
        return starts.sorted { $0.key < $1.key }.map { partition, start in
            let needed = reading.local.groups.compactMap { id, local -> Offset? in
                guard let here = local.positions[partition]?.offset,
                    rules.follows(local, in: partition)
                else { return nil }
                let isHeldBack = reading.source.groups[id]?[partition]?.offset ?? .min > here
                return isHeldBack || reading.source.failures[id] != nil ? here : nil
            }
            return .init(id: start.id, offset: min(start.offset, needed.min() ?? .max))
        }
    }

    /// Without a `reading`, every position here is the source's.
    func follow(by reading: PositionReading?, in scope: ComparisonScope) async {
        let allowed = reading.map(allowed) ?? starts.sorted { $0.key < $1.key }.map(\.value)
        guard !allowed.isEmpty else { return }
        _ = await scope.context.mirrors.ask(.moveStarts, of: scope.link, starts: allowed)
    }
}
