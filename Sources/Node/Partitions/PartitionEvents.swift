import KafkaProtocol
import NodeCore
import Platform
import Raft
import RaftRuntime
import WriteAheadLog

/// Passes the events of a shard's partitions to the leader table, the flusher, the observers and
/// the logger.
///
/// Confined to the shard's loop. It is separate from the shard, so that a commit enters no actor.
struct PartitionEvents {
    unowned let shard: PartitionShard
    unowned let flusher: SegmentFlusher
    unowned let features: PartitionFeatures
    let deletions: DeletionLog
    let leaders: LeaderTable
    let logger: Logger

    func leadershipChanged(of partition: Partition, to epoch: LeaderEpoch?) {
        leaders.set(partition.groupID, epoch: epoch)
        for observer in features.observers { observer.leadershipChanged(of: partition, to: epoch) }
    }

    func defersServing(_ partition: Partition, in term: Term) -> Bool {
        features.leadershipGates.contains { $0.defersServing(partition, in: term, on: shard.loop) }
    }

    func leaderChanged(of partition: Partition, to leader: KnownLeader) {
        leaders.follow(partition.groupID, leader)
        for observer in features.observers { observer.leaderChanged(of: partition, to: leader) }
    }

    func committed(_ partition: Partition) {
        flusher.committed(partition)
        for observer in features.commitObservers { observer.committed(partition) }
    }

    func hidingChanged(in partition: Partition) {
        for observer in features.observers { observer.hidingChanged(in: partition) }
    }

    func cachingChanged(in partition: Partition, to isOn: Bool) {
        for observer in features.observers { observer.cachingChanged(in: partition, to: isOn) }
    }

    func damageFound(in partition: Partition) {
        for observer in features.observers { observer.damageFound(in: partition) }
    }

    func removed(_ partition: Partition) {
        for observer in features.observers { observer.removed(partition) }
    }

    func releaseWanted(_ partition: Partition) { flusher.releaseWanted(partition) }

    /// Adds a partition in which a produce has begun to wait to the shard's list for timeouts.
    func produceWaits(in partition: Partition) {
        shard.onLoop { $0.produceWaits(in: partition) }
    }

    func lostEntries(of partition: Partition, after last: LogIndex, commit: LogIndex) {
        logger.error(
            """
            the end of a partition's log was damaged; the replica does not vote until it has \
            the records again from its leader
            """,
            ["partition": "\(partition.id)", "committed": "\(commit)", "last": "\(last)"]
        )
    }

    func failed(_ partition: Partition, with error: any Error) {
        leaders.abandon(partition.groupID)
        // The node is stopping, and the write came after the WAL was closed.
        if error as? WALError == .closed { return }
        if case .logConflict = error as? RaftError {
            let reason =
                "the leader lacks records that this replica knows as committed, so the replica is"
                + " offline until it is reassigned"
            Task(executorPreference: shard.loop) { [shard] in
                await shard.quarantine(partition.groupID, in: partition.directory, because: reason)
            }
            return
        }
        logger.error(
            "a partition's log cannot be read or written; the partition is offline on this node. "
                + "Fix the disk and restart the node; if it stays offline, stop the node and run "
                + "`chronik-server inspect`",
            ["partition": "\(partition.id)", "error": "\(error)"]
        )
    }
}
