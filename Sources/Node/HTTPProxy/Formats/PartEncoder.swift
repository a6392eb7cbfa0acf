import Bytes
import ClusterMetadata
import JSONParsing
import NodeClient
import Platform
import Registry
import SchemaRegistry
import Schemas

/// Makes the bytes of a key or a value from its JSON.
enum PartEncoder: Sendable {
    case plain(RecordFormat, RecordPart)
    case schema(ResolvedSchema, RecordPart)

    /// How a request names a schema.
    enum SchemaSource: Sendable {
        case id(Int32)
        /// `nil` for the latest.
        case version(Int32?)
        /// It is registered unless the subject has it.
        case text(String, SchemaType)
    }

    var schema: ResolvedSchema? { if case .schema(let schema, _) = self { schema } else { nil } }

    /// Looks the schema up with the caller's rights.
    init(
        _ part: RecordPart,
        by source: SchemaSource,
        in subject: String,
        for call: ProxyCall
    ) async throws {
        let (registry, caller) = (try call.registry, RegistryCaller(identity: call.caller.identity))
        func ask(
            _ method: String,
            _ path: [String],
            _ body: JSONValue? = nil
        ) async throws -> ExactJSON {
            let request = RegistryRequest(
                method,
                ["subjects", subject, "versions"] + path,
                body: Array((body?.text ?? "").utf8)
            )
            return try await registry.respond(to: request, as: caller)
        }
        let found: ResolvedSchema
        switch source {
        case .id(let id): found = try await registry.schema(.id(id), subject: subject, as: caller)
        case .version(let version):
            found = try await registry.schema(version: version, of: subject, as: caller)
        case .text(let text, let type):
            let body = JSONValue.object([
                "schema": .string(text), "schemaType": .string(type.rawValue),
            ])
            let id = Int32(clamping: try await ask("POST", [], body)["id"]?.integerValue ?? -1)
            found = try await registry.schema(.id(id), subject: subject, as: caller)
        }
        self = .schema(found, part)
        // Another subject's schema has not passed this one's check of compatibility.
        guard case .id = source,
            QualifiedSubject(found.subject).name != QualifiedSubject(subject).name
        else { return }
        let aliased = try? await ask("GET", ["latest"])["subject"]?.stringValue
        guard aliased.map({ QualifiedSubject($0) }) != QualifiedSubject(found.subject) else {
            return
        }
        throw ProxyError(
            .badSchema,
            "the schema \(found.id) is no version of the subject \(subject.quotedInput); register it there first"
        )
    }

    /// Throws if a schema that was found by its id or version is not of the request's format.
    func require(_ format: RecordFormat) throws(ProxyError) {
        guard let schema, schema.schema.type != format.schemaType else { return }
        throw ProxyError(
            .badSchema,
            "the schema \(schema.id) is \(schema.schema.type.rawValue), not \(format.rawValue); use that format"
        )
    }

    /// With a schema, call it on the worker.
    func encode(_ value: RequestJSON?) throws(ProxyError) -> ByteSlice? {
        guard let value else { return nil }
        switch self {
        case .plain(.binary, _): return try value.base64()
        case .plain(.string, _): return try value.utf8()
        case .plain(_, .key): return value.canonical
        case .plain(_, .value): return value.compact
        case .schema(let found, let part):
            do {
                return ByteSlice(
                    SchemaIdentifier.id(found.id).bytes
                        + (try found.schema.encode(json: value.bytes.array))
                )
            } catch {
                throw ProxyError(
                    .notInSchema,
                    "the \(part.rawValue) does not fit the schema \(found.id): \(error.description)"
                )
            }
        }
    }
}

extension ProxyCall {
    var registry: RegistryService {
        get throws(ProxyError) {
            guard node.registry.isEnabled else {
                throw ProxyError(
                    .badSchema,
                    "the cluster has no schema registry; set schema.registry.addr"
                )
            }
            return node.registry
        }
    }
}
