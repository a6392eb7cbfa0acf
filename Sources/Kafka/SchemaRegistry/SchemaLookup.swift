import JSONParsing
import Schemas
import Security

/// Finds the one schema that an id, a GUID or a subject without a context means.
struct SchemaLookup {
    struct Found {
        let version: StoredVersion
        /// All versions with that id or GUID.
        let holders: [SubjectVersion]
        /// False if records that this node has not read yet could change the result.
        let isFinal: Bool
    }

    let state: RegistryState
    let access: RegistryAccess

    /// The subject in the only context that has it, if the default context does not.
    func subject(named name: String) throws(RegistryError) -> String {
        guard state.subjects[name] == nil else { return name }
        let found = inOtherContexts(name).filter { state.subjects[$0] != nil }
        guard found.count > 1 else { return found.first ?? name }
        throw RegistryError(
            .noSubject,
            "Subject '\(name)' not found in the default context, but in \(found.count) others; "
                + "name one, as in '\(found[0])'."
        )
    }

    private func inOtherContexts(_ name: String) -> [String] {
        state.subjectCounts.keys.filter { $0 != QualifiedSubject.defaultContext }.sorted()
            .map { QualifiedSubject(context: $0, name: name).text }
    }

    /// A version that has the schema, deleted or not, and that the caller may describe.
    func find(_ identifier: SchemaIdentifier, subject: String?) throws(RegistryError) -> Found {
        switch identifier {
        case .id(let id): return try find(id, subject: subject ?? "")
        case .guid(let guid):
            let ids = Set(state.ids[guid] ?? []).sorted()
            let subjectVersions = ids.flatMap { state.holders[$0] ?? [] }
                .filter { state[$0]?.guids.contains(guid) == true }
            guard !subjectVersions.isEmpty else {
                throw RegistryError(.noSchema, "Schema not found")
            }
            let version = try visible(among: subjectVersions)
            // A GUID is derived from the text, so it selects one of an id's schemas.
            let isClear = ids.count == 1 && !state.conflicts.contains(ids[0])
            guard
                isClear
                    || subjectVersions.allSatisfy({
                        state[$0].map { state.areSame($0, version) } == true
                    })
            else {
                throw Self.ambiguous("\(guid)", "ask by id and subject")
            }
            return Found(version: version, holders: subjectVersions, isFinal: true)
        }
    }

    private func find(_ id: Int32, subject written: String) throws(RegistryError) -> Found {
        func holders(in context: String) -> [SubjectVersion] {
            state.holders[ContextID(context: context, id: id)] ?? []
        }
        let asked = QualifiedSubject(written)
        let subject = QualifiedSubject(state.aliases[asked.text] ?? asked.text)
        // Records from before an alias have the ids of the subject's own versions.
        var subjectVersions = (subject == asked ? [asked] : [subject, asked]).flatMap { name in
            holders(in: name.context).filter { $0.subject == name.text }
        }
        let isFound = subject.name.isEmpty || !subjectVersions.isEmpty
        // An alias may have changed since.
        let isFinal = isFound && subject == asked
        if !isFound, subject.isInDefaultContext, !QualifiedSubject.namesContext(written) {
            // Deserializers that know no context send the topic's subject.
            subjectVersions = inOtherContexts(subject.name).flatMap { name in
                holders(in: QualifiedSubject(name).context).filter { $0.subject == name }
            }
        }
        if subjectVersions.isEmpty, subject.name.isEmpty || subject.isInDefaultContext {
            subjectVersions = holders(in: subject.context)
        }
        guard !subjectVersions.isEmpty else {
            throw RegistryError(.noSchema, "Schema \(id) not found")
        }
        if !isFound, let other = state[subjectVersions[0]],
            let own = state.ignored[asked.text].first(where: { $0.version.id == id }),
            !state.areSame(own.version, other)
        {
            throw Self.ambiguous("\(id)", "this subject's is in the ignored record \(own.offset)")
        }
        let isOneID = subjectVersions.allSatisfy { $0.context == subjectVersions[0].context }
        let isClear =
            isOneID
            && !state.conflicts.contains(ContextID(context: subjectVersions[0].context, id: id))
        if !isClear, !state.agree(subjectVersions) {
            // Redpanda serves the schema of an id's last record.
            let numbered = subjectVersions.compactMap { subjectVersion in
                state[subjectVersion]?.sequence.map { ($0, subjectVersion) }
            }
            guard isOneID, numbered.count == subjectVersions.count,
                let last = numbered.max(by: { $0.0 < $1.0 })
            else {
                let remedy =
                    subject == asked
                    ? "name the subject and its context in 'subject'"
                    : "the subject and its alias's target differ, so name only a context in 'subject'"
                throw Self.ambiguous("\(id)", remedy)
            }
            subjectVersions = [last.1]
        }
        let version = try visible(
            among: subjectVersions,
            orElse: isClear ? holders(in: subjectVersions[0].context) : []
        )
        return Found(
            version: version,
            holders: holders(in: version.subjectVersion.context),
            isFinal: isFinal
        )
    }

    /// Refuses an ambiguous id in a topic's record, whose writer's context is unknown.
    ///
    /// The API prefers the default context, as Confluent's clients expect. This check refuses to
    /// choose among the contexts in which the topic's subject has the id, or among all contexts if
    /// it has the id in none.
    func requireOneContext(of id: Int32, subject: String) throws(RegistryError) {
        guard !QualifiedSubject.namesContext(subject) else { return }
        let all = state.contexts.flatMap { state.holders[ContextID(context: $0, id: id)] ?? [] }
        let own = all.filter {
            QualifiedSubject($0.subject).name == subject || $0.subject == state.aliases[subject]
        }
        let possible = own.isEmpty ? all : own
        let contexts = Set(possible.map(\.context)).count
        guard contexts > 1, !state.agree(possible) else { return }
        throw RegistryError(
            .invalidSchema,
            "The id is ambiguous among \(contexts) contexts; use chronik consume with --context."
        )
    }

    private func visible(
        among subjectVersions: [SubjectVersion],
        orElse others: [SubjectVersion] = []
    ) throws(RegistryError) -> StoredVersion {
        let seen = [subjectVersions, others].lazy.joined().filter { access.sees($0.subject) }
        // Among a subject's versions with one id, prefer the one that is not deleted.
        guard
            let subjectVersion = seen.first(where: { state[$0]?.isDeleted == false }) ?? seen.first,
            let version = state[subjectVersion]
        else {
            throw .forbidden(
                RegistryPermission(.describe, subject: subjectVersions.first?.subject),
                "This needs an ACL that allows describe on the topic of a subject with that schema."
            )
        }
        return version
    }

    private static func ambiguous(_ name: String, _ remedy: String) -> RegistryError {
        RegistryError(.invalidSchema, "The log has more than one schema \(name); \(remedy).")
    }
}

extension RegistryState {
    /// Whether these versions have one schema, and no record has given them another.
    func agree(_ subjectVersions: [SubjectVersion]) -> Bool {
        guard let first = subjectVersions.first.flatMap({ self[$0] }) else { return true }
        return subjectVersions.allSatisfy { subjectVersion in
            displaced[subjectVersion] == nil
                && self[subjectVersion].map { areSame($0, first) } == true
        }
    }

    func areSame(_ a: StoredVersion, _ b: StoredVersion) -> Bool { areSame(a.content, b.content) }

    /// Whether they decode alike, as far as that shows without parsing them as schemas.
    func areSame(_ a: SchemaContent, _ b: SchemaContent) -> Bool {
        var (pending, compared) = ([(a, b)], Set<[SubjectVersion]>())
        while let (a, b) = pending.popLast() {
            guard a.type == b.type, a.references.count == b.references.count,
                a.text.utf8.elementsEqual(b.text.utf8) || a.bareText == b.bareText
            else { return false }
            for (x, y) in zip(a.references, b.references) {
                guard x.name == y.name else { return false }
                guard x.target != y.target, compared.insert([x.target, y.target]).inserted else {
                    continue
                }
                guard let first = self[x.target], let second = self[y.target] else { return false }
                pending.append((first.content, second.content))
            }
        }
        return true
    }
}

extension SchemaContent {
    /// Without the layout, which other registries change when they write a version again.
    fileprivate var bareText: [UInt8] {
        let bytes = Array(text.utf8)
        if let json = try? ExactJSON(parsing: bytes, maxDepth: 200, maxValues: 200_000) {
            return Array(json.sorted.text.utf8)
        }
        // A line's end may end a comment.
        let lines = bytes.split(separator: UInt8(ascii: "\n"))
        return Array(
            lines.map { $0.drop { $0 <= 0x20 } }.filter { !$0.isEmpty }.joined(separator: [10])
        )
    }
}
