import LogStorage
import NodeCore
import Platform

/// The fetches that watch one partition for its next change.
///
/// All state that a read depends on calls ``changed()`` when it is set: the log's offsets, the
/// leadership, the membership, and the partition's removal. So the watches fire before a produce with
/// `acks=all` is acknowledged; one with `acks=1` may be acknowledged before its batch is committed.
final class PartitionFetches {
    /// The number of changes; a read records it, so that a watch that is set later misses none.
    private(set) var changeCount = 0
    /// How often a fetch has read the partition.
    private(set) var readCount = 0
    /// Whether a consumer was sent to a follower, which should then learn of commits promptly.
    var haveUsedFollowers = false
    private var watches: [(list: ChangedPartitions, watch: PartitionWatch)] = []

    var watchCount: Int { watches.count }

    func countRead() { readCount += 1 }

    func follow(_ log: PartitionLog) {
        log.onChange = { [self] in changed() }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .logStartNotMarked {
            var end = log.logEndOffset
            log.onChange = { [self, unowned log] in
                if log.logEndOffset != end { changed() }
                end = log.logEndOffset
            }
        }
        #endif
    }

    /// Adds `watch` to `list` at the first change after change count `seen`, or at once if there
    /// has been one.
    func add(_ watch: PartitionWatch, for list: ChangedPartitions, after seen: Int) {
        if seen == changeCount { watches.append((list, watch)) } else { list.add(watch) }
    }

    func has(_ watch: PartitionWatch, for list: ChangedPartitions) -> Bool {
        watches.contains { $0.list === list && $0.watch == watch }
    }

    func remove(_ watch: PartitionWatch, for list: ChangedPartitions) {
        watches.removeAll { $0.list === list && $0.watch == watch }
    }

    /// Fires and removes all watches, so that a consumer that never returns adds no cost to later
    /// changes.
    func changed() {
        changeCount += 1
        guard !watches.isEmpty else { return }
        for index in watches.indices { watches[index].list.add(watches[index].watch) }
        watches.emptyForNextFetch()
    }
}
