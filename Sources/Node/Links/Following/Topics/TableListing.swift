import ClusterMetadata
import KafkaClient

/// Names the Iceberg tables that an event leaves behind; no link carries them.
struct TableListing: FollowedState {
    private static let modeKeys = [TableSettings.modeKey.name, "redpanda.iceberg.mode"]

    let kind = StateKind.table
    let effectIfUnknown = Difference.Effect.differs

    func compare(in scope: ComparisonScope) async throws -> (differences: [Difference], changes: ())
    {
        let image = scope.context.image
        // Differences are stored, and a node below this level cannot read the kind.
        guard image.featureLevel >= .level6 else { return ([], ()) }
        var selected: [String] {
            scope.sourceTopics.map(\.name).filter(scope.link.topics.selects(topic:))
        }
        let names: [String]
        switch scope.occasion {
        case .round, .lastStep: names = []
        case .check: names = selected
        case .cutOver:
            // A link that was just created had no mirrors yet when the comparison began.
            let mirrored = Set(scope.topics.map(\.topic.name))
            let others = scope.isWholeLink ? selected.filter { !mirrored.contains($0) } : []
            names = scope.continuedTopics.map(\.topic.name) + others
        case .copyBack:
            let own = image.sortedTopics.filter { image.tables.live(of: $0.id) != nil }
            let differences = own.map {
                let detail = "this cluster's table of topic \($0.name) is not copied back"
                return Difference(kind, $0.name, .differs, .decision, detail)
            }
            return (differences, ())
        }
        let without = names.filter { image.topic($0)?.writesTable != true }
        let differences = try await withTables(without, at: scope.source).map {
            Difference(
                kind,
                $0,
                .differs,
                .decision,
                "topic \($0) is a table on the source, and not here",
                remedy: "set iceberg.mode on the mirror to build one from the records that it has"
            )
        }
        return (differences, ())
    }

    func apply(_ changes: (), in scope: ComparisonScope) -> [Difference] { [] }

    /// A configuration that cannot be read is already a difference of its topic.
    private func withTables(
        _ names: [String],
        at source: SourceCluster
    ) async throws(ClientError) -> [String] {
        guard !names.isEmpty, try await TopicConfigs.areDescribed(by: source) else { return [] }
        var found: [String] = []
        for batch in names.batches(of: TopicConfigs.batch) {
            for (name, result) in zip(batch, try await source.configs(of: Array(batch))) {
                let mode = try? result.get().first { Self.modeKeys.contains($0.key) }
                if let mode, mode.value != TableSettings.modeKey.defaultValue { found.append(name) }
            }
        }
        return found
    }
}
