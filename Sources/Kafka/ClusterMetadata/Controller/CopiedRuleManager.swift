import KafkaProtocol
import KafkaWire
import Security

/// Decides the changes of ACLs, quotas and users that a link copies from its source.
enum CopiedRuleManager {
    /// Ownership is checked here, since an operator may have taken the rule over after the link read it.
    static func follow(
        _ rule: SecurityRecord,
        for linkID: KafkaUUID,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        let mark = try mark(of: rule, for: linkID, in: draft.image)
        let stored = draft.image.security.stored(for: rule)
        let owner = draft.image.links.copiedRules.owner(of: rule)
        switch rule {
        case .removeAcl, .quota(_, _, nil):
            if owner == linkID { draft.add([.security(rule)]) }
            return
        case .removeCredential(let user, _):
            guard owner == linkID, stored != nil else { return }
            let isLast = draft.image.users.credentials(of: user).count == 1
            return draft.add([.security(rule)] + (isLast ? [] : [mark]))
        case .credential(let user, _):
            guard owner == linkID || draft.image.users.credentials(of: user).isEmpty,
                !CopiedRules.isReserved(user: user, in: draft.image)
            else { throw .init(.policyViolation, "user \(user.quotedInput) is not the link's") }
            guard stored != rule else { return }
        case .acl, .quota, .bootstrapMark:
            guard stored != rule, owner ?? linkID == linkID else { return }
        }
        try SecurityManager.check([rule], isRetry: false, in: draft.image)
        // An operator's quota takes the source's value, and stays the operator's.
        let isCopy = stored == nil || owner == linkID
        draft.add([.security(rule)] + (isCopy ? [mark] : []))
    }

    /// Makes the link the owner of a rule of this cluster, unless the rule has changed since.
    static func adopt(
        _ rule: SecurityRecord,
        for linkID: KafkaUUID,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        try draft.image.require(.level4, for: "adopting rules")
        let mark = try mark(of: rule, for: linkID, in: draft.image)
        if case .credential(let user, _) = rule, CopiedRules.isReserved(user: user, in: draft.image)
        {
            return
        }
        let isOwn = draft.image.links.copiedRules.owner(of: rule) == nil
        if isOwn && draft.image.security.stored(for: rule) == rule { draft.add([mark]) }
    }

    /// The record that makes the link the rule's owner.
    private static func mark(
        of rule: SecurityRecord,
        for linkID: KafkaUUID,
        in image: MetadataImage
    ) throws(MetadataError) -> MetadataRecord {
        let link = try image.links.existingLink(linkID)
        guard link.state == .active, let removal = CopiedRules.removal(of: rule) else {
            throw .init(.invalidRequest, "only an active link follows, and never a super user")
        }
        if case .removeCredential = removal, !link.extras.contains(.users) {
            throw .init(.invalidRequest, "link '\(link.name)' copies no users")
        }
        return .link(.copied(linkID: linkID, removal))
    }
}
