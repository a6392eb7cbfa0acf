import Admin
import ClusterMetadata
import ControlPlane
import KafkaClient
import KafkaProtocol
import NodeCore
import Platform

/// Describes what a promotion would do and what blocks it, and begins it.
struct PromotionPlan {
    private enum Outcome {
        case planned, promoting, promoted, cancelled
    }

    private struct Findings {
        var compared = LinkComparer.Result(differences: [])
        /// The differences that keep the promotion from beginning.
        var obstacles: [Difference] = []
    }

    private static let plannedSteps = [
        "wait until each partition ends where the source's does",
        "compare the last records of each partition with the source's",
        "compare and copy all other state a last time",
        "check that the source was not written to meanwhile",
    ]
    private static let forcedSteps = [
        "stop copying; records that are not copied yet stay only on the source",
        "abort the open transactions",
        "move positions beyond the end of a partition to that end",
    ]
    private static let lastSteps = [
        "raise this cluster's producer ids above those in the records",
        "open the topics to producers",
    ]

    let context: LinkContext
    let link: ClusterLink
    let audience: LinkAudience
    let isForced: Bool
    let options: LinkRequest.PromotionOptions

    private var comparer: LinkComparer { LinkComparer(context: context, link: link) }
    private var accepted: Set<String> { Set(options.accepted.filter(audience.mayKnow)) }
    private var storesTerms: Bool { context.image.featureLevel >= .level4 }

    /// Topics that are being promoted already stay as they are, unless a failover overtakes them.
    func respond(
        for selected: [MirroredTopic],
        isWholeLink: Bool,
        isDryRun: Bool
    ) async throws -> JSONValue {
        try validateAccepted()
        let topics = selected.filter(\.mirror.isReadOnly)
        let open = topics.filter { !$0.mirror.isCommitted }
        // Only a promotion with terms is cancelled by what its last step finds.
        let isFenced = options.isFenced && storesTerms && !isDryRun
        var findings = Findings()
        if selected.isEmpty {
            let detail = "link '\(link.name)' has no topics yet"
            findings.obstacles = [
                Difference(.topic, Difference.wholeKind, .loses, .waiting, detail)
            ]
            findings.compared.differences = findings.obstacles
        } else if isFenced {
            findings.obstacles = RecordDifferences(topics: open).stopped
        } else if !isForced, !open.isEmpty {
            findings = await examine(open)
        }
        guard isDryRun || findings.obstacles.isEmpty else {
            let obstacles = sentences(findings.obstacles).joined(separator: "; ")
            throw ConsoleError(409, "nothing was promoted: \(obstacles)")
        }
        if !isDryRun, options.isFromEarlierRelease { try refuseOldFence(among: findings) }
        // Behind a fence, writers are waiting, so the promotion begins before anything else.
        var terms = isFenced ? try await begin(open, isWholeLink: isWholeLink) : nil
        let reports = await context.mirrors.ask(.status, of: link)
        if isForced, !open.isEmpty {
            findings.compared = await comparer.lastKnown(of: open, reports)
        }
        guard !isDryRun else { return json(of: topics, findings, reports, .planned) }
        if !isFenced { terms = try await begin(open, isWholeLink: isWholeLink) }
        let outcome = await outcome(of: topics)
        if outcome == .cancelled {
            let stored = context.image.links.promotions(of: link)
                .last { terms == nil || $0.startedAt == terms?.startedAt }
            let failed = topics.compactMap { MirroredTopics(context.image).topic($0.topic.id) }
            findings.obstacles =
                (stored?.cancelledBy ?? []) + RecordDifferences(topics: failed).stopped
            findings.compared.differences = findings.obstacles
        }
        return json(of: topics, findings, reports, outcome)
    }

    /// The fence of release 0.3.0 has no mark, so it would be copied and lock out the writers that
    /// have moved.
    private func refuseOldFence(among findings: Findings) throws {
        let frozen = findings.compared.differences.filter {
            $0.kind == .acl && $0.name == AclDifferences.frozenName
        }
        guard let sentence = frozen.shown(to: audience).first?.detail else { return }
        throw ConsoleError(
            400,
            "nothing was promoted: \(sentence). If that is meant, accept acl:frozen. If it is the"
                + " fence of an older `chronik`, lift it with that command's `link resume"
                + " --allow-writers`, and use this release's"
        )
    }

    private func validateAccepted() throws {
        guard !accepted.isEmpty else { return }
        guard storesTerms else {
            let level = context.image.featureLevel
            throw MetadataError(.invalidRequest, "accept", needs: .level4, at: level)
        }
        guard accepted.count <= PromotionTerms.maxAccepted else {
            throw ConsoleError(
                400,
                "accept has at most \(PromotionTerms.maxAccepted) ids; narrow the link's filters"
            )
        }
    }

    private func examine(_ topics: [MirroredTopic]) async -> Findings {
        var findings = Findings()
        do {
            try await LinkSetup(context: context).withSource(of: link) { source in
                findings = try await examine(topics, at: source)
            }
        } catch {
            let reports = await context.mirrors.ask(.status, of: link)
            findings.compared = await comparer.lastKnown(of: topics, reports, because: error)
            findings.obstacles = findings.compared.differences.filter { $0.resolution == .failover }
        }
        return findings
    }

    private func examine(
        _ topics: [MirroredTopic],
        at source: SourceCluster
    ) async throws -> Findings {
        let scope = try await ComparisonScope(
            .cutOver,
            of: link,
            topics: topics,
            accepted: accepted,
            at: source,
            in: context
        )
        let rules = RecordDifferences(topics: scope.continuedTopics)
        let before = try await source.ends(of: rules.partitions)
        let now = context.loop.clock.monotonic
        let quietAt = context.stillness.note(before, of: link.id, at: now)
        var findings = Findings(compared: await comparer.compare(in: scope))
        // The promotion itself waits for the rest, such as the last records and positions.
        findings.obstacles = findings.compared.differences.filter {
            $0.blocks(accepting: accepted)
                && ($0.resolution != .waiting || $0.kind == .topic || $0.kind == .producers)
        }
        guard findings.obstacles.isEmpty else { return findings }
        findings.obstacles = rules.writes(
            from: before,
            to: try await source.ends(of: rules.partitions)
        )
        if findings.obstacles.isEmpty, context.loop.clock.monotonic < quietAt {
            await context.loop.sleep(until: quietAt)
            let after = try await source.ends(of: rules.partitions)
            findings.obstacles = rules.writes(from: before, to: after)
        }
        findings.compared.differences += findings.obstacles
        return findings
    }

    /// Returns the terms that it has stored.
    @inline(never)
    private func begin(_ topics: [MirroredTopic], isWholeLink: Bool) async throws -> PromotionTerms?
    {
        let current = context.image.links.promotions(of: link)
        let isRunning = topics.allSatisfy { known in
            guard case .promoting(let promotion) = known.mirror.state else { return false }
            let terms = current.last { $0.startedAt == promotion.startedAt }
            return accepted.isSubset(of: terms?.accepted ?? [])
        }
        guard isForced || !isRunning else { return nil }
        // The time also distinguishes the promotions of a link, whatever the nodes' clocks say.
        let previous = current.last?.startedAt ?? 0
        let time = max(context.loop.clock.wall, WallTime(previous.rawValue &+ 1))
        let promotion = Promotion(startedAt: time, isForced: isForced)
        let terms = PromotionTerms(
            startedAt: time,
            isWholeLink: isWholeLink,
            accepted: accepted.sorted()
        )
        let stored = storesTerms && !isForced ? terms : nil
        try await context.transition(topics, on: stored) { _ in .promoting(promotion) }
        return stored
    }

    private func outcome(of topics: [MirroredTopic]) async -> Outcome {
        let ids = topics.map(\.topic.id)
        @Sendable func outcome(in image: MetadataImage) -> Outcome {
            var isPromoted = true
            for id in ids {
                switch image.links.mirror(of: id)?.state {
                case .promoting: return .promoting
                case .promoted, nil: continue
                default: isPromoted = false
                }
            }
            return isPromoted ? .promoted : .cancelled
        }
        guard !ids.isEmpty else { return .promoted }
        // This node must have applied the start of the promotion, or it would mistake the old
        // states for its result.
        guard options.waitMilliseconds > 0,
            (try? await context.cluster.metadata.linearizableImage()) != nil
        else { return .promoting }
        await context.cluster.published.wait(
            on: context.loop,
            nanoseconds: options.waitMilliseconds.inNanoseconds
        ) { outcome(in: $0) != .promoting }
        return outcome(in: context.image)
    }

    private func sentences(_ differences: [Difference]) -> [String] {
        differences.shown(to: audience).map { one in
            let isAcceptable = one.blocks(accepting: accepted) && !one.blocks(accepting: [one.id])
            return one.sentence + (isAcceptable && audience.mayKnow(one.id) ? " (\(one.id))" : "")
        }
        .abridged(to: 20)
    }

    // Swift 6.3's optimizer crashes when it splits a coroutine that has this inlined.
    @inline(never)
    private func json(
        of topics: [MirroredTopic],
        _ findings: Findings,
        _ reports: ClusterMirrors.Reports,
        _ outcome: Outcome
    ) -> JSONValue {
        let status = LinkStatus(link: link, topics: topics, reports: reports)
        let passed = findings.compared.differences.filter {
            $0.resolution != .waiting && (isForced || !$0.blocks(accepting: accepted))
        }
        var warnings = sentences(passed)
        if findings.compared.sourceTopics != nil {
            let known = Set(findings.compared.differences.map(\.id).filter(audience.mayKnow))
            warnings += options.accepted.filter { !known.contains($0) }.map {
                "there is no difference \($0.quotedInput) to accept; it is misspelt, or has ended"
            }
            .abridged(to: 20)
        }
        // Such as a mirror that is delayed: the status ends with the link.
        if !isForced, !audience.isRestricted {
            warnings += reports.issues.filter { !warnings.contains($0) }.abridged(to: 20)
        }
        let members: [(name: String, value: JSONValue)] = [
            ("name", .string(link.name)), ("forced", .bool(isForced)),
            ("dry_run", .bool(outcome == .planned)), ("outcome", .string("\(outcome)")),
            ("ready", .bool(findings.obstacles.isEmpty && outcome != .cancelled)),
            ("obstacles", .texts(sentences(findings.obstacles))), ("warnings", .texts(warnings)),
            ("followed_ms", .optional(reports.followedAt?.rawValue)),
            ("steps", .texts((isForced ? Self.forcedSteps : Self.plannedSteps) + Self.lastSteps)),
        ]
        let rows = topics.filter { audience.mayDescribe($0.topic.name) }.map { known in
            // The released field cannot be null, so it counts only the partitions that reported.
            let open: [Int32] = known.partitions.compactMap {
                reports.partitions[$0]?.openTransactions
            }
            let sum: Int64 = open.map { Int64($0) }.saturatedSum
            let unreported: Int = known.partitions.count - open.count
            return JSONValue.object([
                "name": .string(known.topic.name),
                "partitions": .integer(known.topic.partitions.count),
                "lag": .optional(status.lag(of: [known])),
                "open_transactions": .integer(sum),
                "unreported_partitions": .integer(unreported),
            ])
        }
        return .object(
            members + [("topics", .array(rows))] + findings.compared.members(for: audience)
        )
    }
}
