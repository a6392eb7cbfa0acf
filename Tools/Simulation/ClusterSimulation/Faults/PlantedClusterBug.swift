import NodeCore

#if CHRONIK_PLANT
import Balancing
import Broker
import BucketReplication
import ClusterMetadata
import Coordinators
import HTTPProxy
import Links
import LogStorage
import Mirroring
import ObjectStorage
import Platform
import Raft
import RaftRuntime
import Registry
import ReplicaPlanning
import SchemaRegistry
import ShareDelivery
import Tables
import WriteAheadLog
import WriteCaching
#endif

/// Bugs that can be planted on purpose, to show that the simulation finds them.
///
/// Except for the disk's bug, they exist only in builds with `CHRONIK_PLANT`.
package enum PlantedClusterBug: String, Sendable, CaseIterable {
    case lyingSync = "lying-sync"
    case logNotSynced = "log-not-synced"
    case syncErrorIgnored = "sync-error-ignored"
    case recoveryDropsRecords = "recovery-drops-records"
    case foreignPeerAdmitted = "foreign-peer-admitted"
    case rollbackIgnored = "rollback-ignored"
    case lineageIgnored = "lineage-ignored"
    case voteForgotten = "vote-forgotten"
    case commitOfOldTerm = "commit-of-old-term"
    case staleAppendTruncates = "stale-append-truncates"
    case quorumOffByOne = "quorum-off-by-one"
    case duplicateTaken = "duplicate-taken"
    case producersForgotten = "producers-forgotten"
    case checkpointBeforeSync = "checkpoint-before-sync"
    case logStartGoesBack = "log-start-goes-back"
    case acknowledgedAtAppend = "acknowledged-at-append"
    case batchOvertakesBacklog = "batch-overtakes-backlog"
    case fetchSkips = "fetch-skips"
    case offsetsNotAwaited = "offsets-not-awaited"
    case followersDoNotReplay = "followers-do-not-replay"
    case groupsNotAwaited = "groups-not-awaited"
    case revocationAssumed = "revocation-assumed"
    case removedMemberCommits = "removed-member-commits"
    case sessionsNotStarted = "sessions-not-started"
    case upgradeForgetsOwners = "upgrade-forgets-owners"
    case decisionNotAwaited = "decision-not-awaited"
    case levelFinalizedEarly = "level-finalized-early"
    case walBoundsIgnored = "wal-bounds-ignored"
    case commitsInFlightCalledDurable = "commits-in-flight-called-durable"
    case refilledReplicaVotes = "refilled-replica-votes"
    case incompleteSurvivorPromoted = "incomplete-survivor-promoted"
    case healthOmitsLeaderless = "health-omits-leaderless"
    case sharedSyncSkipped = "shared-sync-skipped"
    case referenceBeforeSync = "reference-before-sync"
    case overwriteBeforeReplacement = "overwrite-before-replacement"
    case adoptedByOffset = "adopted-by-offset"
    case startDeletesReferenced = "start-deletes-referenced"
    case flushPadsWrittenAhead = "flush-pads-written-ahead"
    case bufferedNotSynced = "buffered-not-synced"
    case reusedNameNotSynced = "reused-name-not-synced"
    case flushOverlapsWrite = "flush-overlaps-write"
    case roundNotSynced = "round-not-synced"
    case roundSyncedEarly = "round-synced-early"
    case roundErrorIgnored = "round-error-ignored"
    case otherRoundsSyncTrusted = "other-rounds-sync-trusted"
    case volumeOpenedAfterWrites = "volume-opened-after-writes"
    case writeBackTakenForSync = "write-back-taken-for-sync"
    case indexEntryTrusted = "index-entry-trusted"
    case retiredBeforeCheckpoint = "retired-before-checkpoint"
    case compactedPrefixKept = "compacted-prefix-kept"
    case tombstoneDroppedEarly = "tombstone-dropped-early"
    case newestRecordRemoved = "newest-record-removed"
    case olderValueKept = "older-value-kept"
    case staleReplicaServes = "stale-replica-serves"
    case logStartNotMarked = "log-start-not-marked"
    case readNotChecked = "read-not-checked"
    case scrubberSkipsChecksum = "scrubber-skips-checksum"
    case rebuiltIndexNotWritten = "rebuilt-index-not-written"
    case repairLosesRecords = "repair-loses-records"
    case repairIgnoresCleaningMarks = "repair-ignores-cleaning-marks"
    case markersNotResumed = "markers-not-resumed"
    case zombieKeepsEpoch = "zombie-keeps-epoch"
    case lateEndAccepted = "late-end-accepted"
    case produceNotVerified = "produce-not-verified"
    case abortsForgotten = "aborts-forgotten"
    case markerDroppedEarly = "marker-dropped-early"
    case abortedRecordSupersedes = "aborted-record-supersedes"
    case abortedOffsetsCommitted = "aborted-offsets-committed"
    case pendingOffsetsIgnored = "pending-offsets-ignored"
    case uploadNotAwaited = "upload-not-awaited"
    case localDroppedBeforeUpload = "local-dropped-before-upload"
    case snapshotOmitsRemote = "snapshot-omits-remote"
    case tieredReplicaEmptied = "tiered-replica-emptied"
    case remoteReadNotChecked = "remote-read-not-checked"
    case extentEndIgnored = "extent-end-ignored"
    case cleanedBeforeUpload = "cleaned-before-upload"
    case commitMarkersNotHeld = "commit-markers-not-held"
    case pointNotUploaded = "point-not-uploaded"
    case collectorIgnoresOlderPoints = "collector-ignores-older-points"
    case ownershipNotChecked = "ownership-not-checked"
    case bucketGenerationIgnored = "bucket-generation-ignored"
    case uploadNotConfirmed = "upload-not-confirmed"
    case predecessorCollected = "predecessor-collected"
    case openTransactionsCommitted = "open-transactions-committed"
    case producerIDsReused = "producer-ids-reused"
    case offsetsNotRestored = "offsets-not-restored"
    case staleAclsServed = "stale-acls-served"
    case unenforcingNodeAdmitted = "unenforcing-node-admitted"
    case snapshotOmitsDenies = "snapshot-omits-denies"
    case refusedRecordsAppended = "refused-records-appended"
    case expiredSessionServed = "expired-session-served"
    case renewalKeepsGroups = "renewal-keeps-groups"
    case removedTokenServed = "removed-token-served"
    case aclsNotRestored = "acls-not-restored"
    case removedWithReplicas = "removed-with-replicas"
    case acknowledgementNotAwaited = "acknowledgement-not-awaited"
    case unsettledRecordsForgotten = "unsettled-records-forgotten"
    case archivedBeforeLetter = "archived-before-letter"
    case keyOrderNotRebuilt = "key-order-not-rebuilt"
    case backoffForgotten = "backoff-forgotten"
    case abortedRecordsDelivered = "aborted-records-delivered"
    case retentionIgnoresJobs = "retention-ignores-jobs"
    case followerIgnoresJobs = "follower-ignores-jobs"
    case compactionIgnoresJobs = "compaction-ignores-jobs"
    case holdEndsBeforeLetter = "hold-ends-before-letter"
    case capturedJobsNotKept = "captured-jobs-not-kept"
    case oversizedLetterDropped = "oversized-letter-dropped"
    case deferredRecordsForgotten = "deferred-records-forgotten"
    case deferredKeyIgnored = "deferred-key-ignored"
    case waitNotCorrected = "wait-not-corrected"
    case schemaIDRace = "schema-id-race"
    case staleSchemasServed = "stale-schemas-served"
    case schemasReadUnconfirmed = "schemas-read-unconfirmed"
    case staleVerdictUsed = "stale-verdict-used"
    case revokingTasksForgotten = "revoking-tasks-forgotten"
    case abortMarkerNotCopied = "abort-marker-not-copied"
    case logStartNotFollowed = "log-start-not-followed"
    case positionNotClamped = "position-not-clamped"
    case drainSkipped = "drain-skipped"
    case lastPositionsSkipped = "last-positions-skipped"
    case openTransactionsKept = "open-transactions-kept"
    case rewindNotFollowed = "rewind-not-followed"
    case cutNotAwaited = "cut-not-awaited"
    case deliveriesOutrunOutputs = "deliveries-outrun-outputs"
    case settledRangesNotCarried = "settled-ranges-not-carried"
    case shareRewindNotFollowed = "share-rewind-not-followed"
    case groupConfigsNotFollowed = "group-configs-not-followed"
    case denialTakenForFence = "denial-taken-for-fence"
    case lostSchemaIDsReused = "lost-schema-ids-reused"
    case contextIDsNotSkipped = "context-ids-not-skipped"
    case overlapNotCompared = "overlap-not-compared"
    case conflictNotReported = "conflict-not-reported"
    case startOutrunsPositions = "start-outruns-positions"
    case cacheUnmarked = "cache-unmarked"
    case cachedReplicaVotes = "cached-replica-votes"
    case cacheLossUnreported = "cache-loss-unreported"
    case transactionCached = "transaction-cached"
    case cachedOffsetsReused = "cached-offsets-reused"
    case keptTopicRemoved = "kept-topic-removed"
    case keptRecordsDropped = "kept-records-dropped"
    case positionsNotSaved = "positions-not-saved"
    case ownPolicyCompacts = "own-policy-compacts"
    case wrongClockExpires = "wrong-clock-expires"
    case compactionBeforeCopy = "compaction-before-copy"
    case positionsNotRewound = "positions-not-rewound"
    case membersKeepPositions = "members-keep-positions"
    case rewindNotFenced = "rewind-not-fenced"
    case offsetFetchRefused = "offset-fetch-refused"
    case hiddenJobSettled = "hidden-job-settled"
    case holdEndsWithGroup = "hold-ends-with-group"
    case smallActsYield = "small-acts-yield"
    case checkpointNeedsSpace = "checkpoint-needs-space"
    case burstTakesReserve = "burst-takes-reserve"
    case walReserveUnused = "wal-reserve-unused"
    case deletionWaitsForEntries = "deletion-waits-for-entries"
    case newestSegmentHeld = "newest-segment-held"
    case walIgnoresDiskSize = "wal-ignores-disk-size"
    case tieringEndsAtOnce = "tiering-ends-at-once"
    case sourceUndoNotFollowed = "source-undo-not-followed"
    case cachedLossStopsMirror = "cached-loss-stops-mirror"
    case cachedOnlyInMemory = "cached-only-in-memory"
    case lastBatchRemoved = "last-batch-removed"
    case movesIgnoreDisks = "moves-ignore-disks"
    case movesIgnoreRacks = "moves-ignore-racks"
    case healingDropsReplica = "healing-drops-replica"
    case healsAtOnce = "heals-at-once"
    case failedDiskIgnored = "failed-disk-ignored"
    case hangingDiskIgnored = "hanging-disk-ignored"
    case throttleStopsHealing = "throttle-stops-healing"
    case stalledMoveAwaited = "stalled-move-awaited"
    case drainStopsRelief = "drain-stops-relief"
    case objectNotAuthenticated = "object-not-authenticated"
    case objectInClear = "object-in-clear"
    case heartbeatsHeld = "heartbeats-held"
    case storeAwaited = "store-awaited"
    case appendsOvertake = "appends-overtake"
    case objectsNotSwept = "objects-not-swept"
    case httpFailureHidden = "http-failure-hidden"
    case httpOffsetsMisplaced = "http-offsets-misplaced"
    case httpRefusalIgnored = "http-refusal-ignored"
    case httpRefusalNotRelayed = "http-refusal-not-relayed"
    case httpReleaseAccepts = "http-release-accepts"
    case oldTableWriterCommits = "old-table-writer-commits"
    case tableReadsAborted = "table-reads-aborted"
    case tablePublishedEarly = "table-published-early"
    case retentionIgnoresTables = "retention-ignores-tables"
    case tableGapNotRecorded = "table-gap-not-recorded"
    case tableIgnoresPoints = "table-ignores-points"
    case tableKeepsPurgedRows = "table-keeps-purged-rows"
    case pointHasLaterTables = "point-has-later-tables"

    /// Whether this build can plant the bug.
    package var isAvailable: Bool {
        #if CHRONIK_PLANT
        true
        #else
        self == .lyingSync
        #endif
    }

    /// Plants the bug in all nodes; `nil` plants none.
    static func plant(_ bug: PlantedClusterBug?) {
        #if CHRONIK_PLANT
        PlantedFault.inForce = bug?.fault
        PlantedMistake.inForce = bug?.mistake
        #endif
    }

    #if CHRONIK_PLANT
    private var fault: PlantedFault? {
        switch self {
        case .commitOfOldTerm: .commitOfOldTerm
        case .staleAppendTruncates: .staleAppendTruncates
        case .quorumOffByOne: .quorumOffByOne
        default: nil
        }
    }

    private var mistake: PlantedMistake? {
        switch self {
        case .logNotSynced: .logNotSynced
        case .syncErrorIgnored: .syncErrorIgnored
        case .recoveryDropsRecords: .recoveryDropsRecords
        case .foreignPeerAdmitted: .foreignPeerAdmitted
        case .rollbackIgnored: .rollbackIgnored
        case .lineageIgnored: .lineageIgnored
        case .voteForgotten: .voteForgotten
        case .duplicateTaken: .duplicateTaken
        case .producersForgotten: .producersForgotten
        case .checkpointBeforeSync: .checkpointBeforeSync
        case .logStartGoesBack: .logStartGoesBack
        case .acknowledgedAtAppend: .acknowledgedAtAppend
        case .batchOvertakesBacklog: .batchOvertakesBacklog
        case .fetchSkips: .fetchSkips
        case .offsetsNotAwaited: .offsetsNotAwaited
        case .followersDoNotReplay: .followersDoNotReplay
        case .groupsNotAwaited: .groupsNotAwaited
        case .revocationAssumed: .revocationAssumed
        case .removedMemberCommits: .removedMemberCommits
        case .sessionsNotStarted: .sessionsNotStarted
        case .upgradeForgetsOwners: .upgradeForgetsOwners
        case .decisionNotAwaited: .decisionNotAwaited
        case .levelFinalizedEarly: .levelFinalizedEarly
        case .walBoundsIgnored: .walBoundsIgnored
        case .commitsInFlightCalledDurable: .commitsInFlightCalledDurable
        case .refilledReplicaVotes: .refilledReplicaVotes
        case .incompleteSurvivorPromoted: .incompleteSurvivorPromoted
        case .healthOmitsLeaderless: .healthOmitsLeaderless
        case .sharedSyncSkipped: .sharedSyncSkipped
        case .referenceBeforeSync: .referenceBeforeSync
        case .overwriteBeforeReplacement: .overwriteBeforeReplacement
        case .adoptedByOffset: .adoptedByOffset
        case .startDeletesReferenced: .startDeletesReferenced
        case .flushPadsWrittenAhead: .flushPadsWrittenAhead
        case .bufferedNotSynced: .bufferedNotSynced
        case .reusedNameNotSynced: .reusedNameNotSynced
        case .flushOverlapsWrite: .flushOverlapsWrite
        case .roundNotSynced: .roundNotSynced
        case .roundSyncedEarly: .roundSyncedEarly
        case .roundErrorIgnored: .roundErrorIgnored
        case .otherRoundsSyncTrusted: .otherRoundsSyncTrusted
        case .volumeOpenedAfterWrites: .volumeOpenedAfterWrites
        case .writeBackTakenForSync: .writeBackTakenForSync
        case .indexEntryTrusted: .indexEntryTrusted
        case .retiredBeforeCheckpoint: .retiredBeforeCheckpoint
        case .compactedPrefixKept: .compactedPrefixKept
        case .tombstoneDroppedEarly: .tombstoneDroppedEarly
        case .newestRecordRemoved: .newestRecordRemoved
        case .olderValueKept: .olderValueKept
        case .staleReplicaServes: .staleReplicaServes
        case .logStartNotMarked: .logStartNotMarked
        case .readNotChecked: .readNotChecked
        case .scrubberSkipsChecksum: .scrubberSkipsChecksum
        case .rebuiltIndexNotWritten: .rebuiltIndexNotWritten
        case .repairLosesRecords: .repairLosesRecords
        case .repairIgnoresCleaningMarks: .repairIgnoresCleaningMarks
        case .markersNotResumed: .markersNotResumed
        case .zombieKeepsEpoch: .zombieKeepsEpoch
        case .lateEndAccepted: .lateEndAccepted
        case .produceNotVerified: .produceNotVerified
        case .abortsForgotten: .abortsForgotten
        case .markerDroppedEarly: .markerDroppedEarly
        case .abortedRecordSupersedes: .abortedRecordSupersedes
        case .abortedOffsetsCommitted: .abortedOffsetsCommitted
        case .pendingOffsetsIgnored: .pendingOffsetsIgnored
        case .uploadNotAwaited: .uploadNotAwaited
        case .localDroppedBeforeUpload: .localDroppedBeforeUpload
        case .snapshotOmitsRemote: .snapshotOmitsRemote
        case .tieredReplicaEmptied: .tieredReplicaEmptied
        case .remoteReadNotChecked: .remoteReadNotChecked
        case .extentEndIgnored: .extentEndIgnored
        case .cleanedBeforeUpload: .cleanedBeforeUpload
        case .commitMarkersNotHeld: .commitMarkersNotHeld
        case .pointNotUploaded: .pointNotUploaded
        case .collectorIgnoresOlderPoints: .collectorIgnoresOlderPoints
        case .ownershipNotChecked: .ownershipNotChecked
        case .bucketGenerationIgnored: .bucketGenerationIgnored
        case .uploadNotConfirmed: .uploadNotConfirmed
        case .predecessorCollected: .predecessorCollected
        case .openTransactionsCommitted: .openTransactionsCommitted
        case .producerIDsReused: .producerIDsReused
        case .offsetsNotRestored: .offsetsNotRestored
        case .staleAclsServed: .staleAclsServed
        case .unenforcingNodeAdmitted: .unenforcingNodeAdmitted
        case .snapshotOmitsDenies: .snapshotOmitsDenies
        case .refusedRecordsAppended: .refusedRecordsAppended
        case .expiredSessionServed: .expiredSessionServed
        case .renewalKeepsGroups: .renewalKeepsGroups
        case .removedTokenServed: .removedTokenServed
        case .aclsNotRestored: .aclsNotRestored
        case .removedWithReplicas: .removedWithReplicas
        case .acknowledgementNotAwaited: .acknowledgementNotAwaited
        case .unsettledRecordsForgotten: .unsettledRecordsForgotten
        case .archivedBeforeLetter: .archivedBeforeLetter
        case .keyOrderNotRebuilt: .keyOrderNotRebuilt
        case .backoffForgotten: .backoffForgotten
        case .abortedRecordsDelivered: .abortedRecordsDelivered
        case .retentionIgnoresJobs: .retentionIgnoresJobs
        case .followerIgnoresJobs: .followerIgnoresJobs
        case .compactionIgnoresJobs: .compactionIgnoresJobs
        case .holdEndsBeforeLetter: .holdEndsBeforeLetter
        case .capturedJobsNotKept: .capturedJobsNotKept
        case .oversizedLetterDropped: .oversizedLetterDropped
        case .deferredRecordsForgotten: .deferredRecordsForgotten
        case .deferredKeyIgnored: .deferredKeyIgnored
        case .waitNotCorrected: .waitNotCorrected
        case .schemaIDRace: .schemaIDRace
        case .staleSchemasServed: .staleSchemasServed
        case .schemasReadUnconfirmed: .schemasReadUnconfirmed
        case .staleVerdictUsed: .staleVerdictUsed
        case .revokingTasksForgotten: .revokingTasksForgotten
        case .abortMarkerNotCopied: .abortMarkerNotCopied
        case .logStartNotFollowed: .logStartNotFollowed
        case .positionNotClamped: .positionNotClamped
        case .drainSkipped: .drainSkipped
        case .lastPositionsSkipped: .lastPositionsSkipped
        case .openTransactionsKept: .openTransactionsKept
        case .rewindNotFollowed: .rewindNotFollowed
        case .cutNotAwaited: .cutNotAwaited
        case .deliveriesOutrunOutputs: .deliveriesOutrunOutputs
        case .settledRangesNotCarried: .settledRangesNotCarried
        case .shareRewindNotFollowed: .shareRewindNotFollowed
        case .groupConfigsNotFollowed: .groupConfigsNotFollowed
        case .denialTakenForFence: .denialTakenForFence
        case .lostSchemaIDsReused: .lostSchemaIDsReused
        case .contextIDsNotSkipped: .contextIDsNotSkipped
        case .overlapNotCompared: .overlapNotCompared
        case .conflictNotReported: .conflictNotReported
        case .startOutrunsPositions: .startOutrunsPositions
        case .cacheUnmarked: .cacheUnmarked
        case .cachedReplicaVotes: .cachedReplicaVotes
        case .cacheLossUnreported: .cacheLossUnreported
        case .transactionCached: .transactionCached
        case .cachedOffsetsReused: .cachedOffsetsReused
        case .keptTopicRemoved: .keptTopicRemoved
        case .keptRecordsDropped: .keptRecordsDropped
        case .positionsNotSaved: .positionsNotSaved
        case .ownPolicyCompacts: .ownPolicyCompacts
        case .wrongClockExpires: .wrongClockExpires
        case .compactionBeforeCopy: .compactionBeforeCopy
        case .positionsNotRewound: .positionsNotRewound
        case .membersKeepPositions: .membersKeepPositions
        case .rewindNotFenced: .rewindNotFenced
        case .offsetFetchRefused: .offsetFetchRefused
        case .hiddenJobSettled: .hiddenJobSettled
        case .holdEndsWithGroup: .holdEndsWithGroup
        case .smallActsYield: .smallActsYield
        case .checkpointNeedsSpace: .checkpointNeedsSpace
        case .burstTakesReserve: .burstTakesReserve
        case .walReserveUnused: .walReserveUnused
        case .deletionWaitsForEntries: .deletionWaitsForEntries
        case .newestSegmentHeld: .newestSegmentHeld
        case .walIgnoresDiskSize: .walIgnoresDiskSize
        case .movesIgnoreDisks: .movesIgnoreDisks
        case .movesIgnoreRacks: .movesIgnoreRacks
        case .healingDropsReplica: .healingDropsReplica
        case .healsAtOnce: .healsAtOnce
        case .failedDiskIgnored: .failedDiskIgnored
        case .hangingDiskIgnored: .hangingDiskIgnored
        case .throttleStopsHealing: .throttleStopsHealing
        case .stalledMoveAwaited: .stalledMoveAwaited
        case .drainStopsRelief: .drainStopsRelief
        case .tieringEndsAtOnce: .tieringEndsAtOnce
        case .sourceUndoNotFollowed: .sourceUndoNotFollowed
        case .cachedLossStopsMirror: .cachedLossStopsMirror
        case .cachedOnlyInMemory: .cachedOnlyInMemory
        case .lastBatchRemoved: .lastBatchRemoved
        case .objectNotAuthenticated: .objectNotAuthenticated
        case .objectInClear: .objectInClear
        case .heartbeatsHeld: .heartbeatsHeld
        case .storeAwaited: .storeAwaited
        case .appendsOvertake: .appendsOvertake
        case .objectsNotSwept: .objectsNotSwept
        case .httpFailureHidden: .httpFailureHidden
        case .httpOffsetsMisplaced: .httpOffsetsMisplaced
        case .httpRefusalIgnored: .httpRefusalIgnored
        case .httpRefusalNotRelayed: .httpRefusalNotRelayed
        case .httpReleaseAccepts: .httpReleaseAccepts
        case .oldTableWriterCommits: .oldTableWriterCommits
        case .tableReadsAborted: .tableReadsAborted
        case .tablePublishedEarly: .tablePublishedEarly
        case .retentionIgnoresTables: .retentionIgnoresTables
        case .tableGapNotRecorded: .tableGapNotRecorded
        case .tableIgnoresPoints: .tableIgnoresPoints
        case .tableKeepsPurgedRows: .tableKeepsPurgedRows
        case .pointHasLaterTables: .pointHasLaterTables
        default: nil
        }
    }
    #endif
}
