import Schemas

extension SchemaIndex {
    /// Shared by the comparisons of one request.
    private static let comparisonSteps = 20_000_000

    /// Why `content` may not follow `all` (oldest first); empty if it may.
    func violations(
        of content: SchemaContent,
        against all: [StoredVersion],
        level: CompatibilityLevel,
        policy: CompatibilityPolicy = .strict,
        in state: RegistryState
    ) throws(RegistryError) -> [String] {
        guard level != .none else { return [] }
        let new = try parse(content, in: state)
        let versions = level.isTransitive ? all : all.suffix(1)
        var limits = SchemaLimits.standard
        limits.steps = min(limits.steps, Self.comparisonSteps / max(1, versions.count))
        for version in versions.reversed() {
            let name = "version \(version.place.version)"
            try spend(new.text.utf8.count)
            let found: [CompatibilityLevel.Violation]
            do {
                let old = try schema(of: version, in: state)
                found = try level.violations(
                    of: new,
                    against: [old],
                    policy: policy,
                    limits: limits
                )
            } catch {
                throw RegistryError(
                    .invalidSchema,
                    "The schema cannot be compared with \(name); delete that version, or set the "
                        + "level NONE. \(error)"
                )
            }
            if !found.isEmpty { return found.map { "\(name): \($0)" } }
        }
        return []
    }
}
