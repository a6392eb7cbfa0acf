import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform

/// Keeps the jobs that a recovery point's cut found unsettled, for the lifetime of this object.
///
/// The point has the delivery state of the cut, and the records that the log has once it is
/// uploaded. A job that was settled and removed in between would be restored without record or
/// letter.
package final class CapturedJobs: Sendable {
    let first: Offset

    /// `nil` if no queue has an unsettled job in the partition.
    package init?(in partition: Partition, on shard: isolated PartitionShard) {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .capturedJobsNotKept { return nil }
        #endif
        guard !partition.log.shares.groups.isEmpty,
            let retention = shard.features.recordHolds.lazy.compactMap({ $0 as? QueueRetention })
                .first
        else { return nil }
        let needed = retention.firstJob(in: partition, by: shard.localNode.published.current)
        guard needed < partition.log.logEndOffset else { return nil }
        first = needed
        retention.keep(self, in: partition)
    }

    /// False after DeleteRecords, a full disk, or the retention of another leader.
    package func areKept(in log: PartitionLog) -> Bool { log.logStartOffset <= first }
}
