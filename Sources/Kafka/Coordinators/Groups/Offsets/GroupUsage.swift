import Platform

/// How a group's members use its offsets, which decides whether the offsets may be removed.
enum GroupUsage: Equatable {
    /// Without members, since that time; `.min` if only the commits' own age counts.
    case idle(since: ClusterTime)
    /// `topics` is `nil` if the subscriptions cannot be read; they may change unless `isSettled`.
    case consuming(topics: Set<String>?, isSettled: Bool)
    /// The members are not consumers.
    case otherProtocol
}
