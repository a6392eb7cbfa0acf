import Bytes
import KafkaProtocol
import Platform

/// The segments that a log may keep when a snapshot replaces it.
///
/// Segments hold committed batches. So whole segments can stay, up to the last offset at which both
/// logs have the same leader epoch: by Raft's log matching, the earlier entries are then the same
/// too.
package struct LogPrefix: Sendable {
    private let segments: [Segment]
    private let epochs: LeaderEpochs
    /// The ``CompactionState`` of these segments, if the log was ever compacted.
    private let compaction: ByteSlice?

    /// Nothing is kept.
    package static let none = LogPrefix([], epochs: LeaderEpochs(), compaction: nil)

    init(_ segments: [Segment], epochs: LeaderEpochs, compaction: ByteSlice?) {
        self.segments = segments.filter { $0.size > 0 }
        self.epochs = epochs
        self.compaction = compaction
    }

    /// Whether the other log's compaction state also holds for the segments that are kept up to
    /// `end`.
    ///
    /// Otherwise this log might keep an old value whose tombstone the other log has dropped. It
    /// holds if the states are equal and no arriving batch was cleaned, as for a snapshot that
    /// follows another.
    private func fitsCompaction(of other: Checkpoint, upTo end: Offset) -> Bool {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .compactedPrefixKept { return true }
        #endif
        guard compaction == other.sections[.compaction] else { return false }
        return compaction == nil
            || end > CompactionState(other.sections).upTo && !other.remote.isTiered
    }

    /// The segments that can be kept when `other` replaces this log.
    func kept(in other: Checkpoint) -> [Segment] {
        let common = commonEnd(with: other)
        let kept = segments.filter {
            $0.nextOffset <= common && $0.nextOffset > other.logStartOffset
        }
        guard let first = kept.first, let last = kept.last,
            fitsCompaction(of: other, upTo: last.nextOffset),
            let start = other.segments.first?.baseOffset, last.nextOffset >= start,
            // A log that is still filling may begin anywhere in the bucket.
            first.baseOffset <= max(other.logStartOffset, start, other.remote.end)
        else { return [] }
        return kept
    }

    /// The offset up to which both logs were written by the same leaders.
    private func commonEnd(with other: Checkpoint) -> Offset {
        var end = min(segments.last?.nextOffset ?? .zero, other.logEndOffset)
        for entry in epochs.entries.reversed() where entry.startOffset < end {
            if let index = other.epochs.entries.firstIndex(where: { $0.epoch == entry.epoch }) {
                let theirs = other.epochs.entries[index...]
                let theirEnd = theirs.dropFirst().first?.startOffset ?? other.logEndOffset
                let common = min(end, theirEnd)
                if common > entry.startOffset && common > theirs[index].startOffset {
                    return common
                }
            }
            end = entry.startOffset
        }
        return .zero
    }
}
