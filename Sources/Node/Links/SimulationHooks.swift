import Platform

extension CoverageMark {
    package static let positionClamped = Self("position-clamped")
    package static let mirrorGrown = Self("mirror-grown")
    /// A promotion waits for a mirror that is behind its source.
    package static let drainAwaited = Self("drain-awaited")
    package static let drainFinished = Self("drain-finished")
    /// Every partition of a promotion has committed it, and the metadata has not.
    package static let partitionsPromoted = Self("partitions-promoted")
    package static let topicMovedAside = Self("topic-moved-aside")
    package static let mirrorCopiedAnew = Self("mirror-copied-anew")
    package static let mirrorSourceReturned = Self("mirror-source-returned")

    package static let linksMarks: [Self] = [
        positionClamped, mirrorGrown, drainAwaited, drainFinished, partitionsPromoted,
        topicMovedAside, mirrorCopiedAnew, mirrorSourceReturned,
    ]
}

#if CHRONIK_PLANT
extension PlantedMistake {
    /// A position beyond the mirror's end is imported as it is.
    package static let positionNotClamped = Self()
    /// A planned promotion does not wait for the mirrors to reach the source's ends.
    package static let drainSkipped = Self()
    /// A planned promotion does not copy the positions a last time.
    package static let lastPositionsSkipped = Self()
    /// A position that goes back on the source stays where it is here.
    package static let rewindNotFollowed = Self()
    /// Positions are imported before the mirrors have the outputs of the work that they cover.
    package static let cutNotAwaited = Self()
    /// A share group's state is imported before the mirrors have its dead letters and outputs.
    package static let deliveriesOutrunOutputs = Self()
    /// Only the start offsets of share groups follow, and no difference reports that.
    package static let settledRangesNotCarried = Self()
    /// A share group that goes back on the source stays where it is here.
    package static let shareRewindNotFollowed = Self()
    /// The configuration of groups does not follow, and no difference reports that.
    package static let groupConfigsNotFollowed = Self()
    /// An operator's denial of Write to everybody is taken for a fence, and is not copied.
    package static let denialTakenForFence = Self()
    /// A topic whose name exists here is neither mirrored nor named.
    package static let conflictNotReported = Self()
}
#endif
