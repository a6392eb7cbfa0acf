import ClusterMetadata
import Coordinators
import KafkaMessages
import KafkaProtocol
import Security
import ServerDefaults
import Synchronization

/// The authorizer and the audit log of a node.
package final class AccessControl: Sendable {
    package let authorizer: Authorizer
    let audit: AuditLog
    private let isSecured: Bool

    /// `nil` while neither the node nor its cluster is secured: nothing is checked or audited.
    package var ifActive: AccessControl? {
        isSecured || authorizer.published.restrictsClients ? self : nil
    }

    package init(_ settings: BrokerSettings, published: PublishedImage, audit: AuditLog) {
        isSecured = settings.isSecured
        authorizer = Authorizer(NodePolicy(settings), published: published)
        self.audit = audit
    }
}

extension BrokerSettings {
    package var isSecured: Bool {
        authorization.isEnabled || listeners.contains { $0.securityProtocol != .plaintext }
    }
}

/// A resource as ACLs name it.
package struct AclResource: Sendable {
    package let type: ResourceType
    package let name: String

    package static let cluster = Self(type: .cluster, name: ResourceType.clusterName)

    package static func topic(_ name: String) -> Self { Self(type: .topic, name: name) }
    package static func group(_ id: String) -> Self { Self(type: .group, name: id) }
    package static func transactionalID(_ id: String) -> Self {
        Self(type: .transactionalID, name: id)
    }
    package static func delegationToken(_ id: String) -> Self {
        Self(type: .delegationToken, name: id)
    }
    package static func tokens(of owner: Principal) -> Self {
        Self(type: .user, name: owner.description)
    }
}

/// The error for an operation that is not allowed; it does not reveal whether the resource exists.
package struct Denial: Sendable {
    let operation: AclOperation
    let type: ResourceType

    package init(operation: AclOperation, type: ResourceType) {
        self.operation = operation
        self.type = type
    }

    package var error: ErrorCode {
        switch type {
        case .topic: .topicAuthorizationFailed
        case .group: .groupAuthorizationFailed
        case .transactionalID: .transactionalIdAuthorizationFailed
        case .delegationToken, .user: .delegationTokenAuthorizationFailed
        case .cluster: .clusterAuthorizationFailed
        }
    }

    package var code: Int16 { error.rawValue }

    package var message: String {
        "not authorized: this needs the operation \(operation) on the \(type)"
    }
}

/// The authorization and auditing of one request, by the ACLs as they were when it started.
package struct Access: Sendable {
    private final class Subject: Sendable {
        let control: AccessControl
        let client: ClientIdentity
        let api: APIKey
        let permissions: Permissions
        /// The last resource that was checked, since a connection's requests mostly name the same
        /// one.
        private let last = Mutex<(resource: AclResource, operations: AclOperations)?>(nil)
        /// The maximum length of a topic name; a longer name is not cached, because no budget
        /// counts it.
        private static let longestKeptName = 249

        init(
            _ control: AccessControl,
            _ client: ClientIdentity,
            _ api: APIKey,
            _ permissions: Permissions
        ) {
            self.control = control
            self.client = client
            self.api = api
            self.permissions = permissions
        }

        func operations(on resource: AclResource) -> AclOperations {
            last.withLock { last in
                // ACLs compare names by their bytes, which `==` does not.
                if let last, last.resource.type == resource.type,
                    last.resource.name.utf8.elementsEqual(resource.name.utf8)
                {
                    return last.operations
                }
                let operations = permissions.operations(on: resource.type, resource.name)
                if resource.name.utf8.count <= Self.longestKeptName {
                    last = (resource, operations)
                }
                return operations
            }
        }
    }

    /// `nil` on a node without security settings.
    private let subject: Subject?

    package init(_ control: AccessControl?, client: ClientIdentity, api: APIKey) {
        subject = control.map { Subject($0, client, api, $0.authorizer.permissions(of: client)) }
    }

    package init(_ control: AccessControl?, forwarded client: ForwardedClient, api: APIKey) {
        subject = control.map {
            Subject($0, client.identity, api, $0.authorizer.permissions(of: client))
        }
    }

    /// Whether every operation is allowed: ACLs are off, or the client is a super user.
    package var isUnrestricted: Bool {
        guard let subject else { return true }
        if case .everything = subject.permissions { return true }
        return false
    }

    package var isAudited: Bool { subject != nil }

    /// Whether it was made for this client and API.
    package func isOf(_ client: ClientIdentity, _ api: APIKey) -> Bool {
        subject?.api == api && subject?.client == client
    }

    /// Whether both are copies of the same value, and so make the same decisions.
    package func isSame(as other: Access) -> Bool { subject === other.subject }

    // MARK: Checks

    /// Checks without auditing, for a resource that the client did not name, or could be allowed in
    /// another way.
    package func allows(_ operation: AclOperation, on resource: AclResource) -> Bool {
        operations(on: resource).contains(operation)
    }

    package func allows(_ operation: AclOperation, onAny type: ResourceType) -> Bool {
        subject?.permissions.allows(operation, onAny: type) ?? true
    }

    /// `nil` if the operation is allowed; otherwise the refusal is audited.
    package func denial(of operation: AclOperation, on resource: AclResource) -> Denial? {
        guard let subject, !allows(operation, on: resource) else { return nil }
        subject.control.audit.refused(
            subject.client,
            request: "\(subject.api)",
            operation,
            on: resource.type,
            resource.name
        )
        return Denial(operation: operation, type: resource.type)
    }

    /// Audits and returns ``Permissions/refusalOfDelegation``.
    package func refusalOfDelegation() -> MetadataError? {
        guard let subject, let refusal = subject.permissions.refusalOfDelegation else { return nil }
        subject.control.audit.refused(
            subject.client,
            request: "\(subject.api)",
            .createTokens,
            on: .user,
            subject.client.principal.description
        )
        return refusal
    }

    /// The name under which to authorize a topic id; an id's name never changes.
    package func topicName(of id: KafkaUUID) -> String? {
        subject?.control.authorizer.published.read { $0.topics.names[id] }
    }

    /// Whether retention waits for the share group, or the client may configure it so.
    package func mayHoldRetention(through group: String) -> Bool {
        allows(.alterConfigs, on: .group(group))
            || subject.map { GroupConfigurationResolver($0.control.authorizer.published.current) }?
                .shareGroupConfiguration(group, staticBroker: [:]).usesQueueSettings == true
    }

    private func operations(on resource: AclResource) -> AclOperations {
        subject?.operations(on: resource) ?? .every
    }

    // MARK: Authorized operations (KIP-430)

    private static let topicOperations = AclOperations([
        .read, .write, .create, .delete, .alter, .describe, .describeConfigs, .alterConfigs,
    ])
    private static let groupOperations = AclOperations([
        .read, .delete, .describe, .describeConfigs, .alterConfigs,
    ])
    private static let clusterOperations = AclOperations([
        .create, .alter, .describe, .clusterAction, .describeConfigs, .alterConfigs,
        .idempotentWrite,
    ])

    package func authorizedOperations(onTopic name: String) -> Int32 {
        operations(on: .topic(name)).intersection(Self.topicOperations).bits
    }

    package func authorizedOperations(onGroup id: String) -> Int32 {
        operations(on: .group(id)).intersection(Self.groupOperations).bits
    }

    /// None for a client that may not describe the cluster.
    package var authorizedOperationsOnCluster: Int32 {
        let allowed = operations(on: .cluster)
        return allowed.contains(.describe) ? allowed.intersection(Self.clusterOperations).bits : 0
    }

    // MARK: Changes

    /// Audits a change that took effect, or timed out and may have.
    package func audit(_ change: AdministrativeChange) {
        guard let subject else { return }
        var detail = change.detail
        switch ErrorCode(rawValue: change.code) {
        case .none?: break
        case .requestTimedOut?: detail = "timed out, and may have taken effect: " + detail
        default: return
        }
        subject.control.audit.changed(
            subject.client,
            request: "\(subject.api)",
            resource: change.resource,
            detail: detail
        )
    }
}

extension Access: TopicVisibility {
    package func isVisible(_ topic: String) -> Bool { allows(.describe, on: .topic(topic)) }

    /// The revision of the ACLs, which is the same for every client; otherwise members that share a
    /// pattern would rebalance in turn.
    package var revision: Int {
        switch subject?.permissions {
        case .byAcls(let acls, _, _): acls.revision
        case .everything, nil: subject?.control.authorizer.published.read { $0.acls.revision } ?? 0
        case .nothing: -1
        }
    }
}
