import KafkaProtocol
import LogStorage
import Partitions
import Platform

/// A replica's in-memory compaction state, which a restart may lose.
struct CleanerProgress {
    /// Records below this offset no longer count as the active segment's.
    var closedThrough = Offset.zero
    /// The value of `cleanedThrough` when the running pass began.
    var cleanBeforePass: Offset?
    /// When the replica's lease to serve reads ends.
    var servesUntil = MonotonicTime.min
    /// From this time on, a fetch renews that lease.
    var renewsAt = MonotonicTime.max
    /// The oldest decision that is not carried out, and when it was first seen.
    var due: (upTo: Offset, since: MonotonicTime)?
    var holds = CompactionHolds()
}

/// The ``CleanerProgress`` of one loop's replicas.
final class CleanerProgressTable {
    private var byGroup: [UInt64: CleanerProgress] = [:]

    /// Work that outlives a replica must not touch the entry of the group's next one.
    subscript(partition: Partition) -> CleanerProgress {
        get { (partition.isRemoved ? nil : byGroup[partition.groupID]) ?? CleanerProgress() }
        set { if !partition.isRemoved { byGroup[partition.groupID] = newValue } }
    }

    func remove(_ partition: Partition) { byGroup[partition.groupID] = nil }

    /// Notes since when the replica's compaction is due; `nil` if it is not.
    func backlog(of partition: Partition, at now: MonotonicTime) -> CompactionBacklog.Replica? {
        let (clean, upTo) = (reportedClean(partition), partition.log.compactionState.upTo)
        guard clean < upTo, !partition.hasFailed else { return nil }
        let due =
            self[partition].due.flatMap { clean < $0.upTo ? $0 : nil } ?? (upTo: upTo, since: now)
        self[partition].due = due
        let dirty = partition.log.segments.filter { $0.nextOffset > clean && $0.baseOffset < upTo }
        return .init(id: partition.id, bytes: dirty.reduce(0) { $0 + $1.size }, dueSince: due.since)
    }

    /// How far the replica is clean, leaving out a pass whose checkpoint is not yet written.
    func reportedClean(_ partition: Partition) -> Offset {
        min(
            partition.log.compactionState.cleanedThrough,
            self[partition].cleanBeforePass ?? .max
        )
    }
}

extension PartitionLog {
    var compactionState: CompactionState { CompactionState(sections) }

    /// Only a whole log is cleaned: whether a marker is kept depends on all records before it.
    var needsPass: Bool { compactionState.needsCleaning && !lacksPrefix }
}
