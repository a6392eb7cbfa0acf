import ClusterMetadata
import KafkaMessages
package import Security

/// Whether and how ACLs are enforced on a node.
package struct AuthorizationSettings: Sendable {
    package var isEnabled = false
    /// With their names as the operator wrote them.
    package var superUsers: [Principal] = []
    /// Opens a resource to everyone while no ACL of anybody matches it.
    package var allowsEveryoneWithoutAcls = false

    package init() {}
}

/// Decides what clients may do, from the metadata that this node has committed.
struct Authorizer: Sendable {
    private let isEnabled: Bool
    private let superUsers: Set<Principal>
    private let withoutAcls: AclOperations
    let published: PublishedImage

    init(_ settings: AuthorizationSettings, published: PublishedImage) {
        isEnabled = settings.isEnabled
        superUsers = Set(
            settings.superUsers.compactMap { Principal(String(wireBytes: $0.description.utf8)) }
        )
        withoutAcls = settings.allowsEveryoneWithoutAcls ? .every : AclOperations()
        self.published = published
    }

    /// What a client may do as of now; later changes of the ACLs do not affect the result.
    func permissions(of client: ClientIdentity) -> Permissions {
        guard isEnabled, !superUsers.contains(client.principal) else { return .everything }
        return published.read { image in
            if client.principal.type == "User", image.users.isBootstrapUser(client.principal.name) {
                return .everything
            }
            // Topics may be restored already, and the denies that protect them not yet.
            if image.restore?.stage == .metadata { return .nothing }
            return .byAcls(image.acls, client, withoutAcls: withoutAcls)
        }
    }
}

/// What one client may do.
enum Permissions: Sendable {
    case everything
    case nothing
    case byAcls(AclSet, ClientIdentity, withoutAcls: AclOperations)

    func operations(on type: ResourceType, _ name: String) -> AclOperations {
        switch self {
        case .everything: .every
        case .nothing: AclOperations()
        case .byAcls(let acls, let client, let withoutAcls):
            acls.grants(to: client, on: type, name)?.effective ?? withoutAcls
        }
    }

    /// Whether the operation is allowed on at least one resource of a type, existing or not.
    func allows(_ operation: AclOperation, onAny type: ResourceType) -> Bool {
        // Only a wildcard matches the empty name, so it stands for the resources that no ACL names.
        if operations(on: type, "").contains(operation) { return true }
        guard case .byAcls(let acls, let client, _) = self else { return false }
        return acls.allows(client, operation, onAny: type)
    }
}
