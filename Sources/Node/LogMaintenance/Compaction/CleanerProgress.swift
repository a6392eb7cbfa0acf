import KafkaProtocol
import LogStorage
import Partitions

/// A replica's in-memory compaction state, which a restart may lose.
struct CleanerProgress {
    /// Records below this offset no longer count as the active segment's.
    var closedThrough = Offset.zero
    /// The value of `cleanedThrough` when the running pass began.
    var cleanBeforePass: Offset?
    /// The monotonic time at which the replica's lease to serve reads ends.
    var servesUntil = Int64.min
    /// From this monotonic time on, a fetch renews that lease.
    var renewsAt = Int64.max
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

    /// How far the replica is clean, leaving out a pass whose checkpoint is not yet written.
    func reportedClean(_ partition: Partition) -> Offset {
        min(
            partition.log.compactionState.cleanedThrough,
            self[partition].cleanBeforePass ?? Offset(.max)
        )
    }
}

extension PartitionLog {
    var compactionState: CompactionState { CompactionState(sections) }

    /// Only a whole log is cleaned: whether a marker is kept depends on all records before it.
    var needsPass: Bool { compactionState.needsCleaning && !lacksPrefix }
}
