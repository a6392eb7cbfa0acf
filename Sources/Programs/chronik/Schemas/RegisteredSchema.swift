import Arguments
import HTTP
import Platform
import SchemaRegistry
import Schemas

/// How a command line or a record names a schema.
enum SchemaName: Hashable, Sendable, CustomStringConvertible {
    /// As in the API, `subject` says where to look: `:.plant:` is a context, and a topic's subject
    /// stands for the context in which it has the id. Without one, an id is in the default context.
    case identifier(SchemaIdentifier, subject: String? = nil)
    /// Without a version, the latest.
    case subject(String, version: Int32?)

    static let kind = ValueKind<SchemaName>(
        "SCHEMA",
        expected: "SUBJECT, SUBJECT:VERSION, an id or a GUID"
    ) { text in
        let qualified = QualifiedSubject(text)
        let context = qualified.name == text ? nil : qualified.context
        if let id = Int32(qualified.name) { return SchemaName(.id(id), in: context) }
        if let guid = SchemaGUID(qualified.name) { return SchemaName(.guid(guid), in: context) }
        return qualified.name.isEmpty ? nil : versioned(text)
    }

    init(_ identifier: SchemaIdentifier, in context: String?) {
        self = .identifier(identifier, subject: context.map { ":\($0):" })
    }

    /// `SUBJECT:VERSION`; a subject may contain colons itself.
    static func versioned(_ text: String) -> SchemaName {
        guard let colon = text.lastIndex(of: ":"), case let subject = String(text[..<colon]),
            !QualifiedSubject(subject).name.isEmpty, case let suffix = text[colon...].dropFirst(),
            suffix == "latest" || Int32(suffix) != nil
        else { return .subject(text, version: nil) }
        return .subject(subject, version: Int32(suffix))
    }

    /// The context that an identifier is given with.
    var context: String? {
        guard case .identifier(_, let subject?) = self, case let given = QualifiedSubject(subject),
            given.name.isEmpty
        else { return nil }
        return given.context
    }

    var description: String {
        let prefix = context.map { QualifiedSubject(context: $0, name: "").text } ?? ""
        return switch self {
        case .identifier(.id(let id), _): "schema \(prefix)\(id)"
        case .identifier(.guid(let guid), _): "schema \(prefix)\(guid)"
        case .subject(let name, let version): "\(name):\(version.map { "\($0)" } ?? "latest")"
        }
    }

    var path: [String] {
        switch self {
        case .identifier(.id(let id), _): ["schemas", "ids", "\(id)"]
        case .identifier(.guid(let guid), _): ["schemas", "guids", "\(guid)"]
        case .subject(let name, let version):
            ["subjects", name, "versions", version.map { "\($0)" } ?? "latest"]
        }
    }

    /// A version that is given by its number is found after a soft deletion too.
    var query: [String: String] {
        switch self {
        case .identifier(.id, let subject?) where context != QualifiedSubject.defaultContext:
            ["subject": subject]
        case .subject(_, let version?) where version > 0: ["deleted": "true"]
        default: [:]
        }
    }
}

/// A schema's text as a registry has it, or is to have it.
struct RegisteredSchema: Sendable {
    struct Reference: Sendable {
        let name: String
        let subject: String
        let version: Int32
    }

    let type: SchemaType
    let text: String
    var references: [Reference] = []
    var id: Int32?
    /// Registries before Confluent's 8.0 have none.
    var guid: SchemaGUID?
    var subject: String?
    var version: Int32?
    /// The context of the schema's id, and of the references that name none.
    var context = QualifiedSubject.defaultContext

    /// The members that a request and a response share.
    var members: [(name: String, value: JSONValue)] {
        let list: [JSONValue] = references.map {
            .object([
                "name": .string($0.name), "subject": .string($0.subject),
                "version": .integer($0.version),
            ])
        }
        return [
            ("schemaType", .string(type.rawValue)), ("schema", .string(text)),
            ("references", .array(list)),
        ]
    }
}

extension JSONValue {
    var int32Value: Int32? { integerValue.flatMap { Int32(exactly: $0) } }
}

extension RegistryClient {
    func schema(_ name: SchemaName) async throws -> RegisteredSchema {
        let json = try await send(.get, name.path, query: name.query)
        let type = SchemaType(rawValue: json["schemaType"]?.stringValue ?? "AVRO")
        var schema = RegisteredSchema(
            type: try Self.required(type, "schemaType"),
            text: try Self.required(json["schema"]?.stringValue, "schema"),
            id: json["id"]?.int32Value,
            guid: json["guid"]?.stringValue.flatMap { SchemaGUID($0) },
            subject: json["subject"]?.stringValue,
            version: json["version"]?.int32Value
        )
        for reference in json["references"]?.arrayValue ?? [] {
            schema.references.append(
                .init(
                    name: try Self.required(reference["name"]?.stringValue, "reference"),
                    subject: try Self.required(reference["subject"]?.stringValue, "reference"),
                    version: try Self.required(reference["version"]?.int32Value, "reference")
                )
            )
        }
        var subject = schema.subject
        switch name {
        case .identifier(.id(let id), _): schema.id = id
        case .identifier(.guid(let guid), _): schema.guid = guid
        case .subject(let asked, _): subject = subject ?? asked
        }
        schema.context = name.context ?? QualifiedSubject(subject ?? "").context
        return schema
    }

    /// A member of the `config` or `mode` in effect for a subject, or without a subject the
    /// default.
    func inherited(_ member: String, at route: String, of subject: String?) async throws -> String {
        var value: JSONValue?
        if let subject {
            value = try await find([route, subject], query: ["defaultToGlobal": "true"])?[member]
        }
        if value == nil { value = try await send(.get, [route])[member] }
        return try Self.required(value?.stringValue, member)
    }

    /// In ascending order.
    func versions(of subject: String, withDeleted: Bool) async throws -> [Int32] {
        let path = ["subjects", subject, "versions"]
        let json = try await send(.get, path, query: withDeleted ? ["deleted": "true"] : [:])
        return try Self.required(json.arrayValue, "list").compactMap(\.int32Value).sorted()
    }

    /// The versions that are not deleted; empty if all are.
    func liveVersions(of subject: String) async throws -> [Int32] {
        do {
            return try await versions(of: subject, withDeleted: false)
        } catch let refusal as Refusal where refusal.code == 40401 {
            return []
        }
    }
}
