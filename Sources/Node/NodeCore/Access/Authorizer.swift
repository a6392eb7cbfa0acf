import ClusterMetadata
import KafkaProtocol
import Security

#if CHRONIK_PLANT
import Platform
#endif

/// Decides what clients may do, from the metadata that this node has committed.
///
/// The node's own settings can tighten the cluster's policy, but never relax it.
package struct Authorizer: Sendable {
    package let own: NodePolicy
    package let published: PublishedImage

    package init(_ own: NodePolicy, published: PublishedImage) {
        self.own = own
        self.published = published
    }

    package var enforcesAcls: Bool {
        own.wanted.has(.acls) || published.read { $0.policies.cluster.has(.acls) }
    }

    /// Whether a login would escape a denial if its groups were not known.
    package var enforcesGroupDenials: Bool {
        published.read { $0.acls.countForGroups.denials > 0 } && enforcesAcls
    }

    /// What a client may do as of now; later changes of the ACLs do not affect the result.
    package func permissions(of client: ClientIdentity) -> Permissions {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .unenforcingNodeAdmitted, !own.wanted.has(.acls) {
            return .everything
        }
        #endif
        return published.read { image in
            Self.permissions(
                of: client,
                at: own,
                under: [image.policies.cluster, own.wanted],
                image
            )
        }
    }

    /// The permissions of another node's client, which must not depend on which node leads.
    package func permissions(of client: ForwardedClient) -> Permissions {
        published.read { image in
            let cluster = image.policies.cluster
            return Self.permissions(
                of: client.identity,
                at: image.policies[node: client.node],
                under: [cluster.has(.acls) ? cluster : own.wanted],
                image
            )
        }
    }

    private static func permissions(
        of client: ClientIdentity,
        at node: NodePolicy,
        under policies: [ClusterPolicy],
        _ image: MetadataImage
    ) -> Permissions {
        let principal = client.principal
        if principal == .anonymous, image.policies.cluster.has(.login), node.omits(.login) {
            return .nothing
        }
        func isExempt(_ holds: (AclExemptions) -> Bool) -> Bool {
            policies.allSatisfy { !$0.has(.acls) || holds($0.exemptions) }
        }
        if isExempt({
            $0.superUsers.contains(principal)
                || client.groups.contains(where: $0.superUsers.contains)
        }) {
            return .everything
        }
        if principal.type == "User", image.users.isBootstrapUser(principal.name) {
            return .everything
        }
        // A restore may have created topics, but not yet the deny ACLs that protect them.
        if image.restore?.stage == .metadata { return .nothing }
        let withoutAcls = isExempt(\.allowsEveryone) ? AclOperations.every : AclOperations()
        return .byAcls(image.acls, client, withoutAcls: withoutAcls)
    }
}

/// The permissions of one client.
package enum Permissions: Sendable {
    case everything
    case nothing
    case byAcls(AclSet, ClientIdentity, withoutAcls: AclOperations)

    package func operations(on type: ResourceType, _ name: String) -> AclOperations {
        switch self {
        case .everything: .every
        case .nothing: AclOperations()
        case .byAcls(let acls, let client, let withoutAcls):
            // If they were open without an ACL, everyone could get the token of a super user.
            acls.grants(to: client, on: type, name)?.effective
                ?? (type == .user || type == .delegationToken ? AclOperations() : withoutAcls)
        }
    }

    /// The refusal to make or renew a delegation token, which would escape the denials of groups.
    package var refusalOfDelegation: MetadataError? {
        guard case .byAcls(let acls, let client, _) = self, acls.deniesGroups(of: client) else {
            return nil
        }
        return MetadataError(
            .delegationTokenAuthorizationFailed,
            "an ACL denies something to a group of this login, and would not apply to a delegation"
                + " token; log in with the provider's tokens instead"
        )
    }

    /// Whether the operation is allowed on at least one resource of a type, existing or not.
    func allows(_ operation: AclOperation, onAny type: ResourceType) -> Bool {
        // Only a wildcard matches the empty name, so it stands for the resources that no ACL names.
        if operations(on: type, "").contains(operation) { return true }
        guard case .byAcls(let acls, let client, _) = self else { return false }
        return acls.allows(client, operation, onAny: type)
    }
}
