import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform

/// Lets followers on a full disk learn which segments the bucket has, so that they can drop them.
///
/// Such followers accept no entries, including those that report an upload. The leader's remote log
/// is committed state, so a follower may adopt it even if it reflects entries after the follower's
/// last.
final class RemoteLogRefresh: @unchecked Sendable {
    // Unchecked: confined to the loop of its shard.

    /// The largest partitions come first; a few free enough space for entries to flow again.
    private static let partitionsPerRound = 16

    private var isRunning = false

    func run(on shard: isolated PartitionShard) {
        guard !isRunning, shard.status.isFull else { return }
        let largest = shard.partitions.values
            .filter { $0.isUploading && $0.leaderEpoch == nil && !$0.usesCompaction }
            .map { (partition: $0, bytes: $0.log.byteCount - $0.log.unflushedBytes) }
            .filter { $0.bytes > 0 }
            .sorted { ($1.bytes, $0.partition.groupID) < ($0.bytes, $1.partition.groupID) }
            .prefix(Self.partitionsPerRound).map(\.partition)
        shard.loop.preconditionInEventLoop()
        isRunning = true
        Task(executorPreference: shard.loop) { [self] in
            for partition in largest { await refresh(partition, on: shard) }
            isRunning = false
        }
    }

    private func refresh(_ partition: Partition, on shard: isolated PartitionShard) async {
        let reference = PartitionReference(partition.id, groupID: partition.groupID)
        guard let leader = partition.knownLeader?.id,
            let remote = await shard.localNode.repairPeers.remoteLog(of: reference, on: leader),
            !partition.isRemoved, !partition.usesCompaction
        else { return }
        partition.log.adopt(remote)
        if partition.log.applyDeferredRetention(now: shard.localNode.clusterClock.now) {
            shard.requestFlush(partition)
        }
    }
}
