import Arguments
import HTTP
import Platform
import Schemas

enum SchemaCommands {
    static let all: [CommandNode] = [
        .group(
            CommandSpec(
                "schema",
                "Manages the schemas of a registry.",
                details: """
                    It works with any registry that has Confluent's HTTP API. A context goes before \
                    a subject or an id, as in :.plant:orders-value and :.plant:7.
                    """
            ),
            [
                .command(SchemaSubjects.self), .command(SchemaVersions.self),
                .command(SchemaShow.self), .command(SchemaDiff.self), .command(SchemaCheck.self),
                .command(SchemaRegister.self), .command(SchemaLevel.self),
                .command(SchemaMode.self), .command(SchemaDelete.self),
            ]
        )
    ]

    static let subject = Positional(.name("SUBJECT"), "The subject, such as orders-value.")
    static let version = ValueKind<Int32>.integer(1...Int32.max, "VERSION")
}

enum SchemaSubjects: Command {
    static let prefix = Option("--prefix", .name("TEXT"), "Only those that begin so.")
    static let deleted = Flag("--deleted", "Also list the soft-deleted ones.")
    static let spec = CommandSpec(
        "subjects",
        "Lists the subjects.",
        aliases: ["schema list"],
        parameters: [prefix, deleted]
    )

    static func run(_ context: CommandContext) async throws {
        let registry = try await RegistryClient(context)
        func names(_ query: [String: String]) async throws -> [String] {
            var query = query
            query["subjectPrefix"] = context.arguments[prefix]
            let json = try await registry.send(.get, ["subjects"], query: query)
            return try RegistryClient.required(json.arrayValue, "list").compactMap(\.stringValue)
        }
        var all = try await names([:])
        let live = Set(all)
        if context.arguments[deleted] { all = try await names(["deleted": "true"]) }
        let rows: [[Cell]] = all.sorted().map { [.text($0), .bool(!live.contains($0))] }
        context.output.print(Table(["subject", "deleted"], rows: rows))
    }
}

enum SchemaVersions: Command {
    static let spec = CommandSpec(
        "versions",
        "Lists a subject's versions with their ids.",
        parameters: [SchemaCommands.subject, SchemaSubjects.deleted]
    )

    static func run(_ context: CommandContext) async throws {
        let registry = try await RegistryClient(context)
        let subject = context.arguments[SchemaCommands.subject]
        let withDeleted = context.arguments[SchemaSubjects.deleted]
        let all = try await registry.versions(of: subject, withDeleted: withDeleted)
        let live = Set(withDeleted ? try await registry.liveVersions(of: subject) : all)
        var table = Table(["version", "id", "type", "deleted", "references"])
        for version in all {
            let schema = try await registry.schema(.subject(subject, version: version))
            table.append([
                .integer(version), .integer(schema.id), .text(schema.type.rawValue),
                .bool(!live.contains(version)), .list(schema.references.map { .text("\($0)") }),
            ])
        }
        context.output.print(table)
    }
}

enum SchemaShow: Command {
    static let name = Positional(
        SchemaName.kind,
        "SUBJECT for its latest version, SUBJECT:VERSION, an id or a GUID."
    )
    static let spec = CommandSpec(
        "show",
        "Prints a schema.",
        details: "Its id, type and references go to standard error, so the output can be saved.",
        parameters: [name]
    )

    static func run(_ context: CommandContext) async throws {
        let schema = try await RegistryClient(context).schema(context.arguments[name])
        var details = Details([
            "subject": .text(schema.subject), "version": .integer(schema.version),
            "id": .integer(schema.id), "guid": .text(schema.guid?.description),
            "type": .text(schema.type.rawValue),
            "references": .list(schema.references.map { .text("\($0)") }),
        ])
        guard context.output.format == .json else {
            details.fields.removeAll { $0.value.text == Cell.none.text }
            context.output.writeError(details.text)
            return context.output.write(lines: SchemaText.lines(of: schema))
        }
        details.fields.append(("schema", .text(schema.text)))
        context.output.print(details)
    }
}

enum SchemaDiff: Command {
    static let first = Option(
        "--from",
        SchemaCommands.version,
        "The older version [the one before the newer]."
    )
    static let second = Option("--to", SchemaCommands.version, "The newer version [the latest].")
    static let spec = CommandSpec(
        "diff",
        "Shows the differences between two versions of a subject.",
        parameters: [SchemaCommands.subject, first, second]
    )

    static func run(_ context: CommandContext) async throws {
        let registry = try await RegistryClient(context)
        let subject = context.arguments[SchemaCommands.subject]
        let new = try await registry.schema(.subject(subject, version: context.arguments[second]))
        let newer = try RegistryClient.required(new.version, "version")
        let live = try await registry.liveVersions(of: subject)
        guard let older = context.arguments[first] ?? live.last(where: { $0 < newer }) else {
            throw CommandError("\(subject) has no version before \(newer)", remedy: "add --from")
        }
        let old = try await registry.schema(.subject(subject, version: older))
        let hunks = SchemaText.difference(from: lines(of: old), to: lines(of: new))
        let json = JSONValue.object([
            "subject": .string(subject), "from": .integer(older), "to": .integer(newer),
            "diff": .array(hunks.map { .string(String(decoding: $0, as: UTF8.self)) }),
        ])
        guard context.output.format == .table, !hunks.isEmpty else {
            return context.output.print("Versions \(older) and \(newer) are equal.", json: json)
        }
        let heads = ["--- \(subject):\(older)", "+++ \(subject):\(newer)"]
        context.output.write(lines: heads.map { Array($0.utf8) } + hunks)
    }

    private static func lines(of schema: RegisteredSchema) -> [SchemaText.Line] {
        let heads = ["type \(schema.type.rawValue)"] + schema.references.map { "reference \($0)" }
        return heads.map { Array($0.utf8) } + SchemaText.lines(of: schema)
    }
}

extension RegisteredSchema.Reference: CustomStringConvertible {
    /// The reference in the form of `--reference`.
    var description: String { "\(name)=\(subject):\(version)" }
}

extension Output {
    /// Writes lines, escaped for a terminal and unchanged for a file or a pipe.
    fileprivate func write(lines: [SchemaText.Line]) {
        let isTerminal = terminal.columns(of: .output) != nil
        write(lines.flatMap { (isTerminal ? Array(TerminalText.escaped($0).utf8) : $0) + [0x0a] })
    }
}
