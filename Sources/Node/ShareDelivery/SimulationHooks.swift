import Platform

extension CoverageMark {
    package static let shareLockExpired = Self("share-lock-expired")
    package static let shareBatchReread = Self("share-batch-reread")
    package static let deadLettersWritten = Self("dead-letters-written")
    package static let deadLettersRetried = Self("dead-letters-retried")
    package static let deadLettersHeld = Self("dead-letters-held")
    package static let deadLetterOversized = Self("dead-letter-oversized")
    package static let deadLetterReduced = Self("dead-letter-reduced")
    package static let deadLetterCircleBroken = Self("dead-letter-circle-broken")
    package static let shareUpdatesProposed = Self("share-updates-proposed")
    /// For the partition's Raft group.
    package static let shareLocksDropped = Self("share-locks-dropped")
    package static let shareRangesResumed = Self("share-ranges-resumed")
    package static let shareRecordsExpired = Self("share-records-expired")
    package static let shareRecordCompacted = Self("share-record-compacted")

    package static let shareDeliveryMarks: [Self] =
        [
            shareLockExpired, shareBatchReread, deadLettersWritten, deadLettersRetried,
            deadLettersHeld, deadLetterOversized, deadLetterReduced, deadLetterCircleBroken,
            shareUpdatesProposed, shareRangesResumed, shareRecordsExpired,
            shareRecordCompacted, shareLocksDropped, shareRecordsDeferred, shareDeferredReread,
            shareKeySearched, shareWaitCorrected,
        ] + retentionMarks
}

#if CHRONIK_PLANT
extension PlantedMistake {
    /// An acknowledgement gets its response before it is committed.
    package static let acknowledgementNotAwaited = Self()
    /// A record is archived while its dead letter is on its way.
    package static let archivedBeforeLetter = Self()
    /// A record whose letter would exceed the target's limit is settled without one.
    package static let oversizedLetterDropped = Self()
    /// A new leader does not look at the keys of records that were delivered before.
    package static let keyOrderNotRebuilt = Self()
    /// A new leader does not wait for the back-off of released records.
    package static let backoffForgotten = Self()
    /// A checkpoint has a share group's frontier, and omits its unsettled records.
    package static let unsettledRecordsForgotten = Self()
    /// Aborted records are delivered under `read_committed`.
    package static let abortedRecordsDelivered = Self()
    /// A job that fails while an act hides it is settled at once, with an empty letter or none.
    package static let hiddenJobSettled = Self()
}
#endif
