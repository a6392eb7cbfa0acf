import Platform

extension CoverageMark {
    /// A new leader continues a copy that another has begun.
    package static let mirrorResumed = Self("mirror-resumed")
    package static let mirrorBeganLate = Self("mirror-began-late")
    package static let mirrorCopiedCompacted = Self("mirror-copied-compacted")
    package static let mirrorStartFollowed = Self("mirror-start-followed")
    package static let mirrorOvertaken = Self("mirror-overtaken")
    package static let mirrorComparedInFull = Self("mirror-compared-in-full")
    package static let mirrorAudited = Self("mirror-audited")
    package static let mirrorPostponed = Self("mirror-postponed")
    package static let mirrorFailed = Self("mirror-failed")
    package static let mirrorPromotionProposed = Self("mirror-promotion-proposed")
    package static let mirrorTransactionAborted = Self("mirror-transaction-aborted")
    package static let mirrorRejoined = Self("mirror-rejoined")
    package static let mirrorUndoFollowed = Self("mirror-undo-followed")
    package static let mirrorPassedLoss = Self("mirror-passed-loss")

    package static let mirroringMarks: [Self] = [
        mirrorResumed, mirrorBeganLate, mirrorCopiedCompacted, mirrorStartFollowed,
        mirrorPostponed, mirrorFailed, mirrorPromotionProposed, mirrorTransactionAborted,
        mirrorRejoined, mirrorOvertaken, mirrorComparedInFull, mirrorAudited, mirrorUndoFollowed,
        mirrorPassedLoss,
    ]
}

#if CHRONIK_PLANT
extension PlantedMistake {
    /// A mirror has a gap batch in place of each abort marker.
    package static let abortMarkerNotCopied = Self()
    /// A mirror keeps what its source deletes.
    package static let logStartNotFollowed = Self()
    /// A mirror deletes input with its source, although the outputs are not mirrored yet.
    package static let startOutrunsPositions = Self()
    /// A failover leaves the open transactions open.
    package static let openTransactionsKept = Self()
    /// A mirror trusts the source's epochs, and compares no record.
    package static let overlapNotCompared = Self()
    /// Records that return at the source are neither mirrored nor named as a difference.
    package static let sourceUndoNotFollowed = Self()
    /// A source's loss of cached records fails the mirror, like a divergence.
    package static let cachedLossStopsMirror = Self()
}
#endif
