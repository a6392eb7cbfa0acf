import KafkaProtocol

/// An event of a group, which its coordinator reports to the operator.
package enum GroupEvent: Sendable, Equatable {
    /// The group has a new generation or epoch.
    case rebalanced(GroupType, epoch: GroupEpoch, members: Int)
    /// A member's session has ended, or it took too long for its part in a rebalance.
    case timedOut(member: String)
    /// The group was deleted, or has expired.
    case removed
    /// The saved positions of this many acts were dropped to free memory; not about one group.
    case yielded(acts: Int)
}

/// Receives the events of groups; only their coordinator's leader reports them.
package protocol GroupObserver: Sendable {
    func observe(_ event: GroupEvent, of group: String)
}
