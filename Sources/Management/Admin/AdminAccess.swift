import Authentication
import Security

/// A node's users, ACLs and audit log, as the admin API needs them.
package protocol AdminAccess: Sendable {
    var audit: AuditLog { get }
    var applications: any ApplicationLogins { get }
    /// Whether a login would escape a denial if its groups were not known.
    var enforcesGroupDenials: Bool { get }
    /// Whether a Kafka listener of any node is known to demand a login; callable on any thread.
    var clusterDemandsLogin: Bool { get }

    /// Checks a password on another thread.
    func verify(
        user: String,
        password: [UInt8],
        from host: String
    ) async -> PasswordVerifier.Verdict

    /// A value that changes with the user's password, or empty; callable on any thread.
    func credentialFingerprint(of user: String) -> [UInt8]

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
