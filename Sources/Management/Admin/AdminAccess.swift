import Security

/// A node's users, ACLs and audit log, as the admin API needs them.
package protocol AdminAccess: Sendable {
    var audit: AuditLog { get }

    /// Checks a password on another thread; a rejection is audited and delayed.
    func logIn(user: [UInt8], password: [UInt8], from client: ClientIdentity) async -> AdminLogin

    /// Waits for the delay that precedes the rejection of wrong credentials.
    func delayRejection() async

    /// True for everybody unless authorization is enabled; callable on any thread.
    func allows(
        _ client: ClientIdentity,
        _ operation: AclOperation,
        on type: ResourceType,
        _ name: String
    ) -> Bool

    /// Whether no topic of the cluster is hidden from the client.
    func mayDescribeEveryTopic(_ client: ClientIdentity) -> Bool

    /// Whether no group, existing or not, is hidden from the client.
    func mayDescribeEveryGroup(_ client: ClientIdentity) -> Bool

    /// Whether the client is exempt from all ACLs, like a super user.
    func isUnrestricted(_ client: ClientIdentity) -> Bool

    /// Whether the client may describe the group that a metric's label names.
    func mayDescribeGroup(_ client: ClientIdentity, labelled label: String) -> Bool
}

extension AdminAccess {
    package func isUnrestricted(_ client: ClientIdentity) -> Bool { false }

    package func mayDescribeGroup(_ client: ClientIdentity, labelled label: String) -> Bool {
        allows(client, .describe, on: .group, label)
    }
}

/// The result of a password check.
package enum AdminLogin: Sendable, Equatable {
    case accepted(Principal)
    case rejected
    /// Too many checks are waiting; nothing is known about the password.
    case busy
    /// The password matches none that the node has, but the node may lack the newest.
    case unconfirmed

    static let unconfirmedMessage =
        "the password is wrong or very new, and this node cannot reach the metadata's leader; retry"
}
