import JSONParsing
import Schemas
import Security

/// Handles the requests that read one schema.
struct RegistryQueries {
    private let state: RegistryState
    private let index: SchemaIndex
    private let request: RegistryRequest
    private let access: RegistryAccess

    init(
        _ state: RegistryState,
        _ index: SchemaIndex,
        _ request: RegistryRequest,
        _ access: RegistryAccess
    ) {
        (self.state, self.index, self.request, self.access) = (state, index, request, access)
    }

    var listings: RegistryListings {
        RegistryListings(state: state, request: request, access: access)
    }

    private var lookup: SchemaLookup { SchemaLookup(state: state, access: access) }

    func server(_ part: RegistryRoute.ServerPart) -> ExactJSON {
        switch part {
        case .id:
            let clusters: Members = [
                ("kafka-cluster", .string(request.server.clusterID)),
                ("schema-registry-cluster", .string("schema-registry")),
            ]
            let scope: Members = [("path", .array([])), ("clusters", .object(clusters))]
            return .object([("scope", .object(scope))])
        case .version: return .object([("version", .string(request.server.release))])
        case .deployment: return .object([("attributes", .array([]))])
        }
    }

    func version(
        _ subjectVersion: SubjectVersion,
        _ part: RegistryRoute.VersionPart
    ) throws(RegistryError) -> ExactJSON {
        let withDeleted = request.flag("deleted")
        // A deleted version can be asked for its referrers, but `latest` means one that is not
        // deleted.
        let mayBeDeleted = withDeleted || part == .referencedby && subjectVersion.version != -1
        let version = try state.find(subjectVersion, withDeleted: mayBeDeleted)
        switch part {
        case .whole: return .object(try members(of: version))
        case .schema: return .string(try text(of: version.content))
        case .referencedby:
            let ids = (state.referrers[version.subjectVersion] ?? []).compactMap { state[$0] }
                .filter { (withDeleted || !$0.isDeleted) && access.sees($0.subjectVersion.subject) }
                .map(\.contextID)
            return .array(request.page(of: Set(ids).sorted()).map { .integer($0.id) })
        }
    }

    /// The newest version whose metadata has all the properties that the parameters name.
    func latestWithMetadata(of subject: String) throws(RegistryError) -> ExactJSON {
        let (keys, values) = (request.values("key"), request.values("value"))
        guard keys.count == values.count else {
            throw RegistryError(.badRequest, "Each parameter key needs a parameter value.")
        }
        let versions = state.versions(of: subject, withDeleted: request.flag("deleted"))
        guard !versions.isEmpty else { throw .noSubject(subject) }
        let found = versions.last { version in
            version.content.metadata != nil
                && zip(keys, values).allSatisfy { version.content.property($0) == $1 }
        }
        guard let found else { throw RegistryError(.noSchema, "Schema not found") }
        return .object(try members(of: found))
    }

    func schema(
        _ identifier: SchemaIdentifier,
        _ part: RegistryRoute.SchemaPart
    ) throws(RegistryError) -> RegistryDecision {
        let subject = request.qualified(request.query["subject"] ?? "")
        let found = try lookup.find(identifier, subject: subject)
        var seen: [StoredVersion] {
            found.holders.filter { access.sees($0.subject) }.compactMap { state[$0] }
        }
        var listed: [SubjectVersion] { seen.filter(listings.isListed).map(\.subjectVersion) }
        let response: ExactJSON
        switch part {
        case .whole:
            var all = try members(of: found.version)
            if subject.isEmpty { all.removeAll { $0.name == "subject" || $0.name == "version" } }
            if request.flag("fetchMaxId") {
                all.append(
                    ("maxId", .integer(state.highestIDs[found.version.subjectVersion.context]))
                )
            }
            response = .object(all)
        case .schema: response = .string(try text(of: found.version.content))
        case .subjects:
            let names = Set(listed.map(\.subject)).sorted()
            response = .array(request.page(of: names).map { .string($0) })
        case .versions:
            response = .array(
                request.page(of: listed).map {
                    .object([("subject", .string($0.subject)), ("version", .integer($0.version))])
                }
            )
        case .ids:
            response = .array(
                Set(seen.map(\.contextID)).sorted().map {
                    .object([("context", .string($0.context)), ("id", .integer($0.id))])
                }
            )
        }
        var decision = RegistryDecision(response: response)
        decision.needsCurrentState = !found.isFinal || request.flag("fetchMaxId")
        return decision
    }

    func members(of version: StoredVersion) throws(RegistryError) -> Members {
        var shown = version.shownMembers
        for (position, member) in shown.enumerated() {
            switch member.name {
            case "schema": shown[position].value = .string(try text(of: version.content))
            case "references": shown[position].value = references(of: version)
            default: break
            }
        }
        let tagged = try taggedEntities(of: version.content)
        return shown + (tagged.isEmpty ? [] : [("schemaTags", .array(tagged))])
    }

    /// The decision of a registration, with its schema in the format that was asked for.
    func formatted(_ decision: RegistryDecision) throws(RegistryError) -> RegistryDecision {
        let context = QualifiedSubject(decision.response["subject"]?.stringValue ?? "").context
        guard request.format != nil, let members = decision.response.members,
            let content = SchemaContent(decision.response, in: context)
        else { return decision }
        let text = ExactJSON.string(try text(of: content))
        return RegistryDecision(
            response: .object(members.map { $0.name == "schema" ? ($0.name, text) : $0 }),
            records: decision.records,
            subject: decision.subject
        )
    }

    /// A reference is qualified with its context if its name alone would resolve to another
    /// subject.
    private func references(of version: StoredVersion) -> ExactJSON {
        .array(
            version.content.references.map { reference in
                let (written, target) = (reference.subject, reference.target)
                var isClear: Bool {
                    request.context == version.subjectVersion.context
                        || (try? lookup.subject(named: written)) == target.subject
                }
                // Such a client puts a name without a context into that of its URL.
                let isElsewhere =
                    request.context.map { $0 != version.subjectVersion.context } ?? false
                let isPlain =
                    written == target.subject
                    || request.query["referenceFormat"] != "qualified" && isClear
                let isKept = QualifiedSubject.namesContext(written) || isPlain && !isElsewhere
                return .object([
                    ("name", .string(reference.name)),
                    (
                        "subject",
                        .string(isKept ? written : QualifiedSubject(target.subject).fullText)
                    ),
                    ("version", .integer(target.version)),
                ])
            }
        )
    }

    private func text(of content: SchemaContent) throws(RegistryError) -> String {
        guard let format = request.format,
            content.type == (format == .resolved ? SchemaType.avro : .protobuf).rawValue
        else { return content.text }
        if format == .resolved { try authorizeReferences(of: content) }
        return try index.derive(format.rawValue, from: content, in: state) {
            try $0.text(as: format)
        }
    }

    /// Authorizes both direct and indirect references.
    private func authorizeReferences(of content: SchemaContent) throws(RegistryError) {
        var (left, seen) = (content.references, Set<SubjectVersion>())
        while let target = left.popLast()?.target {
            guard seen.insert(target).inserted else { continue }
            try access.require(.describe, subject: target.subject)
            left += state[target]?.content.references ?? []
        }
    }

    private func taggedEntities(of content: SchemaContent) throws(RegistryError) -> [ExactJSON] {
        let wanted = Set(request.values("findTags"))
        guard !wanted.isEmpty else { return [] }
        let all = try index.derive("tagged entities", from: content, in: state) {
            try $0.taggedEntities()
        }
        return all.filter { wanted.contains("*") || !wanted.isDisjoint(with: $0.tags) }.map {
            let entity: Members = [
                ("entityPath", .string($0.path)), ("entityType", .string($0.kind.rawValue)),
            ]
            return .object([
                ("schemaEntity", .object(entity)), ("tags", .array($0.tags.map(ExactJSON.string))),
            ])
        }
    }
}
