import JSONParsing
import Schemas
import Security

/// A response, which is valid once its records are committed.
package struct RegistryDecision: Sendable {
    package let response: ExactJSON
    package var records: [RegistryRecord] = []
    /// The subject that the records change, for the audit log; `nil` for the whole registry.
    package var subject: String?
    /// Whether the response for an id could differ once this node has caught up.
    package var needsCurrentState = false

    /// Whether it is safe to append although `earlier` may have been committed.
    ///
    /// Once the latest version is deleted, the same request would delete the one before it.
    package func mayRepeat(_ earlier: Self, of request: RegistryRequest) -> Bool {
        request.method != "DELETE" || response.text == earlier.response.text
    }
}

/// A registered schema, ready to decode with.
package struct ResolvedSchema: Sendable {
    package let id: Int32
    package let subject: String
    package let version: Int32
    package let schema: Schema
}

/// The schema registry without I/O: it replays records, and decides requests.
///
/// A decision changes nothing. It holds if its records are appended right after those replayed so far.
/// It parses no schema: what needs one is a job, which ``attempt(knowing:_:)`` hands to the caller.
package final class RegistryCore {
    package struct Statistics: Sendable {
        package var subjects = 0, versions = 0, bytes = 0
        package var contexts = (used: 0, max: RegistryContexts.maxContexts)
        package var skippedRecords = 0, parsedSchemas = 0
        /// The records and schemas that cannot be served in full, and the first few with their reasons.
        package var warnings = (count: 0, named: [String]())
        package var needsRepair = false, needsIndexing = false

        package init() {}
    }

    private let memoryBytes: Int
    private var state = RegistryState()
    private var aliasAdmissions = AliasAdmissions()
    private let index: SchemaIndex

    /// Beyond `memoryBytes` nothing new is registered.
    package init(memoryBytes: Int) {
        self.memoryBytes = memoryBytes
        // A parsed schema is up to about 64 times as large as its text.
        index = SchemaIndex(cacheBytes: memoryBytes / 4 / 64)
    }

    package func apply(_ record: RegistryRecord, at offset: Int64, timestamp: Int64? = nil) {
        state.apply(record, at: offset, timestamp: timestamp)
    }

    package var byteCount: Int { state.byteCount }

    /// Maps each alias to its target subject.
    package var aliases: [String: String] { state.aliases }

    /// Records that keep deletions and the highest id of an adopted log safe from compaction.
    package var repairs: [RegistryRecord] { state.repairs }

    /// The record that skips the ids that `losses` may have lost; `nil` once the log has it.
    ///
    /// A registration skips them too, but the log may be cut over to another cluster before one comes.
    package func skip(after losses: LogLosses) -> RegistryRecord? {
        IDSkip(after: losses, in: state).record(in: state)
    }

    package var statistics: Statistics {
        var all = Statistics()
        (all.subjects, all.versions) = (state.subjects.count, state.versionCount)
        all.contexts.used = state.contexts.count
        all.skippedRecords = state.warnings.skippedCount
        all.warnings = state.warnings.summary(of: state, faults: index.faults)
        (all.bytes, all.parsedSchemas) = (state.byteCount, index.cache.parseCount)
        all.needsIndexing = index.hasPending
        all.needsRepair = !repairs.isEmpty
        return all
    }

    /// How the schemas that topics may name have changed since the last call.
    package func takeAdmissionChanges() -> [(admission: SchemaAdmission, count: Int)] {
        updateIndex()
        defer { index.admissionChanges = [] }
        return index.admissionChanges + aliasAdmissions.takeChanges(in: state)
    }

    private func updateIndex() {
        index.update(state.touched, in: state)
        state.touched = []
    }

    /// The next job that parses replayed versions; `nil` once all are indexed.
    package func nextIndexJob() -> SchemaJob? {
        updateIndex()
        return index.nextJob(for: nil, in: state)
    }

    /// Runs `body`, which calls `decide` or `schema`, with the results of its request's jobs.
    package func attempt<Value: Sendable>(
        knowing findings: SchemaFindings,
        _ body: () throws -> Value
    ) throws -> RegistryStep<Value> {
        (index.findings, index.needed) = (findings, [])
        defer { (index.findings, index.needed) = (SchemaFindings(), []) }
        let result = Result(catching: body)
        return index.needed.isEmpty ? .done(try result.get()) : .needs(index.needed)
    }

    /// Attempts `body` and runs its jobs, for a caller that has no workers.
    package func complete<Value: Sendable>(
        _ body: () throws -> Value
    ) throws(RegistryError) -> Value {
        let findings = SchemaFindings()
        do {
            while true {
                switch try attempt(knowing: findings, body) {
                case .done(let value): return value
                case .needs(let jobs): for job in jobs { job.run() }
                }
            }
        } catch {
            throw error as? RegistryError ?? RegistryError(.store, "\(error)")
        }
    }

    /// `subject` selects the context of an id; unless `isCurrent`, it must be one that has the id.
    package func schema(
        _ identifier: SchemaIdentifier,
        subject: String? = nil,
        isCurrent: Bool = true,
        _ access: RegistryAccess
    ) throws(RegistryError) -> ResolvedSchema {
        updateIndex()
        let lookup = SchemaLookup(state: state, access: access)
        if case .id(let id) = identifier, let subject {
            try lookup.requireOneContext(of: id, subject: subject)
        }
        let found = try lookup.find(identifier, subject: subject)
        guard isCurrent || found.isFinal else { throw RegistryError(.noSchema, "Schema not found") }
        let version = found.version
        return ResolvedSchema(
            id: version.id,
            subject: version.subjectVersion.subject,
            version: version.subjectVersion.version,
            schema: try index.derive("schema", from: version.content, in: state) { $0 }
        )
    }

    /// `isMirrored`: the log is a link's copy, so the mode is READONLY.
    package func decide(
        _ request: RegistryRequest,
        _ access: RegistryAccess,
        isMirrored: Bool = false,
        allowsLevel4: Bool = true,
        losses: LogLosses = LogLosses()
    ) throws(RegistryError) -> RegistryDecision {
        let asked = try RegistryRoute(request)
        updateIndex()
        let queries = RegistryQueries(state, index, request, access)
        let settings = RegistrySettings(
            state: state,
            request: request,
            access: access,
            isMirrored: isMirrored,
            allowsLevel4: allowsLevel4
        )
        let contexts = RegistryContexts(settings: settings, access: access)
        let route = try contexts.resolve(asked)
        if request.body.count > SchemaJob.smallBytes, !request.isBodyParsed {
            throw index.need(SchemaJob(kind: .largeParse) { _ = try? request.json() })
        }
        func adding(_ decision: RegistryDecision) throws(RegistryError) -> RegistryDecision {
            try fitting(contexts.opening(decision))
        }
        let deletion = SchemaDeletion(settings: settings)
        let registration = SchemaRegistration(
            settings: settings,
            index: index,
            access: access,
            skip: IDSkip(after: losses, in: state),
            adding: adding
        )
        let response: ExactJSON
        switch route {
        case .root: response = .object([])
        case .types: response = .array(SchemaType.allCases.map { .string($0.rawValue) })
        case .server(let part): response = queries.server(part)
        case .contexts: response = contexts.list()
        case .schemas: response = try queries.listings.schemas()
        case .subjects: response = queries.listings.subjects()
        case .schema(let identifier, let part): return try queries.schema(identifier, part)
        case .versions(let subject): response = try queries.listings.versions(of: subject)
        case .latestWithMetadata(let subject):
            response = try queries.latestWithMetadata(of: subject)
        case .version(let subjectVersion, let part):
            response = try queries.version(subjectVersion, part)
        case .lookUp(let subject):
            response = .object(try queries.members(of: registration.lookUp(in: subject)))
        case .test(let subject, let version): response = try registration.test(subject, version)
        case .config(let subject): response = try settings.config(of: subject)
        case .mode(let subject): response = try settings.mode(of: subject)
        case .register(let subject):
            return try queries.formatted(registration.register(in: subject))
        case .tag(let subjectVersion): return try registration.changeTags(of: subjectVersion)
        case .setConfig(let subject): return try adding(settings.setConfig(of: subject))
        case .setMode(let subject): return try adding(settings.setMode(of: subject))
        case .deleteContext(let context): return try contexts.delete(context)
        case .deleteSubject(let subject): return try deletion.delete(subject)
        case .deleteVersion(let subjectVersion): return try deletion.delete(subjectVersion)
        case .deleteConfig(let subject): return try settings.deleteConfig(of: subject)
        case .deleteMode(let subject): return try settings.deleteMode(of: subject)
        }
        return RegistryDecision(response: response)
    }

    private func fitting(_ decision: RegistryDecision) throws(RegistryError) -> RegistryDecision {
        // Changing an existing setting takes no more memory, and a deletion may depend on it.
        let isNew = decision.records.contains { !(RegistryKey($0.key).map(state.exists) ?? false) }
        let bytes = decision.records.reduce(state.byteCount) { $0 + ($1.value?.count ?? 0) }
        guard isNew, bytes > memoryBytes else { return decision }
        throw RegistryError(
            .notPermitted,
            "The registry is at its limit of \(memoryBytes) bytes; delete subjects permanently, or "
                + "raise memory.bytes."
        )
    }
}
