import ClusterMetadata
import Coordinators
import KafkaProtocol
import Platform

/// The source's log start offsets that are ahead of the mirrors'.
///
/// A mirror deletes up to its source's log start only once the link allows it. A group may have
/// processed those records on the source while its position here still waits for a ``SourceCut``.
/// After a failover it would need them again, so the log start stops at its position here.
///
/// The log starts are read before the positions. So if a group had passed a log start, the
/// positions show it.
struct PendingLogStarts: Sendable {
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

    /// Empty if nothing is imported, and below feature level 4, where the mirrors do not wait.
    init(in scope: ComparisonScope) async {
        let isApplied = scope.occasion == .round || scope.occasion == .lastStep
        guard isApplied, scope.context.image.featureLevel >= .level4 else {
            self.init()
            return
        }
        self.init(of: scope.topics, reports: await scope.reportsBeforeGroups())
    }

    /// Returns each log start, lowered to the first record that a group would need after a failover.
    ///
    /// `positions` must include this round's imports.
    func limited(by positions: ObservedPositions) -> [MirrorCall.Start] {
        // A group whose coordinator did not respond may need any record.
        guard positions.local.unread.isEmpty else { return [] }
        let rules = PositionRules(topics: positions.topics)
        return starts.sorted { $0.key < $1.key }.map { partition, start in
            var limit = start.offset
            for (id, local) in positions.local.groups where rules.follows(local, in: partition) {
                guard let here = local.positions[partition]?.offset else { continue }
                let mayBeHeldBack =
                    positions.source.isPast(here, in: partition, group: id)
                    || positions.source.failures[id] != nil
                if mayBeHeldBack { limit = min(limit, here) }
            }
            return .init(id: start.id, offset: limit)
        }
    }

    /// Lets the mirrors delete the records that no held-back group needs.
    func allow(limitedBy positions: ObservedPositions, in scope: ComparisonScope) async {
        await allow(limited(by: positions), in: scope)
    }

    /// For the last step of a promotion, once it has imported the source's final positions.
    func allowAll(in scope: ComparisonScope) async {
        await allow(starts.sorted { $0.key < $1.key }.map(\.value), in: scope)
    }

    private func allow(_ starts: [MirrorCall.Start], in scope: ComparisonScope) async {
        guard !starts.isEmpty else { return }
        _ = await scope.context.mirrors.ask(.moveStarts, of: scope.link, starts: starts)
    }
}
