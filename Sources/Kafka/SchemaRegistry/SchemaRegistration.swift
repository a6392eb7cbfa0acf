import JSONParsing
import Schemas
import Security

/// Looks up, tests and registers the schema in a request's body.
struct SchemaRegistration {
    static let maxVersions = 10_000

    let settings: RegistrySettings
    let index: SchemaIndex
    let access: RegistryAccess
    let skip: IDSkip

    private struct Candidate {
        let json: ExactJSON
        /// With the text as it was sent.
        let content: SchemaContent
        /// The text that would be stored.
        let text: String
        /// Of the text as it was sent, and as it would be stored.
        let fingerprints: [[UInt8]]
    }

    private var state: RegistryState { settings.state }
    private var request: RegistryRequest { settings.request }

    private func candidate(for subject: String) throws(RegistryError) -> Candidate {
        let json = try request.json()
        guard var content = SchemaContent(json, in: QualifiedSubject(subject).context),
            content.references.count <= SchemaLimits.standard.references
        else {
            throw RegistryError(
                .invalidSchema,
                "Invalid schema: the body needs 'schema' as a string, and may have "
                    + "\(SchemaLimits.standard.references) references with name, subject and version."
            )
        }
        // An import brings soft-deleted versions too.
        let withDeleted =
            request.flag("deleted") || settings.effectiveMode(of: subject) == .importing
        for (position, reference) in content.references.enumerated() {
            try access.require(.describe, subject: reference.target.subject)
            guard let target = try? state.find(reference.target, withDeleted: withDeleted) else {
                throw .unresolved(reference)
            }
            // The stored spelling may be another.
            try access.require(.describe, subject: target.place.subject)
            content.references[position].target = target.place
        }
        let form = try index.form(of: content, normalized: settings.normalizes(subject), in: state)
        return Candidate(
            json: json,
            content: content,
            text: form.text,
            fingerprints: form.fingerprints
        )
    }

    /// The newest equal version; a request without metadata and rules matches any.
    private func match(
        _ candidate: Candidate,
        in subject: String,
        withDeleted: Bool = false
    ) throws(RegistryError) -> StoredVersion? {
        let wanted = candidate.content
        let isPlain = wanted.metadata == nil && wanted.ruleSet == nil
        let annotations = inheriting(wanted, in: subject).annotations
        let own = try index.versions(like: candidate.fingerprints, of: subject, in: state).filter {
            isPlain || $0.content.annotations == annotations
        }
        return own.last { !$0.isDeleted } ?? (withDeleted ? own.last : nil)
    }

    /// Clients apply the rules, such as encryption: a version must not lose them by omission.
    private func inheriting(_ content: SchemaContent, in subject: String) -> SchemaContent {
        var content = content
        let latest = state.versions(of: subject).last?.content
        content.metadata = content.metadata ?? latest?.metadata
        content.ruleSet = content.ruleSet ?? latest?.ruleSet
        return content
    }

    func lookUp(in subject: String) throws(RegistryError) -> StoredVersion {
        let withDeleted = request.flag("deleted")
        _ = try state.find(SubjectVersion(subject: subject, version: -1), withDeleted: withDeleted)
        guard let found = try match(candidate(for: subject), in: subject, withDeleted: withDeleted)
        else { throw RegistryError(.noSchema, "Schema not found") }
        return found
    }

    // MARK: Compatibility

    func test(_ subject: String, _ version: Int32?) throws(RegistryError) -> ExactJSON {
        var earlier = state.versions(of: subject)
        if let version, version != -1 {
            earlier = earlier.filter { $0.place.version == version }
            guard !earlier.isEmpty else {
                throw RegistryError(.noVersion, "Version \(version) not found.")
            }
        }
        let messages = try index.violations(
            of: candidate(for: subject).content,
            against: version == nil ? earlier : earlier.suffix(1),
            level: settings.level(of: subject),
            in: state
        )
        let details: Members = [("messages", .array(messages.map { .string($0) }))]
        return .object(
            [("is_compatible", .bool(messages.isEmpty))] + (request.flag("verbose") ? details : [])
        )
    }

    // MARK: Registering

    func register(in subject: String) throws(RegistryError) -> RegistryDecision {
        let candidate = try candidate(for: subject)
        let id = try number("id", in: candidate.json, least: 0)
        let version = try number("version", in: candidate.json, least: 1)
        if let known = try match(candidate, in: subject), id ?? known.id == known.id,
            version ?? known.place.version == known.place.version
        {
            return RegistryDecision(response: .object(known.members))
        }
        try settings.requireWritable(subject)
        guard (id != nil) == (settings.effectiveMode(of: subject) == .importing) else {
            let mode = id == nil ? "read-write mode; an import needs an id" : "import mode"
            throw RegistryError(.notPermitted, "Subject \(subject) is not in \(mode)")
        }
        let all = state.versions(of: subject, withDeleted: true)
        let last = all.last?.place.version ?? 0
        guard all.count < Self.maxVersions, last < .max else {
            throw RegistryError(
                .notPermitted,
                "A subject has at most \(Self.maxVersions) versions; delete some permanently."
            )
        }
        let place = SubjectVersion(subject: subject, version: version ?? last + 1)
        let added: StoredVersion
        var skipped: [RegistryRecord] = []
        if let id {
            added = try imported(candidate, id: id, at: place)
        } else {
            guard place.version == last + 1 else {
                throw RegistryError(.invalidSchema, "Version is not one more than previous version")
            }
            precondition(state[place] == nil, "\(place) exists, though the last version is \(last)")
            (added, skipped) = try evolved(candidate, at: place)
        }
        return RegistryDecision(
            response: .object(added.members),
            records: [added.record] + skipped,
            subject: subject
        )
    }

    /// Below `least` it stands for none.
    private func number(
        _ name: String,
        in json: ExactJSON,
        least: Int32
    ) throws(RegistryError) -> Int32? {
        guard let given = json.given(name) else { return nil }
        guard let number = given.int32Value else {
            throw RegistryError(.invalidSchema, "'\(name)' must be an integer up to \(Int32.max).")
        }
        return number < least ? nil : number
    }

    private func evolved(
        _ candidate: Candidate,
        at place: SubjectVersion
    ) throws(RegistryError) -> (StoredVersion, skipped: [RegistryRecord]) {
        let subject = place.subject
        let earlier = state.versions(of: subject)
        let messages = try index.violations(
            of: candidate.content,
            against: earlier,
            level: settings.level(of: subject),
            in: state
        )
        guard messages.isEmpty else {
            throw RegistryError(
                .incompatible,
                "Schema being registered is incompatible with an earlier schema for subject "
                    + "\"\(subject)\" at the level \(settings.level(of: subject).rawValue): "
                    + messages.joined(separator: "; ")
            )
        }
        var content = inheriting(candidate.content, in: subject)
        content.text = candidate.text
        let annotations = content.annotations
        let same = try index.versions(like: candidate.fingerprints, in: state)
            .filter { $0.place.context == place.context }.filter {
                $0.content.annotations == annotations
            }
        if let same = same.min(by: { $0.id < $1.id }) {
            return (StoredVersion(place, id: same.id, guid: same.guid, same.content), [])
        }
        let (id, skipped) = try skip.newID(in: place.context, of: state)
        return (version(place, id: id, content), skipped)
    }

    private func imported(
        _ candidate: Candidate,
        id: Int32,
        at place: SubjectVersion
    ) throws(RegistryError) -> StoredVersion {
        // Ids are the whole cluster's: one that was deleted may still be in any topic's records.
        try access.require(.alter, subject: nil)
        guard state[place].map({ $0.id == id }) ?? true else {
            throw RegistryError(
                .notPermitted,
                "Version \(place.version) of '\(place.subject)' has another schema."
            )
        }
        guard state.holders[ContextID(context: place.context, id: id)] != nil else {
            return version(place, id: id, candidate.content)
        }
        let annotations = candidate.content.annotations
        let same = try index.versions(like: candidate.fingerprints, in: state)
            .filter { $0.place.context == place.context }.first {
                $0.id == id && $0.content.annotations == annotations
            }
        guard let same else {
            throw RegistryError(
                .notPermitted,
                "Overwrite new schema with id \(id) is not permitted."
            )
        }
        return StoredVersion(place, id: id, guid: same.guid, same.content)
    }

    /// One text may be two schemas, in two formats, and MD5 has collisions: a GUID names one id.
    private func version(
        _ place: SubjectVersion,
        id: Int32,
        _ content: SchemaContent
    )
        -> StoredVersion
    {
        var (guid, salt) = (content.guid(), [UInt8]())
        while state.ids[guid]?.contains(where: { $0.context == place.context }) == true {
            salt += SchemaIdentifier.id(id).bytes
            guid = content.guid(salt: salt)
        }
        return StoredVersion(place, id: id, guid: guid, content)
    }
}
