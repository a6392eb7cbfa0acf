import JSONParsing
import Schemas

/// Reads and changes the configs and modes of subjects, and with `nil` those of the whole registry.
struct RegistrySettings {
    enum Mode: String {
        case readWrite = "READWRITE"
        case readOnly = "READONLY"
        /// Of the whole registry: whatever a subject's mode is.
        case readOnlyOverride = "READONLY_OVERRIDE"
        case importing = "IMPORT"
    }

    private static let levelMember = "compatibilityLevel"

    let state: RegistryState
    let request: RegistryRequest
    let isMirrored: Bool
    /// Every node understands what feature level 4 adds to the log.
    let allowsLevel4: Bool

    /// `feature` is the subject of a sentence, as in "An alias".
    func requireLevel4(for feature: String) throws(RegistryError) {
        guard !allowsLevel4 else { return }
        throw RegistryError(
            .notPermitted,
            "\(feature) needs feature level 4; upgrade every node, and unset feature.level.max."
        )
    }

    // MARK: What applies

    private func inherited(_ name: String, by subject: String?) -> ExactJSON? {
        state.configs[subject]?.given(name) ?? state.configs[nil]?.given(name)
    }

    func level(of subject: String?) -> CompatibilityLevel {
        inherited(Self.levelMember, by: subject)?.stringValue.flatMap(CompatibilityLevel.init)
            ?? .backward
    }

    func normalizes(_ subject: String) -> Bool {
        request.flag("normalize") || inherited("normalize", by: subject)?.boolValue == true
    }

    func effectiveMode(of subject: String?) -> Mode {
        guard !isMirrored else { return .readOnly }
        if state.modes[nil] == Mode.readOnlyOverride.rawValue { return .readOnlyOverride }
        // A mode that is not known here allows nothing.
        return (state.modes[subject] ?? state.modes[nil]).map { Mode(rawValue: $0) ?? .readOnly }
            ?? .readWrite
    }

    func requireWritable(_ subject: String?) throws(RegistryError) {
        try requireOwnLog()
        guard [.readOnly, .readOnlyOverride].contains(effectiveMode(of: subject)) else { return }
        let place = subject.map { "Subject \($0)" } ?? "The registry"
        throw RegistryError(.notPermitted, "\(place) is in read-only mode")
    }

    private func requireOwnLog() throws(RegistryError) {
        guard isMirrored else { return }
        throw RegistryError(
            .notPermitted,
            "The registry is read-only while a link mirrors _schemas; make the change on the link's "
                + "source, or promote the topic."
        )
    }

    // MARK: Configs

    func config(of subject: String?) throws(RegistryError) -> ExactJSON {
        if let subject, state.configs[subject] == nil, !request.flag("defaultToGlobal") {
            throw RegistryError(
                .noLevel,
                "Subject '\(subject)' does not have subject-level compatibility configured"
            )
        }
        let stored = (state.configs[subject] ?? state.configs[nil])?.members ?? []
        return .object(
            [(Self.levelMember, .string(level(of: subject).rawValue))]
                + stored.filter { $0.name != Self.levelMember && $0.name != "subject" }
        )
    }

    func setConfig(of subject: String?) throws(RegistryError) -> RegistryDecision {
        let json = try request.json()
        var (stored, echoed) = (state.configs[subject]?.members ?? [], Members())
        func set(_ name: String, _ value: ExactJSON) {
            stored = stored.filter { $0.name != name } + [(name, value)]
        }
        if let subject { set("subject", .string(subject)) }
        for (name, value) in json.members ?? [] {
            switch (name, value) {
            case (_, .null): continue
            case ("compatibility", _), (Self.levelMember, _):
                guard
                    let level = CompatibilityLevel(rawValue: value.stringValue?.uppercased() ?? "")
                else {
                    let names = CompatibilityLevel.allCases.map(\.rawValue).joined(separator: ", ")
                    throw RegistryError(.invalidLevel, "Invalid compatibility level; use \(names).")
                }
                set(Self.levelMember, .string(level.rawValue))
                echoed.append((name, .string(level.rawValue)))
            case ("normalize", .bool):
                set(name, value)
                echoed.append((name, value))
            default:
                throw RegistryError(
                    .invalidLevel,
                    "'\(name.prefix(64))' would have no effect; a config has a compatibility level, "
                        + "and normalize as true or false."
                )
            }
        }
        guard !echoed.isEmpty else {
            throw RegistryError(.invalidLevel, "The config needs compatibility or normalize.")
        }
        try requireWritable(subject)
        return RegistryDecision(
            response: .object(echoed),
            records: [RegistryRecord(.config(subject), stored)],
            subject: subject
        )
    }

    func deleteConfig(of subject: String?) throws(RegistryError) -> RegistryDecision {
        if let subject, state.configs[subject] == nil { throw .noSubject(subject) }
        try requireWritable(subject)
        return RegistryDecision(
            response: try config(of: subject),
            records: state.tombstones(of: .config(subject)),
            subject: subject
        )
    }

    // MARK: Modes

    func mode(of subject: String?) throws(RegistryError) -> ExactJSON {
        if let subject, state.modes[subject] == nil, !request.flag("defaultToGlobal") {
            throw RegistryError(
                .noMode,
                "Subject '\(subject)' does not have subject-level mode configured"
            )
        }
        return .object([("mode", .string(effectiveMode(of: subject).rawValue))])
    }

    func setMode(of subject: String?) throws(RegistryError) -> RegistryDecision {
        guard let mode = Mode(rawValue: try request.json()["mode"]?.stringValue?.uppercased() ?? "")
        else {
            throw RegistryError(
                .invalidMode,
                "Invalid mode; use READWRITE, READONLY, READONLY_OVERRIDE or IMPORT."
            )
        }
        try requireOwnLog()
        if mode == .importing, effectiveMode(of: subject) != .importing, !request.flag("force") {
            let names = subject.map { [$0] } ?? Array(state.subjects.keys)
            guard names.allSatisfy({ state.versions(of: $0).isEmpty }) else {
                throw RegistryError(
                    .notPermitted,
                    "Cannot import since found existing subjects; add force=true to import anyway."
                )
            }
        }
        let value: Members = [("mode", .string(mode.rawValue))]
        let named: Members = subject.map { [("subject", .string($0))] } ?? []
        return RegistryDecision(
            response: .object(value),
            records: [RegistryRecord(.mode(subject), named + value)],
            subject: subject
        )
    }

    func deleteMode(of subject: String?) throws(RegistryError) -> RegistryDecision {
        if let subject, state.modes[subject] == nil { throw .noSubject(subject) }
        try requireOwnLog()
        return RegistryDecision(
            response: try mode(of: subject),
            records: state.tombstones(of: .mode(subject)),
            subject: subject
        )
    }
}
