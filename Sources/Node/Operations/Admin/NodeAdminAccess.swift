import Admin
import Authentication
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform
import Security

/// Gives the admin API the users, the ACLs and the audit log that Kafka clients have.
package final class NodeAdminAccess: AdminAccess {
    /// How long the response to a wrong password or token is held back.
    static let failureDelayNanoseconds = Nanoseconds.milliseconds(250)

    package let audit: AuditLog
    package let applications: any ApplicationLogins
    private let authorizer: Authorizer
    private let passwords: PasswordVerifier?
    private let listed: [PlainUsers]
    private let loop: EventLoop

    /// `passwordWorker` hashes passwords; without one, no user can log in.
    package init(
        authorizer: Authorizer,
        audit: AuditLog,
        applications: any ApplicationLogins,
        passwordWorker: Worker?,
        catchUp: any CredentialCatchUp,
        listed: [PlainUsers] = [],
        loop: EventLoop
    ) {
        self.audit = audit
        self.applications = applications
        self.authorizer = authorizer
        passwords = passwordWorker.map {
            PasswordVerifier(users: StoredUsers(authorizer.published), worker: $0, catchUp: catchUp)
        }
        self.listed = listed
        self.loop = loop
    }

    package var enforcesGroupDenials: Bool { authorizer.enforcesGroupDenials }

    package var clusterDemandsLogin: Bool {
        authorizer.published.read { image in
            image.policies.cluster.has(.login)
                || image.brokers.contains {
                    $0.listeners.contains(where: \.securityProtocol.usesSASL)
                }
        }
    }

    package func verify(
        user: String,
        password: [UInt8],
        from host: String
    ) async -> PasswordVerifier.Verdict {
        await passwords?.verify(user: user, password: password, from: host, orListedIn: listed)
            ?? .rejected(reason: "the admin port takes no passwords")
    }

    package func credentialFingerprint(of user: String) -> [UInt8] {
        let users = StoredUsers(authorizer.published)
        return ScramMechanism.allCases.flatMap { mechanism in
            users.credential(of: user, mechanism).map { mechanism.hash($0.storedKey) } ?? []
        }
    }

    package func delayRejection() async {
        await loop.sleep(for: Self.failureDelayNanoseconds)
    }

    package func allows(
        _ client: ClientIdentity,
        _ operation: AclOperation,
        on type: ResourceType,
        _ name: String
    ) -> Bool {
        authorizer.permissions(of: client).operations(on: type, name).contains(operation)
    }

    package func isUnrestricted(_ client: ClientIdentity) -> Bool {
        if case .everything = authorizer.permissions(of: client) { true } else { false }
    }

    package func mayDescribeGroup(_ client: ClientIdentity, labelled label: String) -> Bool {
        allows(client, .describe, on: .group, GroupLabel.id(of: label))
    }

    package func mayDescribeEveryGroup(_ client: ClientIdentity) -> Bool {
        let permissions = authorizer.permissions(of: client)
        // Only a wildcard matches the empty name; any other group is decided like a name in an ACL.
        var names = [""]
        if case .byAcls(let acls, _, _) = permissions {
            names += acls.filter { $0.resourceType == .group }.map(\.resourceName)
        }
        return names.allSatisfy { permissions.operations(on: .group, $0).contains(.describe) }
    }

    package func mayDescribeEveryTopic(_ client: ClientIdentity) -> Bool {
        let permissions = authorizer.permissions(of: client)
        if case .everything = permissions { return true }
        return authorizer.published.current.topics.names.values.allSatisfy {
            permissions.operations(on: .topic, $0).contains(.describe)
        }
    }
}
