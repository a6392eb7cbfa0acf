import JSONParsing

extension RegistryDecision {
    /// The details of the change for the audit log, as `name=value`.
    ///
    /// Metadata and rules are only marked as set, because they may hold secrets.
    package func auditDetails(of request: RegistryRequest) -> [String] {
        let flags = ["permanent", "force", "recursive"].compactMap { name in
            request.query[name].map { "\(name)=\($0)" }
        }
        let names =
            ["id", "version", "metadata", "ruleSet", "mode", "compatibility"]
            + RegistryConfig.Member.allCases.map(\.rawValue)
        let shown = (response.members ?? []).filter { names.contains($0.name) }
        return flags + shown.map { "\($0.name)=\($0.value.members == nil ? $0.value.text : "set")" }
    }
}
