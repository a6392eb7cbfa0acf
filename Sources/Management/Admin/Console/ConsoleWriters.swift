/// The callers that may change the cluster through a node's console, as far as their ACLs allow.
///
/// The token's holder never may, because no ACL would limit it. A caller that may read records may
/// reset the offsets of a consumer group, except under ``none``.
package enum ConsoleWriters: String, CaseIterable, Sendable {
    /// Nobody, by the operator's explicit choice.
    case none
    /// Nobody, by default: for a node without a listener that a password alone opens.
    case unset
    /// Users who logged in with a password.
    case users
    /// Also anonymous callers, where no Kafka listener demands a login.
    case all
}
