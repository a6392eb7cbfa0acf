import Admin
import Authentication
import ClusterMetadata
import KafkaMessages
import NodeCore
import Platform
import Security

/// Gives the admin API the users, the ACLs and the audit log that Kafka clients have.
package final class NodeAdminAccess: AdminAccess {
    /// How long the response to a wrong password or token is held back.
    static let failureDelayNanoseconds = Int64.milliseconds(250)

    package let audit: AuditLog
    private let authorizer: Authorizer
    private let passwords: PasswordVerifier?
    private let listed: [PlainUsers]
    private let loop: EventLoop

    /// `passwordWorker` hashes passwords; without one, no user can log in.
    package init(
        authorizer: Authorizer,
        audit: AuditLog,
        passwordWorker: Worker?,
        catchUp: any CredentialCatchUp,
        listed: [PlainUsers] = [],
        loop: EventLoop
    ) {
        self.audit = audit
        self.authorizer = authorizer
        passwords = passwordWorker.map {
            PasswordVerifier(users: StoredUsers(authorizer.published), worker: $0, catchUp: catchUp)
        }
        self.listed = listed
        self.loop = loop
    }

    package func logIn(
        user bytes: [UInt8],
        password: [UInt8],
        from client: ClientIdentity
    ) async -> AdminLogin {
        let user = String(wireBytes: bytes)
        let verdict = await passwords?.verify(
            user: user,
            password: password,
            from: client.host,
            orListedIn: listed
        )
        func refuse(_ reason: String, as login: AdminLogin) async -> AdminLogin {
            audit.loginFailed(client, user: user, mechanism: "Basic", reason: reason)
            await delayRejection()
            return login
        }
        switch verdict ?? .rejected(reason: "the admin port takes no passwords") {
        case .accepted: return .accepted(Principal(user: user))
        case .abandoned: preconditionFailure("a password check without `hasLeft` was abandoned")
        case .rejected(let reason): return await refuse(reason, as: .rejected)
        case .unconfirmed(let reason): return await refuse(reason, as: .unconfirmed)
        }
    }

    package func delayRejection() async {
        await loop.sleep(nanoseconds: Self.failureDelayNanoseconds)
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
        return authorizer.published.current.topicNames.values.allSatisfy {
            permissions.operations(on: .topic, $0).contains(.describe)
        }
    }
}
