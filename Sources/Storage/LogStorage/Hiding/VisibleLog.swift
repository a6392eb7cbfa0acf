import KafkaProtocol
import Platform

/// A log as clients see it: without its ``HiddenRecords``.
///
/// All code that stores or copies records uses ``PartitionLog/logStartOffset``, and so treats
/// hidden records like any other.
extension PartitionLog {
    package var hidden: HiddenRecords { sections.hidden }

    /// The log's start for clients, share groups, links and statistics.
    package var visibleStartOffset: Offset {
        max(logStartOffset, min(sections.hidden.end, logEndOffset))
    }

    package var visibleEpochs: LeaderEpochs {
        var visible = epochs
        visible.truncate(before: visibleStartOffset)
        return visible
    }

    /// The bytes that leave this node's disk once the log starts at `offset`: only whole segments do.
    package func freedByteCount(before offset: Offset) -> Int {
        guard offset < logEndOffset else { return byteCount }
        return segments.prefix { $0.nextOffset <= offset }.reduce(0) { $0 + $1.size }
    }

    /// An estimate of the bytes below an offset on this node's disk.
    package func localByteCount(before offset: Offset) -> Int {
        estimatedBytes(of: min(localStartOffset, offset)..<offset)
    }

    /// An estimate of the bytes of a range of offsets; records both on disk and in the bucket count
    /// once.
    package func estimatedBytes(of offsets: Range<Offset>) -> Int {
        let local = offsets.clamped(to: localStartOffset..<Offset(.max))
        var bytes = max(
            0,
            estimatedBytes(from: local.lowerBound) - estimatedBytes(from: local.upperBound)
        )
        let remoteOnly = offsets.clamped(to: logStartOffset..<localStartOffset)
        for extent in remote.extents(from: remoteOnly.lowerBound) {
            let part = extent.offsets.clamped(to: remoteOnly)
            guard !part.isEmpty else { break }
            let share =
                Double(part.upperBound - part.lowerBound)
                / Double(extent.offsets.upperBound - extent.offsets.lowerBound)
            bytes += Int(Double(extent.byteCount) * share)
        }
        return bytes
    }

    /// Applies a committed command; the next retention check drops the segments of final acts.
    package func apply(_ command: HidingCommand, raftIndex: UInt64) {
        sections.hidden.apply(command, raftIndex: raftIndex, logEnd: logEndOffset)
        // Do this even if the section already had the entry, because the checkpoint's log start may
        // be older.
        guard case let end = sections.hidden.deletedBefore, end > .zero else { return }
        deleteRecords(before: min(end, logEndOffset), raftIndex: raftIndex)
    }

    /// Deletes records that an act keeps, on this replica alone, because its disk is full.
    ///
    /// - Returns: Whether it deleted them; a tiered log does so only if that frees a segment.
    package func dropKeptRecords(before offset: Offset) -> Bool {
        guard offset > logStartOffset, offset <= logEndOffset,
            !remote.isTiered || segments.first?.nextOffset ?? Offset(.max) <= offset
        else { return false }
        sections.hidden.droppedBefore = offset
        deleteRecords(before: offset)
        return true
    }

    /// The visible start after retention with these limits, where -1 means no limit.
    package func visibleStart(
        retainingBytes bytes: Int64,
        milliseconds: Milliseconds,
        now: ClusterTime
    ) -> Offset {
        retention.start(of: self, from: visibleStartOffset, limits(bytes, milliseconds), now: now)
    }

    /// The visible start that retention would choose without a hold (``holdRetention(_:)``).
    package func unheldStart(
        retainingBytes bytes: Int64,
        milliseconds: Milliseconds,
        now: ClusterTime
    ) -> Offset {
        let limits = limits(bytes, milliseconds)
        return retention.unheldStart(of: self, from: visibleStartOffset, limits, now: now)
    }

    private func limits(_ bytes: Int64, _ milliseconds: Milliseconds) -> LogConfiguration {
        var limits = configuration
        (limits.retentionBytes, limits.retentionMilliseconds) = (bytes, milliseconds)
        return limits
    }
}
