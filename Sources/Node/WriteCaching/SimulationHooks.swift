import Platform

extension CoverageMark {
    package static let cacheLoss = Self("cache-loss")

    package static let writeCachingMarks: [Self] = [cacheLoss]
}

#if CHRONIK_PLANT
extension PlantedMistake {
    /// A leader that may lack cached records serves as if nothing had happened.
    package static let cacheLossUnreported = Self()
    /// Transactional batches and markers are acknowledged without a sync.
    package static let transactionCached = Self()
    /// New records get the offsets of the cached records that were lost.
    package static let cachedOffsetsReused = Self()
}
#endif
