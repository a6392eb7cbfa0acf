import Platform

extension CoverageMark {
    package static let remoteBlockEvicted = Self("remote-block-evicted")
    package static let remoteTimestampFound = Self("remote-timestamp-found")
    package static let remoteGapRead = Self("remote-gap-read")
    package static let recoveryPointDeleted = Self("recovery-point-deleted")
    package static let objectsCollected = Self("objects-collected")
    package static let prefixClaimed = Self("prefix-claimed")
    package static let ownershipDenied = Self("ownership-denied")
    package static let storeThrottled = Self("store-throttled")

    package static let objectStorageMarks: [Self] = [
        remoteBlockEvicted, remoteTimestampFound, remoteGapRead, recoveryPointDeleted,
        objectsCollected, prefixClaimed, ownershipDenied, storeThrottled,
    ]
}

#if CHRONIK_PLANT
extension PlantedMistake {
    /// A remote read serves batches beyond the offsets of their extent.
    package static let extentEndIgnored = Self()
    /// The collector keeps only the objects that the newest recovery point names.
    package static let collectorIgnoresOlderPoints = Self()
    /// A cluster writes and deletes without checking for a later owner.
    package static let ownershipNotChecked = Self()
    /// A cluster uploads and deletes although another has raised the bucket's generation.
    package static let bucketGenerationIgnored = Self()
    /// An upload is committed without checking afterwards that the bucket is still the cluster's.
    package static let uploadNotConfirmed = Self()
    /// A recovery point has the tables as of its end, which may be ahead of its logs.
    package static let pointHasLaterTables = Self()
    /// A restored cluster collects the objects of a predecessor that still runs.
    package static let predecessorCollected = Self()
}
#endif
