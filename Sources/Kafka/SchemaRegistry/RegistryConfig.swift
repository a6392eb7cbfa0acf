import JSONParsing
import Schemas
import Security

/// The config that applies to a scope.
///
/// As in Confluent's registry, the nearest existing config applies as a whole. Only the level and
/// `normalize` are inherited from further away if it lacks them, so that setting another member
/// does not weaken a level.
struct RegistryConfig {
    /// The raw value is the name in records and in the response to a GET.
    enum Member: String, CaseIterable {
        case compatibilityLevel, alias, aliasForDeks, normalize
        case validateFields, validateNewSchemas, validateRules
        case compatibilityPolicy, compatibilityGroup
        case defaultMetadata, overrideMetadata, defaultRuleSet, overrideRuleSet
    }

    /// Nearest first.
    private let stored: [ExactJSON]

    init(of scope: String?, in state: RegistryState) {
        stored = RegistrySettings.lineage(of: scope).compactMap { state.configs[$0] }
    }

    /// Why a stored config cannot have its full effect.
    static func validationError(of json: ExactJSON) -> String? {
        func validationError<Annotation: SchemaAnnotation>(
            _: Annotation.Type,
            _ member: Member
        ) -> String? {
            Annotation.validationError(of: json.given(member.rawValue), at: member.rawValue)
        }
        return validationError(SchemaMetadata.self, .defaultMetadata)
            ?? validationError(SchemaMetadata.self, .overrideMetadata)
            ?? validationError(RuleSet.self, .defaultRuleSet)
            ?? validationError(RuleSet.self, .overrideRuleSet)
    }

    subscript(member: Member) -> ExactJSON? {
        let isInherited = member == .compatibilityLevel || member == .normalize
        return stored.prefix(isInherited ? .max : 1).compactMap { $0.given(member.rawValue) }.first
    }

    var level: CompatibilityLevel {
        self[.compatibilityLevel]?.stringValue.flatMap(CompatibilityLevel.init) ?? .backward
    }

    var policy: CompatibilityPolicy {
        self[.compatibilityPolicy]?.stringValue.flatMap(CompatibilityPolicy.init) ?? .strict
    }

    /// The metadata property whose value selects the versions that a new one is compared with.
    var group: String? { self[.compatibilityGroup]?.stringValue.flatMap { $0.isEmpty ? nil : $0 } }

    var normalizes: Bool { self[.normalize]?.boolValue == true }
    var validatesFields: Bool { self[.validateFields]?.boolValue == true }
    var validatesNewSchemas: Bool { self[.validateNewSchemas]?.boolValue != false }

    var addsAnnotations: Bool {
        [.defaultMetadata, .overrideMetadata, .defaultRuleSet, .overrideRuleSet]
            .contains { self[$0] != nil }
    }

    /// Includes the members of an adopted record that have no effect here.
    var json: ExactJSON {
        let inherited: [Member] = [.compatibilityLevel, .normalize]
        let hidden = ["subject"] + inherited.map(\.rawValue)
        var members: Members = [(Member.compatibilityLevel.rawValue, .string(level.rawValue))]
        if let value = self[.normalize] { members.append((Member.normalize.rawValue, value)) }
        return .object(members + (stored.first?.members ?? []).filter { !hidden.contains($0.name) })
    }
}

extension RegistrySettings {
    private typealias Member = RegistryConfig.Member

    /// What the level is called in a PUT and its response.
    private static let levelInUpdate = "compatibility"
    private static let longestText = 1_024

    func config(of scope: String?) throws(RegistryError) -> ExactJSON {
        guard state.configs[scope] == nil, !request.flag("defaultToGlobal") else {
            return RegistryConfig(of: scope, in: state).json
        }
        guard Self.hasDefaults(scope) else {
            throw RegistryError(
                .noLevel,
                "Subject '\(scope ?? "")' does not have subject-level compatibility configured"
            )
        }
        let level = ExactJSON.string(CompatibilityLevel.backward.rawValue)
        return .object([(Member.compatibilityLevel.rawValue, level)])
    }

    /// Sets the members that the request has; null and an empty text remove one.
    func setConfig(of scope: String?) throws(RegistryError) -> RegistryDecision {
        let json = try request.json()
        var stored = (state.configs[scope]?.members ?? []).filter { $0.name != "subject" }
        for (name, given) in json.members ?? [] {
            let member = name == Self.levelInUpdate ? .compatibilityLevel : Member(rawValue: name)
            let isNull = if case .null = given { true } else { false }
            guard let member else {
                if isNull { continue }
                let names = [Self.levelInUpdate] + Member.allCases.dropFirst().map(\.rawValue)
                throw RegistryError(
                    .invalidLevel,
                    "'\(name.excerpt)' would have no effect; a config has "
                        + "\(names.joined(separator: ", "))."
                )
            }
            // Clients with one type for both directions send the level under one name, and null
            // under the other.
            if isNull, member == .compatibilityLevel,
                json.given(Self.levelInUpdate) ?? json.given(member.rawValue) != nil
            {
                continue
            }
            stored.removeAll { $0.name == member.rawValue }
            guard !isNull, let value = try value(of: member, given, in: scope) else { continue }
            if Self.isIgnoredBeforeLevel4(member, value) { try requireLevel4(for: "'\(name)'") }
            stored.append((member.rawValue, value))
        }
        try requireWritable(scope)
        let level = Member.compatibilityLevel.rawValue
        let shown = stored.flatMap { name, value -> Members in
            guard name == level else { return [(name, value)] }
            return [(Self.levelInUpdate, value)] + (json.given(level) == nil ? [] : [(name, value)])
        }
        let named: Members = scope.map { [("subject", .string($0))] } ?? []
        return RegistryDecision(
            response: .object(shown),
            records: [RegistryRecord(.config(scope), named + stored)],
            subject: scope
        )
    }

    func deleteConfig(of scope: String?) throws(RegistryError) -> RegistryDecision {
        guard state.configs[scope] != nil || Self.hasDefaults(scope) else {
            throw .noSubject(scope ?? "")
        }
        try requireWritable(scope)
        return RegistryDecision(
            response: try config(of: scope),
            records: state.tombstones(of: .config(scope)),
            subject: scope
        )
    }

    /// Whether a node of 0.3.0 would serve the member, but decide as if it were not set.
    private static func isIgnoredBeforeLevel4(_ member: Member, _ value: ExactJSON) -> Bool {
        switch member {
        case .compatibilityLevel, .normalize, .validateNewSchemas, .aliasForDeks: false
        case .validateFields, .validateRules: value.boolValue == true
        case .compatibilityPolicy: value.stringValue != CompatibilityPolicy.strict.rawValue
        case .alias, .compatibilityGroup, .defaultMetadata, .overrideMetadata, .defaultRuleSet,
            .overrideRuleSet:
            true
        }
    }

    /// The value to store for `given`; `nil` if it sets nothing.
    private func value(
        of member: Member,
        _ given: ExactJSON,
        in scope: String?
    ) throws(RegistryError) -> ExactJSON? {
        let name = member.rawValue
        func choice(_ names: [String], _ what: String) throws(RegistryError) -> ExactJSON {
            guard let text = given.stringValue?.uppercased(), names.contains(text) else {
                let listed = names.joined(separator: ", ")
                throw RegistryError(.invalidLevel, "Invalid compatibility \(what); use \(listed).")
            }
            return .string(text)
        }
        switch member {
        case .compatibilityLevel:
            return try choice(CompatibilityLevel.allCases.map(\.rawValue), "level")
        case .compatibilityPolicy:
            if given.stringValue == "" { return nil }
            return try choice(CompatibilityPolicy.allCases.map(\.rawValue), "policy")
        case .normalize, .validateFields, .validateNewSchemas, .validateRules:
            guard let flag = given.boolValue ?? given.stringValue.flatMap(Bool.init) else {
                throw RegistryError(.invalidLevel, "'\(name)' must be true or false.")
            }
            return .bool(flag)
        case .alias, .aliasForDeks, .compatibilityGroup:
            guard let text = given.stringValue, text.utf8.count <= Self.longestText else {
                throw RegistryError(
                    .invalidLevel,
                    "'\(name)' must be a string of at most \(Self.longestText) bytes."
                )
            }
            if text.isEmpty { return nil }
            if member == .alias { try checkAlias(text, of: scope) }
            return given
        case .defaultMetadata, .overrideMetadata:
            return try SchemaMetadata.checked(given, at: name).json
        case .defaultRuleSet, .overrideRuleSet: return try RuleSet.checked(given, at: name).json
        }
    }

    private func checkAlias(_ alias: String, of scope: String?) throws(RegistryError) {
        let target = QualifiedSubject(alias, in: QualifiedSubject(scope ?? "").context).text
        guard !Self.isContext(scope), !Self.isContext(target) else {
            throw RegistryError(.invalidSubject, "An alias leads from a subject to a subject.")
        }
        try access.require(.describe, subject: RegistryRoute.subject(target))
        guard let scope, state.aliases[scope] != target else { return }
        guard
            state.versions(of: scope, withDeleted: true).allSatisfy({
                state.referrers[$0.subjectVersion] == nil
            })
        else {
            throw RegistryError(
                .referenced,
                "Schemas refer to '\(scope)', and clients would follow the alias to other schemas; "
                    + "permanently delete the referring schemas first."
            )
        }
    }
}
