import LogStorage
import Partitions
import Platform

/// The operations that a purge needs from a shard's tiering.
extension ShardMaintenance {
    /// Returns once every object that was begun before this call is written, or has failed.
    package func waitForBegunObjects(on shard: isolated PartitionShard) async {
        guard let uploader, let rewriter else { return }
        let (uploads, round) = (uploader.unfinishedObjects, rewriter.currentRound)
        while !uploads.isDisjoint(with: uploader.unfinishedObjects)
            || (round != nil && rewriter.currentRound == round)
        {
            await shard.loop.sleep(for: .milliseconds(50))
        }
    }

    /// Has this loop's leaders move their extents out of the objects, without deleted records.
    ///
    /// - Returns: The objects in which a leader still has extents.
    package func evacuate(
        _ objects: Set<ObjectName>,
        on shard: isolated PartitionShard
    ) -> Set<ObjectName> {
        rewriter?.evacuate(objects, on: shard) ?? []
    }
}
