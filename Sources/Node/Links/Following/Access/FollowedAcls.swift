import ClusterMetadata
import ControlPlane
import KafkaClient
import NodeCore
import Security

/// Brings the source's ACLs here, and removes those that it has revoked.
struct FollowedAcls: FollowedState {
    struct Changes: Sendable {
        /// Denials come first.
        var missing: [AclBinding] = []
        var revoked: [AclBinding] = []
    }

    let kind = StateKind.acl
    let effectIfUnknown = Difference.Effect.opens

    func compare(
        in scope: ComparisonScope
    ) async throws -> (differences: [Difference], changes: Changes) {
        guard scope.link.extras.contains(.acls) else {
            return (await turnedOff(in: scope), Changes())
        }
        let source = SourceRules(scope.source)
        let authorizer = scope.context.cluster.metadata.authorizer
        // A source whose authorizer is off has revoked nothing.
        guard let listed = try await source.acls() else {
            return (
                Self.withoutSourceAcls(isEnforcedHere: authorizer.enforcesAcls, scope), Changes()
            )
        }
        let rules = AclRules(link: scope.link, image: scope.context.image, login: source.principal)
        let found = AclDifferences(rules: rules, source: listed, topics: Self.topics(in: scope))
        if scope.occasion == .copyBack {
            return (authorizer.enforcesAcls ? found.goingBack : [], Changes())
        }

        let (missing, withheld) = rules.missing(of: listed.known)
        let (revoked, kept) = rules.revoked(from: listed.known)
        var changes = Changes(missing: missing, revoked: revoked)
        var differences = found.staying(kept, because: "promoted topics may need it")
        if !revoked.isEmpty, !scope.isSourceContinued {
            differences += found.staying(
                revoked,
                because: "the source has none of the mirrored topics"
            )
            changes.revoked = []
        }
        // As for CreateAcls: anybody could plant an ACL for the day that authorization is turned on.
        guard authorizer.enforcesAcls else {
            let hasRules = !rules.selected(from: listed.known).isEmpty
            return (
                [Self.unenforced(hasRules ? .opens : .differs)], Changes(revoked: changes.revoked)
            )
        }
        differences += found.inexpressible + found.overreaching(withheld: withheld)
        differences += found.administrative(except: source.principal)
        if authorizer.allowsEveryoneWithoutAcls {
            differences += found.unprotected(adding: missing)
        }
        if scope.occasion == .cutOver { differences += found.frozen }
        if scope.topics.contains(where: \.mirror.wasPrimary) { differences += found.leftOver }
        guard scope.occasion != .check else {
            return (differences + found.wide(missing), Changes())
        }
        return (
            differences + AclDifferences.pending(missing: missing, revoked: changes.revoked),
            changes
        )
    }

    /// At no step may anybody do what neither the old nor the new ACLs allow.
    func apply(_ changes: Changes, in scope: ComparisonScope) async throws -> [Difference] {
        var failure: MetadataError?
        do {
            // No grant is copied while a denial is missing.
            try await scope.commit(changes.missing.filter { !$0.isGrant }.map { .acl($0) })
            try await scope.commit(changes.missing.filter(\.isGrant).map { .acl($0) })
        } catch {
            failure = error
        }
        let stillListed = changes.revoked.isEmpty ? [] : try await listedByAnyBroker(in: scope)
        let revoked = changes.revoked.filter { !stillListed.contains($0) }
        try await scope.commit(revoked.filter(\.isGrant).map { .removeAcl($0) })
        // A denial may have been replaced by one that is not here yet.
        if let failure { throw failure }
        try await scope.commit(revoked.filter { !$0.isGrant }.map { .removeAcl($0) })
        return AclDifferences.pending(
            missing: [],
            revoked: changes.revoked.filter(stillListed.contains)
        )
    }

    private func listedByAnyBroker(in scope: ComparisonScope) async throws -> Set<AclBinding> {
        var all: Set<AclBinding> = []
        for broker in try scope.witnesses() {
            guard let theirs = try await SourceRules(scope.source).acls(at: broker) else {
                throw LinkError("a broker of the source has no authorizer, so no ACL is revoked")
            }
            all.formUnion(theirs.known)
        }
        return all
    }

    private static func topics(in scope: ComparisonScope) -> Set<String> {
        switch scope.occasion {
        case .check: Set(scope.sourceTopics.map(\.name).filter(scope.link.topics.selects))
        case .copyBack: Set(scope.topics.map(\.topic.name))
        case .round, .cutOver, .lastStep:
            Set(scope.topics.filter(\.mirror.isReadOnly).map(\.topic.name))
        }
    }

    /// The operator has chosen this, and the link's login may lack the right to list them.
    private func turnedOff(in scope: ComparisonScope) async -> [Difference] {
        guard [.check, .cutOver, .copyBack].contains(scope.occasion),
            (try? await SourceRules(scope.source).acls())?.known.isEmpty == false
        else { return [] }
        return [
            Difference(
                .acl,
                "option",
                .differs,
                .decision,
                "the source has ACLs, and the link neither copies nor compares them",
                remedy: "grant what is needed with `chronik acl grant`"
            )
        ]
    }

    private static func withoutSourceAcls(
        isEnforcedHere: Bool,
        _ scope: ComparisonScope
    ) -> [Difference] {
        guard isEnforcedHere else { return [] }
        return [
            Difference(
                .acl,
                "source",
                .differs,
                .decision,
                "this cluster enforces ACLs, and the source lists none: it has no authorizer, or"
                    + " rules of another kind",
                remedy: scope.occasion == .copyBack
                    ? "" : "grant what is needed with `chronik acl grant`"
            )
        ]
    }

    private static func unenforced(_ effect: Difference.Effect) -> Difference {
        Difference(
            .acl,
            "authorization",
            effect,
            .decision,
            "the ACLs do not follow: the source enforces them, and authorization is off here",
            remedy:
                "set authorization.enable on every node, or turn the link's ACLs off with --acls no"
        )
    }
}

extension Authorizer {
    var allowsEveryoneWithoutAcls: Bool {
        let nobody = ClientIdentity(principal: Principal(user: ""), host: "", listener: "")
        guard case .byAcls(_, _, let withoutAcls) = permissions(of: nobody) else { return false }
        return withoutAcls.contains(.read)
    }
}
