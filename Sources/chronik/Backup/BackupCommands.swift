import Arguments
import Platform

private func table(of points: [AdminDocument]) throws -> Table {
    let rows: [[Cell]] = try points.map {
        [
            .text(try $0.text("id")), .time(milliseconds: try $0.integer("time_ms")),
            .integer(try $0.integer("topics")), .integer(try $0.integer("tiered_topics")),
            .size(try $0.integer("bytes")),
        ]
    }
    return Table(["id", "time", "topics", "tiered_topics", "size"], rows: rows)
}

private func restoreHint(_ id: String) -> String {
    "To restore a cluster, run on each new node: chronik-server restore --from URL --point \(id)"
}

struct CreateBackupCommand: Command {
    static let spec = CommandSpec(
        "create",
        "Takes a recovery point, and returns once it is in the object store.",
        details: "A point has the metadata, the committed offsets and the records of tiered topics."
    )

    static func run(_ context: CommandContext) async throws {
        let point = try await AdminClient(context).post("admin/cluster/recovery-point")
        context.output.print(try table(of: [point]))
        context.output.note(restoreHint(try point.text("id")))
    }
}

struct ListBackupsCommand: Command {
    static let spec = CommandSpec(
        "list",
        "Lists the recovery points that are kept, newest first.",
        details: "Exits with 1 if a point cannot be read."
    )

    static func run(_ context: CommandContext) async throws {
        let listing = try await AdminClient(context).get("admin/cluster/recovery-points")
        let points = try listing.list("recovery_points")
        context.output.print(try table(of: points))
        if let newest = points.first { context.output.note(restoreHint(try newest.text("id"))) }
        let damaged = try listing.list("unreadable").compactMap(\.json.stringValue)
        guard damaged.isEmpty else {
            throw CommandError(
                "\(counted(damaged.count, "recovery point")) cannot be read: \(abridged(damaged))",
                remedy: "take a new one with `chronik backup create`"
            )
        }
    }
}
