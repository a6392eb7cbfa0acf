import ClusterMetadata
import ControlPlane
import KafkaClient
import KafkaProtocol
import NodeCore
import Platform

/// The last step of a planned promotion that needs the source: writers are down while it runs.
///
/// The source must take no writes from before the comparison until after it.
struct Drain: Sendable {
    let context: LinkContext
    let follower: LinkFollower
    let link: ClusterLink
    let promotion: Promotion
    let topics: [MirroredTopic]
    let source: SourceCluster

    /// `nil` for a promotion that began below feature level 4.
    private var terms: PromotionTerms? {
        context.image.links.promotions(of: link).last { $0.startedAt == promotion.startedAt }
    }

    /// Returns what it waits for; nothing once the promotion is committing or cancelled.
    func advance() async throws -> [String] {
        let scope = try await ComparisonScope(
            .lastStep,
            of: link,
            topics: topics,
            isWholeLink: terms?.isWholeLink == true,
            accepted: Set(terms?.accepted ?? []),
            at: source,
            in: context
        )
        let rules = RecordDifferences(topics: scope.continuedTopics)
        let isFenced = await SourceDetails(source: source)
            .hasStoppedWriters(of: rules.topics.map(\.topic.name))
        let before = try await source.ends(of: rules.partitions)
        let now = context.loop.clock.monotonic
        let quietAt = context.stillness.note(before, of: link.id, at: now)
        let reports = await scope.reports()
        var behind = rules.behind(reports, source: before)
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .drainSkipped { behind = [] }
        #endif
        if !behind.isEmpty { CoverageMark.drainAwaited.hit() }
        let waits = rules.openTransactions(at: before) + behind
        guard waits.isEmpty else { return waits.map(\.sentence) }
        let deletions = try await unseenDeletions(in: rules, by: reports)
        guard deletions.isEmpty else { return deletions.map(\.sentence) }

        let lastBatches = Task(executorPreference: context.loop) {
            await context.mirrors.ask(.compare, of: link, topics: rules.topics).partitions
        }
        let skipsQuietTime = isFenced && !hasOwnWriter(reports)
        if !skipsQuietTime { await context.loop.sleep(until: quietAt) }
        return try await follower.exclusively {
            let found = await follower.comparison.follow(in: scope).differences
            let blocking = found.filter { $0.blocks(accepting: scope.accepted) }
            let (pending, differing) = CutOverRules(topics: rules.topics)
                .unfinished(await lastBatches.value)
            for (topic, reason) in differing {
                try await context.fail(topic, with: .init(.other, reason, hasRemedy: false))
            }
            guard differing.isEmpty else { return [] }
            if try await cancel(for: blocking.filter { $0.resolution != .waiting }) { return [] }
            let waits = blocking.map(\.sentence) + pending
            guard waits.isEmpty else { return waits }
            return try await finish(scope, rules, since: before, skipsQuietTime: skipsQuietTime)
        }
    }

    /// A mirror that waits for the link's rate may have all records, and not know of a deletion.
    ///
    /// Those that have fetched since the promotion began are left out, because some sources never
    /// send their log start in a fetch.
    private func unseenDeletions(
        in rules: RecordDifferences,
        by reports: [TopicPartition: MirrorReport]
    ) async throws(ClientError) -> [Difference] {
        let outdated = rules.partitions.filter {
            (reports[$0]?.lastContact ?? 0) < promotion.startedAt
        }
        guard !outdated.isEmpty else { return [] }
        let starts = try await OffsetLookup(.earliest, in: source.client).offsets(of: outdated)
        return rules.unseenDeletions(reports, sourceStarts: starts.mapValues { Offset($0) })
    }

    /// Whether the source's brokers have lately written schemas or dead letters, which no ACL stops.
    private func hasOwnWriter(_ reports: [TopicPartition: MirrorReport]) -> Bool {
        topics.contains { known in
            let takesLetters = known.topic.configs[ConfigurationKey.acceptsDeadLetters] == "true"
            return (known.topic.holdsSchemas || takesLetters)
                && known.partitions.contains { reports[$0]?.bytesPerSecond != 0 }
        }
    }

    /// Writers must not stay locked out for a difference that waiting cannot resolve.
    private func cancel(for reasons: [Difference]) async throws -> Bool {
        guard let first = reasons.first, let terms else { return false }
        try await context.transition(topics, on: terms.cancelled(by: reasons)) { _ in .mirroring }
        context.log.warning(
            "a promotion is cancelled",
            ["link": link.name, "difference": first.id, "reason": first.detail]
        )
        return true
    }

    private func finish(
        _ scope: ComparisonScope,
        _ rules: RecordDifferences,
        since before: RecordDifferences.Ends,
        skipsQuietTime: Bool
    ) async throws -> [String] {
        func shapes(_ listed: [SourceTopic]) -> [SourceTopic] {
            let names = Set(topics.map(\.topic.name))
            return listed.filter {
                names.contains($0.name)
                    || (scope.isWholeLink && link.topics.selects(topic: $0.name))
            }
            .map { SourceTopic(name: $0.name, id: $0.id, partitionCount: $0.partitionCount) }
        }
        // Partitions that the comparison has just added have not been drained.
        let hasGrown = topics.contains {
            context.image.topic($0.topic.id)?.partitions.count != $0.topic.partitions.count
        }
        guard !hasGrown, shapes(try await source.topics().topics) == shapes(scope.sourceTopics)
        else {
            return ["the source's topics have just changed"]
        }
        let after = try await source.ends(of: rules.partitions)
        let waits = rules.writes(from: before, to: after) + rules.openTransactions(at: after)
        guard waits.isEmpty else { return waits.map(\.sentence) }
        CoverageMark.drainFinished.hit()
        var next = promotion
        next.step = .committing
        try await context.transition(topics) { _ in .promoting(next) }
        context.log.info(
            "the source stands still, and the mirrors have all of it",
            ["link": link.name, "shown_by": skipsQuietTime ? "its fence" : "a quiet second"]
        )
        return []
    }
}
