import JSONParsing
import Security

enum RegistryMode: String {
    case readWrite = "READWRITE"
    case readOnly = "READONLY"
    /// Overrides the modes of nearer scopes; on the default context, it applies to every context.
    case readOnlyOverride = "READONLY_OVERRIDE"
    case importing = "IMPORT"
    /// For all contexts: another registry assigns the ids, so registrations are imports here.
    case forward = "FORWARD"

    /// Whether a registration brings its id, and is stored without checks.
    var takesIDs: Bool { self == .importing || self == .forward }
}

extension RegistrySettings {
    func effectiveMode(of scope: String?) -> RegistryMode {
        guard !isMirrored else { return .readOnly }
        let stored = Self.lineage(of: scope).compactMap { state.modes[$0] }
        if (stored + [state.modes[nil]]).contains(RegistryMode.readOnlyOverride.rawValue) {
            return .readOnlyOverride
        }
        // A mode that is not known here allows nothing.
        return stored.first.map { RegistryMode(rawValue: $0) ?? .readOnly } ?? .readWrite
    }

    func mode(of scope: String?) throws(RegistryError) -> ExactJSON {
        var mode = effectiveMode(of: scope)
        if state.modes[scope] == nil, !request.flag("defaultToGlobal") {
            guard Self.hasDefaults(scope) else {
                throw RegistryError(
                    .noMode,
                    "Subject '\(scope ?? "")' does not have subject-level mode configured"
                )
            }
            if !isMirrored { mode = .readWrite }
        }
        return .object([("mode", .string(mode.rawValue))])
    }

    func setMode(of scope: String?) throws(RegistryError) -> RegistryDecision {
        let given = try request.json()["mode"]
        if case .null? = given {
            try requireOwnLog()
            return RegistryDecision(
                response: .object([]),
                records: state.tombstones(of: .mode(scope)),
                subject: scope
            )
        }
        guard let mode = RegistryMode(rawValue: given?.stringValue?.uppercased() ?? ""),
            mode != .forward || scope == Self.globalScope
        else {
            throw RegistryError(
                .invalidMode,
                "Invalid mode; use READWRITE, READONLY, READONLY_OVERRIDE or IMPORT, or FORWARD for "
                    + "\(Self.globalScope)."
            )
        }
        try requireOwnLog()
        if mode == .importing, effectiveMode(of: scope) != .importing, !request.flag("force") {
            let hasVersions = state.subjects.contains { name, versions in
                (scope == nil || Self.lineage(of: name).contains(scope))
                    && versions.values.contains { !$0.isDeleted }
            }
            guard !hasVersions else {
                throw RegistryError(
                    .notPermitted,
                    "Cannot import since found existing subjects; add force=true to import anyway."
                )
            }
        }
        let value: Members = [("mode", .string(mode.rawValue))]
        let named: Members = scope.map { [("subject", .string($0))] } ?? []
        return RegistryDecision(
            response: .object(value),
            records: [RegistryRecord(.mode(scope), named + value)],
            subject: scope
        )
    }

    /// With `recursive`, the subjects of a context lose their modes too.
    func deleteMode(of scope: String?) throws(RegistryError) -> RegistryDecision {
        let isRecursive = request.flag("recursive")
        let hasMode = state.modes[scope] != nil || Self.hasDefaults(scope)
        guard hasMode || isRecursive else { throw .noSubject(scope ?? "") }
        try requireOwnLog()
        var records = state.tombstones(of: .mode(scope))
        if isRecursive, Self.isContext(scope) {
            let context = QualifiedSubject(scope ?? "").context
            for name in state.modes.keys.compactMap({ $0 }).sorted()
            where name != scope && QualifiedSubject(name).context == context {
                try access.require(.alterConfigs, subject: name)
                records += state.tombstones(of: .mode(name))
            }
        }
        return RegistryDecision(
            response: hasMode ? try mode(of: scope) : .object([]),
            records: records,
            subject: scope
        )
    }
}
