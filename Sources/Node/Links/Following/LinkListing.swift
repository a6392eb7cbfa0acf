import ClusterMetadata
import Platform

/// Names the links that a Chronik source has itself, which no link carries.
struct LinkListing: FollowedState {
    let kind = StateKind.link
    let effectIfUnknown = Difference.Effect.differs

    func compare(in scope: ComparisonScope) async throws -> (differences: [Difference], changes: ())
    {
        guard scope.occasion == .check || scope.occasion == .cutOver else { return ([], ()) }
        let names = try await SourceDetails(source: scope.source).links()
        let differences = names.prefix(ClusterLink.maxCount).map {
            Difference(
                .link,
                String($0.prefix(ClusterLink.maxNameBytes)),
                .differs,
                .decision,
                "the source's own link \($0.quotedInput) is not copied",
                remedy: "if this cluster is to follow that link's source, create such a link here"
            )
        }
        return (differences, ())
    }

    func apply(_ changes: (), in scope: ComparisonScope) -> [Difference] { [] }
}
