import Platform

/// Each is hit for the partition's Raft group.
extension CoverageMark {
    package static let retentionHeld = Self("retention-held")
    package static let compactionHeld = Self("compaction-held")
    package static let retentionBoundReached = Self("retention-bound-reached")
    /// A replica whose disk stays full has given up jobs without their letters.
    package static let heldJobsDropped = Self("held-jobs-dropped")

    static let retentionMarks = [
        retentionHeld, compactionHeld, retentionBoundReached, heldJobsDropped,
    ]
}

#if CHRONIK_PLANT
extension PlantedMistake {
    /// Retention deletes the unsettled jobs of a group with queue settings.
    package static let retentionIgnoresJobs = Self()
    /// Only a partition's leader keeps unsettled jobs.
    package static let followerIgnoresJobs = Self()
    /// Compaction removes unsettled jobs.
    package static let compactionIgnoresJobs = Self()
    /// At the bound, the segment goes while the letters of its jobs are still owed.
    package static let holdEndsBeforeLetter = Self()
    /// Jobs that are settled while a recovery point is written may be removed before it has them.
    package static let capturedJobsNotKept = Self()
    /// A queue's jobs lose their hold as soon as its group is reset or deleted.
    package static let holdEndsWithGroup = Self()
}
#endif
