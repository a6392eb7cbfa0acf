import Platform

extension CoverageMark {
    package static let shareRecordsDeferred = Self("share-records-deferred")
    package static let shareDeferredReread = Self("share-deferred-reread")
    package static let shareKeySearched = Self("share-key-searched")
    package static let shareWaitCorrected = Self("share-wait-corrected")
}

#if CHRONIK_PLANT
extension PlantedMistake {
    /// A deferred record that is read again, and must still wait, is forgotten.
    package static let deferredRecordsForgotten = Self()
    /// A record is delivered although an earlier one of its key is deferred.
    package static let deferredKeyIgnored = Self()
    /// A wait that a wrong clock or timestamp has made too long stays so.
    package static let waitNotCorrected = Self()
}
#endif
