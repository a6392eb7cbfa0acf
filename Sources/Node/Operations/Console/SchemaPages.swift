import Admin
import JSONParsing
import KafkaMessages
import NodeCore
import Platform
import SchemaRegistry
import Security

/// The console's list of subjects, and one subject's versions.
struct SchemaPages {
    /// The row limit is low because each row takes a request to the registry.
    static let maxRows = 100

    private let client: ConsoleContext
    private let registry: ConsoleRegistry

    init(client: ConsoleContext) throws(ConsoleError) {
        self.client = client
        registry = try ConsoleRegistry(client)
    }

    func list(_ parameters: ConsoleParameters) async throws(ConsoleError) -> JSONValue {
        _ = try parameters.integer("limit", in: 1...Self.maxRows, default: Self.maxRows)
        let page = try ConsolePage(parameters)
        let query = ["deleted": "\(try parameters.flag("deleted", default: false))"]
        let listed = try await registry.send("GET", ["subjects"], query)
        let (total, names) = await client.worker.run {
            let all = (listed.arrayValue ?? []).compactMap(\.stringValue).filter(page.matches)
            return (all.count, page.select(all, sortedBy: \.self))
        }
        let results = await client.concurrently(names) { [registry] name in
            // Without its context, a deleted subject would be searched for in the other contexts.
            let path = ["subjects", QualifiedSubject(name).fullText, "versions", "latest"]
            let latest = try await registry.find(path)
            return JSONValue.object([
                "name": .string(name), "version": .optional(latest?["version"]?.integerValue),
                "id": .optional(latest?["id"]?.integerValue),
                "type": .optional(latest?["schemaType"]?.stringValue),
            ])
        }
        var rows: [JSONValue] = []
        for (_, result) in results { rows.append(try result.get()) }
        return .object(["total": .integer(total), "subjects": .array(rows)])
    }

    func details(_ parameters: ConsoleParameters) async throws(ConsoleError) -> JSONValue {
        let subject = try parameters.text("name", maxBytes: 1_024)
        let versions = try await registry.versions(of: subject)
        let latest = versions.last { !$0.isDeleted } ?? versions.last
        let number = try parameters.integer("version", default: latest?.number ?? 1)
        let before = versions.last { $0.number < number }?.number ?? 0
        let other = try parameters.integer("against", default: before)
        let own = try await registry.find(["config", subject])?["compatibilityLevel"]
        let level = try await registry.find(["config", subject], ["defaultToGlobal": "true"])
        func may(_ operation: AclOperation) -> JSONValue {
            .bool(client.may(operation, on: ConsoleRegistry.resource(of: subject)))
        }
        let rows = versions.map {
            JSONValue.object(["version": .integer($0.number), "deleted": .bool($0.isDeleted)])
        }
        return .object([
            "versions": .array(rows), "shown": try await version(number, of: subject),
            "against": other == 0 ? .null : try await version(other, of: subject),
            "level": .optional(level?["compatibilityLevel"]?.stringValue),
            "level_inherited": .bool(own == nil),
            "may": .object([
                "register": may(.write), "configure": may(.alterConfigs), "delete": may(.delete),
            ]),
        ])
    }

    private func version(_ number: Int, of subject: String) async throws(ConsoleError) -> JSONValue
    {
        let path = ["subjects", QualifiedSubject(subject).fullText, "versions", "\(number)"]
        let found = try await registry.send("GET", path, ["deleted": "true"])
        let references = (found["references"]?.arrayValue ?? []).map {
            JSONValue.object([
                "name": .string($0["name"]?.stringValue ?? ""),
                "subject": .string($0["subject"]?.stringValue ?? ""),
                "version": .integer($0["version"]?.integerValue ?? -1),
            ])
        }
        return .object([
            "version": .integer(number), "id": .optional(found["id"]?.integerValue),
            "type": .string(found["schemaType"]?.stringValue ?? "AVRO"),
            "schema": .string(found["schema"]?.stringValue ?? ""), "references": .array(references),
        ])
    }
}
