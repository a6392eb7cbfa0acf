import Configuration
import Platform
import SchemaRegistry
import Schemas

/// Fetches schemas with their references, and keeps them parsed.
final class SchemaCache {
    struct Entry: Sendable {
        let registered: RegisteredSchema
        let schema: Schema
    }

    /// The registry has responded, but there is no schema to use.
    struct Unusable: CommandErrorConvertible {
        let commandError: CommandError
    }

    /// Beyond either limit, the cache is cleared.
    private static let maxEntries = 10_000
    private static let maxTextBytes = 64 << 20

    /// Runs the work on schemas and payloads, so that the loop can handle Ctrl-C.
    let worker: Worker
    private let context: CommandContext
    private var client: RegistryClient?
    private var entries: [SchemaName: Result<Entry, Unusable>] = [:]
    private var textBytes = 0

    /// Without `registry`, it looks for one only once a schema is needed.
    init(_ context: CommandContext, registry: RegistryClient? = nil) {
        self.context = context
        client = registry
        worker = context.platform.makeWorker(name: "schemas")
    }

    /// Throws ``Unusable``, or any other error if the registry cannot be asked.
    func entry(_ name: SchemaName) async throws -> Entry {
        if entries.count > Self.maxEntries || textBytes > Self.maxTextBytes {
            (entries, textBytes) = ([:], 0)
        }
        var fetchesLeft = SchemaLimits.standard.references + 1
        return try await entry(name, fetchesLeft: &fetchesLeft)
    }

    /// Parses a schema that need not be registered.
    func parsed(_ schema: RegisteredSchema) async throws -> Schema {
        var fetchesLeft = SchemaLimits.standard.references
        return try await parsed(schema, fetchesLeft: &fetchesLeft)
    }

    /// `fetchesLeft` also ends a cycle of references.
    private func entry(_ name: SchemaName, fetchesLeft: inout Int) async throws -> Entry {
        if let known = entries[name] { return try known.get() }
        let result: Result<Entry, Unusable>
        do {
            result = .success(try await load(name, fetchesLeft: &fetchesLeft))
        } catch let unusable as Unusable {
            result = .failure(unusable)
        } catch let refusal as RegistryClient.Refusal
            where [400, 403, 404, 422].contains(refusal.status)
        {
            let error = refusal.commandError
            let message = "\(name): \(refusal.message)"
            let named = CommandError(message, remedy: error.remedy, exitCode: error.exitCode)
            result = .failure(Unusable(commandError: named))
        } catch let ambiguity as IDCandidate.Ambiguity {
            let message = "\(name): \(ambiguity); choose with --context"
            result = .failure(Unusable(commandError: CommandError(message)))
        } catch let error as SchemaError {
            result = .failure(Unusable(commandError: CommandError("\(name): \(error)")))
        }
        entries[name] = result
        return try result.get()
    }

    private func load(_ name: SchemaName, fetchesLeft: inout Int) async throws -> Entry {
        fetchesLeft -= 1
        guard fetchesLeft >= 0 else {
            let limit = SchemaLimits.standard.references
            throw Unusable(commandError: CommandError("a schema has more than \(limit) references"))
        }
        let registry: RegistryClient
        if let client { registry = client } else { registry = try await RegistryClient(context) }
        client = registry
        let registered = try await fetch(name, from: registry)
        textBytes += registered.text.utf8.count
        return Entry(
            registered: registered,
            schema: try await parsed(registered, fetchesLeft: &fetchesLeft)
        )
    }

    private func fetch(
        _ name: SchemaName,
        from registry: RegistryClient
    ) async throws -> RegisteredSchema {
        // A registry puts every request to `URL/contexts/NAME` into that context.
        let url = try ConnectionOptions(context)[.registry] ?? ""
        guard case .identifier(let identifier, let subject) = name,
            !url.split(separator: "/").contains("contexts")
        else { return try await registry.schema(name) }
        let search = ContextSearch(registry: registry)
        var name = name
        if let subject, name.context == nil,
            let found = try await search.context(of: identifier, for: subject)
        {
            name = SchemaName(identifier, in: found)
        }
        var registered = try await registry.schema(name)
        // A GUID may be in several contexts, in each of which its references name other schemas.
        guard case .guid(let guid) = identifier, !registered.references.isEmpty,
            case let all = try await search.contexts(of: guid), !all.isEmpty
        else { return registered }
        let possible = all.filter { $0 == name.context ?? $0 }
        guard possible.count == 1 else {
            let message = "\(name) has references, and is in the contexts \(all)"
            let remedy = "name one of them, as in :\(all[0]):\(guid)"
            throw Unusable(commandError: CommandError(message, remedy: remedy))
        }
        registered.context = possible[0]
        return registered
    }

    private func parsed(
        _ registered: RegisteredSchema,
        fetchesLeft: inout Int
    ) async throws -> Schema {
        var references: [SchemaReference] = []
        for reference in registered.references {
            let subject = QualifiedSubject(reference.subject, in: registered.context).text
            let target = SchemaName.subject(subject, version: reference.version)
            let found = try await entry(target, fetchesLeft: &fetchesLeft)
            references.append(SchemaReference(name: reference.name, schema: found.schema))
        }
        let parsed = await worker.run { [references] in
            Result { try Schema(registered.type, text: registered.text, references: references) }
        }
        return try parsed.get()
    }
}
