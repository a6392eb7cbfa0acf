import JSONParsing
import Schemas

/// A request's schema in its subject: finds the version that has it, and checks it as the next
/// version.
struct SchemaCandidate {
    let subject: String
    /// With the text, the metadata and the rules as they were sent.
    let content: SchemaContent
    /// The text that would be stored.
    let text: String
    let config: RegistryConfig
    /// The subject's versions that are not deleted, oldest first.
    let versions: [StoredVersion]
    /// The content, with the latest version's metadata and rules where it has none.
    ///
    /// Clients apply the rules, such as encryption: a version must not lose them by omission.
    private let inheriting: SchemaContent
    /// The fingerprints of the text as it was sent, and as it would be stored.
    private let fingerprints: [[UInt8]]
    private let settings: RegistrySettings
    private let index: SchemaIndex

    private var state: RegistryState { settings.state }

    init(
        _ content: SchemaContent,
        in subject: String,
        _ settings: RegistrySettings,
        _ index: SchemaIndex
    ) throws(RegistryError) {
        (self.subject, self.content, self.settings, self.index) = (
            subject, content, settings, index
        )
        config = RegistryConfig(of: subject, in: settings.state)
        versions = settings.state.versions(of: subject)
        var next = content
        next.metadata = content.metadata ?? versions.last?.content.metadata
        next.ruleSet = content.ruleSet ?? versions.last?.content.ruleSet
        inheriting = next
        (text, fingerprints) = try index.form(
            of: content,
            normalized: settings.request.flag("normalize") || config.normalizes,
            in: settings.state
        )
    }

    // MARK: Matching versions

    /// The version of the subject that the request means.
    ///
    /// With `needsConfig` it must have the metadata and rules that the config adds.
    func match(
        needsConfig: Bool = false,
        where isWanted: (StoredVersion) -> Bool
    ) throws(RegistryError) -> StoredVersion? {
        let sent = content.annotations
        let completed = ((try? completed()) ?? inheriting).annotations
        // An inherited number is that of the latest version, which need not be the one meant.
        let next = sent.version == nil ? completed.withoutVersion : completed
        let isPlain = content.metadata == nil && content.ruleSet == nil
        let inherited = inheriting.annotations
        func best(of all: [StoredVersion]) -> StoredVersion? {
            if needsConfig, config.addsAnnotations { return all.last(where: next.finds) }
            // Release 0.3.0 returned this version; with another, its producers might stop
            // encrypting.
            let newest = all.last { isPlain || $0.content.annotations == inherited }
            if let rules = newest?.content.ruleSet, RuleSet.mayEncrypt(rules) { return newest }
            return all.last { $0.content.annotations == sent } ?? all.last(where: sent.finds)
                ?? all.last { $0.content.annotations == completed } ?? all.last(where: next.finds)
                ?? (isPlain ? all.last : nil)
        }
        func best(among found: [StoredVersion]) -> StoredVersion? {
            let wanted = found.filter(isWanted)
            return best(of: wanted.filter { !$0.isDeleted }) ?? best(of: wanted)
        }
        if let found = best(among: try equalVersions(of: subject)) { return found }
        if let found = best(among: try versionsInFormerForms()) { return found }
        return best(among: try versionsWithReferences())
    }

    /// Whether a version that ``match(needsConfig:where:)`` found has the schema in a former form.
    func isFormerForm(_ version: StoredVersion) throws(RegistryError) -> Bool {
        guard content.type == SchemaType.protobuf.rawValue else { return false }
        return try !equalVersions(of: subject).contains {
            $0.subjectVersion == version.subjectVersion
        }
    }

    /// The versions that have the Protobuf schema as release 0.3.0 or Confluent's registry printed
    /// it.
    private func versionsInFormerForms() throws(RegistryError) -> [StoredVersion] {
        guard content.type == SchemaType.protobuf.rawValue, state.subjects[subject] != nil else {
            return []
        }
        let fingerprints = try index.derive("former forms", from: content, in: state) { [content] in
            $0.formerCanonicalForms().map(content.fingerprint(ofCanonicalForm:))
        }
        return try index.versions(like: fingerprints, of: subject, in: state)
    }

    /// The versions with an equal schema, ignoring metadata and rules; `nil` searches the whole
    /// context.
    func equalVersions(of subject: String?) throws(RegistryError) -> [StoredVersion] {
        let context = QualifiedSubject(self.subject).context
        return try index.versions(like: fingerprints, of: subject, in: state)
            .filter { $0.subjectVersion.context == context }
    }

    /// The versions that reference types which the request inlines, as generated classes do.
    private func versionsWithReferences() throws(RegistryError) -> [StoredVersion] {
        guard content.type == SchemaType.avro.rawValue,
            state.subjects[subject]?.values.contains(where: { !$0.content.references.isEmpty })
                == true
        else { return [] }
        var stored = content
        stored.text = text
        var fingerprints: [[UInt8]] = []
        for form in text.utf8.elementsEqual(content.text.utf8) ? [content] : [content, stored] {
            let found = try index.derive("written out", from: form, in: state) {
                form.writtenOutFingerprint(of: $0)
            }
            if let found { fingerprints.append(found) }
        }
        return try index.versions(like: fingerprints, of: subject, in: state).filter { version in
            content.references.isEmpty
                || content.references.elementsEqual(version.content.references) {
                    $0.name == $1.name && $0.target == $1.target
                }
        }
    }

    // MARK: Metadata and rules

    /// With the metadata and the rules that the next version would have.
    func completed() throws(RegistryError) -> SchemaContent {
        var next = inheriting
        next.metadata = try merged(
            SchemaMetadata.self,
            ("metadata", next.metadata, isInherited: content.metadata == nil),
            between: (.defaultMetadata, .overrideMetadata)
        )
        next.ruleSet = try merged(
            RuleSet.self,
            ("ruleSet", next.ruleSet, isInherited: content.ruleSet == nil),
            between: (.defaultRuleSet, .overrideRuleSet)
        )
        return next
    }

    /// Refuses a malformed part from any origin: keeping it would break clients, and dropping it
    /// might end encryption.
    private func merged<Annotation: SchemaAnnotation>(
        _: Annotation.Type,
        _ own: (name: String, json: ExactJSON?, isInherited: Bool),
        between members: (under: RegistryConfig.Member, over: RegistryConfig.Member)
    ) throws(RegistryError) -> ExactJSON? {
        let configured = " It is in the config that applies to the subject; correct it there."
        let inherited =
            " The new version would inherit it from version \(versions.last?.subjectVersion.version ?? 0); "
            + "first register a corrected '\(own.name)', which needs no 'schema'."
        let layers = [
            (config[members.under], members.under.rawValue, configured),
            (own.json, own.name, own.isInherited ? inherited : ""),
            (config[members.over], members.over.rawValue, configured),
        ]
        var merged: Annotation?
        for case let (json?, name, origin) in layers {
            let layer = try Annotation.checked(json, at: name, origin: origin)
            merged = merged?.merging(layer) ?? layer
        }
        guard let merged else { return nil }
        guard config[members.under] ?? config[members.over] != nil else {
            // A node of 0.3.0 finds them only in the spelling that the client sends.
            return settings.allowsLevel4 ? merged.json : own.json
        }
        let origin = " That is the result of merging it with the config's."
        return try Annotation.checked(merged.json, at: own.name, origin: origin).json
    }

    // MARK: Checks

    /// Refuses content that is allowed only in a schema that the subject already has.
    func validate() throws(RegistryError) {
        guard try equalVersions(of: subject).isEmpty else { return }
        for reference in content.references where state.aliases[reference.target.subject] != nil {
            throw RegistryError(
                .invalidSchema,
                "Invalid schema: the reference '\(reference.name.excerpt)' names an alias, which "
                    + "clients would follow to another schema; refer to the alias's target."
            )
        }
        let (isNew, checksNames) = (config.validatesNewSchemas, config.validatesFields)
        guard isNew || checksNames else { return }
        try index.derive("validate \(isNew) \(checksNames)", from: content, in: state) { schema in
            if isNew { try schema.validate() }
            guard checksNames, schema.type == .json else { return }
            let depth = SchemaLimits.standard.depth
            let json = try? ExactJSON(parsing: Array(schema.text.utf8), maxDepth: depth)
            for (name, _) in json?["properties"]?.members ?? [] where name.hasPrefix("$$") {
                throw RegistryError(
                    .invalidSchema,
                    "Invalid schema: with validateFields, the name '\(name.excerpt)' may not "
                        + "begin with $$."
                )
            }
        }
    }

    /// Why it may not follow `earlier`, with the metadata that a registration would give it.
    func violations(against earlier: [StoredVersion]) throws(RegistryError) -> [String] {
        let next = (try? completed()) ?? inheriting
        var compared = earlier
        if let group = config.group {
            let value = next.property(group)
            compared = earlier.filter { $0.content.property(group) == value }
        }
        let reserved = config.validatesFields ? try misuses(of: next, after: earlier.last) : []
        return try reserved
            + index.violations(
                of: content,
                against: compared,
                level: config.level,
                policy: config.policy,
                in: state
            )
    }

    private func misuses(
        of next: SchemaContent,
        after previous: StoredVersion?
    ) throws(RegistryError) -> [String] {
        let names = next.reservedFields
        let released = (previous?.content.reservedFields ?? []).subtracting(names)
        let reserved = names.sorted().map(\.string)
        let job = "reserved \(reserved.joined(separator: ","))"
        let used =
            reserved.isEmpty
            ? []
            : try index.derive(job, from: content, in: state) {
                reserved.filter($0.hasTopLevelField)
            }
        let messages =
            released.sorted().map {
                "RESERVED_FIELD_REMOVED: confluent:reserved must keep '\($0.string.excerpt)'"
            }
            + used.map { "RESERVED_FIELD_USED at /\($0.excerpt): confluent:reserved has the name" }
        return Array(messages.prefix(SchemaLimits.standard.incompatibilities))
    }
}
