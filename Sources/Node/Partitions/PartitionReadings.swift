import Admin
import KafkaProtocol
import LogStorage
import NodeCore
import Platform
import Raft
import RaftRuntime

/// A snapshot of one partition's state on its shard.
package struct PartitionReading: Sendable {
    /// The epoch this node leads in; `nil` while it does not lead, or cannot.
    package let leaderEpoch: LeaderEpoch?
    /// The leader that this replica knows of, in `epoch`; `nil` once the replica has failed.
    package let leader: NodeID?
    package let epoch: LeaderEpoch
    package let logStartOffset: Offset
    package let highWatermark: Offset
    /// `nil` unless the partition uploads, or has uploaded.
    package let tiering: PartitionStatus.Tiering?
    /// When the oldest open transaction began.
    package let oldestTransaction: ClusterTime?
    package let abortedTransactions: Int
    package let proposals: Int
    package let statistics: ReplicaStatistics
    /// Whether its Raft group is not quiesced.
    package let isActive: Bool
    /// On a leader: the last index of its Raft log, and the match index of the slowest voter.
    package let replication: (end: UInt64, slowest: UInt64)?
}

/// The readings of one loop's partitions.
package typealias PartitionReadings = [TopicPartition: PartitionReading]

extension PartitionShard {
    package var readings: PartitionReadings { readEach(PartitionReading.init) }

    package func reading(of id: TopicPartition) -> PartitionReading? {
        partition(id).map(PartitionReading.init)
    }
}

extension PartitionReading {
    /// Call it on the partition's loop.
    init(_ partition: Partition) {
        let replica = partition.replica
        let info = replica.info
        leaderEpoch = partition.hasFailed ? nil : partition.leaderEpoch
        leader =
            partition.hasFailed ? nil : info.leader?.node
        epoch = partition.hasFailed ? -1 : LeaderEpoch(info.term)
        logStartOffset = partition.log.visibleStartOffset
        highWatermark = partition.log.logEndOffset
        tiering =
            partition.log.remote.isTiered || partition.isUploading
            ? PartitionStatus.Tiering(
                localStartOffset: max(partition.log.localStartOffset, logStartOffset).rawValue,
                remoteEndOffset: max(partition.log.uploadedEndOffset, logStartOffset).rawValue
            ) : nil
        let transactions = partition.log.producers.transactions
        oldestTransaction = transactions.open.first?.since
        abortedTransactions = transactions.aborted.count
        proposals = replica.proposals
        statistics = ReplicaStatistics(partition)
        isActive = !info.isQuiescent && !replica.isAlone
        replication =
            leaderEpoch == nil
            ? nil : (info.lastIndex.rawValue, replica.slowestVoterMatch(info).rawValue)
    }
}

extension PartitionReplica {
    /// The lowest match index among the other voters.
    fileprivate func slowestVoterMatch(_ info: Info) -> LogIndex {
        guard info.membership.members.count > 1 else { return info.lastIndex }
        let others = status.peers.filter { !$0.isLearner && $0.id != manager.replicaID }
        return others.map(\.match).min() ?? info.lastIndex
    }
}
