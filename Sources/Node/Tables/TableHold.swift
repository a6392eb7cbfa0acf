import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import Synchronization

/// Keeps retention and compaction from removing records that a table has yet to read.
///
/// All loops of a node share it. Outdated metadata has lower positions, and so keeps more.
package final class TableHold: RecordHold {
    private let published: PublishedImage
    private let diskIsShort = Atomic(false)

    package init(_ published: PublishedImage) { self.published = published }

    /// Of the segments' volume; while true, only records in the bucket are held.
    var isDiskShort: Bool {
        get { diskIsShort.load(ordering: .relaxed) }
        set { diskIsShort.store(newValue, ordering: .relaxed) }
    }

    package func firstKept(in partition: Partition, from offset: Offset) -> Offset {
        max(offset, firstNeeded(in: partition, by: published.current))
    }

    package func firstNeeded(in partition: Partition, by image: MetadataImage) -> Offset {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .retentionIgnoresTables { return .max }
        #endif
        guard image.storedTopic(partition.topicID)?.writesTable == true,
            !isDiskShort || partition.log.remote.isTiered && !partition.isCompacted
        else { return .max }
        guard let progress = image.tables.live(of: partition.topicID)?.progress else { return 0 }
        let (index, start) = (partition.id.partition, partition.log.logStartOffset)
        // An undo may have brought records back. The writer sees only the leader's start, so a
        // follower with an earlier one would wait for ever.
        guard partition.leaderEpoch != nil else { return progress[index].next }
        if start < progress[index].first { return start }
        let returned = progress.gaps.lazy
            .filter { $0.partition == index && $0.cause == .deleted && $0.end > start }
        return min(progress[index].next, returned.map { max($0.start, start) }.min() ?? .max)
    }

    package func lacksNeededRecords(_ partition: Partition) -> Bool {
        firstNeeded(in: partition, by: published.current) < partition.log.logStartOffset
    }

    package func heldBytes(in partition: Partition) -> (forJobs: Int, forUndo: Int) { (0, 0) }

    package func compactionIsDue(in partition: Partition, before offset: Offset) {}
}
