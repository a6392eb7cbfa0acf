import JSONParsing
import Schemas

/// What the body of a registration, a look-up, a test or a change of tags asks for.
struct SchemaDraft {
    enum Version: Equatable {
        /// Any version that has the schema, or else the next version.
        case any
        /// The latest version if it has the schema, or else the next version.
        case latest
        case exactly(Int32)
    }

    private static let maxTagChanges = 1_000

    var content: SchemaContent
    /// The text and the references are those of a stored version.
    private(set) var isStoredText = false
    private(set) var version = Version.any
    private(set) var id: Int32?
    /// For an import.
    private(set) var guid: SchemaGUID?
    private(set) var tagChanges: [TagChange] = []
    private(set) var propagatesTags = false

    /// The body of a registration, whose schema is that of `latest` if it has none.
    init(_ json: ExactJSON, in context: String, after latest: StoredVersion?) throws(RegistryError)
    {
        let text = (json.given("schema") ?? .string("")).stringValue
        if let latest, text?.utf8.allSatisfy({ $0 <= 0x20 }) == true {
            (content, isStoredText) = (latest.content, true)
            (content.metadata, content.ruleSet) = (json.given("metadata"), json.given("ruleSet"))
        } else {
            content = try Self.content(of: json, in: context)
        }
        id = try Self.number("id", in: json).flatMap { $0 < 0 ? nil : $0 }
        tagChanges = try Self.tagChanges(in: json, "schemaTagsToAdd", "schemaTagsToRemove")
        switch try Self.number("version", in: json) {
        case let number? where number > 0: version = .exactly(number)
        case .some(-1): version = .latest
        case nil where !tagChanges.isEmpty: version = .latest
        default: break
        }
        // A misspelled 'schema' must not get the id of the latest version.
        if isStoredText, content.metadata == nil, content.ruleSet == nil, tagChanges.isEmpty,
            version == .any
        {
            throw RegistryError(
                .invalidSchema,
                "Invalid schema: the body needs 'schema', or else 'metadata', 'ruleSet', 'version' "
                    + "or tags for that of the latest version."
            )
        }
        guard let propagates = (json.given("propagateSchemaTags") ?? .bool(false)).boolValue else {
            throw RegistryError(.invalidSchema, "'propagateSchemaTags' must be true or false.")
        }
        propagatesTags = propagates
        if id != nil, let given = json.given("guid"), given.stringValue != "" {
            guid = given.stringValue.flatMap { SchemaGUID($0) }
            guard guid != nil else { throw RegistryError(.invalidSchema, "'guid' must be a UUID.") }
        }
    }

    /// The body of a request that changes the tags of `base`.
    init(
        _ json: ExactJSON,
        tagging base: StoredVersion,
        in state: RegistryState
    )
        throws(RegistryError)
    {
        (content, isStoredText) = (base.content, true)
        tagChanges = try Self.tagChanges(in: json, "tagsToAdd", "tagsToRemove")
        let number = try Self.number("newVersion", in: json).flatMap { $0 > 0 ? $0 : nil }
        version = number.map(Version.exactly) ?? .latest
        // The number in the metadata of `base` is not that of the new version.
        var metadata = try (json.given("metadata") ?? content.metadata)
            .map { json throws(RegistryError) in try SchemaMetadata.checked(json, at: "metadata") }
        metadata?[SchemaMetadata.versionKey] = nil
        content.metadata = (metadata ?? SchemaMetadata()).json
        content.ruleSet = json.given("ruleSet")
        guard json.given("rulesToMerge") ?? json.given("rulesToRemove") != nil else { return }
        guard content.ruleSet == nil else {
            throw RegistryError(
                .invalidRuleSet,
                "Give either ruleSet, or rulesToMerge and rulesToRemove."
            )
        }
        // If the version before was deleted, the rules of the one before that still apply.
        let previous = state.versions(of: base.subjectVersion.subject)
            .last { $0.subjectVersion.version < number ?? .max }
        content.ruleSet = try Self.rules(of: previous, changedBy: json)
    }

    static func content(
        of json: ExactJSON,
        in context: String
    ) throws(RegistryError)
        -> SchemaContent
    {
        guard let content = SchemaContent(json, in: context),
            content.references.count <= SchemaLimits.standard.references
        else {
            throw RegistryError(
                .invalidSchema,
                "Invalid schema: the body needs 'schema' as a string, and may have "
                    + "\(SchemaLimits.standard.references) references with name, subject and version."
            )
        }
        return content
    }

    /// Whether `stored` may be returned for this draft.
    func accepts(_ stored: StoredVersion, latest: StoredVersion?) -> Bool {
        guard !stored.isDeleted, id ?? stored.id == stored.id,
            stored.guids.contains(guid ?? stored.guid)
        else { return false }
        return switch version {
        case .any: true
        case .latest: stored.subjectVersion == latest?.subjectVersion
        case .exactly(let number): stored.subjectVersion.version == number
        }
    }

    private static func number(_ name: String, in json: ExactJSON) throws(RegistryError) -> Int32? {
        guard let given = json.given(name) else { return nil }
        guard let number = given.int32Value else {
            throw RegistryError(.invalidSchema, "'\(name)' must be an integer up to \(Int32.max).")
        }
        return number
    }

    private static func rules(
        of previous: StoredVersion?,
        changedBy json: ExactJSON
    ) throws(RegistryError) -> ExactJSON? {
        let removed: Set<OrderedText>
        do {
            let given = json.given("rulesToRemove") ?? .array([])
            removed = try JSONShape.set(given, at: "rulesToRemove")
        } catch {
            throw RegistryError(.invalidRuleSet, "\(error).")
        }
        // Before they are checked, so that a malformed rule can be removed.
        let kept = previous?.content.ruleSet.map { RuleSet.removing(removed, from: $0) }
        guard let added = json.given("rulesToMerge") else { return kept }
        let merged = try RuleSet.checked(kept ?? .object([]), at: "ruleSet")
            .merging(.checked(added, at: "rulesToMerge"))
        return RuleSet.removing(removed, from: merged.json)
    }

    private static func tagChanges(
        in json: ExactJSON,
        _ added: String,
        _ removed: String
    ) throws(RegistryError) -> [TagChange] {
        do throws(ShapeError) {
            let additions = try JSONShape.list(
                json.given(added) ?? .array([]),
                at: added,
                of: entity
            )
            let removals = try JSONShape.list(
                json.given(removed) ?? .array([]),
                at: removed,
                of: entity
            )
            guard additions.count + removals.count <= maxTagChanges else {
                throw ShapeError(
                    "a request may change the tags of at most \(maxTagChanges) entities"
                )
            }
            return additions.map(TagChange.add) + removals.map(TagChange.remove)
        } catch {
            throw RegistryError(.invalidSchema, "Invalid tags: \(error).")
        }
    }

    private static func entity(
        _ json: ExactJSON,
        at path: String
    ) throws(ShapeError) -> TaggedEntity {
        let entity = json["schemaEntity"]
        guard let name = entity?["entityPath"]?.stringValue,
            let kind = TaggedEntity.Kind(
                rawValue: entity?["entityType"]?.stringValue?.lowercased() ?? ""
            )
        else {
            throw ShapeError(
                "\(path).schemaEntity needs an entityPath, and the entityType sr_record or sr_field"
            )
        }
        let tags = try JSONShape.list(json["tags"] ?? .null, at: "\(path).tags", of: JSONShape.text)
        return TaggedEntity(kind, path: name, tags: tags)
    }
}
