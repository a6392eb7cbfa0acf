import KafkaProtocol
import KafkaWire
import Security

/// A link's changes of ACLs, quotas and users.
extension MetadataController {
    func requireLevel(for link: ClusterLink) throws(MetadataError) {
        guard link.extras.contains(.users), decided.featureLevel < .level4 else { return }
        throw .init(.invalidRequest, "copying users", needs: .level4, at: decided.featureLevel)
    }

    /// Decided here, since an operator may have made the rule theirs after the link last looked.
    mutating func follow(
        _ rule: SecurityRecord,
        for linkID: KafkaUUID
    ) throws(MetadataError) -> Decision<Void> {
        let mark = try mark(of: rule, for: linkID)
        let (stored, owner) = (
            decided.security.stored(for: rule), decided.links.copiedRules.owner(of: rule)
        )
        switch rule {
        case .removeAcl, .quota(_, _, nil):
            return decide(owner == linkID ? [.security(rule)] : [], ())
        case .removeCredential(let user, _):
            guard owner == linkID, stored != nil else { return decide([], ()) }
            let isLast = decided.users.credentials(of: user).count == 1
            return decide([.security(rule)] + (isLast ? [] : [mark]), ())
        case .credential(let user, _):
            guard owner == linkID || decided.users.credentials(of: user).isEmpty,
                !decided.isReserved(user: user)
            else { throw .init(.policyViolation, "user \(user.quotedInput) is not the link's") }
            guard stored != rule else { return decide([], ()) }
        case .acl, .quota, .bootstrapMark:
            guard stored != rule, owner ?? linkID == linkID else { return decide([], ()) }
        }
        try check(rule, isRetry: false)
        try checkLimits(adding: [rule])
        // An operator's quota takes the source's value, and stays the operator's.
        let isCopy = stored == nil || owner == linkID
        return decide([.security(rule)] + (isCopy ? [mark] : []), ())
    }

    /// A rule that has changed since it was compared stays the cluster's own.
    mutating func adopt(
        _ rule: SecurityRecord,
        for linkID: KafkaUUID
    ) throws(MetadataError) -> Decision<Void> {
        guard decided.featureLevel >= .level4 else {
            throw .init(.invalidRequest, "adopting rules", needs: .level4, at: decided.featureLevel)
        }
        let mark = try mark(of: rule, for: linkID)
        if case .credential(let user, _) = rule, decided.isReserved(user: user) {
            return decide([], ())
        }
        let isOwn = decided.links.copiedRules.owner(of: rule) == nil
        return decide(isOwn && decided.security.stored(for: rule) == rule ? [mark] : [], ())
    }

    /// The record that makes the rule the link's.
    private func mark(
        of rule: SecurityRecord,
        for linkID: KafkaUUID
    ) throws(MetadataError) -> MetadataRecord {
        let link = try link(linkID)
        guard link.state == .active, let removal = CopiedRules.removal(of: rule) else {
            throw .init(.invalidRequest, "only an active link follows, and never a super user")
        }
        if case .removeCredential = removal, !link.extras.contains(.users) {
            throw .init(.invalidRequest, "link '\(link.name)' copies no users")
        }
        return .link(.copied(linkID: linkID, removal))
    }
}

extension MetadataImage {
    /// Whether the name has rights here without any ACL, so that no link may set its password.
    package func isReserved(user name: String) -> Bool {
        let principal = Principal(user: name)
        return principal == .anonymous || name == AclBinding.wildcard
            || users.wasBootstrapped(name) || policies.hasSuperUser(principal)
    }
}
