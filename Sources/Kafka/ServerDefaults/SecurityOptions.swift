import Platform
import Security

/// Whether and how a node enforces ACLs.
package struct AuthorizationOptions: Sendable {
    package var isEnabled = false
    /// With their names as the operator wrote them.
    package var superUsers: [Principal] = []
    /// Opens a resource to every client while no ACL matches it.
    package var allowsEveryoneWithoutAcls = false
    /// Whether the node's logins with a token have groups.
    package var readsGroups = false

    package init() {}
}

/// The settings of delegation tokens, with Kafka's defaults; times are in milliseconds.
package struct DelegationTokenOptions: Sendable {
    /// Without it, tokens are turned off.
    package var secretKey: KeyPassword?
    package var renewPeriod: Milliseconds = 86_400_000
    package var maxLifetime: Milliseconds = 7 * 86_400_000

    package init() {}
}

/// The settings that protect topics, and the setting that allows clients without a login.
package struct ProtectionOptions: Sendable {
    package var allowsTopicDeletion = true
    package var allowsInternalTopicDeletion = false
    package var allowsAnonymousClients = false
    /// The fewest replicas of `__consumer_offsets`, if set.
    package var offsetsReplicas: Int?
    /// The fewest replicas of `__transaction_state`, if set.
    package var transactionReplicas: Int?
    /// The configured protections that the node lacks, each with its remedy; for the health report.
    package var unmet: [String] = []

    package init() {}
}
