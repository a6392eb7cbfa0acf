import Platform

extension CoverageMark {
    package static let roundsOverlap = Self("rounds-overlap")
    package static let directWritten = Self("direct-written")
    package static let referenceRecovered = Self("reference-recovered")
    package static let referenceLost = Self("reference-lost")
    package static let staleReadRefused = Self("stale-read-refused")
    package static let skippedReadChecked = Self("skipped-read-checked")
    /// A fetch session skips a partition that has changed; this is a bug, so no list expects it.
    package static let changeNotFetched = Self("change-not-fetched")
    package static let scrubPassFinished = Self("scrub-pass-finished")
    package static let segmentDamageFound = Self("segment-damage-found")
    package static let damageSurveyed = Self("damage-surveyed")
    package static let damagedLeaderHandedOver = Self("damaged-leader-handed-over")
    package static let rangeRepaired = Self("range-repaired")
    package static let repairWidened = Self("repair-widened")
    package static let repairFoundNoCopy = Self("repair-found-no-copy")
    package static let damageExpired = Self("damage-expired")
    package static let indexRebuilt = Self("index-rebuilt")
    package static let partitionFileRestored = Self("partition-file-restored")
    package static let batchCheckedOnWorker = Self("batch-checked-on-worker")
    package static let duplicateAcknowledged = Self("duplicate-acknowledged")
    package static let duplicatePendingAcknowledged = Self("duplicate-pending-acknowledged")
    package static let abortedReadFromSegment = Self("aborted-read-from-segment")
    package static let batchQueuedBehindVerification = Self("batch-queued-behind-verification")
    package static let verificationOutdated = Self("verification-outdated")
    package static let markerOvertookBatch = Self("marker-overtook-batch")
    package static let implicitAddRetried = Self("implicit-add-retried")
    package static let sequenceRefused = Self("sequence-refused")
    package static let leadershipLostWhileProducing = Self("leadership-lost-while-producing")
    package static let produceTimedOut = Self("produce-timed-out")
    package static let recordsDeleted = Self("records-deleted")
    package static let partitionRemoved = Self("partition-removed")
    package static let partitionRetired = Self("partition-retired")
    package static let replicaQuarantined = Self("replica-quarantined")
    package static let groupRequestForwarded = Self("group-request-forwarded")
    package static let coordinatorLoaded = Self("coordinator-loaded")
    package static let coordinatorUnloaded = Self("coordinator-unloaded")
    package static let coordinatorStartedOver = Self("coordinator-started-over")
    package static let groupsWrittenAgain = Self("groups-written-again")
    package static let transactionTimedOut = Self("transaction-timed-out")
    package static let transactionFenced = Self("transaction-fenced")
    package static let transactionResumed = Self("transaction-resumed")
    package static let markersRetried = Self("markers-retried")
    package static let uploadCommitted = Self("upload-committed")
    package static let uploadFailed = Self("upload-failed")
    package static let uploadPacked = Self("upload-packed")
    package static let uploadOutlivedTerm = Self("upload-outlived-term")
    package static let extentsAbsorbed = Self("extents-absorbed")
    package static let remoteRetentionApplied = Self("remote-retention-applied")
    package static let damageLeftToBucket = Self("damage-left-to-bucket")
    package static let tieringEnded = Self("tiering-ended")
    package static let remoteRead = Self("remote-read")
    package static let remoteReadFailed = Self("remote-read-failed")
    package static let remoteReadDeferred = Self("remote-read-deferred")
    package static let generationUploaded = Self("generation-uploaded")
    package static let objectRepacked = Self("object-repacked")
    package static let commitHoldBroken = Self("commit-hold-broken")
    package static let cutCaptured = Self("cut-captured")
    package static let recoveryPointSkipped = Self("recovery-point-skipped")
    package static let recoveryPointWritten = Self("recovery-point-written")
    package static let restoreClaimed = Self("restore-claimed")
    package static let restoreResumed = Self("restore-resumed")
    package static let partitionRestored = Self("partition-restored")
    package static let restoredTransactionAborted = Self("restored-transaction-aborted")
    package static let offsetsRestored = Self("offsets-restored")
    package static let restoredOffsetClamped = Self("restored-offset-clamped")

    package static let nodeMarks: [Self] = [
        directWritten, roundsOverlap, referenceRecovered, referenceLost, staleReadRefused,
        scrubPassFinished,
        segmentDamageFound, damageSurveyed, damagedLeaderHandedOver, rangeRepaired, repairWidened,
        repairFoundNoCopy, damageExpired, indexRebuilt, partitionFileRestored, batchCheckedOnWorker,
        duplicateAcknowledged, duplicatePendingAcknowledged, abortedReadFromSegment,
        batchQueuedBehindVerification, verificationOutdated, markerOvertookBatch,
        implicitAddRetried, sequenceRefused, leadershipLostWhileProducing, produceTimedOut,
        recordsDeleted, partitionRemoved, partitionRetired, replicaQuarantined, coordinatorLoaded,
        coordinatorUnloaded, coordinatorStartedOver, groupsWrittenAgain, transactionTimedOut,
        transactionFenced, transactionResumed, markersRetried, uploadCommitted, uploadFailed,
        uploadPacked, uploadOutlivedTerm, extentsAbsorbed, remoteRetentionApplied,
        damageLeftToBucket, tieringEnded, remoteRead, remoteReadFailed, remoteReadDeferred,
        generationUploaded, objectRepacked, commitHoldBroken, cutCaptured, recoveryPointSkipped,
        recoveryPointWritten, restoreClaimed, restoreResumed, partitionRestored,
        restoredTransactionAborted, offsetsRestored, restoredOffsetClamped, skippedReadChecked,
    ]
}

#if CHRONIK_PLANT
extension PlantedMistake {
    /// A repair leaves out the first batch of each piece that a peer sends.
    package static let repairLosesRecords = Self()
    /// A repair takes a peer's range however differently the two logs are cleaned.
    package static let repairIgnoresCleaningMarks = Self()
    /// A batch is acknowledged when it is appended.
    package static let acknowledgedAtAppend = Self()
    /// A batch that is checked on its loop is appended before those that wait for the worker.
    package static let batchOvertakesBacklog = Self()
    /// A commit of offsets is acknowledged whether or not its record was committed.
    package static let offsetsNotAwaited = Self()
    /// Offsets are replayed only by the replica that leads.
    package static let followersDoNotReplay = Self()
    /// Groups are written to their log again without waiting for writes in progress.
    package static let groupsNotAwaited = Self()
    /// Metadata decisions are acknowledged as soon as the deciding node has written them.
    package static let decisionNotAwaited = Self()
    /// A node whose disk has failed does not report that.
    package static let failedDiskIgnored = Self()
    /// A node whose disk hangs does not report that.
    package static let hangingDiskIgnored = Self()
    /// The balancer's moves share the rate of an operator's paused move.
    package static let throttleStopsHealing = Self()
    /// A replica serves what it has not yet cleaned, although others drop its tombstones.
    package static let staleReplicaServes = Self()
    /// Fetch sessions are not notified when only a log's start has moved.
    package static let logStartNotMarked = Self()
    /// An upload is committed although its PUT has failed.
    package static let uploadNotAwaited = Self()
    /// A restore commits the transactions that were open at its point.
    package static let openTransactionsCommitted = Self()
    /// A restored cluster hands out producer ids from zero.
    package static let producerIDsReused = Self()
    /// A restored cluster serves groups without their saved offsets.
    package static let offsetsNotRestored = Self()
    /// A starting node serves clients by the users and ACLs of its own log.
    package static let staleAclsServed = Self()
    /// The refused topics of a produce reach the handler along with the allowed ones.
    package static let refusedRecordsAppended = Self()
    /// A SASL session is served after its end.
    package static let expiredSessionServed = Self()
    /// A session keeps the groups of its first login when it is renewed.
    package static let renewalKeepsGroups = Self()
    /// A session goes on after its delegation token is removed.
    package static let removedTokenServed = Self()
    /// A restore leaves out the ACLs and quotas.
    package static let aclsNotRestored = Self()
    /// A peer with the directory of another cluster is admitted.
    package static let foreignPeerAdmitted = Self()
    /// A directory that went back in time votes.
    package static let rollbackIgnored = Self()
    /// Two states of a directory are compared by their generation alone.
    package static let lineageIgnored = Self()
    /// A node that does not enforce ACLs serves in a cluster that does.
    package static let unenforcingNodeAdmitted = Self()
    /// A replica that may lack committed records takes a new membership as if it were complete.
    package static let incompleteSurvivorPromoted = Self()
    /// The health omits partitions that cannot serve.
    package static let healthOmitsLeaderless = Self()
    /// The registry checks the end of its log, awaits, and then appends wherever the log ends.
    package static let schemaIDRace = Self()
    /// A node deletes the files of a topic that is kept for an undo.
    package static let keptTopicRemoved = Self()
    /// A node expires data by a clock that the cluster does not share.
    package static let wrongClockExpires = Self()
    /// A topic is compacted beyond the progress of the copy that keeps its records.
    package static let compactionBeforeCopy = Self()
    /// The end of tiering deletes the remote log at once, at the leader's local start, whatever acts keep.
    package static let tieringEndsAtOnce = Self()
    /// A former coordinator refuses librdkafka's OffsetFetch, as Kafka does.
    package static let offsetFetchRefused = Self()
}
#endif
