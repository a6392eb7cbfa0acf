import ClusterMetadata
import KafkaProtocol

/// Keeps retention and compaction from the records that a feature still needs.
///
/// It is asked on the partition's loop, on every replica. An explicit deletion does not ask.
package protocol RecordHold: AnyObject, Sendable {
    /// The first record, at or after `offset`, that retention must keep.
    ///
    /// This node's metadata may be behind, so the answer errs towards keeping. Once it is confirmed
    /// that less is needed, the feature calls ``PartitionShard/applyRetention(to:)``.
    func firstKept(in partition: Partition, from offset: Offset) -> Offset

    /// The first record that is needed according to `image`, for a leader's decisions.
    func firstNeeded(in partition: Partition, by image: MetadataImage) -> Offset

    /// Whether records below this replica's start are still needed, so that others may keep them.
    func lacksNeededRecords(_ partition: Partition) -> Bool

    /// The leader would now compact up to `offset`, if nothing were needed.
    func compactionIsDue(in partition: Partition, before offset: Offset)
}
