/// Who may change the cluster through a node's console, as far as their ACLs allow.
///
/// The token's holder never may: no ACL would limit it. Whoever may read records may reset the
/// offsets of a consumer group, except under ``none``.
package enum ConsoleWriters: String, CaseIterable, Sendable {
    /// Nobody, because the operator has said so.
    case none
    /// Nobody, as the default of a node where no password alone opens a listener.
    case unset
    /// Those who logged in with a password.
    case users
    /// Also anonymous callers, where no Kafka listener demands a login.
    case all
}
