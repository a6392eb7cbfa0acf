import ClusterMetadata
import Platform

/// Names the links that a Chronik source has itself, which no link carries.
struct LinkListing: FollowedState {
    let kind = StateKind.link
    let effectIfUnknown = Difference.Effect.differs

    func compare(in scope: ComparisonScope) async throws -> (differences: [Difference], changes: ())
    {
        if scope.occasion == .copyBack {
            let others = scope.context.image.links.all.filter {
                $0.id != scope.link.id && $0.state != .promoted
            }
            return (
                others.map {
                    Difference(
                        kind,
                        $0.name,
                        .differs,
                        .decision,
                        "this cluster's link \($0.name.quotedInput) is not copied back"
                    )
                }, ()
            )
        }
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
