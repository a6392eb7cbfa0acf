import Platform

extension CoverageMark {
    package static let consumerMemberTimedOut = Self("consumer-member-timed-out")
    package static let previousMemberEpochAccepted = Self("previous-member-epoch-accepted")
    package static let staticMemberReplaced = Self("static-member-replaced")
    package static let groupUpgraded = Self("group-upgraded")
    package static let groupDowngraded = Self("group-downgraded")
    package static let tasksUnrevoked = Self("tasks-unrevoked")
    package static let tasksUnreleased = Self("tasks-unreleased")
    package static let commitMarkersHeld = Self("commit-markers-held")

    package static let coordinatorsMarks: [Self] = [
        consumerMemberTimedOut, previousMemberEpochAccepted, staticMemberReplaced, groupUpgraded,
        groupDowngraded, tasksUnrevoked, tasksUnreleased, commitMarkersHeld,
    ]
}

#if CHRONIK_PLANT
extension PlantedMistake {
    /// A heartbeat that does not list the member's partitions counts as their revocation.
    package static let revocationAssumed = Self()
    /// A consumer group accepts offsets from a member that it has removed.
    package static let removedMemberCommits = Self()
    /// A new coordinator starts no session for the members of consumer groups.
    package static let sessionsNotStarted = Self()
    /// The members of a classic group own nothing once it has become a consumer group.
    package static let upgradeForgetsOwners = Self()
    /// The record of a stream thread omits the active tasks that it has yet to revoke.
    package static let revokingTasksForgotten = Self()
    /// A new coordinator completes a prepared transaction without writing its markers.
    package static let markersNotResumed = Self()
    /// A new instance gets its predecessor's epoch unless a transaction is open.
    package static let zombieKeepsEpoch = Self()
    /// An EndTxn of the previous epoch ends the next transaction.
    package static let lateEndAccepted = Self()
    /// Verification confirms every partition, in a transaction or not.
    package static let produceNotVerified = Self()
    /// An abort marker commits the offsets of its transaction.
    package static let abortedOffsetsCommitted = Self()
    /// `require_stable` does not wait for the offsets of open transactions.
    package static let pendingOffsetsIgnored = Self()
    /// Coordinators write commit markers while a recovery point is cut.
    package static let commitMarkersNotHeld = Self()
    /// An undo finds none of the positions that a reset or a deletion has replaced.
    package static let positionsNotSaved = Self()
    /// An undo leaves a group past the records that return.
    package static let positionsNotRewound = Self()
    /// An undo removes no members, so they go on from the positions in their memory.
    package static let membersKeepPositions = Self()
    /// A member of the consumer or streams protocol may commit after an undo has removed it.
    package static let rewindNotFenced = Self()
}
#endif
