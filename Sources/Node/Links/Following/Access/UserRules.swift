import ClusterMetadata
import NodeCore
import Security

/// Decides which users of a Chronik source a link copies, changes and removes.
///
/// Whoever may set a password on the source gets that user's rights here. So a link touches only
/// names whose rights here come from the source too.
struct UserRules {
    struct Plan {
        var differences: [Difference] = []
        var changes: [SecurityRecord] = []
    }

    private let link: ClusterLink
    private let image: MetadataImage
    /// The link's login on the source; each cluster has its own.
    private let login: Principal?
    /// The grants here that are not this link's copies.
    private let ownGrants: [AclBinding]

    init(link: ClusterLink, image: MetadataImage, login: Principal? = nil) {
        self.link = link
        self.image = image
        self.login = login
        ownGrants = image.acls.filter {
            $0.isGrant && image.links.copiedRules.owner(of: .acl($0)) != link.id
        }
    }

    var copies: [String] { image.users.names.filter(isCopy) }

    /// The grants to every user among this cluster's own ACLs.
    var commonGrants: [AclBinding] {
        ownGrants.filter { $0.principal == Principal(user: AclBinding.wildcard) }
    }

    /// The source's users that should exist here, and do not.
    func absent(_ names: [String]) -> [String] {
        names.filter { image.users.credentials(of: $0).isEmpty && isOrdinary($0) }
    }

    /// `obstacle` says why no password may be set, if so; removals need no trust in the source.
    func plan(for keys: UserKeys, obstacle: String?, isSourceContinued: Bool) -> Plan {
        var plan = Plan()
        let theirs = Self.byName(keys)
        let holders = Set(ownGrants.map(\.principal))
        for name in theirs.keys.sorted() where isOrdinary(name) {
            let (new, old) = (theirs[name] ?? [], image.users.credentials(of: name))
            guard new != old else { continue }
            guard old.isEmpty || isCopy(name) else {
                // Equal passwords have different keys too, when each cluster chose the salt.
                plan.name(
                    name,
                    .differs,
                    "exists here with keys of its own, so its password does not follow",
                    "delete it here to have it copied"
                )
                continue
            }
            // The old password of a copy still works here.
            let effect: Difference.Effect = old.allSatisfy(new.contains) ? .differs : .opens
            let reason =
                CopiedRules.isReserved(user: name, in: image)
                ? "it is a super user here"
                : holders.contains(Principal(user: name))
                    ? "it holds ACLs that were set here" : obstacle
            if let reason {
                let state = old.isEmpty ? "is not copied" : "keeps its old password here"
                plan.name(
                    name,
                    effect,
                    "\(state), as \(reason)",
                    "set its password with `chronik user`"
                )
                continue
            }
            plan.name(
                name,
                effect,
                old.isEmpty ? "is not copied yet" : "has its old password here",
                resolution: .waiting
            )
            plan.changes += new.filter { !old.contains($0) }.map { .credential(user: name, $0) }
            plan.changes += old.map(\.mechanism).filter { !new.map(\.mechanism).contains($0) }
                .map { .removeCredential(user: name, $0) }
        }
        let copies = copies
        let deleted = copies.filter { theirs[$0] == nil }
        let isLost =
            !isSourceContinued
            || (keys.isRestored && (deleted.count == copies.count || hasFailedTopic))
        remove(deleted, isLost: isLost, in: &plan)
        return plan
    }

    private func remove(_ deleted: [String], isLost: Bool, in plan: inout Plan) {
        guard !deleted.isEmpty else { return }
        let topics = MirroredTopics(image).all(of: link)
        let reason =
            isLost
            ? "the source may have lost its users"
            : topics.allSatisfy(\.mirror.isReadOnly) ? nil : "promoted topics may need it"
        for name in deleted {
            if let reason {
                plan.name(
                    name,
                    .opens,
                    "is gone from the source, but stays, as \(reason)",
                    "delete it here, or set its password here to keep it"
                )
            } else {
                plan.name(
                    name,
                    .opens,
                    "was deleted on the source, and is still here",
                    resolution: .waiting
                )
                plan.changes += image.users.credentials(of: name).map {
                    .removeCredential(user: name, $0.mechanism)
                }
            }
        }
    }

    /// Returns the credentials of this cluster's own users that are equal on the source.
    ///
    /// An administrator is never adopted: a deletion on one cluster must not lock it out of both.
    func adoptable(from keys: UserKeys) -> [SecurityRecord] {
        let administrators = Set(ownGrants.filter { $0.resourceType == .cluster }.map(\.principal))
        return Self.byName(keys).sorted { $0.key < $1.key }.flatMap { name, credentials in
            let isEqual =
                image.users.credentials(of: name) == credentials && isOrdinary(name)
                && image.links.copiedRules.owner(ofUser: name) == nil
                && !administrators.contains(Principal(user: name))
            return isEqual ? credentials.map { SecurityRecord.credential(user: name, $0) } : []
        }
    }

    /// Returns the differences that applications would notice if they went back; `keys` is `nil` if
    /// the source gives none.
    func goingBack(to names: [String], keys: UserKeys?) -> [Difference] {
        var plan = Plan()
        let (listed, theirs) = (Set(names), keys.map(Self.byName) ?? [:])
        for name in image.users.names where isOrdinary(name) {
            if !listed.contains(name) {
                plan.name(name, .differs, "exists here, and not on the source", "create it there")
            } else if let other = theirs[name], other != image.users.credentials(of: name) {
                plan.name(name, .differs, "has other keys on the source", "set its password there")
            }
        }
        for name in absent(names) {
            plan.name(
                name,
                .differs,
                "exists on the source, and not here",
                "delete it there if it was deleted here"
            )
        }
        return plan.differences
    }

    private var hasFailedTopic: Bool {
        MirroredTopics(image).all(of: link).contains {
            if case .failed = $0.mirror.state { true } else { false }
        }
    }

    private func isCopy(_ name: String) -> Bool {
        image.links.copiedRules.owner(ofUser: name) == link.id
    }

    /// Neither the link's login nor a super user that this cluster has: those are not compared.
    private func isOrdinary(_ name: String) -> Bool {
        isCopy(name)
            || (Principal(user: name) != login
                && (!CopiedRules.isReserved(user: name, in: image)
                    || image.users.credentials(of: name).isEmpty))
    }

    /// Each user's credentials are sorted by mechanism, as they are stored.
    private static func byName(_ keys: UserKeys) -> [String: [ScramCredential]] {
        var all: [String: [ScramCredential]] = [:]
        for case .credential(let name, let credential) in keys.credentials {
            all[name, default: []].append(credential)
        }
        return all
    }
}

extension UserRules.Plan {
    fileprivate mutating func name(
        _ user: String,
        _ effect: Difference.Effect,
        _ predicate: String,
        _ remedy: String = "",
        resolution: Difference.Resolution = .decision
    ) {
        differences.append(
            Difference(
                .user,
                user,
                effect,
                resolution,
                "user \(user.quotedInput) \(predicate)",
                remedy: remedy
            )
        )
    }
}
