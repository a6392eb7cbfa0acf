/// The raw values are Kafka's codes, and the bits of its authorized operations (KIP-430).
package enum AclOperation: Int8, CaseIterable, Sendable {
    case all = 2
    case read, write, create, delete, alter, describe
    case clusterAction, describeConfigs, alterConfigs, idempotentWrite
    case createTokens, describeTokens, twoPhaseCommit
}

/// The raw values are Kafka's codes.
package enum ResourceType: Int8, CaseIterable, Sendable {
    case topic = 2
    case group, cluster, transactionalID, delegationToken, user

    /// The name of the one resource of type ``cluster``.
    package static let clusterName = "kafka-cluster"
}

/// One access rule, as Kafka's APIs state it.
package struct AclBinding: Hashable, Sendable {
    /// The raw values are Kafka's codes.
    package enum Pattern: Int8, Sendable {
        case literal = 3
        case prefixed = 4
    }

    /// The raw values are Kafka's codes.
    package enum Permission: Int8, Sendable {
        case deny = 2
        case allow = 3
    }

    /// As a literal resource name, a principal's name or a host, it matches every one.
    package static let wildcard = "*"
    /// The warning that comes with a denial for a group.
    package static let limitOfGroupDenials =
        "applies only to logins with the provider's token, and not to a member's password,"
        + " certificate, Kerberos ticket or earlier delegation token"

    package var resourceType: ResourceType
    package var resourceName: String
    package var pattern: Pattern
    package var principal: Principal
    package var host: String
    package var operation: AclOperation
    package var permission: Permission

    package init(
        _ permission: Permission,
        _ principal: Principal,
        host: String = wildcard,
        _ operation: AclOperation,
        on resourceType: ResourceType,
        _ resourceName: String,
        pattern: Pattern = .literal
    ) {
        self.permission = permission
        self.principal = principal
        self.host = host
        self.operation = operation
        self.resourceType = resourceType
        self.resourceName = resourceName
        self.pattern = pattern
    }

    /// Resource names are compared by their bytes, like those of a ``Principal``.
    package static func == (a: Self, b: Self) -> Bool {
        a.resourceType == b.resourceType && a.resourceName.utf8.elementsEqual(b.resourceName.utf8)
            && a.pattern == b.pattern && a.principal == b.principal && a.host == b.host
            && a.operation == b.operation && a.permission == b.permission
    }
}
