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
    /// Applies the limits of the whole registry to a decision that adds a version.
    let adding: (RegistryDecision) throws(RegistryError) -> RegistryDecision

    private var state: RegistryState { settings.state }
    private var request: RegistryRequest { settings.request }

    /// With each reference bound to a version that the caller may describe.
    private func resolved(
        _ sent: SchemaContent,
        in subject: String
    ) throws(RegistryError) -> SchemaContent {
        var content = sent
        // An import brings soft-deleted versions too.
        let withDeleted = request.flag("deleted") || settings.effectiveMode(of: subject).takesIDs
        for (position, reference) in sent.references.enumerated() {
            try access.require(.describe, subject: reference.target.subject)
            guard
                let target = try? state.find(reference.target, withDeleted: withDeleted)
                    .subjectVersion
            else { throw .unresolved(reference) }
            content.references[position].target = target
            guard !target.subject.utf8.elementsEqual(reference.target.subject.utf8) else {
                continue
            }
            // The subject is stored in another Unicode form.
            try access.require(.describe, subject: target.subject)
            content.references[position].subject =
                QualifiedSubject(subject).isInDefaultContext
                ? target.subject : QualifiedSubject(target.subject).fullText
        }
        return content
    }

    private func candidate(
        _ json: ExactJSON,
        in subject: String
    ) throws(RegistryError) -> SchemaCandidate {
        let content = try SchemaDraft.content(of: json, in: QualifiedSubject(subject).context)
        let meant = try asCounted(resolved(content, in: subject))
        return try SchemaCandidate(meant, in: subject, settings, index)
    }

    /// A client may index Protobuf's messages differently from the text that it sends.
    private func asCounted(_ sent: SchemaContent) throws(RegistryError) -> SchemaContent {
        guard sent.type == SchemaType.protobuf.rawValue else { return sent }
        let normalizes = request.flag("normalize")
        var content = sent
        content.text =
            try index.derive("as counted \(normalizes)", from: sent, in: state) {
                try (normalizes ? $0.textOfNormalizingClient() : nil) ?? $0.textOfNewVersion
            } ?? sent.text
        return content
    }

    // MARK: Looking up and testing

    func lookUp(in subject: String) throws(RegistryError) -> StoredVersion {
        let withDeleted = request.flag("deleted")
        _ = try state.find(SubjectVersion(subject: subject, version: -1), withDeleted: withDeleted)
        let candidate = try candidate(request.json(), in: subject)
        let found = try candidate.match { withDeleted || !$0.isDeleted }
        guard let found else {
            throw RegistryError(.noSchema, "Schema not found")
        }
        return found
    }

    func test(_ subject: String, _ version: Int32?) throws(RegistryError) -> ExactJSON {
        var earlier = state.versions(of: subject)
        if let version, version != -1 {
            earlier = earlier.filter { $0.subjectVersion.version == version }
            guard !earlier.isEmpty else {
                throw RegistryError(.noVersion, "Version \(version) not found.")
            }
        }
        let isVerbose = request.flag("verbose")
        func verdict(_ messages: [String]) -> ExactJSON {
            let details: Members = [("messages", .array(messages.map { .string($0) }))]
            return .object(
                [("is_compatible", .bool(messages.isEmpty))] + (isVerbose ? details : [])
            )
        }
        let candidate: SchemaCandidate
        do {
            candidate = try self.candidate(request.json(), in: subject)
            if !settings.effectiveMode(of: subject).takesIDs { try candidate.validate() }
        } catch {
            guard isVerbose, error.kind == .invalidSchema else { throw error }
            return verdict([error.message])
        }
        return verdict(
            try candidate.violations(against: version == nil ? earlier : earlier.suffix(1))
        )
    }

    // MARK: Registering

    func register(in subject: String) throws(RegistryError) -> RegistryDecision {
        let (context, latest) = (
            QualifiedSubject(subject).context, state.versions(of: subject).last
        )
        let isImport = settings.effectiveMode(of: subject).takesIDs
        var draft = try SchemaDraft(request.json(), in: context, after: isImport ? nil : latest)
        if !draft.isStoredText {
            draft.content = try resolved(draft.content, in: subject)
            if !isImport { draft.content = try asCounted(draft.content) }
        }
        return try register(draft, in: subject, takingTagsOf: isImport ? nil : latest)
    }

    /// Registers the schema of a version with other tags, metadata or rules as the next version.
    func changeTags(of subjectVersion: SubjectVersion) throws(RegistryError) -> RegistryDecision {
        let base = try state.find(subjectVersion, withDeleted: false)
        let draft = try SchemaDraft(request.json(), tagging: base, in: state)
        return try register(draft, in: base.subjectVersion.subject, takingTagsOf: nil)
    }

    private func register(
        _ draft: SchemaDraft,
        in subject: String,
        takingTagsOf previous: StoredVersion?
    ) throws(RegistryError) -> RegistryDecision {
        let content = try tagged(draft, after: previous)
        let candidate = try SchemaCandidate(content, in: subject, settings, index)
        let latest = candidate.versions.last
        let known = try candidate.match(needsConfig: draft.id == nil) {
            draft.accepts($0, latest: latest)
        }
        guard let known else { return try add(candidate, from: draft) }
        // A former form is replaced by one that every client reads alike, unless that would make an
        // older schema the latest.
        if settings.allowsLevel4, known.subjectVersion == latest?.subjectVersion,
            try candidate.isFormerForm(known),
            let replacement = try? add(candidate, from: draft)
        {
            return replacement
        }
        return RegistryDecision(response: .object(known.members))
    }

    /// Before feature level 4, a new version must be one that release 0.3.0 can parse.
    private func parsableByAll(
        _ candidate: SchemaCandidate,
        isImport: Bool
    ) throws(RegistryError) -> SchemaCandidate {
        var content = candidate.content
        guard !settings.allowsLevel4,
            try index.derive("needs level 4", from: content, in: state, { $0.needsLevel4 })
        else { return candidate }
        let former = try index.derive("before level 4", from: content, in: state) {
            $0.descriptorTextBeforeLevel4()
        }
        guard let former else {
            try settings.requireLevel4(for: "A schema that release 0.3.0 cannot parse")
            return candidate
        }
        // An import stores the descriptor itself.
        guard !isImport else { return candidate }
        content.text = former
        return try SchemaCandidate(content, in: candidate.subject, settings, index)
    }

    private func add(
        _ sent: SchemaCandidate,
        from draft: SchemaDraft
    ) throws(RegistryError) -> RegistryDecision {
        let subject = sent.subject
        try settings.requireWritable(subject)
        guard (draft.id != nil) == settings.effectiveMode(of: subject).takesIDs else {
            let mode = draft.id == nil ? "read-write mode; an import needs an id" : "import mode"
            throw RegistryError(.notPermitted, "Subject \(subject) is not in \(mode)")
        }
        let all = state.versions(of: subject, withDeleted: true)
        let last = all.last?.subjectVersion.version ?? 0
        guard all.count < Self.maxVersions, last < .max else {
            throw RegistryError(
                .notPermitted,
                "A subject has at most \(Self.maxVersions) versions; delete some permanently."
            )
        }
        let candidate = try parsableByAll(sent, isImport: draft.id != nil)
        let number = if case .exactly(let number) = draft.version { number } else { last + 1 }
        let subjectVersion = SubjectVersion(subject: subject, version: number)
        let added: StoredVersion
        var skipped: [RegistryRecord] = []
        if let id = draft.id {
            added = try imported(candidate, id: id, guid: draft.guid, at: subjectVersion)
        } else {
            guard subjectVersion.version == last + 1 else {
                throw RegistryError(.invalidSchema, "Version is not one more than previous version")
            }
            precondition(
                state[subjectVersion] == nil,
                "\(subjectVersion) exists, though the last version is \(last)"
            )
            (added, skipped) = try evolved(candidate, from: draft, at: subjectVersion)
        }
        return try adding(
            RegistryDecision(
                response: .object(added.members),
                records: [added.record] + skipped,
                subject: subject
            )
        )
    }

    /// The request's own changes come last, so that it can remove a tag that is propagated.
    private func tagged(
        _ draft: SchemaDraft,
        after previous: StoredVersion?
    ) throws(RegistryError) -> SchemaContent {
        var propagated: [TaggedEntity] = []
        if draft.propagatesTags, let previous {
            propagated = try index.derive("tags to propagate", from: previous.content, in: state) {
                try $0.taggedEntities()
            }
        }
        let changes = propagated.map(TagChange.add) + draft.tagChanges
        guard !changes.isEmpty else { return draft.content }
        var content = draft.content
        let job = "tagged after \(previous?.guid.description ?? "")"
        content.text = try index.derive(job, from: draft.content, in: state) {
            try $0.text(after: changes)
        }
        return content
    }

    private func evolved(
        _ candidate: SchemaCandidate,
        from draft: SchemaDraft,
        at subjectVersion: SubjectVersion
    ) throws(RegistryError) -> (StoredVersion, skipped: [RegistryRecord]) {
        var content = try candidate.completed()
        content.text = candidate.text
        // A node of 0.3.0 would pass the number on to the next version unchanged.
        if content.annotations.version != nil || (draft.version != .any && settings.allowsLevel4) {
            var metadata = try SchemaMetadata.checked(
                content.metadata ?? .object([]),
                at: "metadata"
            )
            metadata[SchemaMetadata.versionKey] = String(subjectVersion.version)
            content.metadata = try SchemaMetadata.checked(metadata.json, at: "metadata").json
        }
        if !draft.isStoredText { try candidate.validate() }
        let messages = try candidate.violations(against: candidate.versions)
        guard messages.isEmpty else {
            throw RegistryError(
                .incompatible,
                "Schema being registered is incompatible with an earlier schema for subject "
                    + "\"\(subjectVersion.subject)\" at the level \(candidate.config.level.rawValue): "
                    + messages.joined(separator: "; ")
            )
        }
        // An id to which an adopted log gives two schemas gets no further records.
        let same = try candidate.equalVersions(of: nil).filter {
            $0.content.annotations == content.annotations && !state.conflicts.contains($0.contextID)
        }
        if let same = same.min(by: { $0.id < $1.id }) {
            return (StoredVersion(subjectVersion, id: same.id, guid: same.guid, same.content), [])
        }
        let (id, skipped) = try skip.newID(in: subjectVersion.context, of: state)
        return (newVersion(subjectVersion, id: id, content), skipped)
    }

    private func imported(
        _ candidate: SchemaCandidate,
        id: Int32,
        guid: SchemaGUID?,
        at subjectVersion: SubjectVersion
    ) throws(RegistryError) -> StoredVersion {
        // Ids are cluster-wide: a deleted one may still be in any topic's records.
        try access.require(.alter, subject: nil)
        guard state[subjectVersion].map({ $0.id == id }) ?? true else {
            throw RegistryError(
                .notPermitted,
                "Version \(subjectVersion.version) of '\(subjectVersion.subject)' has another schema."
            )
        }
        let content = candidate.content
        let contextID = ContextID(context: subjectVersion.context, id: id)
        guard state.holders[contextID] != nil else {
            let ignored = state.ignored.all.filter {
                $0.version.id == id && $0.version.contextID == contextID
            }
            if let first = ignored.map(\.offset).min(),
                !ignored.contains(where: { state.areSame($0.version.content, content) })
            {
                throw RegistryError(
                    .notPermitted,
                    "The ignored record at offset \(first) of _schemas gives the id \(id) another "
                        + "schema, which records may use; import that schema, or choose another id."
                )
            }
            guard let guid else { return newVersion(subjectVersion, id: id, content) }
            let version = StoredVersion(subjectVersion, id: id, guid: guid, content)
            guard holders(of: guid).allSatisfy({ isSame($0, version) }) else {
                throw RegistryError(
                    .notPermitted,
                    "The GUID \(guid) names another schema; import without 'guid'."
                )
            }
            return version
        }
        let same = try candidate.equalVersions(of: nil).first {
            $0.id == id && $0.content.annotations == content.annotations
        }
        guard let same else {
            throw RegistryError(
                .notPermitted,
                "Overwrite new schema with id \(id) is not permitted."
            )
        }
        guard same.guids.contains(guid ?? same.guid) else {
            throw RegistryError(
                .notPermitted,
                "The id \(id) has the GUID \(same.guid); import without 'guid'."
            )
        }
        return StoredVersion(subjectVersion, id: id, guid: same.guid, same.content)
    }

    // MARK: GUIDs

    /// A GUID names one schema, and one id in a context.
    ///
    /// One text may be two schemas, by its type or by what its references are in a context, and MD5
    /// has collisions.
    private func newVersion(
        _ subjectVersion: SubjectVersion,
        id: Int32,
        _ content: SchemaContent
    ) -> StoredVersion {
        var salt: [UInt8] = []
        while true {
            let version = StoredVersion(
                subjectVersion,
                id: id,
                guid: content.guid(salt: salt),
                content
            )
            let isFree = holders(of: version.guid).allSatisfy {
                $0.subjectVersion.context != subjectVersion.context && isSame($0, version)
            }
            if isFree { return version }
            salt += SchemaIdentifier.id(id).bytes
        }
    }

    /// One version for each id that has the GUID.
    private func holders(of guid: SchemaGUID) -> [StoredVersion] {
        Set(state.ids[guid] ?? []).compactMap { id in
            state.holders[id]?.lazy.compactMap { state[$0] }.first { $0.guids.contains(guid) }
        }
    }

    private func isSame(_ a: StoredVersion, _ b: StoredVersion) -> Bool {
        a.content.annotations == b.content.annotations && state.areSame(a, b)
    }
}
