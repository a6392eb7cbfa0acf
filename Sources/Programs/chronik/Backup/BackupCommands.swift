import Arguments
import Platform

private func table(of points: [AdminDocument]) throws -> Table {
    let rows: [[Cell]] = try points.map {
        let omitted = omittedTopics(of: $0)
        return [
            .text(try $0.text("id")), .time(milliseconds: try $0.integer("time_ms")),
            .integer(try $0.integer("topics")), .integer(try $0.integer("tiered_topics")),
            .size(try $0.integer("bytes")),
            Cell(
                text: omitted.isEmpty ? "-" : abridged(omitted),
                json: .array(omitted.map { .string($0) })
            ),
        ]
    }
    return Table(["id", "time", "topics", "tiered_topics", "size", "omitted_topics"], rows: rows)
}

/// The topics whose records a point omits.
///
/// A node of release 0.2.0 names none, and no node names those that the caller may not describe.
private func omittedTopics(of point: AdminDocument) -> [String] {
    point.json["omitted_topics"]?.arrayValue?.compactMap(\.stringValue) ?? []
}

func noteOmissions(of point: AdminDocument, _ output: Output) throws {
    let count = try point.integer("topics") &- point.integer("tiered_topics")
    guard count > 0 else { return }
    let names = omittedTopics(of: point).joined(separator: ", ")
    output.note(
        "warning: the point omits records of \(counted(count, "topic"))"
            + (names.isEmpty ? "" : ": \(names)")
    )
    output.note(
        "A topic's records are saved with remote.storage.enable=true, unless remote.log.copy.disable is set."
    )
}

private func restoreHint(_ id: String) -> String {
    "To restore a cluster, run on each new node: chronik-server restore --from URL --point \(id)"
}

struct CreateBackupCommand: Command {
    static let spec = CommandSpec(
        "create",
        "Takes a recovery point, and returns once it is in the object store.",
        details: """
            A point has the metadata, the committed offsets and the records of tiered topics; the \
            other topics are named. Exits with 1 if the bucket has lost records that no replica has.
            """
    )

    static func run(_ context: CommandContext) async throws {
        let point = try await AdminClient(context).post("admin/cluster/recovery-point")
        let time = UTCText.iso8601(milliseconds: try point.integer("time_ms"))
        let (topics, tiered) = (try point.integer("topics"), try point.integer("tiered_topics"))
        let size = Cell.size(try point.integer("bytes")).text
        context.output.print(
            "Took recovery point \(try point.text("id")) at \(time). It has the records of \(tiered)"
                + " of \(counted(topics, "topic")), \(size) in all.",
            json: try table(of: [point]).json
        )
        try noteOmissions(of: point, context.output)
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
