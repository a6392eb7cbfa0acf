package import Platform

extension CoverageMark {
    package static let voteGranted = Self("vote-granted")
    package static let electionWon = Self("election-won")
    package static let logTruncated = Self("log-truncated")
    package static let entriesMoved = Self("entries-moved")
    package static let logEndLost = Self("log-end-lost")
    package static let abstentionEnded = Self("abstention-ended")
    package static let entriesCached = Self("entries-cached")
    package static let cacheRecovered = Self("cache-recovered")
    package static let journalSuspended = Self("journal-suspended")
    package static let cacheAbstention = Self("cache-abstention")
    package static let snapshotSent = Self("snapshot-sent")
    package static let snapshotNotTaken = Self("snapshot-not-taken")
    package static let snapshotInstalled = Self("snapshot-installed")
    package static let snapshotNotWanted = Self("snapshot-not-wanted")
    package static let snapshotWaitsForFreeSpace = Self("snapshot-waits-for-free-space")
    package static let leadershipHandedOver = Self("leadership-handed-over")

    package static let raftRuntimeMarks: [Self] = [
        voteGranted, electionWon, logTruncated, entriesMoved, logEndLost, abstentionEnded,
        snapshotSent, snapshotNotTaken, snapshotInstalled, snapshotNotWanted,
        snapshotWaitsForFreeSpace,
        leadershipHandedOver, entriesCached, cacheAbstention, cacheRecovered, journalSuspended,
    ]
}

#if CHRONIK_PLANT
extension PlantedMistake {
    /// A replica that lost its segments starts over with an empty log, and votes.
    package static let refilledReplicaVotes = Self()
    /// A replica does not persist its vote.
    package static let voteForgotten = Self()
    /// A direct write overwrites replaced entries before their replacement is durable.
    package static let overwriteBeforeReplacement = Self()
    /// Entries are cached without a mark in the WAL.
    package static let cacheUnmarked = Self()
    /// Cached entries are acknowledged without their write to the journal.
    package static let cachedOnlyInMemory = Self()
    /// A replica that lost its cached entries votes like any other.
    package static let cachedReplicaVotes = Self()
}
#endif
