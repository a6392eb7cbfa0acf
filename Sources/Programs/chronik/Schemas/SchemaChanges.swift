import Arguments
import Configuration
import HTTP
import Platform
import SchemaRegistry
import Schemas

/// A schema in a file, for `register` and `check`.
enum SchemaFile {
    private static let path = Positional(.path(), "The schema's text, or - for standard input.")
    private static let type = Option<SchemaType>(
        "--type",
        .choice(["avro": .avro, "json": .json, "protobuf": .protobuf]),
        "The format [by the file's ending: .avsc, .json or .proto]."
    )
    private static let reference = Option(
        "--reference",
        short: "-r",
        ValueKind<(key: String, value: String)>(
            "NAME=SUBJECT[:VERSION]",
            expected: "NAME=SUBJECT or NAME=SUBJECT:VERSION"
        ) {
            ValueKind<(key: String, value: String)>.pair.parse($0).flatMap {
                $0.value.isEmpty ? nil : $0
            }
        },
        "A type, import or $ref of the schema, and where it is registered; repeatable."
    )
    private static let normalize = Flag("--normalize", "Normalize the schema first.")
    static let parameters: [any Parameter] = [
        SchemaCommands.subject, path, type, reference, normalize,
    ]

    static func query(_ arguments: ParsedArguments) -> [String: String] {
        arguments[normalize] ? ["normalize": "true"] : [:]
    }

    static func read(
        _ context: CommandContext
    ) async throws -> (RegisteredSchema, RegistryClient) {
        let path = context.arguments[path]
        let endings: [(String, SchemaType)] = [
            (".avsc", .avro), (".json", .json), (".proto", .protobuf),
        ]
        let guessed = endings.first { path.lowercased().hasSuffix($0.0) }?.1
        guard let type = context.arguments[type] ?? guessed else {
            throw CommandError.usage("the schema's format is unknown", remedy: "add --type")
        }
        var text = try TextFile.read(path == "-" ? "/dev/stdin" : path)
        // Where lines end with CR alone, the first comment of a `.proto` file would hide the rest.
        if !text.utf8.contains(0x0a) {
            text = String(decoding: text.utf8.map { $0 == 0x0d ? 0x0a : $0 }, as: UTF8.self)
        }
        var schema = RegisteredSchema(type: type, text: text)
        schema.context = QualifiedSubject(context.arguments[SchemaCommands.subject]).context
        let registry = try await RegistryClient(context)
        for (name, target) in context.arguments.all(reference) {
            guard case .subject(let written, let version) = SchemaName.versioned(target) else {
                preconditionFailure("\(target) is not a subject")
            }
            let asked = QualifiedSubject(written, in: schema.context).text
            let found = try await registry.schema(.subject(asked, version: version))
            let subject = try RegistryClient.required(found.subject, "subject")
            schema.references.append(
                .init(
                    name: name,
                    // The spelling is part of the schema, so it stays as other tools would send it.
                    subject: subject == asked ? written : subject,
                    version: try RegistryClient.required(found.version, "version")
                )
            )
        }
        return (schema, registry)
    }
}

enum SchemaRegister: Command {
    static let id = Option<Int32>(
        "--id",
        .integer(0...Int32.max),
        "The id that it must get; needs the mode IMPORT."
    )
    static let version = Option("--as-version", SchemaCommands.version, "With --id, its version.")
    static let spec = CommandSpec(
        "register",
        "Adds a schema to a subject, and prints its id and version.",
        details: "A schema that the subject has already keeps its version. It warns as check does.",
        parameters: SchemaFile.parameters + [id, version]
    )

    static func run(_ context: CommandContext) async throws {
        let arguments = context.arguments
        guard arguments[id] != nil || arguments[version] == nil else {
            throw CommandError.usage("--as-version needs --id")
        }
        let (schema, registry) = try await SchemaFile.read(context)
        let (subject, query) = (arguments[SchemaCommands.subject], SchemaFile.query(arguments))
        var members = schema.members
        if let id = arguments[id] { members.append(("id", .integer(id))) }
        if let version = arguments[version] { members.append(("version", .integer(version))) }
        let path = ["subjects", subject]
        let added = try await registry.send(
            .post,
            path + ["versions"],
            query: query,
            body: .object(members)
        )
        let id = try RegistryClient.required(added["id"]?.int32Value, "id")
        var version = added["version"]?.int32Value
        if version == nil {
            // Older registries respond with the id alone. The schema is registered even if this
            // lookup fails.
            let body = JSONValue.object(schema.members)
            let found = try? await registry.send(
                .post,
                path,
                query: query,
                body: body,
                onlyReads: true
            )
            version = found?["version"]?.int32Value
        }
        let versions = try? await registry.liveVersions(of: subject)
        var warnings = await SchemaRisks(subject: subject, registry: registry, context: context)
            .warnings(for: schema, against: (versions ?? []).filter { $0 < version ?? 0 })
        if versions == nil { warnings.append("the versions of \(subject) cannot be listed") }
        for warning in warnings { context.output.warn(warning) }
        context.output.print(
            "Schema \(id) is \(version.map { "version \($0)" } ?? "a version") of \(subject).",
            json: .object([
                "subject": .string(subject), "version": .optional(version), "id": .integer(id),
                "warnings": .array(warnings.map { .string($0) }),
            ])
        )
    }
}

enum SchemaCheck: Command {
    static let against = Option(
        "--against",
        SchemaCommands.version,
        "Only this version [those that the subject's level asks for]."
    )
    static let strict = Flag("--strict", "Also exit with 1 after a warning.")
    static let spec = CommandSpec(
        "check",
        "Says whether a schema is compatible with a subject, and if not, why.",
        details: """
            It registers nothing. Exits with 1 if the schema is not compatible. It warns if a \
            compatible one may give wrong values, as with another scale of a decimal, and if the \
            subject has no versions, as a misspelled one has. Use --strict in CI.
            """,
        parameters: SchemaFile.parameters + [against, strict]
    )

    static func run(_ context: CommandContext) async throws {
        let (arguments, output) = (context.arguments, context.output)
        let (schema, registry) = try await SchemaFile.read(context)
        let subject = arguments[SchemaCommands.subject]
        let version = arguments[against].map { ["\($0)"] } ?? []
        let verdict = try await registry.send(
            .post,
            ["compatibility", "subjects", subject, "versions"] + version,
            query: SchemaFile.query(arguments).merging(["verbose": "true"]) { $1 },
            body: .object(schema.members),
            onlyReads: true
        )
        let isCompatible = try RegistryClient.required(
            verdict["is_compatible"]?.boolValue,
            "is_compatible"
        )
        let reasons = verdict["messages"]?.arrayValue ?? []
        var warnings: [String] = []
        if isCompatible {
            let risks = SchemaRisks(subject: subject, registry: registry, context: context)
            var versions = arguments[against].map { [$0] }
            if versions == nil { versions = try? await registry.liveVersions(of: subject) }
            if versions == nil { warnings.append("the versions of \(subject) cannot be listed") }
            if versions == [] { warnings.append(await risks.warningOfNoVersions()) }
            warnings += await risks.warnings(for: schema, against: versions ?? [])
        }
        for warning in warnings { output.warn(warning) }
        output.print(
            "The schema is \(isCompatible ? "" : "not ")compatible with \(subject).",
            json: .object([
                "compatible": .bool(isCompatible), "reasons": .array(reasons),
                "warnings": .array(warnings.map { .string($0) }),
            ])
        )
        if output.format == .table {
            for reason in reasons { output.print("  " + (reason.stringValue ?? ""), json: reason) }
        }
        if !isCompatible { throw CommandError(nil) }
        if arguments[strict], !warnings.isEmpty {
            throw CommandError("--strict fails the check for \(counted(warnings.count, "warning"))")
        }
    }
}

enum SchemaDelete: Command {
    static let only = Option("--only", SchemaCommands.version, "Only this version [all].")
    static let permanent = Flag("--permanent", "Remove the schemas for good.")
    static let spec = CommandSpec(
        "delete",
        "Deletes a subject or one of its versions.",
        details: """
            After a soft deletion, which is the default, records with these ids can still be \
            decoded. After --permanent they cannot, unless another subject has the same schema.
            """,
        parameters: [SchemaCommands.subject, only, permanent] + Plan.parameters
    )

    static func run(_ context: CommandContext) async throws {
        let (arguments, registry) = (context.arguments, try await RegistryClient(context))
        let (subject, isPermanent) = (arguments[SchemaCommands.subject], arguments[permanent])
        func chosen() async throws -> [Int32] {
            try await registry.versions(of: subject, withDeleted: isPermanent).filter {
                $0 == arguments[only] ?? $0
            }
        }
        let versions = try await chosen()
        guard !versions.isEmpty else {
            throw CommandError(
                "\(subject) has no such version to delete",
                remedy: "see `chronik schema versions --deleted`"
            )
        }
        let live = Set(try await registry.liveVersions(of: subject))
        var steps = Table(["version", "id", "deleted", "referenced_by"])
        var items: [String] = []
        for version in versions {
            let schema = try await registry.schema(.subject(subject, version: version))
            let users = try await registry.find([
                "subjects", subject, "versions", "\(version)", "referencedby",
            ])
            steps.append([
                .integer(version), .integer(schema.id), .bool(!live.contains(version)),
                .list((users?.arrayValue ?? []).map { .integer($0.integerValue) }),
            ])
            let referrers = (users?.arrayValue ?? []).compactMap(\.integerValue)
            let facts: [String?] = [
                schema.id.map { "has the id \($0)" } ?? "has an unknown id",
                live.contains(version) ? nil : "is soft-deleted",
                referrers.isEmpty ? nil : "is referenced by " + named("schema", referrers),
            ]
            items.append(listItem("Version \(version) \(andList(facts.compactMap(\.self)))"))
        }
        let what = "\(counted(versions.count, "version")) of \(subject)"
        let summary =
            isPermanent
            ? "Delete \(what) for good: records with these ids can no longer be decoded, "
                + "unless another subject has the same schema."
            : "Soft-delete \(what); records with these ids can still be decoded."
        let plan = Plan(summary, steps: steps).worded(as: [summary] + items)
        guard try await plan.confirm(context) else { return }
        guard try await chosen() == versions else {
            throw CommandError(
                "nothing was changed: the versions of \(subject) are no longer those of the plan",
                remedy: "run the command again"
            )
        }
        let path = ["subjects", subject] + (arguments[only].map { ["versions", "\($0)"] } ?? [])
        // The API permanently deletes only soft-deleted versions.
        if !live.isDisjoint(with: versions) { try await registry.send(.delete, path) }
        if isPermanent { try await registry.send(.delete, path, query: ["permanent": "true"]) }
        context.output.print(
            isPermanent ? "Deleted \(what) for good." : "Soft-deleted \(what).",
            json: .object([
                "subject": .string(subject), "versions": .array(versions.map { .integer($0) }),
                "permanent": .bool(isPermanent),
            ])
        )
    }
}
