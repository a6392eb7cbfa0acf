import Admin
import ClusterMetadata
import KafkaClient
import Platform

/// Compares a link with its source for a request, on any node.
struct LinkComparer {
    struct Result {
        var differences: [Difference]
        /// All topics that the link's login sees on the source; `nil` if they were not listed.
        var sourceTopics: [String]?
        var sourceGroups: [String]?

        func members(for audience: LinkAudience) -> [(name: String, value: JSONValue)] {
            func names(_ all: [String]?) -> JSONValue {
                audience.isRestricted ? .null : all.map(JSONValue.texts) ?? .null
            }
            return [
                ("differences", differences.shown(to: audience).json),
                ("source_topics", names(sourceTopics)), ("source_groups", names(sourceGroups)),
            ]
        }
    }

    let context: LinkContext
    let link: ClusterLink

    func compare(in scope: ComparisonScope) async -> Result {
        Result(
            differences: await Comparison(context).differences(in: scope),
            sourceTopics: scope.sourceTopics.map(\.name),
            sourceGroups: (try? await scope.sourceGroups().all()).map { Set($0.map(\.id)).sorted() }
        )
    }

    /// For the compare route.
    func respond(
        about topics: [MirroredTopic],
        isWholeLink: Bool,
        isBack: Bool
    ) async throws -> Result {
        do {
            return try await LinkSetup(context: context).withSource(of: link) { source in
                await compare(
                    in: try await ComparisonScope(
                        isBack ? .copyBack : .cutOver,
                        of: link,
                        topics: topics,
                        isWholeLink: isWholeLink,
                        at: source,
                        in: context
                    )
                )
            }
        } catch  where !isBack {
            let reports = await context.mirrors.ask(.status, of: link)
            return await lastKnown(of: topics, reports, because: error)
        }
    }

    /// Returns the members that a status has besides the link's state and lag.
    func statusMembers(
        _ reports: ClusterMirrors.Reports,
        for audience: LinkAudience
    ) async -> [(name: String, value: JSONValue)] {
        let rules = RecordDifferences(
            topics: MirroredTopics(context.image).all(of: link).filter(\.mirror.isReadOnly)
        )
        let here = rules.stopped + rules.lostAtSource(reports.partitions)
        let followed = link.state == .promoted ? [] : await context.findings.differences(of: link)
        let known = followed == nil && here.isEmpty ? nil : here + (followed ?? [])
        let promotions = context.image.links.promotions(of: link).map { terms in
            JSONValue.object([
                "started_ms": .integer(terms.startedAt.rawValue),
                "accepted": .texts(terms.accepted.filter(audience.mayKnow)),
                "cancelled_by": terms.cancelledBy.shown(to: audience).json,
            ])
        }
        return [
            ("retention_ms", .optional(link.retention?.rawValue)),
            ("promotions", .array(promotions)),
            ("differences", known?.shown(to: audience).json ?? .null),
        ]
    }

    /// Compares without the source, from what the last round and the mirrors saw, and says since
    /// when that is unknown.
    func lastKnown(
        of topics: [MirroredTopic],
        _ reports: ClusterMirrors.Reports,
        because error: (any Error)? = nil
    ) async -> Result {
        let all = MirroredTopics(context.image).all(of: link)
        let rules = RecordDifferences(topics: topics.filter { !$0.mirror.isCommitted })
        let others = Set(all.map(\.topic.name)).subtracting(rules.topics.map(\.topic.name))
        let remembered = (await context.findings.differences(of: link) ?? []).filter { one in
            ![.topic, .records].contains(one.kind)
                || !others.contains(String(one.name.prefix { $0 != "/" }))
        }
        let since =
            reports.followedAt.map {
                "in the last \(max(0, context.loop.clock.wall - max(0, $0)).wholeSeconds + 1) s"
            } ?? "since before the metadata got its present leader"
        let cause = error.map { "the source cannot be asked (\(message(of: $0))), so " } ?? ""
        let unknown = Difference(
            .records,
            Difference.wholeKind,
            .loses,
            .failover,
            "\(cause)the changes on the source \(since) are not known",
            remedy: error == nil ? "" : "until it responds, the topics can only fail over"
        )
        let missing = MissingRecords(lastSeenBy: reports.partitions, of: link)
        let named = Set(remembered.map(\.id))
        var here = rules.stopped + rules.atFailover(reports.partitions)
        here += rules.topics.compactMap { missing.difference(of: $0) }.filter {
            !named.contains($0.id)
        }
        here += rules.lostAtSource(reports.partitions) + rules.compactedEarlier(reports.partitions)
        // With an error, a planned cut-over is refused, and nothing is left behind.
        var behind = error == nil ? leftBehind(since) : []
        if error == nil,
            all.contains(where: { others.contains($0.topic.name) && !$0.mirror.isCommitted })
        {
            behind.append(Self.partialFailover)
        }
        let groups = await FollowedPositions.withoutSource(on: rules.topics, of: link, in: context)
            .filter { !named.contains($0.id) }
        return Result(differences: [unknown] + here + remembered + behind + groups)
    }

    private static let partialFailover = Difference(
        .positions,
        "*/other-topics",
        .skips,
        .decision,
        "positions on the topics that stay mirrors no longer wait for outputs in these",
        remedy: "fail an application's inputs over with its outputs, or it skips input later"
    )

    /// The inventory's other kinds that a failover does not carry, of those that the link copies.
    private func leftBehind(_ since: String) -> [Difference] {
        let needed: [StateKind: ClusterLink.Extra] = [
            .acl: .acls, .quota: .quotas, .clientMetrics: .quotas, .user: .users,
        ]
        let hasSchemas = MirroredTopics(context.image).all(of: link).contains(
            where: \.topic.holdsSchemas
        )
        return StateKind.allCases.compactMap { kind in
            // Differences are stored, and a node below level 6 cannot read the kind `table`.
            guard kind != .records, kind != .schemas || hasSchemas,
                kind != .table || context.image.featureLevel >= .level6,
                needed[kind].map(link.extras.contains) ?? true
            else { return nil }
            return switch kind.outcome(of: .failover) {
            case .carried: nil
            case .partly: kind.lostChanges("on the source \(since)")
            case .named(let detail):
                Difference(kind, Difference.wholeKind, .differs, .decision, detail)
            }
        }
    }
}
