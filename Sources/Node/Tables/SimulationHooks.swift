import Platform

extension CoverageMark {
    /// A version's files are in the store, and it is not proposed yet.
    package static let tableFilesWritten = Self("table-files-written")
    /// A version is committed, and not published yet.
    package static let tableCommitted = Self("table-committed")
    package static let tableCommitRefused = Self("table-commit-refused")
    package static let tableFilesMerged = Self("table-files-merged")
    package static let tableGarbageDeleted = Self("table-garbage-deleted")
    package static let tableGapRecorded = Self("table-gap-recorded")
    package static let tableGapFilled = Self("table-gap-filled")
    package static let tableErased = Self("table-erased")

    package static let tableMarks: [Self] = [
        tableFilesWritten, tableCommitted, tableCommitRefused, tableFilesMerged,
        tableGarbageDeleted,
        tableGapRecorded, tableGapFilled, tableErased,
    ]
}

#if CHRONIK_PLANT
extension PlantedMistake {
    /// A table gets the records of aborted transactions.
    package static let tableReadsAborted = Self()
    /// A version is published before it is committed.
    package static let tablePublishedEarly = Self()
    /// Retention and compaction do not wait for a table.
    package static let retentionIgnoresTables = Self()
    /// A table skips deleted records without recording a gap.
    package static let tableGapNotRecorded = Self()
    /// Files are deleted although a kept recovery point needs them.
    package static let tableIgnoresPoints = Self()
    /// A table counts as erased while its data files remain.
    package static let tableKeepsPurgedRows = Self()
}
#endif
