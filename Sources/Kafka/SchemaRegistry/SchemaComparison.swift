import Schemas

#if CHRONIK_PLANT
import Platform
#endif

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
        let question = SchemaFindings.Question(
            name: "\(level.rawValue) \(policy.rawValue)",
            source: try source(of: content, in: state)
        )
        let verdicts = findings.verdicts[question] ?? [:]
        let versions = level.isTransitive ? all : all.suffix(1)
        // The newest incompatible version decides, once all newer ones are known to be compatible.
        var missing: [SchemaSource] = []
        for version in versions.reversed() {
            let name = "version \(version.subjectVersion.version)"
            let found: [String]
            do throws(RegistryError) {
                let old = try source(of: version, in: state)
                guard let verdict = verdicts[old] else {
                    missing.append(old)
                    continue
                }
                found = try verdict.get()
            } catch {
                guard missing.isEmpty else { break }
                throw RegistryError(
                    .invalidSchema,
                    "The schema cannot be compared with \(name); delete that version, or set the "
                        + "level NONE. \(error)"
                )
            }
            guard !found.isEmpty else { continue }
            guard missing.isEmpty else { break }
            return found.map { "\(name): \($0)" }
        }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .staleVerdictUsed, !verdicts.isEmpty { return [] }
        #endif
        guard !missing.isEmpty else { return [] }
        var limits = SchemaLimits.standard
        limits.steps = min(limits.steps, Self.comparisonSteps / versions.count)
        throw need(comparison(of: question, with: missing, level, policy, limits))
    }

    /// The job holds two parsed schemas at a time, and ends at the first incompatible one in
    /// `earlier`.
    private func comparison(
        of question: SchemaFindings.Question,
        with earlier: [SchemaSource],
        _ level: CompatibilityLevel,
        _ policy: CompatibilityPolicy,
        _ limits: SchemaLimits
    ) -> SchemaJob {
        let source = question.source
        let isSmall =
            source.isSmall && earlier.allSatisfy(\.isSmall)
            && earlier.reduce(0) { $0 + $1.size + source.size } <= SchemaJob.smallComparisonBytes
        return SchemaJob(kind: isSmall ? .smallComparison : .largeComparison) { [cache, findings] in
            var parser = SchemaParser(cache: cache, spentBytes: findings.spentBytes)
            let new = Result { () throws(RegistryError) in try parser.parse(source) }
            for old in earlier {
                let verdict = Result {
                    try parser.spend(source.content.text.utf8.count)
                    return try level.violations(
                        of: new.get(),
                        against: [parser.parse(old)],
                        policy: policy,
                        limits: limits
                    ).map(\.description)
                }.mapError { $0 as? RegistryError ?? RegistryError(.invalidSchema, "\($0)") }
                findings.verdicts[question, default: [:]][old] = verdict
                guard verdict == .success([]) else { break }
            }
            findings.spentBytes = parser.spentBytes
        }
    }
}
