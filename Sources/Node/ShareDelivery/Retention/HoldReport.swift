import ClusterMetadata
import KafkaProtocol
import KafkaWire
import LogStorage
import NodeCore
import Partitions
import Platform

/// The health warning and the metrics for what share groups hold back in one loop's replicas.
final class HoldReport {
    private static let kind = "retention_held"

    private let context: ShareContext
    /// Those of the node, to which each loop adds its part.
    private let heldBytes: Gauge
    private let nearBound: Gauge
    private var reported = (bytes: 0, partitions: 0)

    init(_ context: ShareContext, metrics: MetricsRegistry) {
        self.context = context
        heldBytes = metrics.gauge(
            "chronik_share_retention_held_bytes",
            "Size of the records that this node keeps from retention or compaction for unsettled jobs."
        )
        nearBound = metrics.gauge(
            "chronik_share_retention_near_bound_partitions",
            "Replicas whose held jobs are near the end of their extension, or of the free space."
        )
    }

    func update(_ all: [HeldJobs], isLowOnSpace: Bool) {
        for held in all where !held.offsets.isEmpty && held.partition.leaderEpoch != nil {
            let isCompaction =
                held.partition.isCompacted
                && held.hold.compactionEnd > held.offsets.lowerBound.rawValue
            (isCompaction ? CoverageMark.compactionHeld : .retentionHeld).hit(
                held.partition.groupID
            )
        }
        let warnings = all.compactMap { warning(for: $0, isLowOnSpace: isLowOnSpace) }
        let current = (bytes: all.reduce(0) { $0 + $1.byteCount }, partitions: warnings.count)
        heldBytes.add(current.bytes - reported.bytes)
        nearBound.add(current.partitions - reported.partitions)
        reported = current
        let others = warnings.count > 1 ? " (and \(warnings.count - 1) more)" : ""
        context.environment.conditions.set(
            "\(Self.kind).\(context.loop.index)",
            to: warnings.first.map {
                NodeCondition(severity: .warning, kind: Self.kind, message: $0 + others)
            }
        )
    }

    /// Each node reports its own disk, and the leader the age of the jobs.
    private func warning(for held: HeldJobs, isLowOnSpace: Bool) -> String? {
        let (partition, queues) = (held.partition, held.queues.sorted { $0.first < $1.first })
        let isMirror = partition.configuration.mirror.isUnpromoted
        if isLowOnSpace, held.needsDisk, let group = queues.first {
            let state = held.shortBefore > 0 ? "is almost full" : "is low on free space"
            return message(group, held, cause: "the disk \(state)", remedy: "free some space")
        }
        guard partition.leaderEpoch != nil, !isMirror,
            let group = queues.first(where: \.isNearBound)
        else { return nil }
        let state = group.isOverdue ? "have reached" : "are near"
        return message(
            group,
            held,
            cause: "its oldest jobs \(state) the end of share.retention.extension.ms",
            remedy: "raise that setting"
        )
    }

    private func message(
        _ group: HeldGroup,
        _ held: HeldJobs,
        cause: String,
        remedy: String
    ) -> String {
        var fate = "at the bound the jobs are lost, as the group has no dead-letter topic"
        if case .untilLetter = group.policy {
            let writesLetters =
                context.environment.published.read { $0.featureLevel >= .level4 }
                && !held.configuration.mirror.isUnpromoted
            fate =
                writesLetters
                ? "at the bound the jobs become dead letters"
                : "the jobs stay until the disk is full, as their dead letters need feature level 4 and a topic that is no mirror"
        }
        return
            "share group \(group.name.wireText.prefix(255).debugDescription) keeps \(held.byteCount) bytes of"
            + " \(held.partition.id) from retention or compaction, and \(cause); \(fate)."
            + " Run its workers, \(remedy), or delete the group"
    }
}
