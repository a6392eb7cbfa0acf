import JSONParsing

/// Handles the requests that list subjects, versions and schemas.
struct RegistryListings {
    private static let maxSchemas = 1_000
    private static let maxBytes = 32 << 20
    private static let allContexts = ":*:"

    let state: RegistryState
    let request: RegistryRequest
    let access: RegistryAccess

    func isListed(_ version: StoredVersion) -> Bool {
        request.flag("deletedOnly")
            ? version.isDeleted : !version.isDeleted || request.flag("deleted")
    }

    /// Whether a subject has the prefix of the request, and the caller may describe it.
    private func matcher(default fallback: String) -> (String) -> Bool {
        let given = request.query["subjectPrefix"] ?? (request.context == nil ? fallback : "")
        let isAll = given.utf8.starts(with: Self.allContexts.utf8)
        let prefix = QualifiedSubject(request.qualified(given))
        let start = isAll ? Array(given.utf8.dropFirst(3)) : Array(prefix.name.utf8)
        // Without its closing colon, it is the beginning of a context's name.
        let isOpen =
            QualifiedSubject.namesContext(given)
            && given.utf8.count == prefix.context.utf8.count + 1
        return {
            guard !isOpen else { return $0.utf8.starts(with: given.utf8) && access.sees($0) }
            let subject = QualifiedSubject($0)
            return (isAll || subject.context == prefix.context)
                && subject.name.utf8.starts(with: start) && access.sees($0)
        }
    }

    private func subjects(where matches: (String) -> Bool) -> [String] {
        state.subjects.filter { name, versions in
            matches(name)
                && (request.flag("deletedOnly")
                    ? versions.values.allSatisfy(isListed)
                    : versions.values.contains(where: isListed))
        }.keys.sorted()
    }

    func subjects() -> ExactJSON {
        let names = subjects(where: matcher(default: Self.allContexts))
        return .array(request.page(of: names).map { .string($0) })
    }

    func versions(of subject: String) throws(RegistryError) -> ExactJSON {
        let all = state.versions(of: subject, withDeleted: true)
        let asksForDeleted = request.flag("deleted") || request.flag("deletedOnly")
        guard all.contains(where: { asksForDeleted || !$0.isDeleted }) else {
            throw .noSubject(subject)
        }
        let isSigned = request.flag("deletedAsNegative")
        let listed = request.page(of: isSigned ? all : all.filter(isListed))
        return .array(
            listed.map { .integer($0.subjectVersion.version * (isSigned && $0.isDeleted ? -1 : 1)) }
        )
    }

    func schemas() throws(RegistryError) -> ExactJSON {
        for name in ["resourceType", "associationType", "lifecycle"]
        where request.query[name] != nil {
            throw RegistryError(
                .badRequest,
                "This registry has no associations; leave out the parameter \(name)."
            )
        }
        let matches = matcher(default: "")
        var aliases: [String: [String]] = [:]
        if request.flag("aliases") {
            for (name, target) in state.aliases where matches(name) && access.sees(target) {
                aliases[target, default: []].append(name)
            }
        }
        // By context first, as in Confluent's registry.
        let names = subjects { aliases[$0] != nil || matches($0) }.map { QualifiedSubject($0) }
            .sorted { ($0.context, $0.name) < ($1.context, $1.name) }
        let all = names.flatMap { subject in
            state.versions(of: subject.text, withDeleted: true).filter(isListed)
                .suffix(request.flag("latestOnly") ? 1 : .max).filter(hasRuleType)
        }
        let page = request.page(of: all, atMost: Self.maxSchemas)
        var bytes = 0
        let fitting = page.prefix { version in
            defer { bytes += version.byteCount }
            return bytes < Self.maxBytes
        }
        // A shorter page would look like the end of the list.
        guard fitting.count == page.count else {
            throw RegistryError(
                .tooLarge,
                "The schemas have more than \(Self.maxBytes) bytes; ask with limit=\(fitting.count), "
                    + "and go on with offset."
            )
        }
        return .array(
            page.map { version in
                let names = aliases[version.subjectVersion.subject]?.sorted().map(ExactJSON.string)
                return .object(
                    version.shownMembers + (names.map { [("aliases", .array($0))] } ?? [])
                )
            }
        )
    }

    private func hasRuleType(_ version: StoredVersion) -> Bool {
        guard let type = request.query["ruleType"], !type.isEmpty else { return true }
        return (version.content.ruleSet?.members ?? []).contains { phase in
            phase.value.arrayValue?.contains { $0["type"]?.stringValue == type } ?? false
        }
    }
}
