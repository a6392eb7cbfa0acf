import KafkaProtocol
import Platform

/// The index entries of the batches that a flush adopts in one segment; direct writes only count them.
struct AdoptedIndexes {
    /// The segment with the batches so far.
    private(set) var segment: Segment
    private let before: Segment
    private var builder = SegmentIndexBuilder(intervalBytes: 0)

    init(after segment: Segment) {
        self.segment = segment
        before = segment
    }

    /// Adds a batch; `place` is the state of the segment with this batch as its last.
    mutating func add(_ batch: RecordBatch, endOf place: Segment) {
        let isIndexed = place.indexEntries > segment.indexEntries
        builder.add(batch, to: &segment, isIndexed: isIndexed)
        segment = place
    }

    /// Blocks; the indexes of a sealed segment are synced.
    func write(sealing: Bool, _ scope: SyncScope) throws(FileError) {
        let isStopping = segment.files.unwrittenIndexes.writesAtOnce
        guard segment.size > before.size || sealing || isStopping else { return }
        let directory = segment.files.directory
        do {
            try builder.store(after: before, size: segment.size, syncing: sealing ? scope : nil)
            if before.size == 0 { try scope.syncDirectory(directory.path, directory.files) }
        } catch {
            // On a full disk, adoption must succeed before retention can free space, and an index
            // can be rebuilt.
            guard error.reason == .noSpace else { throw error }
            segment.files.isIndexDamaged = true
        }
    }
}
