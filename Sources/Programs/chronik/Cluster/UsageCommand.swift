import Arguments
import Platform

struct UsageCommand: Command {
    static let node = Positional<Int32>(.node, count: .optional, "Only this node, with its topics.")
    static let limit = Option<Int>(
        "--limit",
        .integer(0...1_000),
        "At most this many topics of a node, largest first [20]."
    )
    static let spec = CommandSpec(
        "usage",
        "Shows what fills the nodes' disks.",
        details: """
            The columns after FREE add up to USED. UNDO is deleted data that `chronik undo` can bring \
            back, HELD-JOBS are records that only unsettled jobs keep, and OVERHEAD is indexes, \
            preallocated space and replicas in transit. A topic's newest records count under WAL. \
            TABLES are the Iceberg tables of a node without an object store. \
            OTHER is not Chronik's data. Exits with 1 if a node's usage is unknown.
            """,
        parameters: [node, limit]
    )

    private static let path = "admin/cluster/usage"
    private static let topicParts = ["records", "undo", "held_jobs", "overhead"]
    private static let diskParts = topicParts + ["wal", "quarantine", "tables", "other"]

    static func run(_ context: CommandContext) async throws {
        let (output, chosen) = (context.output, context.arguments.all(node).first)
        var query = ["limit": "\(context.arguments[limit] ?? 20)"]
        query["node"] = chosen.map { "\($0)" }
        let report = try await AdminClient(context).get(path, query: query)
        let nodes = try report.list("nodes")
        if output.format == .json {
            output.print("", json: report.json)
        } else {
            let topics = topics(of: chosen == nil ? nil : nodes.first?.json["usage"])
            output.print(Details([:], tables: ["disks": try disks(of: nodes), "topics": topics]))
        }
        let missing = try nodes.compactMap { node in
            try node.json["error"]?.stringValue.map { "node \(try node.id("id")) (\($0))" }
        }
        guard missing.isEmpty else {
            throw CommandError(
                "the usage of \(abridged(missing)) is unknown",
                remedy: "see `chronik cluster health`"
            )
        }
    }

    /// The used share of each node's fullest disk, as a cell; a node is missing if that is unknown.
    static func fullness(_ admin: AdminClient) async -> [Int32: Cell] {
        let nodes = try? await admin.get(path, query: ["limit": "0"]).list("nodes")
        var cells: [Int32: Cell] = [:]
        for node in nodes ?? [] {
            let shares = node.json["usage"]?["disks"]?.arrayValue?.compactMap(percent)
            if let id = try? node.id("id") { cells[id] = shares?.max().map(cell) }
        }
        return cells
    }

    private static func percent(of disk: JSONValue) -> Int? {
        guard let used = disk["used_bytes"]?.integerValue,
            let total = disk["total_bytes"]?.integerValue
        else { return nil }
        return Int(exactly: (100 * Double(used) / Double(total)).rounded())
    }

    private static func cell(percent: Int) -> Cell {
        Cell(text: "\(percent)%", json: .integer(percent))
    }

    private static func sizes(_ names: [String], in object: JSONValue?) -> [Cell] {
        names.map { .size(object?[$0]?.integerValue) }
    }

    private static func disks(of nodes: [AdminDocument]) throws -> Table {
        var table = Table(["node", "disk", "used", "free"] + diskParts + ["path"])
        for node in nodes {
            for disk in node.json["usage"]?["disks"]?.arrayValue ?? [.null] {
                var row: [Cell] = [.integer(try node.id("id"))]
                row.append(percent(of: disk).map(cell) ?? Cell.none)
                row += sizes(["used_bytes", "free_bytes"], in: disk)
                row += sizes(diskParts, in: disk["parts"])
                table.append(row + [.text(disk["path"]?.stringValue)])
            }
        }
        return table
    }

    private static func topics(of usage: JSONValue?) -> Table {
        var table = Table(["topic", "size"] + topicParts)
        func add(_ name: String, _ bytes: Int64?, _ parts: JSONValue?) {
            table.append([.text(name), .size(bytes)] + sizes(topicParts, in: parts))
        }
        for topic in usage?["topics"]?.arrayValue ?? [] {
            let name = topic["name"]?.stringValue ?? ""
            let mark = topic["deleted"]?.boolValue == true ? " (deleted)" : ""
            add(name + mark, topic["bytes"]?.integerValue, topic["parts"])
        }
        if let rest = usage?["unlisted_bytes"]?.integerValue, rest > 0 {
            add("(other topics)", rest, nil)
        }
        return table
    }
}
