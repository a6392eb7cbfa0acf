import Platform

extension CoverageMark {
    package static let coldRead = Self("cold-read")
    package static let segmentRolled = Self("segment-rolled")
    package static let segmentNotWritten = Self("segment-not-written")
    package static let indexEntriesHeld = Self("index-entries-held")
    package static let flushSyncShared = Self("flush-sync-shared")
    package static let writeSyncShared = Self("write-sync-shared")
    package static let writeSyncedByFile = Self("write-synced-by-file")
    package static let retentionDropped = Self("retention-dropped")
    package static let snapshotBehindLogStart = Self("snapshot-behind-log-start")
    package static let writtenAheadCut = Self("written-ahead-cut")
    package static let writtenAheadAdopted = Self("written-ahead-adopted")
    package static let writtenUnbuffered = Self("written-unbuffered")
    package static let writtenBuffered = Self("written-buffered")
    package static let writtenOverOldBytes = Self("written-over-old-bytes")
    package static let adoptedBesideWrite = Self("adopted-beside-write")
    package static let segmentFileReused = Self("segment-file-reused")
    package static let spareExpired = Self("spare-expired")
    package static let oldBytesExpired = Self("old-bytes-expired")
    package static let segmentFreedInSteps = Self("segment-freed-in-steps")
    package static let cleaningFinished = Self("cleaning-finished")
    package static let keyMapFull = Self("key-map-full")
    package static let tombstoneDropped = Self("tombstone-dropped")
    package static let abortedRecordsDropped = Self("aborted-records-dropped")
    package static let markerDropped = Self("marker-dropped")
    package static let localSegmentDropped = Self("local-segment-dropped")
    package static let snapshotSkipsRemote = Self("snapshot-skips-remote")
    package static let prefixDownloaded = Self("prefix-downloaded")
    package static let checkpointReserveUsed = Self("checkpoint-reserve-used")
    package static let blockedDeletionFollowed = Self("blocked-deletion-followed")
    package static let writtenAheadAbandoned = Self("written-ahead-abandoned")
    package static let retentionHidden = Self("retention-hidden")
    package static let hiddenRecordsDeleted = Self("hidden-records-deleted")

    package static let logStorageMarks: [Self] = [
        coldRead, segmentRolled, segmentNotWritten, flushSyncShared, retentionDropped,
        snapshotBehindLogStart, writtenAheadCut, writtenAheadAdopted, cleaningFinished, keyMapFull,
        tombstoneDropped, abortedRecordsDropped, markerDropped, localSegmentDropped,
        snapshotSkipsRemote, prefixDownloaded, writtenUnbuffered, writtenBuffered,
        writtenOverOldBytes, adoptedBesideWrite, segmentFileReused, spareExpired, oldBytesExpired,
        segmentFreedInSteps, retentionHidden, hiddenRecordsDeleted, indexEntriesHeld,
        writeSyncShared, writeSyncedByFile,
    ]
}

#if CHRONIK_PLANT
extension PlantedMistake {
    /// No batch is recognized as a duplicate.
    package static let duplicateTaken = Self()
    /// A checkpoint has no producers.
    package static let producersForgotten = Self()
    /// A checkpoint names segments that are not synced.
    package static let checkpointBeforeSync = Self()
    /// A round of flushes renames its checkpoints without having synced the volume.
    package static let sharedSyncSkipped = Self()
    /// A direct write is referenced in the WAL without an fdatasync of its segment.
    package static let referenceBeforeSync = Self()
    /// A round of direct writes is referenced in the WAL without a sync of the volume.
    package static let roundNotSynced = Self()
    /// A round of direct writes syncs the volume before its last partition is written.
    package static let roundSyncedEarly = Self()
    /// A round of direct writes counts as durable although its sync has failed.
    package static let roundErrorIgnored = Self()
    /// A round makes no sync if another round has begun one since it was written.
    package static let otherRoundsSyncTrusted = Self()
    /// A round opens the volume only for its sync, and misses errors that were reported before.
    package static let volumeOpenedAfterWrites = Self()
    /// A round that syncs file by file only starts their write-back.
    package static let writeBackTakenForSync = Self()
    /// A flush adopts the batch that is written ahead at its offset, whatever its leader epoch.
    package static let adoptedByOffset = Self()
    /// Startup treats the files that only references name as leftovers.
    package static let startDeletesReferenced = Self()
    /// A flush rewrites batches that are in place, and pads over those that follow them.
    package static let flushPadsWrittenAhead = Self()
    /// A buffered write is left in the page cache.
    package static let bufferedNotSynced = Self()
    /// The directory is not synced after a spare file has got the name of a segment.
    package static let reusedNameNotSynced = Self()
    /// A flush that writes batches overlaps with direct writes, like one that only adopts.
    package static let flushOverlapsWrite = Self()
    /// An index entry is trusted without checking the batch that it names.
    package static let indexEntryTrusted = Self()
    /// A snapshot keeps a prefix of a compacted log.
    package static let compactedPrefixKept = Self()
    /// Retired segments are removed before the checkpoint that no longer names them.
    package static let retiredBeforeCheckpoint = Self()
    /// A log that came as a snapshot begins where the sender's does.
    package static let logStartGoesBack = Self()
    /// A batch that is read from a segment is served without checking its CRC.
    package static let readNotChecked = Self()
    /// The scrubber, and the survey before a repair, do not check CRCs.
    package static let scrubberSkipsChecksum = Self()
    /// An index is rebuilt and not written.
    package static let rebuiltIndexNotWritten = Self()
    /// A read begins one batch too late, now and then.
    package static let fetchSkips = Self()
    /// Tombstones are dropped without waiting for `delete.retention.ms`.
    package static let tombstoneDroppedEarly = Self()
    /// Compaction removes a log's last record, and no fetch marks the gap.
    package static let lastBatchRemoved = Self()
    /// A record beyond the end of a pass is mistaken for an older record with its key.
    package static let newestRecordRemoved = Self()
    /// A pass skips the segments that earlier passes have cleaned.
    package static let olderValueKept = Self()
    /// A checkpoint omits the aborted transactions.
    package static let abortsForgotten = Self()
    /// The cleaner drops a marker while records of its transaction are left.
    package static let markerDroppedEarly = Self()
    /// An aborted record supersedes a committed one of its key.
    package static let abortedRecordSupersedes = Self()
    /// Local retention drops segments that are not in the bucket yet.
    package static let localDroppedBeforeUpload = Self()
    /// A replica that installs a snapshot keeps its own list of extents.
    package static let snapshotOmitsRemote = Self()
    /// A block from the bucket is served without checking its checksum.
    package static let remoteReadNotChecked = Self()
    /// The bucket counts as cleaned while it still has superseded and aborted records.
    package static let cleanedBeforeUpload = Self()
    /// A recovery point is written without uploading the records up to its cut.
    package static let pointNotUploaded = Self()
    /// Retention drops the segments whose records are hidden.
    package static let keptRecordsDropped = Self()
    /// A snapshot leaves out the uploaded segments, and the replica never fetches them.
    package static let tieredReplicaEmptied = Self()
    /// A checkpoint is written only into free space.
    package static let checkpointNeedsSpace = Self()
    /// A replica learns of deleted records only from its Raft log.
    package static let deletionWaitsForEntries = Self()
    /// A segment stays until its directly written batches are flushed, even if all are deleted.
    package static let newestSegmentHeld = Self()
}
#endif
