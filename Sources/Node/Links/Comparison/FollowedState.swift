import ClusterMetadata

/// Compares one kind of state with a link's source, and makes it follow.
///
/// Following is comparing and then applying, so every command uses the same definition of equal as
/// the link. Every step must be idempotent, also when run by a leader that does not know it is
/// deposed.
protocol FollowedState: Sendable {
    associatedtype Changes: Sendable

    var kind: StateKind { get }
    /// The risk to a cut-over if this state cannot be compared.
    var effectIfUnknown: Difference.Effect { get }

    /// Changes nothing on either cluster.
    ///
    /// A difference that `changes` would remove has the resolution `waiting`.
    func compare(
        in scope: ComparisonScope
    ) async throws -> (differences: [Difference], changes: Changes)

    /// Applies the changes, on the metadata leader; returns the `waiting` differences that remain,
    /// and new ones.
    func apply(_ changes: Changes, in scope: ComparisonScope) async throws -> [Difference]

    /// Runs once the partitions are promoted and before writers are admitted, until it succeeds.
    ///
    /// The source may be gone.
    func finish(
        _ promotion: Promotion,
        of topics: [MirroredTopic],
        in context: LinkContext
    ) async throws
}

extension FollowedState {
    func finish(
        _ promotion: Promotion,
        of topics: [MirroredTopic],
        in context: LinkContext
    ) async throws {}
}
