import JSONParsing
import Security

/// Decides which subject a request goes to, and which contexts exist.
struct RegistryContexts {
    static let maxContexts = 1_000

    let settings: RegistrySettings
    let access: RegistryAccess

    private var state: RegistryState { settings.state }
    private var request: RegistryRequest { settings.request }

    /// Follows an alias, and authorizes the request for both the alias and its target.
    func resolve(_ asked: RegistryRoute) throws(RegistryError) -> RegistryRoute {
        try admit(asked)
        guard let name = asked.subject else { return asked }
        var route = asked
        if let target = state.aliases[name] {
            route = asked.redirected(to: target)
            try admit(route)
        }
        switch route {
        case .version, .lookUp:
            // Clients that know no context follow references this way.
            guard let name = route.subject, !request.namesContext,
                !QualifiedSubject.namesContext(name)
            else { return route }
            let lookup = SchemaLookup(state: state, access: access)
            route = route.redirected(to: try lookup.subject(named: name))
            try admit(route)
        case .register(let subject) where subject != name: _ = try RegistryRoute.subject(subject)
        default: break
        }
        return route
    }

    private func admit(_ route: RegistryRoute) throws(RegistryError) {
        try route.authorize(access)
        guard let name = route.subject else { return }
        // Strings are equal in all their Unicode forms, but ACLs and compaction compare bytes.
        let context = QualifiedSubject(name).context
        let (counts, declared) = (state.subjectCounts, state.declaredContexts)
        let spellings = [
            (name, state.subjects.index(forKey: name).map { state.subjects.keys[$0] }),
            (name, state.configs.index(forKey: name).flatMap { state.configs.keys[$0] }),
            (name, state.modes.index(forKey: name).flatMap { state.modes.keys[$0] }),
            (context, counts.index(forKey: context).map { counts.keys[$0] }),
            (context, declared.firstIndex(of: context).map { declared[$0] }),
        ]
        guard spellings.allSatisfy({ $1?.utf8.elementsEqual($0.utf8) ?? true }) else {
            throw RegistryError(.invalidSubject, "The subject exists in another Unicode form.")
        }
    }

    /// The default context, and those with a subject that the caller may describe.
    func list() -> ExactJSON {
        let prefix = request.query["contextPrefix"] ?? ""
        var names = state.contexts.filter { $0.utf8.starts(with: prefix.utf8) }
        if !access.sees(nil) {
            let subjects = state.subjects.keys.lazy.filter(QualifiedSubject.namesContext)
            let seen = Set(subjects.filter { access.sees($0) }.map { QualifiedSubject($0).context })
            names.removeAll { $0 != QualifiedSubject.defaultContext && !seen.contains($0) }
        }
        return .array(request.page(of: names).map { .string($0) })
    }

    /// The context's highest id is kept, so a context of the same name continues from there.
    func delete(_ context: String) throws(RegistryError) -> RegistryDecision {
        let scope = QualifiedSubject(context: context, name: "")
        guard state.subjectCounts[context] == nil else {
            throw RegistryError(
                .contextNotEmpty,
                "The context '\(context)' is not empty; delete its subjects permanently first."
            )
        }
        guard state.exists(.context(context)) else { return RegistryDecision(response: .null) }
        try settings.requireWritable(scope.isInDefaultContext ? nil : scope.text)
        return RegistryDecision(
            response: .null,
            records: state.tombstones(of: .context(context)),
            subject: scope.fullText
        )
    }

    /// Adds the record that creates the context of a new schema.
    func opening(_ decision: RegistryDecision) throws(RegistryError) -> RegistryDecision {
        guard !decision.records.isEmpty, let subject = decision.subject,
            case let context = QualifiedSubject(subject).context,
            context != QualifiedSubject.defaultContext
        else { return decision }
        // Release 0.3.0 would serve the default context's schemas for this context's ids.
        try settings.requireLevel4(for: "A context")
        let addsSchema = decision.records.contains {
            if case .schema? = RegistryKey($0.key) { $0.value != nil } else { false }
        }
        guard addsSchema, !state.exists(.context(context)) else { return decision }
        if state.subjectCounts[context] == nil { try admitNew(context, for: subject) }
        var opening = decision
        let members: Members = [
            ("tenant", .string(RegistryKey.tenant)), ("context", .string(context)),
        ]
        opening.records.insert(RegistryRecord(.context(context), members), at: 0)
        return opening
    }

    /// Keeps a producer from creating a context to bypass the default context's mode and levels.
    ///
    /// A new context inherits neither, and consumers can resolve its ids.
    private func admitNew(_ context: String, for subject: String) throws(RegistryError) {
        let scope = QualifiedSubject(context: context, name: "").text
        if state.configs[scope] == nil, state.modes[scope] == nil {
            do {
                try access.require(.alterConfigs, subject: nil)
            } catch {
                throw .forbidden(
                    RegistryPermission(.alterConfigs, subject: nil),
                    "A new context needs an ACL that allows \(AclOperation.alterConfigs) on the cluster, "
                        + "unless '\(scope)' has a config or a mode."
                )
            }
        }
        if RegistrySettings.lineage(of: subject).allSatisfy({ state.modes[$0] == nil }) {
            try settings.requireWritable(nil)
        }
        guard state.contexts.count < Self.maxContexts else {
            throw RegistryError(
                .notPermitted,
                "The registry has at most \(Self.maxContexts) contexts; delete one."
            )
        }
    }
}
