import Arguments
import Platform

/// The commands that list, undo and purge what was deleted.
enum UndoCommands {
    static let all: [CommandNode] = [
        .group(
            CommandSpec(
                "undo",
                "Brings back deleted topics, records and offsets, or erases them.",
                details: """
                    Deleting a topic, a table or records, shortening retention, turning compaction on, and \
                    resetting or deleting a group's offsets are acts. Each can be undone for \
                    undo.retention.ms, a day by default.
                    """
            ),
            [
                .command(UndoList.self), .command(UndoTopic.self), .command(UndoGroup.self),
                .command(UndoPurge.self),
            ]
        )
    ]

    static let topic = Option("--topic", short: "-t", .name("TOPIC"), "The acts of this topic.")
    static let group = Option("--group", short: "-g", .name("GROUP"), "The acts of this group.")
    static let act = Option("--act", .name("ID"), "An id from `chronik undo list` [the latest].")
    static let acceptMissing = Flag("--accept-missing", "Go on although something cannot return.")
    static let wait = Option<Milliseconds>(
        "--wait",
        .duration(),
        "Wait this long for it to finish [10m]."
    )
}

enum UndoList: Command {
    static let all = Flag("--all", "List every rewind in the table, not only the latest 100.")
    static let spec = CommandSpec(
        "list",
        "Lists the acts that can be undone, newest first.",
        details: "A figure that is unknown or does not apply is shown as -, and in JSON as null.",
        parameters: [UndoCommands.topic, UndoCommands.group, all]
    )

    static func run(_ context: CommandContext) async throws {
        let subject = try UndoSubject(context.arguments)
        let listing = try await UndoListing(
            of: subject,
            // Programs read the JSON, and get every act.
            withAllRewinds: context.arguments[all] || context.output.format == .json,
            from: AdminClient(context)
        )
        let columns = [
            "id", "kind", "topic", "group", "principal", "time", "expires", "records", "size",
            "positions", "state", "also_by",
        ]
        let rows = listing.acts.map { act -> [Cell] in
            func number(_ name: String) -> Int64? { act.json[name]?.integerValue }
            let texts = ["kind", "topic", "group", "principal"].map {
                Cell.text(act.json[$0]?.stringValue)
            }
            let others = (act.json["principals"]?.arrayValue ?? []).compactMap(\.stringValue)
                .filter { $0 != act.json["principal"]?.stringValue }
            // The figure counts offsets, and some may hold no record.
            let records = number("records").map { Cell(text: "<=\($0)", json: .integer($0)) }
            return [.text(act.id)] + texts + [
                .time(milliseconds: number("time_ms")), .time(milliseconds: number("expires_ms")),
                records ?? .none, .size(number("bytes")), .integer(number("positions")),
                .text(act.state), .list(others.map { .text($0) }),
            ]
        }
        context.output.print(Table(columns, rows: rows))
        if listing.retention == 0 { context.output.note("note: undo is off; deletions are final") }
        if listing.omitsRewinds {
            context.output.note(
                "note: undos have rewound more groups; --group or --all lists those acts"
            )
        }
        for awaited in listing.awaited { context.output.note("A purge waits for: \(awaited)") }
        guard listing.isComplete else {
            throw CommandError(
                "the list may lack acts: the metadata's leader or a group coordinator did not respond",
                remedy: "see `chronik cluster health`, and try again"
            )
        }
    }
}

enum UndoTopic: Command {
    static let name = Positional(.name("TOPIC"), "The topic, by its name at the time of the act.")
    static let newName = Option("--as", .name("NEW"), "Bring the topic back under this name.")
    static let replace = Flag("--replace", "Delete the topic that has the name now.")
    static let keepPositions = Flag("--keep-positions", "Take no group back to the records.")
    static let spec = CommandSpec(
        "topic",
        "Undoes an act on a topic.",
        details: """
            A deleted topic returns with its offsets, configuration and groups' positions. Deleted \
            records return to their topic, and shortened retention gets its old values. After \
            compaction was turned on, the records return as a new topic, which --as names. \
            A deleted table returns with its iceberg.mode. \
            Groups that had to skip the records go back to them, also while their members run.
            """,
        parameters: [
            name, UndoCommands.act, newName, replace, keepPositions, UndoCommands.acceptMissing,
            UndoCommands.wait,
        ]
            + Plan.parameters
    )

    static func run(_ context: CommandContext) async throws {
        let flags = [("replace", replace), ("keep_positions", keepPositions)]
        try await UndoChange(.restore, of: .topic(context.arguments[name]), context)
            .run(
                act: context.arguments[UndoCommands.act],
                as: context.arguments[newName],
                flags: flags.filter { context.arguments[$1] }.map(\.0)
            )
    }
}

enum UndoGroup: Command {
    static let id = Positional(.name("GROUP"), "The group; it must have no members.")
    static let spec = CommandSpec(
        "group",
        "Undoes a reset or a deletion of a group's offsets.",
        parameters: [id, UndoCommands.act, UndoCommands.acceptMissing, UndoCommands.wait]
            + Plan.parameters
    )

    static func run(_ context: CommandContext) async throws {
        try await UndoChange(.restore, of: .group(context.arguments[id]), context)
            .run(act: context.arguments[UndoCommands.act])
    }
}

enum UndoPurge: Command {
    static let act = Option("--act", .name("ID"), "Only this act.")
    static let searchBucket = Flag(
        "--search-bucket",
        "Also erase a tiered topic that the cluster has no record of."
    )
    static let spec = CommandSpec(
        "purge",
        "Makes acts final, and erases what they have kept.",
        details: """
            With --topic, it also erases what was deleted for good under that name. \
            Returns once no disk and no object has the records, or else says that a table keeps \
            their rows. If that takes longer than --wait, \
            it says what is awaited and exits with 1; the cluster goes on by itself.
            """,
        parameters: [act, UndoCommands.topic, UndoCommands.group, searchBucket, UndoCommands.wait]
            + Plan.parameters
    )

    static func run(_ context: CommandContext) async throws {
        let (subject, act) = (try UndoSubject(context.arguments), context.arguments[act])
        guard subject != nil || act != nil else {
            throw CommandError.usage("undo purge needs --act, --topic or --group")
        }
        try await UndoChange(.purge, of: subject, context).run(act: act)
    }
}
