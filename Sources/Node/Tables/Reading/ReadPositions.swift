import ClusterMetadata
import KafkaProtocol
import Platform

/// Offsets of one partition that a table has yet to read.
struct UnreadRange: Sendable, Equatable {
    enum Kind: Sendable {
        /// From the table's position to the end that the log had when the round began.
        case newRecords
        /// Part of a gap, whose records have returned.
        case gap
    }

    let partition: Int32
    let kind: Kind
    var start: Offset
    let end: Offset
}

/// Moves a table's positions, and records every offset that they pass without reading it as a gap.
struct ReadPositions {
    private(set) var progress: TableProgress
    private let now: ClusterTime

    init(_ progress: TableProgress, at now: ClusterTime) {
        (self.progress, self.now) = (progress, now)
    }

    /// Brings a position into the log that its leader has described, and returns what is unread.
    mutating func unread(in partition: Int32, of log: LogReading) -> [UnreadRange] {
        var position = progress[partition]
        if let divergence = log.divergence {
            let end = min(divergence, position.next)
            remove(end..<Offset.max, from: partition)
            record(.diverged, end..<position.next, in: partition)
            position.first = min(position.first, end)
            position.compactedEnd = min(position.compactedEnd, end)
            (position.next, position.epoch) = (end, .none)
        }
        if log.start < position.first {
            // An undo has brought back records that were deleted when the table began.
            record(.deleted, log.start..<position.first, in: partition)
            position.first = log.start
        }
        if position.next < log.start {
            record(.deleted, position.next..<log.start, in: partition)
            (position.next, position.epoch) = (log.start, .none)
        }
        if position != progress[partition] { progress[partition] = position }
        noteCompaction(before: log.compactedEnd, in: partition)
        let returned = progress.gaps.filter { $0.partition == partition && $0.cause == .deleted }
            .map {
                UnreadRange(
                    partition: partition,
                    kind: .gap,
                    start: max($0.start, log.start),
                    end: $0.end
                )
            }
        let new = UnreadRange(
            partition: partition,
            kind: .newRecords,
            start: position.next,
            end: log.end
        )
        return (returned + [new]).filter { $0.start < $0.end }
    }

    /// Compaction passes a table's position only while the table is off, or a disk is short.
    mutating func noteCompaction(before end: Offset, in partition: Int32) {
        let known = max(progress[partition].next, progress[partition].compactedEnd)
        guard end > known else { return }
        record(.compacted, known..<end, in: partition)
        progress[partition].compactedEnd = end
    }

    /// The records of `range` before `next` have become rows; `epoch` is that of the last batch.
    mutating func advance(_ range: inout UnreadRange, to next: Offset, epoch: LeaderEpoch) {
        guard next > range.start else { return }
        switch range.kind {
        case .newRecords:
            // Otherwise the table would skip offsets without a gap, or get their rows twice.
            precondition(
                range.start == progress[range.partition].next,
                "partition \(range.partition) is read from \(range.start), but its position is \(progress[range.partition].next)"
            )
            (progress[range.partition].next, progress[range.partition].epoch) = (next, epoch)
        case .gap:
            CoverageMark.tableGapFilled.hit()
            remove(range.start..<min(next, range.end), from: range.partition)
        }
        range.start = next
    }

    private mutating func record(
        _ cause: TableGap.Cause,
        _ offsets: Range<Offset>,
        in partition: Int32
    ) {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .tableGapNotRecorded { return }
        #endif
        CoverageMark.tableGapRecorded.hit()
        var gap = TableGap(
            partition: partition,
            start: offsets.lowerBound,
            end: offsets.upperBound,
            cause: cause,
            time: now
        )
        let adjacent = progress.gaps.firstIndex {
            $0.partition == partition && $0.cause == cause && $0.end == gap.start
        }
        if let adjacent { gap.start = progress.gaps.remove(at: adjacent).start }
        replaceGaps(by: progress.gaps + [gap])
    }

    /// Takes offsets out of the gaps that could still be filled.
    private mutating func remove(_ offsets: Range<Offset>, from partition: Int32) {
        replaceGaps(
            by: progress.gaps.flatMap { gap -> [TableGap] in
                guard gap.partition == partition, gap.cause == .deleted else { return [gap] }
                var (before, after) = (gap, gap)
                before.end = min(gap.end, offsets.lowerBound)
                after.start = max(gap.start, offsets.upperBound)
                return [before, after].filter { $0.start < $0.end }
            }
        )
    }

    private mutating func replaceGaps(by gaps: [TableGap]) {
        progress.gaps = gaps.suffix(TableProgress.maxGaps)
        progress.omittedGaps += Int64(gaps.count - progress.gaps.count)
    }
}
