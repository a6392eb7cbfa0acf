import KafkaProtocol

/// A log as clients see it: without its ``HiddenRecords``.
///
/// Everything that stores or copies records goes by ``PartitionLog/logStartOffset``, and so carries
/// the hidden ones like any other.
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

    /// ``byteCount`` without the segments that hold only hidden records.
    package var visibleByteCount: Int {
        let start = visibleStartOffset
        guard start > logStartOffset else { return byteCount }
        return segments.prefix { $0.nextOffset <= start }.reduce(byteCount) { $0 - $1.size }
    }

    /// The bytes in the bucket without the extents that hold only hidden records.
    package var visibleRemoteByteCount: Int {
        let start = visibleStartOffset
        return remote.extents.prefix { $0.offsets.upperBound <= start }
            .reduce(remote.byteCount) { $0 - $1.byteCount }
    }

    /// An estimate of the bytes below an offset on this node's disk.
    package func localByteCount(before offset: Offset) -> Int {
        estimatedBytes(of: min(localStartOffset, offset)..<offset)
    }

    /// An estimate of the bytes of some records; those both here and in the bucket count once.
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
                Double(part.upperBound.rawValue - part.lowerBound.rawValue)
                / Double(extent.offsets.upperBound.rawValue - extent.offsets.lowerBound.rawValue)
            bytes += Int(Double(extent.byteCount) * share)
        }
        return bytes
    }

    /// Applies a committed command; the segments of final acts go at the next retention.
    package func apply(_ command: HidingCommand, raftIndex: UInt64) {
        sections.hidden.apply(command, raftIndex: raftIndex, logEnd: logEndOffset)
        // Also where the section had the entry already: the checkpoint's start may be older.
        guard case let end = sections.hidden.deletedBefore, end > .zero else { return }
        deleteRecords(before: min(end, logEndOffset), raftIndex: raftIndex)
    }

    /// Deletes records that an act keeps, on this replica alone, because its disk is full.
    ///
    /// - Returns: Whether it has: a tiered log does only if a segment can then go.
    package func dropKeptRecords(before offset: Offset) -> Bool {
        guard offset > logStartOffset, offset <= logEndOffset,
            !remote.isTiered || segments.first?.nextOffset ?? Offset(.max) <= offset
        else { return false }
        sections.hidden.droppedBefore = offset
        deleteRecords(before: offset)
        return true
    }

    /// Where retention by these limits, -1 for none, puts the visible start.
    package func visibleStart(
        retainingBytes bytes: Int64,
        milliseconds: Int64,
        now: Int64
    ) -> Offset {
        retention.start(of: self, from: visibleStartOffset, limits(bytes, milliseconds), now: now)
    }

    /// Where it would put it if nothing held it back (``holdRetention(_:)``).
    package func unheldStart(retainingBytes bytes: Int64, milliseconds: Int64, now: Int64) -> Offset
    {
        let limits = limits(bytes, milliseconds)
        return retention.unheldStart(of: self, from: visibleStartOffset, limits, now: now)
    }

    private func limits(_ bytes: Int64, _ milliseconds: Int64) -> LogConfiguration {
        var limits = configuration
        (limits.retentionBytes, limits.retentionMilliseconds) = (bytes, milliseconds)
        return limits
    }
}
