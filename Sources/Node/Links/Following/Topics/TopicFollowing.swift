import ClusterMetadata
import ControlPlane
import KafkaClient
import KafkaProtocol
import KafkaWire
import Platform

/// Which topics exist, and with how many partitions; a deletion is never copied.
struct TopicFollowing: FollowedState {
    struct Changes: Sendable {
        var new: [(topic: SourceTopic, configs: [SourceConfig])] = []
        var growths: [MetadataCommand.PartitionGrowth] = []
        var failures: [(topic: MirroredTopic, failure: TopicFailure)] = []
        var returned: [MirroredTopic] = []
        /// The `waiting` differences that no change here resolves.
        var remaining: [Difference] = []
    }

    let kind = StateKind.topic
    let effectIfUnknown = Difference.Effect.loses

    func compare(
        in scope: ComparisonScope
    ) async throws -> (differences: [Difference], changes: Changes) {
        let rules = scope.context.topicRules(of: scope.link)
        let gaps = TopicDifferences(
            link: scope.link,
            image: rules.image,
            source: scope.sourceTopics
        )
        guard scope.occasion != .copyBack else {
            return (gaps.back(of: scope.topics, isWholeLink: scope.isWholeLink), Changes())
        }
        let names = Set(scope.topics.map(\.topic.name))
        let plan = rules.plan(for: scope.sourceTopics)
        var changes = Changes(
            growths: plan.growths.filter { names.contains($0.topic) },
            failures: plan.failures.filter { names.contains($0.topic.topic.name) }
        )
        if scope.occasion == .round { changes.returned = plan.returned }
        var found = gaps.ofMirrors(scope.topics)
        changes.remaining = found.filter { one in
            one.resolution == .waiting && !changes.growths.contains { $0.topic == one.name }
        }
        guard scope.isWholeLink else { return (found, changes) }
        found += gaps.conflicts(plan.conflicts) + gaps.unselected + (try await released(in: scope))
        guard scope.occasion != .lastStep else {
            return (found + gaps.latecomers(plan.new, beside: names), changes)
        }
        for batch in plan.new.batches(of: TopicConfigs.batch) {
            let described = try await TopicConfigs.ofNew(batch, for: scope.link, at: scope.source)
            for (topic, result) in zip(batch, described) {
                do {
                    let configs = try result.get()
                    _ = try rules.mirror(of: topic, configs: configs, id: .zero)
                    changes.new.append((topic, configs))
                    if scope.occasion == .check {
                        found += rules.skipped(of: configs).map { $0.difference(of: topic.name) }
                    } else {
                        found.append(gaps.notMirroredYet(topic.name))
                    }
                } catch {
                    let refusal = Self.refusal(of: topic.name, error)
                    found.append(refusal)
                    if refusal.resolution == .waiting { changes.remaining.append(refusal) }
                }
            }
        }
        return (SkippedConfig.merging(found), changes)
    }

    func apply(_ changes: Changes, in scope: ComparisonScope) async throws -> [Difference] {
        let context = scope.context
        for (topic, failure) in changes.failures { try await context.fail(topic, with: failure) }
        try await context.transition(changes.returned) { _ in .mirroring }
        for known in changes.returned {
            CoverageMark.mirrorSourceReturned.hit()
            context.log.info(
                "a failed mirror continues, because its topic is back at the source",
                ["link": scope.link.name, "topic": known.topic.name]
            )
        }
        var found = changes.remaining
        for batch in changes.new.batches(of: TopicConfigs.batch) {
            found += try await Self.add(batch, to: scope.link, in: context)
        }
        guard !changes.growths.isEmpty else { return found }
        CoverageMark.mirrorGrown.hit()
        let outcomes = try await context.outcomes(of: .link(.addPartitions(changes.growths)))
        for (growth, outcome) in zip(changes.growths, outcomes) where outcome.code != .none {
            let detail =
                "topic \(growth.topic) cannot grow: \(outcome.message ?? outcome.code.name)"
            found.append(Difference(.topic, growth.topic, .loses, .waiting, detail))
        }
        return found
    }

    /// `replacing` is the topic whose place the single new topic takes.
    static func add(
        _ topics: [(topic: SourceTopic, configs: [SourceConfig])],
        to link: ClusterLink,
        replacing: KafkaUUID? = nil,
        in context: LinkContext
    ) async throws -> [Difference] {
        var mirrors: [LinkCommand.NewMirror] = []
        for (topic, configs) in topics {
            let id = await context.cluster.metadata.newTopicID()
            var mirror = try context.topicRules(of: link).mirror(
                of: topic,
                configs: configs,
                id: id
            )
            mirror.replacing = replacing
            mirrors.append(mirror)
        }
        await context.cluster.metadata.waitForFellowNodes()
        let outcomes = try await context.outcomes(of: .link(.addTopics(linkID: link.id, mirrors)))
        return zip(mirrors, outcomes).filter { $1.code != .none }.map {
            refusal(of: $0.topic.name, MetadataError($1))
        }
    }

    private static func refusal(of topic: String, _ error: any Error) -> Difference {
        Difference(
            .topic,
            topic,
            .loses,
            isTransient(error) ? .waiting : .decision,
            "topic \(topic.quotedInput) is not mirrored: \(message(of: error))",
            remedy: "correct that, or exclude the topic from the link"
        )
    }

    private func released(in scope: ComparisonScope) async throws(ClientError) -> [Difference] {
        let releases = scope.context.image.links.releases(of: scope.link)
        let left = scope.sourceTopics.compactMap { topic in
            scope.link.topics.matches(topic.name) ? releases[topic.name].map { (topic, $0) } : nil
        }
        let promoted = left.filter { if case .promoted = $1 { true } else { false } }
        let ends = try await scope.source.ends(of: promoted.flatMap(\.0.partitionIDs))
        return left.map { topic, release in
            let end = topic.partitionIDs.compactMap { ends[$0]?.end.rawValue }.saturatedSum
            return TopicDifferences.released(topic.name, release, sourceEnds: end)
        }
    }
}
