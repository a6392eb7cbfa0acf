/// What happened to a group, as its coordinator tells the operator.
package enum GroupEvent: Sendable, Equatable {
    /// The group has a new generation or epoch.
    case rebalanced(GroupType, epoch: Int32, members: Int)
    /// A member's session has ended, or it took too long for its part in a rebalance.
    case timedOut(member: String)
    /// It was deleted, or has expired.
    case removed
    /// Of no group: the positions that so many acts had saved were dropped to free memory.
    case yielded(acts: Int)
}

/// Hears of the events of groups; only their coordinator's leader reports them.
package protocol GroupObserver: Sendable {
    func observe(_ event: GroupEvent, of group: String)
}
