import ClusterMetadata
import ControlPlane
import KafkaClient
import NodeCore
import Security
import Synchronization

/// Brings a Chronik source's users here as their stored keys, and lists those of other sources.
final class FollowedUsers: FollowedState {
    private enum Reading {
        case keys(UserKeys)
        /// With a clause that says why.
        case unavailable(String)
    }

    let kind = StateKind.user
    let effectIfUnknown = Difference.Effect.opens
    /// The keys as last sent; the source sends and audits them again only after a change.
    private let known = Mutex<UserKeys?>(nil)

    func compare(
        in scope: ComparisonScope
    ) async throws -> (differences: [Difference], changes: [SecurityRecord]) {
        let follows = scope.link.extras.contains(.users)
        guard follows || ![.round, .lastStep].contains(scope.occasion) else { return ([], []) }
        let source = SourceRules(scope.source)
        let rules = UserRules(link: scope.link, image: scope.context.image, login: source.principal)
        do {
            let reading =
                follows ? try await read(source) : .unavailable("the link's option users is off")
            switch (reading, scope.occasion) {
            case (.keys(let keys), .copyBack):
                return (rules.goingBack(to: try await source.users(), keys: keys), [])
            case (.unavailable, .copyBack):
                return (rules.goingBack(to: try await source.users(), keys: nil), [])
            case (.keys(let keys), _):
                let plan = rules.plan(
                    for: keys,
                    obstacle: try await obstacle(to: keys, rules, in: scope),
                    isSourceContinued: scope.isSourceContinued
                )
                guard scope.occasion == .check else { return (plan.differences, plan.changes) }
                return (plan.differences.filter { $0.resolution != .waiting }, [])
            case (.unavailable(let reason), _):
                let missing = rules.absent(try await source.users())
                let stale = follows && !rules.copies.isEmpty ? [Self.stale(reason)] : []
                return (stale + Self.listed(missing, because: reason), [])
            }
        } catch {
            if isTransient(error) { throw error }
            // Hosted services refuse the request, and have no such users.
            guard follows, !rules.copies.isEmpty else {
                let detail = "the source's users cannot be listed: \(message(of: error))"
                return ([Difference(.user, "source", .differs, .decision, detail)], [])
            }
            return ([Self.stale(message(of: error))], [])
        }
    }

    func apply(_ changes: [SecurityRecord], in scope: ComparisonScope) async throws -> [Difference]
    {
        try await scope.commit(changes)
        return []
    }

    private func read(_ source: SourceRules) async throws(ClientError) -> Reading {
        let last = known.withLock { $0 }
        switch (try await source.keys(known: last), last) {
        case (.keys(let keys), _), (.unchanged, let keys?):
            known.withLock { $0 = keys }
            return .keys(keys)
        case (.unchanged, nil): throw .malformedResponse("the keys of users are missing")
        case (.withheld(let reason), _): return .unavailable(reason)
        case (nil, _): return .unavailable("only Chronik 0.4.0 and later give out their keys")
        }
    }

    /// Why a user from the source would be a way past this cluster's protections, if so.
    private func obstacle(
        to keys: UserKeys,
        _ rules: UserRules,
        in scope: ComparisonScope
    ) async throws(ClientError) -> String? {
        let authorizer = scope.context.cluster.metadata.authorizer
        let here = authorizer.userAdministrators
        if let obstacle = here.obstacle(toUsersOf: keys.administrators) { return obstacle }
        let acls = AclRules(link: scope.link, image: scope.context.image)
        if authorizer.allowsEveryoneWithoutAcls, let topic = acls.otherTopicWithoutAcl {
            return "every user may use topic \(topic) here, which has no ACL and is not the link's"
        }
        let common = rules.commonGrants
        guard !common.isEmpty else { return nil }
        let theirs = Set(try await SourceRules(scope.source).acls()?.known ?? [])
        // The source's administrators can create any ACL there, so it must not open other topics.
        let isShared = common.allSatisfy {
            theirs.contains($0) && acls.otherTopic(openedBy: $0) == nil
        }
        return isShared ? nil : "ACLs that were set here allow every user"
    }

    private static func stale(_ reason: String) -> Difference {
        Difference(
            .user,
            Difference.wholeKind,
            .opens,
            .decision,
            "changes and deletions of the source's users do not follow: \(reason)",
            remedy: "turn the link's users off with --users no to manage them here"
        )
    }

    private static func listed(_ missing: [String], because reason: String) -> [Difference] {
        missing.sorted().map {
            Difference(
                .user,
                $0,
                .differs,
                .decision,
                "user \($0.quotedInput) does not exist here, and is not copied: \(reason)",
                remedy: "create it with `chronik user create`"
            )
        }
    }
}
