import ClusterMetadata
import Platform

/// The differences between a link's source and this cluster, for every kind of state.
struct Comparison: Sendable {
    /// In the order in which they follow.
    private let parts: [any FollowedState]

    init(_ context: LinkContext) {
        parts = []
    }

    /// Changes nothing.
    func differences(in scope: ComparisonScope) async -> [Difference] {
        await collect { try await $0.compare(in: scope).differences }
    }

    /// Makes the state follow, and returns what still differs.
    func follow(in scope: ComparisonScope) async -> [Difference] {
        await collect { try await $0.follow(in: scope) }
    }

    func finish(
        _ promotion: Promotion,
        of topics: [MirroredTopic],
        in context: LinkContext
    ) async throws {
        for part in parts { try await part.finish(promotion, of: topics, in: context) }
    }

    private func collect(
        _ differences: (any FollowedState) async throws -> [Difference]
    ) async -> [Difference] {
        var all: [Difference] = []
        for part in parts {
            do {
                all += try await differences(part)
            } catch {
                all.append(part.unknown(because: error))
            }
        }
        return all
    }
}

extension FollowedState {
    fileprivate func follow(in scope: ComparisonScope) async throws -> [Difference] {
        let (differences, changes) = try await compare(in: scope)
        let remaining = try await apply(changes, in: scope)
        return differences.filter { $0.resolution != .waiting } + remaining
    }

    fileprivate func unknown(because error: any Error) -> Difference {
        Difference(
            kind,
            Difference.wholeKind,
            effectIfUnknown,
            .decision,
            "the state of kind \(kind.rawValue) cannot be compared: \(message(of: error))"
        )
    }
}
