import ClusterMetadata
import KafkaProtocol
import Platform

/// Stops retention and compaction from removing records that a feature still needs.
///
/// It is consulted on the partition's loop, on every replica. An explicit deletion ignores it.
package protocol RecordHold: AnyObject, Sendable {
    /// The first record, at or after `offset`, that retention must keep.
    ///
    /// This node's metadata may lag, so the result errs towards keeping. Once it is confirmed that
    /// fewer records are needed, the feature calls ``PartitionShard/applyRetention(to:)``.
    func firstKept(in partition: Partition, from offset: Offset) -> Offset

    /// The first record that is needed according to `image`, for a leader's decisions.
    func firstNeeded(in partition: Partition, by image: MetadataImage) -> Offset

    /// Whether records below this replica's log start are still needed, so that other replicas may
    /// be keeping them.
    func lacksNeededRecords(_ partition: Partition) -> Bool

    /// An estimate of the visible records on this disk that only a hold keeps from being removed.
    func heldBytes(in partition: Partition) -> (forJobs: Int, forUndo: Int)

    /// Reports that the leader would now compact up to `offset` if no records were held.
    func compactionIsDue(in partition: Partition, before offset: Offset)
}

extension [any RecordHold] {
    /// The first record that any hold needs according to `image`.
    package func firstNeeded(in partition: Partition, by image: MetadataImage) -> Offset {
        reduce(.max) { Swift.min($0, $1.firstNeeded(in: partition, by: image)) }
    }
}
