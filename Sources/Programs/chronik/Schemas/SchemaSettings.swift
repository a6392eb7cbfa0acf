import Arguments
import HTTP
import Platform
import Schemas

/// A value that the registry has, and that a subject may override.
private struct RegistrySetting {
    static let subject = Positional(
        .name("SUBJECT"),
        count: .optional,
        "The subject, or a context such as :.plant: [the registry's default]."
    )
    static let unset = Flag("--unset", "Return to the default.")

    let name: String
    let route: String
    /// The member of a request, and that of a response.
    let members: (written: String, read: String)

    func run(
        set value: String?,
        query: [String: String] = [:],
        _ context: CommandContext
    )
        async throws
    {
        let isUnset = context.arguments[Self.unset]
        guard value == nil || !isUnset else {
            throw CommandError.usage("--set and --unset exclude each other")
        }
        let registry = try await RegistryClient(context)
        let subject = context.arguments.all(Self.subject)
        let path = [route] + subject
        if let value {
            let body = JSONValue.object([(name: members.written, value: .string(value))])
            try await registry.send(.put, path, query: query, body: body)
        } else if isUnset, let all = try await registry.find(path)?.members {
            // A deletion would also remove a subject's alias, metadata and rules.
            let hasMore = all.contains { $0.name != members.read }
            let body = JSONValue.object([(name: members.written, value: .null)])
            try await registry.send(hasMore ? .put : .delete, path, body: hasMore ? body : nil)
        }
        let own = subject.isEmpty ? nil : try await registry.find(path)?[members.read]
        var shown = own?.stringValue
        if shown == nil {
            shown = try await registry.inherited(members.read, at: route, of: subject.first)
        }
        let row: [Cell] = [
            .text(subject.first),
            .text(shown),
            own == nil ? "default" : "subject",
        ]
        var details = Details([:])
        details.fields = zip(["subject", name, "source"], row).map { ($0, $1) }
        context.output.print(details)
    }
}

enum SchemaLevel: Command {
    private static let levels = ValueKind<CompatibilityLevel>.cases
    static let level = Option<CompatibilityLevel>(
        "--set",
        ValueKind(
            "LEVEL",
            expected: levels.expected,
            completion: levels.completion,
            parse: levels.parse
        ),
        "The new level: \(levels.expected)."
    )
    static let spec = CommandSpec(
        "level",
        "Shows or sets the compatibility level that new versions must meet.",
        parameters: [RegistrySetting.subject, level, RegistrySetting.unset]
    )

    static func run(_ context: CommandContext) async throws {
        let members = ("compatibility", "compatibilityLevel")
        try await RegistrySetting(name: "level", route: "config", members: members)
            .run(set: context.arguments[level]?.rawValue, context)
    }
}

enum SchemaMode: Command {
    enum Mode: String, CaseIterable {
        case readWrite = "READWRITE"
        case readOnly = "READONLY"
        case readOnlyOverride = "READONLY_OVERRIDE"
        case importing = "IMPORT"
    }

    static let mode = Option<Mode>("--set", .cases, "The new mode.")
    static let force = Flag("--force", "Set IMPORT although there are schemas.")
    static let spec = CommandSpec(
        "mode",
        "Shows or sets whether schemas can be registered, or imported with their ids.",
        parameters: [RegistrySetting.subject, mode, RegistrySetting.unset, force]
    )

    static func run(_ context: CommandContext) async throws {
        try await RegistrySetting(name: "mode", route: "mode", members: ("mode", "mode")).run(
            set: context.arguments[mode]?.rawValue,
            query: context.arguments[force] ? ["force": "true"] : [:],
            context
        )
    }
}
