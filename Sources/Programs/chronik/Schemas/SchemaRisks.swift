import Arguments
import HTTP
import Platform
import Schemas

/// Finds changes that a registry calls compatible although a reader may get wrong values.
///
/// The comparison is made here, so it works with any registry.
struct SchemaRisks {
    private static let maxVersions = 100

    let subject: String
    let registry: RegistryClient
    let context: CommandContext

    /// Compares with those of the ascending `versions` that the subject's level covers.
    ///
    /// A failure is only a warning, since the registry's verdict stands without this check.
    func warnings(for schema: RegisteredSchema, against versions: [Int32]) async -> [String] {
        var (warnings, seen): ([String], Set<String>) = ([], [])
        do {
            let cache = SchemaCache(context, registry: registry)
            let new = try await cache.parsed(schema)
            if let warning = new.warning { warnings.append(warning) }
            guard !versions.isEmpty, case let level = try await level(), level != .none else {
                return warnings
            }
            for version in versions.suffix(level.isTransitive ? Self.maxVersions : 1).reversed() {
                let old = try await cache.entry(.subject(subject, version: version)).schema
                let risks = await cache.worker.run {
                    Result { try level.risks(of: new, against: old) }
                }
                for risk in try risks.get() where seen.insert(risk.description).inserted {
                    warnings.append("against version \(version), \(risk)")
                }
            }
            if level.isTransitive, versions.count > Self.maxVersions {
                warnings.append("only the last \(Self.maxVersions) versions are checked for risks")
            }
        } catch {
            warnings.append("the check for risks failed: \(CommandError(error).message ?? "")")
        }
        return warnings
    }

    /// Warns of a subject without versions: any schema is compatible with it, even if its name is
    /// misspelt.
    func warningOfNoVersions() async -> String {
        let names = (try? await registry.send(.get, ["subjects"]))?.arrayValue ?? []
        let subjects = names.compactMap(\.stringValue)
        // A topic's name is often given in place of its subject's.
        let meant = subjects.contains(subject + "-value") ? subject + "-value" : subject
        return "\(subject) has no versions, so nothing was compared"
            + Spelling.suggestion(for: meant, among: subjects)
    }

    private func level() async throws -> CompatibilityLevel {
        let name = try await registry.inherited("compatibilityLevel", at: "config", of: subject)
        return try RegistryClient.required(CompatibilityLevel(rawValue: name), "compatibilityLevel")
    }
}
