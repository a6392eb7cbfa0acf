import ClusterMetadata
import KafkaClient
import KafkaMessages
import Synchronization

/// The configurations of the mirrored topics.
final class TopicConfigs: FollowedState {
    struct Changes: Sendable {
        var values: [(topic: String, values: [(key: String, value: String)])] = []
        /// The `waiting` differences that no change here resolves.
        var remaining: [Difference] = []
    }

    private struct Rounds {
        /// Where the next round continues.
        var cursor = 0
        /// By topic, so that a round also names what it has not read again.
        var lasting: [String: [Difference]] = [:]
    }

    /// Topics per request, and per round.
    static let batch = 200

    let kind = StateKind.topic
    let effectIfUnknown = Difference.Effect.loses
    private let rounds = Mutex(Rounds())

    func compare(
        in scope: ComparisonScope
    ) async throws -> (differences: [Difference], changes: Changes) {
        let isBack = scope.occasion == .copyBack
        let listed = Set(scope.sourceTopics.map(\.name))
        let topics =
            isBack
            ? scope.topics.filter { !$0.mirror.isReadOnly && listed.contains($0.topic.name) }
            : scope.continuedTopics
        guard !topics.isEmpty else { return ([], Changes()) }
        guard try await Self.areDescribed(by: scope.source) else {
            return ([Self.undescribed], Changes())
        }
        let rules = scope.context.topicRules(of: scope.link)
        let all = topics.map(\.topic)
        var (lasting, changes): ([String: [Difference]], Changes) = ([:], Changes())
        for batch in (scope.occasion == .round ? next(of: all) : all).batches(of: Self.batch) {
            for (topic, result) in zip(batch, try await scope.source.configs(of: batch.map(\.name)))
            {
                switch result {
                case .failure(let error):
                    let failure = Self.failure(of: topic.name, error)
                    if failure.resolution == .waiting { changes.remaining.append(failure) }
                    lasting[topic.name] = failure.resolution == .waiting ? [] : [failure]
                case .success(let configs):
                    let (values, skipped) = rules.changes(toFollow: configs, from: topic.configs)
                    lasting[topic.name] =
                        isBack ? [] : skipped.map { $0.difference(of: topic.name) }
                    if !values.isEmpty { changes.values.append((topic.name, values)) }
                }
            }
        }
        if scope.occasion == .round {
            lasting = rounds.withLock { [lasting] rounds in
                let names = Set(all.map(\.name))
                rounds.lasting = rounds.lasting.merging(lasting) { $1 }
                    .filter { names.contains($0.key) && !$0.value.isEmpty }
                return rounds.lasting
            }
        }
        let unequal = changes.values.map { topic, values in
            Difference(
                .topic,
                "\(topic)/configuration",
                .differs,
                isBack ? .decision : .waiting,
                "topic \(topic) has other values here than on the source for "
                    + values.map(\.key).joined(separator: ", ")
            )
        }
        let found = SkippedConfig.merging(all.flatMap { lasting[$0.name] ?? [] })
        return (found + changes.remaining + unequal, changes)
    }

    func apply(_ changes: Changes, in scope: ComparisonScope) async -> [Difference] {
        var found = changes.remaining
        for (name, values) in changes.values
        where scope.context.image.topic(name)?.isReadOnly == true {
            let alterations = values.map {
                MetadataCommand.ConfigAlteration($0.key, .set($0.value))
            }
            do {
                try await scope.context.write(
                    .alterTopicConfigs(topic: name, alterations, validateOnly: false)
                )
            } catch {
                found.append(Self.failure(of: name, error))
            }
        }
        return found
    }

    private func next(of topics: [MetadataImage.Topic]) -> [MetadataImage.Topic] {
        rounds.withLock { rounds in
            if rounds.cursor >= topics.count { rounds.cursor = 0 }
            let due = Array(topics[rounds.cursor...].prefix(Self.batch))
            rounds.cursor += due.count
            return due
        }
    }

    /// A retention that has not followed may expire records that the source would keep.
    private static func failure(of topic: String, _ error: any Error) -> Difference {
        Difference(
            .topic,
            "\(topic)/configuration",
            .loses,
            isTransient(error) ? .waiting : .decision,
            "the configuration of topic \(topic) does not follow: \(message(of: error))"
        )
    }

    // MARK: A source without DescribeConfigs

    private static let undescribed = Difference(
        .topic,
        "*/configuration",
        .differs,
        .decision,
        "the source describes no configurations, so its mirrors begin with the link's retention"
            + " and without compaction",
        remedy: "set the mirrors' other configurations on this cluster"
    )

    static let missingRetention = LinkError(
        "the source describes no configurations; give the link a retention (retention_ms, --retention)"
    )

    static func areDescribed(by source: SourceCluster) async throws(ClientError) -> Bool {
        do {
            return try await source.client.version(of: DescribeConfigsRequest.self) >= 1
        } catch {
            guard case .unsupported = error else { throw error }
            return false
        }
    }

    /// Returns the configuration to create each topic with, in their order.
    static func ofNew(
        _ topics: [SourceTopic],
        for link: ClusterLink,
        at source: SourceCluster
    ) async throws(ClientError) -> [Result<[SourceConfig], any Error>] {
        if try await areDescribed(by: source) {
            return try await source.configs(of: topics.map(\.name)).map { $0.mapError { $0 } }
        }
        guard let retention = link.retention else {
            return topics.map { _ in .failure(missingRetention) }
        }
        let given = [
            SourceConfig(key: "cleanup.policy", value: "delete"),
            SourceConfig(key: "retention.bytes", value: "-1"),
            SourceConfig(key: "retention.ms", value: "\(retention)"),
        ]
        return topics.map { _ in .success(given) }
    }
}
