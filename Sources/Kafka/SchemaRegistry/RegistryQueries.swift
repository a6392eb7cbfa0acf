import JSONParsing
import Schemas
import Security

/// Answers the requests that read schemas and subjects.
struct RegistryQueries {
    private static let maxListedSchemas = 1_000
    private static let maxListedBytes = 8 << 20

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

    private func isListed(_ version: StoredVersion) -> Bool {
        request.flag("deletedOnly")
            ? version.isDeleted : !version.isDeleted || request.flag("deleted")
    }

    private var listedSubjects: [String] {
        let prefix = request.query["subjectPrefix"]?.withoutDefaultContext ?? ""
        let wanted = prefix == ":*:" ? "" : prefix
        return state.subjects.filter { name, versions in
            name.hasPrefix(wanted) && access.sees(name)
                && (request.flag("deletedOnly")
                    ? versions.values.allSatisfy(isListed)
                    : versions.values.contains(where: isListed))
        }.keys.sorted()
    }

    func subjects() -> ExactJSON { .array(request.page(of: listedSubjects).map { .string($0) }) }

    func schemas() -> ExactJSON {
        let all = listedSubjects.flatMap { subject in
            state.versions(of: subject, withDeleted: true).filter(isListed)
                .suffix(request.flag("latestOnly") ? 1 : .max)
        }
        var bytes = 0
        let fitting = request.page(of: all, atMost: Self.maxListedSchemas).prefix { version in
            defer { bytes += version.byteCount }
            return bytes < Self.maxListedBytes
        }
        return .array(fitting.map { .object($0.members) })
    }

    func versions(of subject: String) throws(RegistryError) -> ExactJSON {
        let listed = state.versions(of: subject, withDeleted: true).filter(isListed)
        guard !listed.isEmpty else { throw .noSubject(subject) }
        return .array(request.page(of: listed).map { .integer($0.place.version) })
    }

    func version(
        _ place: SubjectVersion,
        _ part: RegistryRoute.VersionPart
    ) throws(RegistryError) -> ExactJSON {
        let version = try state.find(place, withDeleted: request.flag("deleted"))
        switch part {
        case .whole: return .object(try members(of: version))
        case .schema: return .string(try text(of: version))
        case .referencedby:
            let ids = (state.referrers[version.place] ?? []).compactMap { state[$0] }
                .filter { !$0.isDeleted && access.sees($0.place.subject) }.map(\.id)
            return .array(request.page(of: Set(ids).sorted()).map { .integer($0) })
        }
    }

    /// A version that has the schema, deleted or not, and that the caller may describe.
    func holder(of identifier: SchemaIdentifier) throws(RegistryError) -> StoredVersion {
        let places = holders(of: identifier)
        guard let first = places.first else {
            guard case .id(let id) = identifier else {
                throw RegistryError(.noSchema, "Schema not found")
            }
            throw RegistryError(.noSchema, "Schema \(id) not found")
        }
        guard let version = places.first(where: { access.sees($0.subject) }).flatMap({ state[$0] })
        else {
            throw .forbidden(
                RegistryPermission(.describe, subject: first.subject),
                "This needs an ACL that allows describe on the topic of a subject with that schema."
            )
        }
        return version
    }

    private func holders(of identifier: SchemaIdentifier) -> [SubjectVersion] {
        switch identifier {
        case .id(let id): state.holders[ContextID(context: ".", id: id)] ?? []
        case .guid(let guid):
            Set(state.ids[guid] ?? []).sorted().flatMap { state.holders[$0] ?? [] }
        }
    }

    func schema(
        _ identifier: SchemaIdentifier,
        _ part: RegistryRoute.SchemaPart
    ) throws(RegistryError) -> ExactJSON {
        let version = try holder(of: identifier)
        var listed: [SubjectVersion] {
            holders(of: identifier).filter {
                access.sees($0.subject) && state[$0].map(isListed) == true
            }
        }
        switch part {
        case .whole:
            let all = try members(of: version)
            return .object(all.filter { $0.name != "subject" && $0.name != "version" })
        case .schema: return .string(try text(of: version))
        case .subjects:
            let names = Set(listed.map(\.subject)).sorted()
            return .array(request.page(of: names).map { .string($0) })
        case .versions:
            return .array(
                request.page(of: listed).map {
                    .object([("subject", .string($0.subject)), ("version", .integer($0.version))])
                }
            )
        }
    }

    func members(of version: StoredVersion) throws(RegistryError) -> Members {
        let text = try text(of: version)
        let members = version.members.map { $0.name == "schema" ? ($0.name, .string(text)) : $0 }
        return members + (version.isDeleted ? [("deleted", .bool(true))] : [])
    }

    private func text(of version: StoredVersion) throws(RegistryError) -> String {
        guard request.query["format"] == "serialized", version.content.type == "PROTOBUF" else {
            return version.content.text
        }
        return try index.schema(of: version, in: state).serializedText
    }
}
