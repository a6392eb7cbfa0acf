import ClusterMetadata

/// Compares one kind of state with a link's source, and makes it follow.
///
/// Following is comparing and then applying, so no command can have another idea of equal than the
/// link. All that a part does may be done twice, also by a leader that is deposed and does not know.
protocol FollowedState: Sendable {
    associatedtype Changes: Sendable

    var kind: StateKind { get }
    /// What a cut-over risks if this state cannot be compared.
    var effectIfUnknown: Difference.Effect { get }

    /// Changes nothing on either cluster. What `changes` would end has the resolution `waiting`.
    func compare(
        in scope: ComparisonScope
    ) async throws -> (differences: [Difference], changes: Changes)

    /// On the metadata leader. Returns those of the `waiting` differences that remain, and new ones.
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
