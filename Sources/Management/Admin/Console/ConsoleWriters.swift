/// The callers that may change the cluster through a node's console, as far as their ACLs allow.
///
/// The token's holder never may, because no ACL would limit it. A caller that may read records may
/// reset the offsets of a consumer group, except under ``none``.
package enum ConsoleWriters: String, CaseIterable, Sendable {
    /// Nobody, by the operator's explicit choice.
    case none
    /// Users who logged in with more than a password: the default where no listener takes one alone.
    case unset
    /// All users who logged in.
    case users
    /// Also anonymous callers, where no Kafka listener demands a login.
    case all
}
