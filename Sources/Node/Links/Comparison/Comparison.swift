import ClusterMetadata
import Platform

/// The differences between a link's source and this cluster, for every kind of state.
struct Comparison: Sendable {
    struct Findings {
        var differences: [Difference] = []
        /// The differences that stand for a part that could not be compared.
        var unknown: [Difference] = []

        /// Keeps the earlier differences of the kinds that failed, since the source may be going
        /// down.
        func replacing(_ earlier: [Difference]) -> [Difference] {
            let (failed, ids) = (Set(unknown.map(\.kind)), Set(differences.map(\.id)))
            return differences + earlier.filter { failed.contains($0.kind) && !ids.contains($0.id) }
        }

        /// The differences that the status and the health report.
        var issues: [String] {
            // While the source is in use, these kinds are always a little behind.
            let moving: Set<StateKind> = [.positions, .deliveryState, .schemas]
            return differences.filter {
                unknown.contains($0)
                    || ($0.stops && !($0.resolution == .waiting && moving.contains($0.kind)))
                    // Such a group falls further behind until the operator acts.
                    || ($0.kind == .positions && $0.effect == .repeats
                        && $0.resolution == .decision)
                    || ($0.resolution == .decision && $0.isHeldBack)
            }
            .map(\.sentence)
        }
    }

    /// In the order in which they are applied.
    private let parts: [any FollowedState]

    init(_ context: LinkContext) {
        parts = [
            // A denial is copied before the topic that it protects, and a user's ACLs before the
            // user.
            FollowedAcls(), FollowedUsers(), FollowedQuotas(), FollowedSubscriptions(),
            // An undo restores a retention before its records, so the records are compared first.
            TopicFollowing(), FollowedStarts(on: context.loop), TopicConfigs(), RecordFollowing(),
            ProducerListing(), LinkListing(), TokenListing(), TableListing(),
            // A group's configuration is copied before its first job.
            FollowedSchemas(), FollowedGroupConfigs(on: context.loop),
            FollowedPositions(on: context.loop), FollowedDeliveries(on: context.loop),
        ]
    }

    /// Changes nothing.
    func differences(in scope: ComparisonScope) async -> [Difference] {
        await collect(in: scope) { try await $0.compare(in: $1).differences }.differences
    }

    /// Makes the state follow, and returns what still differs.
    func follow(in scope: ComparisonScope) async -> Findings {
        await collect(in: scope) { try await $0.follow(in: $1) }
    }

    func finish(
        _ promotion: Promotion,
        of topics: [MirroredTopic],
        in context: LinkContext
    ) async throws {
        for part in parts { try await part.finish(promotion, of: topics, in: context) }
    }

    private func collect(
        in scope: ComparisonScope,
        _ differences: (any FollowedState, ComparisonScope) async throws -> [Difference]
    ) async -> Findings {
        var (found, scope) = (Findings(), scope)
        for part in parts {
            do {
                found.differences += try await differences(part, scope)
            } catch {
                let unknown = part.unknown(because: error, in: scope)
                found.differences.append(unknown)
                found.unknown.append(unknown)
            }
            // The other state of a new mirror follows in the same round.
            if scope.occasion == .round, part is TopicFollowing || part is FollowedStarts {
                scope.topics = MirroredTopics(scope.context.image).all(of: scope.link)
            }
        }
        return found
    }
}

extension FollowedState {
    fileprivate func follow(in scope: ComparisonScope) async throws -> [Difference] {
        let (differences, changes) = try await compare(in: scope)
        // What a deposed leader remembers as safe would take back its successor's imports.
        guard !scope.isSuperseded else { return differences }
        let remaining = try await apply(changes, in: scope)
        return differences.filter { $0.resolution != .waiting } + remaining
    }

    /// A transient error is waited out, unless the operator has accepted that the state is unknown.
    fileprivate func unknown(because error: any Error, in scope: ComparisonScope) -> Difference {
        let isAccepted = scope.accepted.contains("\(kind.rawValue):\(Difference.wholeKind)")
        return Difference(
            kind,
            Difference.wholeKind,
            effectIfUnknown,
            isTransient(error) && !isAccepted ? .waiting : .decision,
            "the state of kind \(kind.rawValue) cannot be compared: \(message(of: error))"
        )
    }
}
