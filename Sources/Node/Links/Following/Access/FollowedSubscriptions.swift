import ClusterMetadata
import KafkaClient

/// Brings the source's client metrics subscriptions here; it removes none.
struct FollowedSubscriptions: FollowedState {
    typealias Changes = [(name: String, alterations: [MetadataCommand.ConfigAlteration])]

    let kind = StateKind.clientMetrics
    let effectIfUnknown = Difference.Effect.differs

    func compare(
        in scope: ComparisonScope
    ) async throws -> (differences: [Difference], changes: Changes) {
        guard scope.link.extras.contains(.quotas) else { return ([], []) }
        let theirs: [String: [String: String]]
        do {
            theirs = try await SourceRules(scope.source).subscriptions()
        } catch {
            // Hosted services refuse the request.
            if isTransient(error) { throw error }
            let detail =
                "the source's client metrics subscriptions cannot be read: \(message(of: error))"
            return ([Difference(.clientMetrics, "source", .differs, .decision, detail)], [])
        }
        let ours = scope.context.image.entityConfigs.clientMetrics
        var differences = ours.keys.sorted().filter { theirs[$0] == nil }.map {
            Self.named($0, .decision, "exists here, and not on the source")
        }
        var changes: Changes = []
        for (name, values) in theirs.sorted(by: { $0.key < $1.key }) {
            let own = ours[name] ?? [:]
            let keys = ClientMetricsSubscription.keys.map(\.name)
            let alterations = keys.filter { Self.elements(own[$0]) != Self.elements(values[$0]) }
                .map {
                    MetadataCommand.ConfigAlteration($0, values[$0].map { .set($0) } ?? .delete)
                }
            if let unknown = values.keys.filter({ !keys.contains($0) }).min() {
                differences.append(
                    Self.named(name, .decision, "is copied without \(unknown.quotedInput)")
                )
            }
            guard !alterations.isEmpty else { continue }
            do {
                _ = try ClientMetricsSubscription(values)
            } catch {
                differences.append(Self.named(name, .decision, "is not copied: \(error.message)"))
                continue
            }
            switch scope.occasion {
            case .check: continue
            case .copyBack:
                differences.append(Self.named(name, .decision, "differs from the source's"))
            case .round, .cutOver, .lastStep:
                differences.append(Self.named(name, .waiting, "has not followed yet"))
                changes.append((name, alterations))
            }
        }
        return (differences, changes)
    }

    func apply(_ changes: Changes, in scope: ComparisonScope) async throws -> [Difference] {
        var refused: [Difference] = []
        for (name, alterations) in changes {
            do {
                try await scope.context.write(
                    .alterEntityConfigs(.clientMetrics(name), alterations, validateOnly: false)
                )
            } catch {
                refused.append(Self.named(name, .decision, "is not copied: \(error.message)"))
            }
        }
        return refused
    }

    /// Clusters differ in the spaces that they keep in a list.
    private static func elements(_ value: String?) -> [String] {
        (value ?? "").split(separator: ",").map { $0.split(separator: " ").joined(separator: " ") }
    }

    private static func named(
        _ name: String,
        _ resolution: Difference.Resolution,
        _ predicate: String
    ) -> Difference {
        Difference(
            .clientMetrics,
            name,
            .differs,
            resolution,
            "client metrics subscription \(name.quotedInput) \(predicate)"
        )
    }
}
