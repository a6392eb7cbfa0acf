import Schemas
import Security

/// The operation that a request asks for.
///
/// A version of -1 is the latest. Subjects are in their stored spelling; `nil` is the default
/// context.
enum RegistryRoute {
    enum SchemaPart: String {
        case whole = "", schema, subjects, versions, ids
    }

    enum VersionPart: String {
        case whole = "", schema, referencedby
    }

    enum ServerPart: String {
        case id, version, deployment
    }

    case root, types, contexts, schemas, subjects
    case server(ServerPart)
    case schema(SchemaIdentifier, SchemaPart)
    case versions(String)
    case version(SubjectVersion, VersionPart)
    case latestWithMetadata(String)
    case lookUp(String)
    case register(String)
    case tag(SubjectVersion)
    case deleteSubject(String)
    case deleteVersion(SubjectVersion)
    case deleteContext(String)
    /// Without a version, tests against the versions that the subject's compatibility level
    /// selects.
    case test(String, version: Int32?)
    case config(String?), setConfig(String?), deleteConfig(String?)
    case mode(String?), setMode(String?), deleteMode(String?)

    /// The size limit of a subject without its context, and of a context.
    static let maxSubjectBytes = 255

    init(_ request: RegistryRequest) throws(RegistryError) {
        if let context = request.context { try Self.check(context: context) }
        guard let routes = try Self.routes(of: request) else { throw Self.notFound(request) }
        guard let route = routes[request.method == "HEAD" ? "GET" : request.method] else {
            let allowed = routes.keys.sorted().joined(separator: ", ")
            throw RegistryError(.badMethod, "HTTP 405 Method Not Allowed; expected \(allowed)")
        }
        try request.checkParameters()
        self = route
    }

    /// By method.
    private static func routes(of request: RegistryRequest) throws(RegistryError) -> [String: Self]?
    {
        let path = request.path
        func part(_ index: Int) -> String { index < path.count ? path[index] : "" }
        func subject(_ index: Int) throws(RegistryError) -> String {
            try Self.subject(request.qualified(part(index)))
        }
        switch (part(0), path.count) {
        case (_, 0):
            guard let context = request.context else { return ["GET": .root, "POST": .root] }
            return ["GET": .root, "DELETE": .deleteContext(context)]
        case ("v1", 3) where part(1) == "metadata":
            return ServerPart(rawValue: part(2)).map { ["GET": .server($0)] }
        case ("contexts", 1): return ["GET": .contexts]
        case ("schemas", 1): return ["GET": .schemas]
        case ("schemas", 2) where part(1) == "types": return ["GET": .types]
        case ("schemas", 3...4) where part(1) == "ids" || part(1) == "guids":
            guard let shown = SchemaPart(rawValue: part(3)), shown != .ids || part(1) == "guids"
            else { return nil }
            let identifier: SchemaIdentifier? =
                part(1) == "ids"
                ? Int32(part(2)).map { .id($0) } : SchemaGUID(part(2)).map { .guid($0) }
            guard let identifier else { throw RegistryError(.noSchema, "Schema not found") }
            return ["GET": .schema(identifier, shown)]
        case ("subjects", 1): return ["GET": .subjects]
        case ("subjects", 2):
            return try ["POST": .lookUp(subject(1)), "DELETE": .deleteSubject(subject(1))]
        case ("subjects", 3) where part(2) == "metadata":
            return try ["GET": .latestWithMetadata(subject(1))]
        case ("subjects", 3) where part(2) == "versions":
            return try ["GET": .versions(subject(1)), "POST": .register(subject(1))]
        case ("subjects", 4...5) where part(2) == "versions":
            let shown = VersionPart(rawValue: part(4))
            guard shown != nil || part(4) == "tags" else { return nil }
            let subjectVersion = try SubjectVersion(subject: subject(1), version: version(part(3)))
            guard let shown else { return ["POST": .tag(subjectVersion)] }
            guard shown == .whole else { return ["GET": .version(subjectVersion, shown)] }
            return [
                "GET": .version(subjectVersion, shown), "DELETE": .deleteVersion(subjectVersion),
            ]
        case ("compatibility", 4...5) where part(1) == "subjects" && part(3) == "versions":
            let version = path.count == 5 ? try version(part(4)) : nil
            return ["POST": .test(try subject(2), version: version)]
        case ("config", 1...2):
            let name = try scope(request.qualified(part(1)))
            return ["GET": .config(name), "PUT": .setConfig(name), "DELETE": .deleteConfig(name)]
        case ("mode", 1...2):
            let name = try scope(request.qualified(part(1)))
            return ["GET": .mode(name), "PUT": .setMode(name), "DELETE": .deleteMode(name)]
        default: return nil
        }
    }

    /// Serializers ask for associations, and take a 404 to mean that the topic names the subject.
    private static func notFound(_ request: RegistryRequest) -> RegistryError {
        let first = request.path.first ?? ""
        let missing: String? =
            switch first {
            case "exporters": "exporters; mirror _schemas with a link"
            case "dek-registry": "key registry"
            case _ where first.hasPrefix("associations") && request.method != "GET":
                "associations; name the subject after the topic"
            default: nil
            }
        let detail = missing.map { ": this registry has no \($0)" } ?? ""
        return RegistryError(.noRoute, "HTTP 404 Not Found" + detail)
    }

    // MARK: Names

    private static func isValid(_ name: String) -> Bool {
        (1...maxSubjectBytes).contains(name.utf8.count)
            && !name.utf8.contains { $0 < 0x20 || $0 == 0x7f }
            // The Kelvin sign equals "K" as a string, but not in a topic's ACLs.
            && !name.unicodeScalars.contains("\u{212A}")
    }

    private static func check(context: String) throws(RegistryError) {
        guard !isValid(context) || context.utf8.contains(UInt8(ascii: ":")) else { return }
        throw RegistryError(
            .invalidSubject,
            "A context has at most \(maxSubjectBytes) bytes, without colons, control characters or "
                + "the Kelvin sign."
        )
    }

    /// A subject, or a whole context.
    private static func scope(_ text: String) throws(RegistryError) -> String? {
        let scope = QualifiedSubject(text)
        guard scope.name.isEmpty else { return try subject(text) }
        try check(context: scope.context)
        return scope.isInDefaultContext ? nil : scope.text
    }

    static func subject(_ text: String) throws(RegistryError) -> String {
        let subject = QualifiedSubject(text)
        try check(context: subject.context)
        guard isValid(subject.name), !QualifiedSubject.namesContext(subject.name) else {
            throw RegistryError(
                .invalidSubject,
                "A subject has one context at most, and a name of 1 to \(maxSubjectBytes) bytes "
                    + "without control characters or the Kelvin sign."
            )
        }
        guard subject.context != QualifiedSubject.globalContext else {
            throw RegistryError(
                .invalidSubject,
                "The context \(subject.context) has a config and a mode, but no subjects."
            )
        }
        return subject.text
    }

    private static func version(_ text: String) throws(RegistryError) -> Int32 {
        guard let version = text == "latest" ? -1 : Int32(text), version > 0 || version == -1 else {
            throw RegistryError(
                .invalidVersion,
                "The specified version '\(text.prefix(64))' is not a valid version id; expected 1 to "
                    + "\(Int32.max), or latest."
            )
        }
        return version
    }

    /// The subject or the context that the path names.
    var subject: String? {
        switch self {
        case .root, .types, .contexts, .schemas, .subjects, .server, .schema: nil
        case .versions(let subject), .latestWithMetadata(let subject), .lookUp(let subject),
            .register(let subject), .deleteSubject(let subject), .test(let subject, _):
            subject
        case .version(let subjectVersion, _), .tag(let subjectVersion),
            .deleteVersion(let subjectVersion):
            subjectVersion.subject
        case .deleteContext(let context): QualifiedSubject(context: context, name: "").text
        case .config(let subject), .setConfig(let subject), .deleteConfig(let subject),
            .mode(let subject), .setMode(let subject), .deleteMode(let subject):
            subject
        }
    }

    /// The same request for another subject; configs and modes stay those of the name that was given.
    func redirected(to subject: String) -> Self {
        func moved(_ subjectVersion: SubjectVersion) -> SubjectVersion {
            SubjectVersion(subject: subject, version: subjectVersion.version)
        }
        return switch self {
        case .versions: .versions(subject)
        case .latestWithMetadata: .latestWithMetadata(subject)
        case .lookUp: .lookUp(subject)
        case .register: .register(subject)
        case .deleteSubject: .deleteSubject(subject)
        case .test(_, let version): .test(subject, version: version)
        case .version(let subjectVersion, let part): .version(moved(subjectVersion), part)
        case .tag(let subjectVersion): .tag(moved(subjectVersion))
        case .deleteVersion(let subjectVersion): .deleteVersion(moved(subjectVersion))
        default: self
        }
    }

    // MARK: Authorizing

    func authorize(_ access: RegistryAccess) throws(RegistryError) {
        let operation: AclOperation? =
            switch self {
            // These show only the subjects that the caller may describe, or name none.
            case .root, .types, .contexts, .schemas, .subjects, .server, .schema: nil
            case .config(let scope), .mode(let scope):
                QualifiedSubject(scope ?? "").name.isEmpty ? nil : .describe
            case .versions, .version, .latestWithMetadata, .lookUp, .test: .describe
            case .register, .tag: .write
            case .deleteSubject, .deleteVersion: .delete
            case .setConfig, .deleteConfig, .setMode, .deleteMode, .deleteContext: .alterConfigs
            }
        if let operation { try access.require(operation, subject: subject) }
    }
}
