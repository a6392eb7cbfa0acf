import KafkaProtocol
import Raft

/// Keeps state that is replayed from a partition's log, as the metadata and coordinators do.
///
/// Called on the partition's loop.
protocol PartitionObserver: AnyObject {
    /// A batch was committed and appended to the log.
    func batchCommitted(_ batch: RecordBatch)

    /// A snapshot replaced the log; `batches` is the whole new log.
    func logReplaced(with batches: [RecordBatch])

    /// The replica leads in `epoch`; with `nil` it stopped leading, failed or was removed.
    func leadershipChanged(of partition: Partition, to epoch: Int32?)

    /// A membership change was applied, or came with a snapshot.
    func membershipChanged(to membership: Membership)
}

extension PartitionObserver {
    func membershipChanged(to membership: Membership) {}
}
