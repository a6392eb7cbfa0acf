import ClusterMetadata

/// Names the schemas that a link does not carry.
///
/// Schemas are the records of `_schemas`, which follows as any topic does. The registry itself skips
/// the ids that a failover may have lost.
struct FollowedSchemas: FollowedState {
    var kind: StateKind { .schemas }
    var effectIfUnknown: Difference.Effect { .differs }

    func compare(in scope: ComparisonScope) -> (differences: [Difference], changes: Void) {
        let difference = Self.difference(
            of: scope.link,
            source: scope.sourceTopics.first { $0.name == SchemasTopic.name },
            image: scope.context.image,
            occasion: scope.occasion,
            isWholeLink: scope.isWholeLink
        )
        return (difference.map { [$0] } ?? [], ())
    }

    func apply(_ changes: Void, in scope: ComparisonScope) -> [Difference] { [] }

    static func difference(
        of link: ClusterLink,
        source: SourceTopic?,
        image: MetadataImage,
        occasion: ComparisonScope.Occasion,
        isWholeLink: Bool
    ) -> Difference? {
        let name = SchemasTopic.name
        let local = image.topic(name)
        let mirror = local.flatMap { image.links.mirror(of: $0.id) }
        func difference(
            _ effect: Difference.Effect,
            _ detail: String,
            _ remedy: String
        ) -> Difference {
            Difference(.schemas, name, effect, .decision, detail, remedy: remedy)
        }
        guard occasion != .copyBack else {
            guard local?.holdsSchemas == true, mirror == nil else { return nil }
            return difference(
                .differs,
                "the schemas of this cluster's own registry are not copied back",
                "import those that the copied records name, with their ids"
            )
        }
        guard let source else { return nil }
        // Through another link, or promoted earlier.
        if let mirror, mirror.linkID == link.id || mirror.sourceTopicID == source.id { return nil }
        guard link.topics.matches(name), !image.links.hasReleased(name, from: link) else {
            let here = local == nil ? "name no schema here" : "may name other schemas here"
            return difference(
                .differs,
                "the link leaves out the source's \(name), so the schema ids in its records \(here)",
                "add \(name) to the link, or import the schemas with their ids"
            )
        }
        guard local != nil else { return nil }
        return difference(
            isWholeLink ? .loses : .differs,
            "this cluster has a \(name) of its own, so the schema ids in the source's records may name other schemas here",
            "delete it here, or import the source's schemas with their ids and exclude \(name) from the link"
        )
    }
}
