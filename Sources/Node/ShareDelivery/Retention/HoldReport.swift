import Admin
import ClusterMetadata
import KafkaProtocol
import KafkaWire
import LogStorage
import NodeCore
import Partitions
import Platform
import Synchronization

/// The health warning and the metric for the records that share groups hold back in one loop's
/// replicas.
final class HoldReport {
    /// The last time that jobs which were kept for an undo had to go; the health reads it.
    private final class Yield: Sendable {
        let last = Mutex<(partition: TopicPartition, time: ClusterTime)?>(nil)
    }

    private static let kind = "retention_held"

    private let context: ShareContext
    /// The node's gauge, to which each loop adds its part.
    private let heldBytes: Gauge
    private var reportedBytes = 0
    private let yielded = Yield()

    init(_ context: ShareContext, metrics: MetricsRegistry) {
        self.context = context
        heldBytes = metrics.gauge(
            "chronik_share_retention_held_bytes",
            "Size of the records that this node keeps from retention or compaction for unsettled jobs."
        )
        let (clock, published) = (context.localNode.clusterClock, context.localNode.published)
        context.localNode.conditions.sample { [yielded] in
            guard let (partition, time) = yielded.last.withLock({ $0 }),
                clock.now - time < published.read({ UndoPolicy($0).retention })
            else { return nil }
            let message =
                "the disk was low on free space, and overdue jobs of a deleted or reset queue were"
                + " given up, last in \(partition); an undo lacks them unless another replica has them"
            return NodeCondition(
                severity: .warning,
                kind: ClusterHealth.endedEarlyKind,
                message: message
            )
        }
    }

    func noteYield(in partition: Partition) {
        let (id, now) = (partition.id, context.localNode.clusterClock.now)
        yielded.last.withLock { $0 = (id, now) }
    }

    /// `lowSpace` is `nil` unless the disk is full or has less than its reserve free.
    func update(_ all: [HeldJobs], lowSpace: DiskSpace?) {
        for held in all where !held.offsets.isEmpty && held.partition.leaderEpoch != nil {
            let isCompaction =
                held.partition.isCompacted
                && held.hold.compactionEnd > held.offsets.lowerBound
            (isCompaction ? CoverageMark.compactionHeld : .retentionHeld).hit(
                held.partition.groupID
            )
        }
        let warnings = all.compactMap { warning(for: $0, space: lowSpace) }
        let bytes = all.reduce(0) { $0 + $1.totalByteCount }
        heldBytes.add(bytes - reportedBytes)
        reportedBytes = bytes
        let others = warnings.count > 1 ? " (and \(warnings.count - 1) more)" : ""
        context.localNode.conditions.set(
            "\(Self.kind).\(context.loop.index)",
            to: warnings.first.map {
                NodeCondition(severity: .warning, kind: Self.kind, message: $0 + others)
            }
        )
    }

    /// Each node reports its own disk, and the leader the age of the jobs.
    private func warning(for held: HeldJobs, space: DiskSpace?) -> String? {
        let (partition, queues) = (held.partition, held.queues.sorted { $0.first < $1.first })
        let isLevel4 = context.localNode.published.read { $0.featureLevel >= .level4 }
        let isMirror = held.configuration.mirror.isUnpromoted
        let (group, cause, remedy): (HeldGroup, String, String)
        if let space, held.needsDisk, let oldest = queues.first {
            (group, remedy) = (oldest, "free some space")
            cause =
                "the disk is "
                + (space.free < space.reserve / 2 ? "almost full" : "low on free space")
        } else if partition.leaderEpoch != nil, !isMirror,
            let near = queues.first(where: \.isNearBound)
        {
            (group, remedy) = (near, isLevel4 ? "raise that setting" : "finalize feature level 4")
            cause =
                "its oldest jobs \(near.isOverdue ? "have reached" : "are near") the end of"
                + " share.retention.extension.ms"
        } else {
            return nil
        }
        var fate = "jobs that cannot be kept are lost, as the group has no dead-letter topic"
        if case .untilLetter = group.policy {
            fate =
                isLevel4
                ? "jobs that cannot be kept become dead letters, or are lost if the disk fills first"
                : "the jobs stay until the disk is full, as their dead letters need feature level 4"
        }
        if space != nil, partition.isCompacted, !held.yieldsToLowSpace {
            fate =
                "low space does not end this hold, as dead letters could take more space than"
                + " compaction frees, so the disk can fill up"
        }
        let name = group.name.wireText.prefix(255).debugDescription
        return "share group \(name) keeps \(held.byteCount) bytes of \(partition.id) from retention"
            + " or compaction, and \(cause); \(fate). Run its workers, \(remedy), or delete the group"
    }
}
