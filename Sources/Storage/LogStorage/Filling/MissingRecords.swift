import KafkaProtocol
import Platform

/// Records before a replica's first segment that it should have on its disk.
///
/// A replica that lacks such records is *filling*. They follow from the log and its configuration,
/// so nothing is stored, and it does not matter how the replica came to lack them.
package struct MissingRecords: Sendable, Equatable {
    /// They end at ``PartitionLog/localStartOffset``.
    package let offsets: Range<Offset>
    /// An estimate; `nil` unless the bucket has them all.
    package let byteCount: Int?
}

extension PartitionLog {
    /// Whether some of the log's records are not on this node's disk.
    package var lacksPrefix: Bool { localStartOffset > logStartOffset }

    /// Like ``localStartOffset``, without copied segments that no checkpoint names yet.
    package var durableStartOffset: Offset {
        max(localStartOffset, checkpoint.segments.first?.baseOffset ?? checkpoint.logEndOffset)
    }

    /// The records that local retention keeps and this replica lacks; `nil` if it is whole.
    package func missingRecords(now: ClusterTime) -> MissingRecords? {
        guard lacksPrefix else { return nil }
        guard remote.isTiered, !staysWhole else { return missingRecords(from: logStartOffset) }
        // A log that has stopped uploading has no local retention: it keeps what it has, and the
        // bucket may be far larger than the disk.
        var first = uploadedEndOffset
        if let limits = configuration.localRetention {
            // The bucket keeps the hidden records for an undo.
            var kept = max(visibleStartOffset, retention.droppedBefore(under: limits, now: now))
            kept = firstKept(from: kept, retainingBytes: limits.bytes)
            kept = firstKept(from: kept, retainingMilliseconds: limits.milliseconds, now: now)
            first = min(first, kept)
        }
        // Extents may be cleaned less than the segments, and the cleaner then needs the whole log.
        let wasCompacted = first < localStartOffset && sections[.compaction] != nil
        return missingRecords(from: wasCompacted ? logStartOffset : first)
    }

    /// The records from `first` on that this replica lacks; `nil` if there are none.
    package func missingRecords(from first: Offset) -> MissingRecords? {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .tieredReplicaEmptied, !staysWhole { return nil }
        #endif
        let (start, end) = (max(first, logStartOffset), localStartOffset)
        // During a restore a gap stands for the extents that are yet to be committed.
        guard start < end, sections.restoreEpoch != CheckpointSections.restoreInProgress else {
            return nil
        }
        return MissingRecords(
            offsets: start..<end,
            byteCount: end <= remote.end ? estimatedBytes(of: start..<end) : nil
        )
    }

    /// The start of the newest extents with which the log has `limit` bytes on its disk.
    private func firstKept(from first: Offset, retainingBytes limit: Int64) -> Offset {
        guard limit >= 0 else { return first }
        let end = localStartOffset
        var (start, lacking) = (end, Int(limit) - byteCount)
        let count = remote.extents.firstPosition { $0.offsets.lowerBound >= end }
        for extent in remote.extents[..<count].reversed() {
            guard lacking > 0, start > first else { break }
            start = extent.offsets.lowerBound
            lacking -=
                extent.offsets.upperBound > end ? estimatedBytes(of: start..<end) : extent.byteCount
        }
        return max(first, start)
    }

    /// The start of the first extent whose missing records are not all older than `limit`.
    private func firstKept(
        from first: Offset,
        retainingMilliseconds limit: Milliseconds,
        now: ClusterTime
    ) -> Offset {
        let end = localStartOffset
        guard first < end else { return first }
        var limits = configuration
        limits.retentionMilliseconds = limit
        // The missing records were written before the first segment was begun.
        let begun = min(segments.first?.created ?? now, now)
        for extent in remote.extents(from: first) {
            guard extent.offsets.lowerBound < end else { break }
            let written = min(extent.uploaded, begun)
            // The timestamp of a partly local extent may be that of a local record.
            let newest =
                extent.offsets.upperBound > end
                ? min(extent.maxTimestamp, written.rawValue) : extent.maxTimestamp
            guard Retention.isTooOld(newest, lastWritten: written, limits, now: now) else {
                return max(first, extent.offsets.lowerBound)
            }
        }
        return end
    }
}
