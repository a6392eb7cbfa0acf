import Arguments
import Platform

struct ConnectionsCommand: Command {
    enum Sort: String, CaseIterable {
        case throughput, `in`, out, requests, bytes, idle, age
    }

    static let node = Option<Int32>("--node", .node, "Only the connections to this node.")
    static let user = Option<String>("--user", .name(), "Only those of this user.")
    static let clientID = Option<String>("--client-id", .name("ID"), "Only those with this id.")
    static let address = Option<String>(
        "--address",
        .name("IP[:PORT]"),
        "Only those from this address."
    )
    static let search = Option<String>(
        "--search",
        .name("TEXT"),
        "Only those with this text in client id, user, address or software, in any case."
    )
    static let sort = Option<Sort>("--sort", .cases, "The order, largest first [throughput].")
    static let reverse = Flag("--reverse", "Smallest first.")
    static let limit = Option<Int>("--limit", .integer(1...1_000), "At most this many [100].")
    static let spec = CommandSpec(
        "connections",
        "Lists the connections of Kafka clients, the busiest first.",
        details: """
            Rates are those of the last 30 to 60 seconds; `--sort bytes` orders by all bytes since a \
            connection was opened. `--format json` has more fields. Exits with 1 if a node's \
            connections are missing.
            """,
        parameters: [node, user, clientID, address, search, sort, reverse, limit]
    )

    private static let columns = [
        "node", "client_id", "user", "address", "software", "age", "idle", "last_api", "req/min",
        "in/s", "out/s",
    ]

    static func run(_ context: CommandContext) async throws {
        let listing = try await read(context)
        let (output, connections) = (context.output, try listing.list("connections"))
        if output.format == .json {
            output.print("", json: listing.json)
        } else {
            output.print(Table(columns, rows: try connections.map(row)))
        }
        if try listing.flag("truncated") {
            output.note(
                "these are \(connections.count) of \(try listing.integer("total")) connections; "
                    + "filter them, or raise --limit"
            )
        }
        if let hidden = listing.json["hidden"]?.integerValue, hidden > 0 {
            output.note(
                "user and address are hidden, also from filters, for \(hidden) of the open "
                    + "connections; log in with --sasl-user to see them"
            )
        }
        let missing = try listing.list("nodes").compactMap { node in
            try node.json["error"]?.stringValue.map { "node \(try node.id("id")) (\($0))" }
        }
        guard missing.isEmpty else {
            throw CommandError(
                "the list lacks the connections of \(abridged(missing))",
                remedy: "see `chronik cluster health`"
            )
        }
    }

    private static func read(_ context: CommandContext) async throws -> AdminDocument {
        let arguments = context.arguments
        var query = ["order": arguments[reverse] ? "asc" : "desc"]
        query["node"] = arguments[node].map { "\($0)" }
        query["user"] = arguments[user]
        query["client_id"] = arguments[clientID]
        query["address"] = arguments[address]
        query["search"] = arguments[search]
        query["sort"] = arguments[sort]?.rawValue
        query["limit"] = arguments[limit].map { "\($0)" }
        do {
            return try await AdminClient(context).get("admin/cluster/connections", query: query)
        } catch let refusal as AdminClient.Refusal where refusal.status == 400 {
            throw CommandError.usage(refusal.message)
        } catch let refusal as AdminClient.Refusal where refusal.code == .unknownRoute {
            throw CommandError(
                "the node that was asked does not list connections",
                remedy: "upgrade it to 0.4.0 or later, or name another with --admin"
            )
        }
    }

    private static func row(_ connection: AdminDocument) throws -> [Cell] {
        func text(_ name: String) -> String? { connection.json[name]?.stringValue }
        func rate(_ name: String) -> Int64? { connection.json["rates"]?[name]?.integerValue }
        let isHidden = text("address") == nil
        let software = ["software_name", "software_version"].compactMap(text)
        return [
            .integer(try connection.id("node")), .text(text("client_id")),
            .text(text("principal") ?? (isHidden ? "(hidden)" : "(logging in)")),
            .text(text("address") ?? "(hidden)"),
            .text(software.isEmpty ? nil : software.joined(separator: " ")),
            span(Milliseconds(try connection.integer("age_ms"))),
            span(Milliseconds(try connection.integer("idle_ms"))), .text(text("last_api")),
            .integer(rate("requests_per_minute")), .size(rate("bytes_in_per_second")),
            .size(rate("bytes_out_per_second")),
        ]
    }

    /// A duration in the largest unit of which it has at least two.
    private static func span(_ milliseconds: Milliseconds) -> Cell {
        let seconds = max(0, milliseconds).wholeSeconds
        let units: [(seconds: Int64, name: String)] = [(86_400, "d"), (3_600, "h"), (60, "m")]
        let unit = units.first { seconds >= 2 * $0.seconds } ?? (1, "s")
        return Cell(
            text: "\(seconds / unit.seconds)\(unit.name)",
            json: .integer(milliseconds.rawValue)
        )
    }
}
