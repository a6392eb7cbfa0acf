import Arguments
import KafkaClient
import Platform

/// The commands for the Iceberg tables of topics.
enum TableCommands {
    static let all: [CommandNode] = [
        .group(
            CommandSpec(
                "table",
                "Shows and deletes the Iceberg tables of topics.",
                details: """
                    A topic gets a table by its key iceberg.mode, as in \
                    `chronik config set --topic orders iceberg.mode=key_value`.
                    """
            ),
            [.command(TableList.self), .command(TableDescribe.self), .command(TableDelete.self)]
        )
    ]

    static let topic = Positional(.name("TOPIC"), "The table's topic.")
    static let figures =
        "LAG counts the offsets that the table has not read, and OVERDUE is the time beyond"
        + " iceberg.target.lag.ms. A figure that is unknown is shown as -, and in JSON as null."

    /// The fields of a table, under the names of their columns.
    static func fields(of table: JSONValue) -> [(name: String, value: Cell)] {
        func text(_ name: String) -> (name: String, value: Cell) {
            (name, .text(table[name]?.stringValue))
        }
        func number(_ name: String) -> (name: String, value: Cell) {
            (name, .integer(table[name]?.integerValue))
        }
        let overdue = table["overdue_ms"]?.integerValue.map {
            Cell(text: "\($0 / 1_000)s", json: .integer($0))
        }
        return [
            text("name"), text("topic"), text("mode"), text("state"), number("rows"),
            number("error_rows"), number("files"), ("size", .size(table["bytes"]?.integerValue)),
            number("lag"), ("overdue", overdue ?? Cell.none), number("gap_count"),
            ("last_commit", .time(milliseconds: table["committed_ms"]?.integerValue)),
            number("version"), number("writer"), text("location"), text("stall_reason"),
        ]
    }
}

enum TableList: Command {
    static let spec = CommandSpec(
        "list",
        "Lists the tables with their rows and lag.",
        details: TableCommands.figures + " The JSON has more fields.",
        parameters: []
    )

    private static let pageSize = 1_000
    /// The others would make a line too long for a terminal.
    private static let shortColumns: Set = [
        "name", "topic", "state", "rows", "error_rows", "size", "lag", "overdue", "last_commit",
    ]

    static func run(_ context: CommandContext) async throws {
        let (admin, output) = (try AdminClient(context), context.output)
        var tables: [AdminDocument] = []
        while true {
            let query = ["skip": "\(tables.count)", "limit": "\(pageSize)"]
            let page = try await admin.get("admin/tables", query: query).list("tables")
            tables += page
            if page.count < pageSize { break }
        }
        func shown(_ table: JSONValue) -> [(name: String, value: Cell)] {
            TableCommands.fields(of: table).filter {
                output.format == .json || shortColumns.contains($0.name)
            }
        }
        let rows = tables.map { shown($0.json).map(\.value) }
        output.print(Table(shown(.null).map(\.name), rows: rows))
        for table in tables {
            guard let failure = table.json["stall_reason"]?.stringValue else { continue }
            output.warn("the table of \(try table.text("topic")) waits: \(failure)")
        }
    }
}

enum TableDescribe: Command {
    static let spec = CommandSpec(
        "describe",
        "Shows a table's location, its position in each partition, and its gaps.",
        details: TableCommands.figures,
        parameters: [TableCommands.topic]
    )

    static func run(_ context: CommandContext) async throws {
        let query = ["topic": context.arguments[TableCommands.topic]]
        let table = try await AdminClient(context).get("admin/table", query: query)
        func numbers(_ names: [String], in row: AdminDocument) -> [Cell] {
            // Offsets arrive as strings.
            names.map { name -> Cell in
                let value = row.json[name]
                return .integer(value?.integerValue ?? value?.stringValue.flatMap { Int64($0) })
            }
        }
        let positions = ["partition", "first_offset", "next_offset", "lag"]
        let partitions = try table.list("partitions").map { numbers(positions, in: $0) }
        let range = ["partition", "start_offset", "end_offset"]
        let gaps = try table.list("gaps").map { gap -> [Cell] in
            let time = Cell.time(milliseconds: try gap.integer("time_ms"))
            return numbers(range, in: gap) + [time, .text(try gap.text("detail"))]
        }
        var details = Details(
            [:],
            tables: [
                "partitions": Table(positions, rows: partitions),
                "gaps": Table(range + ["time", "gap"], rows: gaps),
            ]
        )
        details.fields = TableCommands.fields(of: table.json["table"] ?? .null)
        context.output.print(details)
    }
}

enum TableDelete: Command {
    static let spec = CommandSpec(
        "delete",
        "Deletes a topic's table, and unsets its iceberg.mode.",
        details: """
            The topic keeps its records. `chronik undo topic` brings the table back, and \
            `chronik undo purge` erases its files.
            """,
        parameters: [TableCommands.topic] + Plan.parameters
    )

    static func run(_ context: CommandContext) async throws {
        let (admin, topic) = (try AdminClient(context), context.arguments[TableCommands.topic])
        func post(confirming planID: String?) async throws -> AdminDocument {
            var body: [(name: String, value: JSONValue)] = [
                ("topic", .string(topic)), ("dry_run", .bool(planID == nil)),
            ]
            if let planID { body.append(("plan_id", .string(planID))) }
            return try await admin.post("admin/table/delete", body: .object(body))
        }
        let planned = try await post(confirming: nil)
        let warnings = try planned.list("warnings").compactMap(\.json.stringValue)
        let details = try planned.list("details").compactMap(\.json.stringValue)
        let summary = ([try planned.text("summary")] + warnings).joined(separator: " ")
        let plan = Plan(summary, steps: Table(["detail"], rows: details.map { [.text($0)] }))
            .worded(as: [summary] + details.map(listItem))
        guard try await plan.confirm(context) else { return }
        let done = try await post(confirming: try planned.text("plan_id"))
        context.output.print(
            "Deleted the table of topic \(topic).",
            json: Table(["topic", "status"], rows: [[.text(topic), "table deleted"]]).json
        )
        let until = Cell.time(milliseconds: done.json["undo_until_ms"]?.integerValue).text
        context.output.note(
            done.json["undo"]?.stringValue.map { "To undo, until \(until): \($0)" }
                ?? "Nothing was kept to undo."
        )
    }
}
