import Security

/// A node's users, ACLs and audit log, as the admin API needs them.
package protocol AdminAccess: Sendable {
    var audit: AuditLog { get }

    /// Checks a password off the caller's thread; a rejection is audited and returns late.
    func logIn(user: [UInt8], password: [UInt8], from client: ClientIdentity) async -> AdminLogin

    /// Returns once a caller may learn that its credentials are wrong.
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

    /// Whether no ACL applies to the client, as to a super user.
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

/// What the check of a password came to.
package enum AdminLogin: Sendable, Equatable {
    case accepted(Principal)
    case rejected
    /// Too many checks are waiting; nothing is known about the password.
    case busy
}
