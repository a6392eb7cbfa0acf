import Admin
import JSONParsing
import KafkaMessages
import NodeCore
import Platform
import Schemas
import Security

struct SubjectRegistration: ConsoleChange {
    private let subject: String
    private let body: JSONValue
    let plan: ChangePlan

    init(_ parameters: ConsoleParameters, client: ConsoleContext) async throws(ConsoleError) {
        let registry = try ConsoleRegistry(client)
        subject = try registry.subject(in: parameters, for: .write)
        let type: SchemaType = try parameters.choice("type")
        let references: [JSONValue] = try parameters.list(
            "references",
            of: "objects with a name, a subject and a version",
            default: []
        ) { $0.members == nil ? nil : $0 }
        let text = try parameters.text("schema", maxBytes: ConsoleOperation.maxDocumentBytes)
        body = .object([
            "schemaType": .string(type.rawValue), "schema": .string(text),
            "references": .array(references),
        ])
        plan = ChangePlan(
            resource: "subject:\(subject)",
            summary: "Register a schema of type \(type.rawValue) under \(subject)."
        )
        // Only a dry run checks compatibility here. Registering makes the same check, and accepts a
        // schema that the subject already has.
        guard try parameters.flag("dry_run") else { return }
        // A verbose verdict would call an invalid schema incompatible; a plain one throws its error.
        let path = ["compatibility", "subjects", subject, "versions"]
        guard try await registry.find(path, posting: body)?["is_compatible"]?.boolValue == false
        else { return }
        let verdict = try await registry.find(path, ["verbose": "true"], posting: body)
        let reasons = (verdict?["messages"]?.arrayValue ?? []).compactMap(\.stringValue)
        throw ConsoleError(
            409,
            "the schema is not compatible: " + reasons.prefix(10).joined(separator: "; ")
        )
    }

    func apply(as client: ConsoleContext) async throws(ConsoleError) -> String {
        let path = ["subjects", subject, "versions"]
        let result = try await ConsoleRegistry(client).send("POST", path, body: body)
        return "Registered the schema with the id \(result["id"]?.text ?? "unknown")."
    }
}

/// Sets a subject's compatibility level; without a level, the subject inherits the registry's.
struct CompatibilityChange: ConsoleChange {
    private let subject: String
    private let level: String?
    let plan: ChangePlan

    init(_ parameters: ConsoleParameters, client: ConsoleContext) async throws(ConsoleError) {
        let subject = try ConsoleRegistry(client).subject(in: parameters, for: .alterConfigs)
        self.subject = subject
        level = parameters.has("level") ? try parameters.text("level", maxBytes: 64) : nil
        if let level, CompatibilityLevel(rawValue: level) == nil {
            throw ConsoleError(400, "level is not valid; expected one such as BACKWARD or NONE")
        }
        plan = ChangePlan(
            resource: "subject:\(subject)",
            summary: level.map { "Set the compatibility level of \(subject) to \($0)." }
                ?? "Delete the configuration of \(subject), so that it inherits the registry's.",
            warnings: level == nil
                ? ["Its alias, default metadata and rules are deleted too."] : [],
            basis: level == nil ? "" : nil
        )
    }

    func apply(as client: ConsoleContext) async throws(ConsoleError) -> String {
        let body = level.map { JSONValue.object(["compatibility": .string($0)]) }
        _ = try await ConsoleRegistry(client)
            .send(body == nil ? "DELETE" : "PUT", ["config", subject], body: body)
        return "Changed the compatibility level."
    }
}

/// Soft-deletes a version or a whole subject, or permanently deletes a soft-deleted one.
struct SubjectDeletion: ConsoleChange {
    private let path: [String]
    private let isPermanent: Bool
    let plan: ChangePlan

    init(_ parameters: ConsoleParameters, client: ConsoleContext) async throws(ConsoleError) {
        let registry = try ConsoleRegistry(client)
        let subject = try registry.subject(in: parameters, for: .delete)
        isPermanent = try parameters.flag("permanent", default: false)
        var versions = try await registry.versions(of: subject)
        var path = ["subjects", subject]
        if parameters.has("version") {
            let number = try parameters.integer("version", in: 1...Int(Int32.max))
            versions = versions.filter { $0.number == number }
            path += ["versions", "\(number)"]
        }
        self.path = path
        if isPermanent, versions.contains(where: { !$0.isDeleted }) {
            throw ConsoleError(409, "soft-delete the versions before deleting them permanently")
        }
        if !isPermanent { versions.removeAll(where: \.isDeleted) }
        guard !versions.isEmpty else { throw ConsoleError(404, "there is no such version") }
        let numbers = versions.map { "\($0.number)" }.joined(separator: ", ")
        plan = ChangePlan(
            resource: "subject:\(subject)",
            summary: "Delete \(counted(versions.count, "version")) of \(subject) "
                + (isPermanent ? "for good." : "softly."),
            details: ["\(versions.count == 1 ? "Version" : "Versions") \(numbers)"],
            warnings: [
                isPermanent
                    ? "Records that were written with such a schema can no longer be decoded, "
                        + "unless another subject has it. This cannot be undone."
                    : "Serializers no longer find it under this subject. Records still decode."
            ],
            basis: numbers
        )
    }

    func apply(as client: ConsoleContext) async throws(ConsoleError) -> String {
        _ = try await ConsoleRegistry(client).send("DELETE", path, ["permanent": "\(isPermanent)"])
        return isPermanent ? "Deleted for good." : "Deleted softly."
    }
}
