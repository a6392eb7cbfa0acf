import KafkaProtocol
import NodeCore
import Platform

/// A feature that follows the partitions of one event loop, and keeps its own state about them.
///
/// Every method is called on that loop, in the turn of the event, and must not block.
package protocol PartitionObserver: AnyObject, Sendable {
    /// The replica has started; `isReopened` is true if it was on this node before a restart.
    func started(_ partition: Partition, isReopened: Bool)
    /// The replica serves as leader in `epoch`, or has stopped leading if `epoch` is `nil`.
    func leadershipChanged(of partition: Partition, to epoch: LeaderEpoch?)
    /// The replica has learned which node leads.
    func leaderChanged(of partition: Partition, to leader: KnownLeader)
    func configurationChanged(of partition: Partition)
    /// The topic was deleted and kept, or its deletion was undone; ``configurationChanged(of:)``
    /// follows.
    func renamed(_ partition: Partition, from old: TopicPartition)
    /// A limit of retention has become lower, or the disk is filling.
    func retentionIsDue(in partition: Partition)
    /// Local retention is about to be applied; it deletes by age only if `expires` is true.
    func retentionDue(for partition: Partition, now: ClusterTime, expires: Bool)
    /// `log.hidden` may have changed, and with it ``Partition/missingRecords``.
    func hidingChanged(in partition: Partition)
    /// ``PartitionRules/cachesWrites`` has changed; this may precede ``started(_:isReopened:)``.
    func cachingChanged(in partition: Partition, to isOn: Bool)
    /// There is new damage in `log.damage`, or an index is marked as damaged.
    func damageFound(in partition: Partition)
    /// The replica is deleted or has left this node.
    func removed(_ partition: Partition)
    /// The node stops: no further background work may begin.
    func stop()
}

/// An observer that also follows commits; a separate protocol, because commits are on the produce
/// path.
package protocol CommitObserver: PartitionObserver {
    /// Entries were applied.
    func committed(_ partition: Partition)
}

extension PartitionObserver {
    package func started(_ partition: Partition, isReopened: Bool) {}
    package func leadershipChanged(of partition: Partition, to epoch: LeaderEpoch?) {}
    package func leaderChanged(of partition: Partition, to leader: KnownLeader) {}
    package func configurationChanged(of partition: Partition) {}
    package func renamed(_ partition: Partition, from old: TopicPartition) {}
    package func retentionIsDue(in partition: Partition) {}
    package func retentionDue(for partition: Partition, now: ClusterTime, expires: Bool) {}
    package func hidingChanged(in partition: Partition) {}
    package func cachingChanged(in partition: Partition, to isOn: Bool) {}
    package func damageFound(in partition: Partition) {}
    package func removed(_ partition: Partition) {}
    package func stop() {}
}
