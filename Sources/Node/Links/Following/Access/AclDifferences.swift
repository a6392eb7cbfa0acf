import ClusterMetadata
import Security

/// Describes how the ACLs here differ from the source's, each difference under its principal.
struct AclDifferences {
    static let frozenName = "frozen"

    let rules: AclRules
    let source: SourceAcls
    /// The topics whose cut-over is in question.
    let topics: Set<String>

    private var image: MetadataImage { rules.image }

    /// Returns the differences that following will resolve.
    static func pending(missing: [AclBinding], revoked: [AclBinding]) -> [Difference] {
        let revocation = "was revoked on the source, and is still here"
        return named(missing.filter { !$0.isGrant }, .opens, .waiting, "is not copied yet")
            + named(missing.filter(\.isGrant), .differs, .waiting, "is not copied yet")
            + named(revoked.filter(\.isGrant), .opens, .waiting, revocation)
            + named(revoked.filter { !$0.isGrant }, .differs, .waiting, revocation)
    }

    /// An operator who has stopped the source's writers by hand may not expect the denial to follow.
    var frozen: [Difference] {
        let listed = Set(source.known)
        let names = topics.filter { listed.contains(FenceAcls(topic: $0).denial) }.sorted()
        guard !names.isEmpty else { return [] }
        return [
            Difference(
                .acl,
                Self.frozenName,
                .differs,
                .decision,
                "the source denies everybody to write to \(names.abridged(to: 5).joined(separator: ", ")),"
                    + " and so will this cluster",
                remedy: "if that was only for the cut-over, revoke it here afterwards"
            )
        ]
    }

    /// The source's ACLs that have no effect here; those of groups have one if every node reads groups.
    var inexpressible: [Difference] {
        let hasGroups = image.brokers.allSatisfy { image.policies[node: $0.id].wanted.has(.groups) }
        let idle = rules.selected(from: source.known).filter {
            // Some services take these characters, which no topic's name has, as wildcards.
            let isPattern = $0.isForOneTopic && $0.resourceName.contains(where: "*?".contains)
            let canLogIn = $0.principal.type == "User" || $0.principal.isGroup && hasGroups
            return isPattern || $0.host.contains("/") || !canLogIn
        }
        let reason =
            "names a range of addresses, a pattern or a kind of principal that matches nothing here"
        let remedy =
            "set ACLs here for single users, addresses and topics"
            + (idle.contains(where: \.principal.isGroup) && !hasGroups
                ? ", or give every node sasl.oauthbearer.groups.claim.name" : "")
        let unknown = [false, true].flatMap { (isGrant: Bool) -> [Difference] in
            let principals = Set(source.unknown.filter { $0.isGrant == isGrant }.map(\.principal))
            return principals.sorted().map {
                Difference(
                    .acl,
                    $0,
                    isGrant ? .differs : .opens,
                    .decision,
                    "the source has a \(isGrant ? "grant" : "denial") for \($0.quotedInput) of a kind"
                        + " that does not exist here",
                    remedy: "set ACLs here that have its effect"
                )
            }
        }
        return unknown + Self.named(idle.filter { !$0.isGrant }, .opens, .decision, reason, remedy)
            + Self.named(idle.filter(\.isGrant), .differs, .decision, reason, remedy)
    }

    /// The grants that are not copied, and the copies that cover more than the link's topics.
    func overreaching(withheld: [AclBinding]) -> [Difference] {
        var seen: Set<Principal> = []
        return Self.named(
            withheld,
            .differs,
            .decision,
            "is not copied, as it would open other topics here",
            "create narrower ones"
        )
            + rules.overreaching.filter { seen.insert($0.acl.principal).inserted }.flatMap {
                Self.named(
                    [$0.acl],
                    .differs,
                    .decision,
                    "is a copy that also opens topic \($0.topic), which is not the link's",
                    "revoke it here, or grant it here to keep it"
                )
            }
    }

    /// Revoked copies that stay; a copy has the effect `opens` if its principal may use one of the
    /// topics.
    func staying(_ kept: [AclBinding], because reason: String) -> [Difference] {
        guard !kept.isEmpty else { return [] }
        let users = Set(rules.copies.filter { $0.isGrant && covers($0) }.map(\.principal))
        func opens(_ acl: AclBinding) -> Bool {
            acl.isGrant
                && (acl.resourceType == .topic ? covers(acl) : users.contains(acl.principal))
        }
        let detail = "was revoked on the source, but stays, as \(reason)"
        let remedy = "revoke it here, or grant it here to keep it"
        return Self.named(kept.filter(opens), .opens, .decision, detail, remedy)
            + Self.named(kept.filter { !opens($0) }, .differs, .decision, detail, remedy)
    }

    /// The topics that `allow.everyone.if.no.acl.found` opens here, given the ACLs still to come.
    func unprotected(adding missing: [AclBinding]) -> [Difference] {
        let (ours, theirs) = (AclCoverage(image.acls.all + missing), AclCoverage(source.known))
        let open = topics.filter { !ours.contains($0) }.sorted()
        return [true, false].compactMap { isClosedThere in
            let names = open.filter { theirs.contains($0) == isClosedThere }
            guard !names.isEmpty else { return nil }
            return Difference(
                .acl,
                isClosedThere ? "unprotected" : "everyone",
                isClosedThere ? .opens : .differs,
                .decision,
                "everybody may use these topics here, which have no ACL, and "
                    + (isClosedThere ? "have one on the source: " : "maybe not on the source: ")
                    + names.abridged(to: 5).joined(separator: ", "),
                remedy: "give them an ACL here, or turn allow.everyone.if.no.acl.found off"
            )
        }
    }

    /// The grants on the cluster, its users and its tokens, which never follow.
    func administrative(except login: Principal?) -> [Difference] {
        let left = source.known.filter {
            [.cluster, .delegationToken, .user].contains($0.resourceType) && $0.isGrant
                && $0.principal != login && !rules.concernsLink($0) && !image.acls.contains($0)
        }
        return Self.named(
            left,
            .differs,
            .decision,
            "is not copied, as it would give the source a say over this cluster",
            "grant what is needed with `chronik acl grant`"
        )
    }

    /// Before a link exists: the grants whose copies will cover more than the source has.
    func wide(_ missing: [AclBinding]) -> [Difference] {
        Self.named(
            missing.filter { $0.isGrant && $0.prefix != nil },
            .differs,
            .decision,
            "is a wildcard or a prefix, whose copy also covers what is created here later",
            "narrow it on the source, or add --acls no and grant it here"
        )
    }

    /// An old primary's grants that its successor dropped before the link could adopt them.
    var leftOver: [Difference] {
        let listed = Set(source.known)
        let own = image.acls.filter {
            $0.isGrant && $0.resourceName != AclBinding.wildcard && rules.owner(of: $0) == nil
                && !listed.contains($0) && covers($0)
        }
        return Self.named(
            own,
            .differs,
            .decision,
            "is this cluster's own, and the source does not have it",
            "revoke it here if it was revoked there"
        )
    }

    /// The differences that applications would notice if they went back to the source.
    var goingBack: [Difference] {
        func concerns(_ acl: AclBinding) -> Bool {
            rules.concernsLink(acl) && (acl.resourceType != .topic || covers(acl))
        }
        let listed = Set(source.known)
        let added = SourceAcls(image.acls.all).known.filter { concerns($0) && !listed.contains($0) }
        let withheld = Set(rules.missing(of: source.known).withheld)
        let selected = Set(rules.selected(from: source.known))
        let removed = source.known.filter {
            concerns($0) && ($0.isForOneTopic || selected.contains($0)) && !withheld.contains($0)
                && !image.acls.contains($0)
        }
        let (here, there) = ("is set here, and not on the source", "is on the source, and not here")
        return Self.named(added.filter { !$0.isGrant }, .opens, .decision, here, "set it there")
            + Self.named(added.filter(\.isGrant), .differs, .decision, here, "set it there")
            + Self.named(removed.filter(\.isGrant), .opens, .decision, there, "revoke it there")
            + Self.named(removed.filter { !$0.isGrant }, .differs, .decision, there)
    }

    private func covers(_ acl: AclBinding) -> Bool {
        guard acl.resourceType == .topic else { return false }
        return acl.isForOneTopic
            ? topics.contains(acl.resourceName) : topics.contains(where: acl.applies)
    }

    /// One difference per principal, which quotes the first of its ACLs.
    private static func named(
        _ acls: [AclBinding],
        _ effect: Difference.Effect,
        _ resolution: Difference.Resolution,
        _ predicate: String,
        _ remedy: String = ""
    ) -> [Difference] {
        Dictionary(grouping: acls, by: \.principal.description).sorted { $0.key < $1.key }.map {
            principal,
            own in
            let acl = own[0]
            let resource = acl.resourceName + (acl.pattern == .prefixed ? "*" : "")
            let more = own.count > 1 ? " (and \(own.count - 1) more)" : ""
            return Difference(
                .acl,
                principal,
                effect,
                resolution,
                "the ACL that \(acl.isGrant ? "allows" : "denies") \(principal.quotedInput) to"
                    + " \(acl.operation) \(acl.resourceType) \(resource.quotedInput)\(more) \(predicate)",
                remedy: remedy
            )
        }
    }
}

/// The topics that any of some ACLs applies to.
struct AclCoverage {
    private let names: Set<String>
    private let prefixes: Set<String>

    init(_ acls: [AclBinding]) {
        names = Set(acls.filter(\.isForOneTopic).map(\.resourceName))
        prefixes = Set(acls.filter { $0.resourceType == .topic }.compactMap(\.prefix))
    }

    func contains(_ topic: String) -> Bool {
        names.contains(topic)
            || (0...topic.count).contains { prefixes.contains(String(topic.prefix($0))) }
    }
}
