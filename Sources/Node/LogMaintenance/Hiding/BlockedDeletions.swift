import Bytes
import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform

/// How far a partition's leader has deleted its records, or is trying to.
struct DeletedOffsets: Sendable {
    /// The records below it are deleted for good.
    var deleted = Offset.zero
    /// The records below it are hidden, or their deletion awaits its commit.
    var requested = Offset.zero

    static let layout = Layout.constant(Self()).then(\.deleted).then(\.requested)
}

extension DeletedOffsets {
    /// `nil` unless the replica leads, and its start is the cluster's.
    init?(of partition: Partition) {
        let log = partition.log
        guard partition.leaderEpoch != nil, partition.startRefusal == nil else { return nil }
        let hasDropped = log.hidden.droppedBefore >= log.logStartOffset
        deleted = hasDropped ? log.hidden.deletedBefore : log.logStartOffset
        requested = max(log.visibleStartOffset, partition.pendingDeletions.max() ?? .zero)
    }
}

/// Frees the deleted records of replicas whose full disk keeps them from applying the deletion.
///
/// The command that deletes records follows earlier entries in the Raft log, for which there may be
/// no space. So such a replica takes the offsets from the leader's memory. Records that are not
/// deleted for good count as dropped for lack of space, as in ``HiddenRetention``.
final class BlockedDeletions: PartitionObserver, @unchecked Sendable {
    // Unchecked: confined to the shard's loop.
    private weak var shard: PartitionShard?
    private let drops: KeptRecordDrops
    private var isRunning = false

    init(shard: PartitionShard, drops: KeptRecordDrops) {
        (self.shard, self.drops) = (shard, drops)
    }

    func retentionIsDue(in partition: Partition) {
        guard !isRunning, let shard, shard.localNode.published.read({ $0.featureLevel }) >= .level6
        else { return }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .deletionWaitsForEntries { return }
        #endif
        shard.loop.preconditionInEventLoop()
        isRunning = true
        Task(executorPreference: shard.loop) { [self] in
            await shard.loop.sleep(for: HiddenRetention.fullDiskTimeout)
            await run(on: shard)
            isRunning = false
        }
    }

    func stop() { shard = nil }

    /// A replica may still write to allocated space, while a majority of its group cannot.
    private func isFull(_ shard: isolated PartitionShard) async -> Bool {
        guard !shard.status.isDiskFull else { return true }
        let space = await DiskSpace.measure(in: shard.dataDisk, on: shard.dataDisk.coldReader)
        // Some file systems report zero for both figures.
        return space.total > 0 && space.free == 0
    }

    private func run(on shard: isolated PartitionShard) async {
        let partitions = shard.partitions.values
            .filter { !$0.isInternal && (!$0.log.segments.isEmpty || $0.log.hasWrittenAhead) }
            .sorted { $0.groupID < $1.groupID }
        // A leader that does not respond must not delay the partitions of the others.
        var unresponsive: Set<NodeID> = []
        for partition in partitions {
            guard self.shard != nil, await isFull(shard) else { return }
            var offsets = DeletedOffsets(of: partition)
            if partition.leaderEpoch == nil, let leader = partition.knownLeader?.id,
                !unresponsive.contains(leader)
            {
                let reference = PartitionReference(partition.id, groupID: partition.groupID)
                let asked = shard.loop.clock.monotonic
                offsets = await shard.localNode.repairPeers.deleted(in: reference, on: leader)
                if shard.loop.clock.monotonic - asked >= RepairPeers.statusTimeout {
                    unresponsive.insert(leader)
                }
            }
            guard let offsets, await isFull(shard), self.shard != nil, !partition.isRemoved else {
                continue
            }
            drop(offsets, in: partition)
        }
    }

    private func drop(_ offsets: DeletedOffsets, in partition: Partition) {
        let (log, before) = (partition.log, partition.log.logStartOffset)
        log.deleteRecords(before: min(offsets.deleted, log.logEndOffset))
        let requested = min(offsets.requested, log.logEndOffset)
        if log.freedByteCount(before: requested) > 0 {
            drops.drop(in: partition, before: requested)
        }
        guard log.logStartOffset > before else { return }
        CoverageMark.blockedDeletionFollowed.hit()
        partition.dropDeletedSegments()
    }
}
