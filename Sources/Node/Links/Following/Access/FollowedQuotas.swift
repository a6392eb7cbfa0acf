import ClusterMetadata
import KafkaClient
import KafkaWire

/// Brings the source's quotas here, and removes those that it has dropped.
struct FollowedQuotas: FollowedState {
    struct Changes: Sendable {
        var missing: [SecurityRecord] = []
        var removals: [SecurityRecord] = []
    }

    let kind = StateKind.quota
    let effectIfUnknown = Difference.Effect.differs

    func compare(
        in scope: ComparisonScope
    ) async throws -> (differences: [Difference], changes: Changes) {
        guard scope.link.extras.contains(.quotas),
            let (listed, unknown) = try await SourceRules(scope.source).quotas()
        else { return ([], Changes()) }
        let rules = QuotaRules(link: scope.link, image: scope.context.image)
        guard scope.occasion != .copyBack else {
            let changed = rules.unequal(listed) + rules.absent(from: listed)
            let predicate = "differ from the source's"
            return (Self.named(changed, .decision, predicate, "set them there"), Changes())
        }
        var differences = unknown.sorted().map {
            Difference(
                .quota,
                $0,
                .differs,
                .decision,
                "the source has quotas \($0.quotedInput) of a kind that does not exist here"
            )
        }
        var changes = Changes(
            missing: rules.missing(of: listed),
            removals: rules.removals(of: listed)
        )
        differences += Self.named(rules.ofOtherLinks(in: listed), .decision, "are another link's")
        guard scope.occasion != .check else { return (differences, Changes()) }
        if !changes.removals.isEmpty, !scope.isSourceContinued {
            let predicate = "stay, as the source has none of the mirrored topics"
            differences += Self.named(changes.removals, .decision, predicate, "remove them here")
            changes.removals = []
        }
        let pending = Self.named(
            changes.missing + changes.removals,
            .waiting,
            "have not followed yet"
        )
        return (differences + pending, changes)
    }

    func apply(_ changes: Changes, in scope: ComparisonScope) async throws -> [Difference] {
        if !changes.removals.isEmpty {
            var all: [SecurityRecord] = []
            for broker in try scope.witnesses() {
                guard let theirs = try await SourceRules(scope.source).quotas(at: broker) else {
                    throw LinkError("a broker of the source has no quotas, so none is removed")
                }
                all += theirs.known
            }
            try await scope.commit(
                QuotaRules(link: scope.link, image: scope.context.image).removals(of: all)
            )
        }
        try await scope.commit(changes.missing)
        return []
    }

    private static func named(
        _ quotas: [SecurityRecord],
        _ resolution: Difference.Resolution,
        _ predicate: String,
        _ remedy: String = ""
    ) -> [Difference] {
        var entities: Set<QuotaEntity> = []
        for case .quota(let entity, _, _) in quotas { entities.insert(entity) }
        return entities.sorted().map {
            Difference(
                .quota,
                "\($0)",
                .differs,
                resolution,
                "the quotas of \($0) \(predicate)",
                remedy: remedy
            )
        }
    }
}

/// Decides which quotas of its source a link copies, and which of its copies it removes.
struct QuotaRules {
    let link: ClusterLink
    let image: MetadataImage

    /// Returns the source's quotas that have another value here, or none.
    func unequal(_ source: [SecurityRecord]) -> [SecurityRecord] { source.filter { !isEqual($0) } }

    func missing(of source: [SecurityRecord]) -> [SecurityRecord] {
        unequal(source).filter { owner(of: $0) ?? link.id == link.id }
    }

    func ofOtherLinks(in source: [SecurityRecord]) -> [SecurityRecord] {
        unequal(source).filter { owner(of: $0) ?? link.id != link.id }
    }

    /// The removals of the quotas here that the source does not have.
    func absent(from source: [SecurityRecord]) -> [SecurityRecord] {
        var listed: [QuotaEntity: Set<QuotaKey>] = [:]
        for case .quota(let entity, let key, _) in source {
            listed[entity, default: []].insert(key)
        }
        return image.quotas.all.flatMap { entity, values in
            values.all.filter { listed[entity]?.contains($0.key) != true }
                .map { SecurityRecord.quota(entity, $0.key, nil) }
        }
    }

    /// Returns the removals of the link's copies that the source no longer has.
    func removals(of source: [SecurityRecord]) -> [SecurityRecord] {
        absent(from: source).filter { owner(of: $0) == link.id }
    }

    func adoptable(from source: [SecurityRecord]) -> [SecurityRecord] {
        source.filter { isEqual($0) && owner(of: $0) == nil }
    }

    private func isEqual(_ quota: SecurityRecord) -> Bool {
        guard case .quota(let entity, let key, let value) = quota else { return false }
        return image.quotas[entity]?[key] == value
    }

    private func owner(of quota: SecurityRecord) -> KafkaUUID? {
        image.links.copiedRules.owner(of: quota)
    }
}
