import Arguments
import Platform

struct VerifyBackupCommand: Command {
    static let point = Option<String>("--point", .text("ID"), "The point to verify [the newest].")
    static let spec = CommandSpec(
        "verify",
        "Reads a recovery point through, and checks every byte of it.",
        details: """
            A node downloads the records. Exits with 1 if an object is missing or damaged; the \
            replicas then upload again what they still have, for the next point.
            """,
        parameters: [point]
    )

    /// How long to retry while a node or a store is briefly unavailable.
    private static let retryMilliseconds: Milliseconds = 30_000

    static func run(_ context: CommandContext) async throws {
        let admin = try AdminClient(context)
        let id = try await chosenPoint(context, admin)
        var (objects, bytes): (Int64, Int64) = (0, 0)
        var defects: [AdminDocument] = []
        var next: Int64? = 0
        while let position = next {
            if context.interrupt.isRequested { throw CommandError(nil, exitCode: .interrupted) }
            let step = try await context.poll(milliseconds: retryMilliseconds) {
                try await admin.post("admin/cluster/verify-recovery-point/\(id)/\(position)")
            }
            let before = bytes
            objects &+= try step.integer("objects")
            bytes &+= try step.integer("bytes")
            next = step.json["next"]?.integerValue
            for defect in try step.list(ReleasedKey.errors) {
                defects.append(defect)
                context.output.note(try describe(defect))
            }
            guard let point = step.json["point"], let total = point["bytes"]?.integerValue else {
                continue
            }
            showProgress(from: before, to: bytes, of: total, context.output)
            if next == nil { try noteOmissions(of: AdminDocument(point), context.output) }
        }
        let found = Cell(text: "\(defects.count)", json: .array(defects.map(\.json)))
        let row: [Cell] = [.text(id), .integer(objects), .size(bytes), found]
        let verdict =
            defects.isEmpty ? "None is" : "\(defects.count) \(defects.count == 1 ? "is" : "are")"
        context.output.print(
            "Read \(counted(objects, "object")) of recovery point \(id), \(Cell.size(bytes).text) in"
                + " all. \(verdict) missing or damaged.",
            json: Table(["id", "objects", "size", ReleasedKey.errors], rows: [row]).json
        )
        guard defects.isEmpty else {
            throw CommandError(
                "recovery point \(id) has \(counted(defects.count, "missing or damaged object"))",
                remedy: "take a new one with `chronik backup create`"
            )
        }
    }

    private static func chosenPoint(
        _ context: CommandContext,
        _ admin: AdminClient
    ) async throws -> String {
        if let id = context.arguments[point] {
            let numbers = id.split(separator: "-", omittingEmptySubsequences: false)
            guard numbers.count == 2, numbers.allSatisfy({ UInt64($0) != nil }) else {
                throw CommandError.usage(
                    "--point is '\(id)'; expected an id such as 1-42",
                    remedy: "see `chronik backup list`"
                )
            }
            return id
        }
        let listing = try await admin.get("admin/cluster/recovery-points")
        // An unreadable point may be the newest, which is the one that a restore takes.
        if let damaged = try listing.list("unreadable").first?.json.stringValue {
            throw CommandError(damaged, remedy: "name another point with --point")
        }
        guard let newest = try listing.list("recovery_points").first else {
            throw CommandError(
                "there is no recovery point",
                remedy: "take one with `chronik backup create`"
            )
        }
        return try newest.text("id")
    }

    /// Shows a bar on a terminal, and otherwise prints a line for each tenth.
    private static func showProgress(
        from before: Int64,
        to done: Int64,
        of total: Int64,
        _ output: Output
    ) {
        let label = "read \(Cell.size(done).text) of \(Cell.size(total).text)"
        output.progress(label, done: done, of: total)
        let tenth = max(1, total / 10)
        if output.terminal.columns(of: .error) == nil, done / tenth > before / tenth {
            output.note(label)
        }
    }

    private static func describe(_ defect: AdminDocument) throws -> String {
        let records: [String] = try defect.list("records").map {
            let (start, end) = (try $0.integer("start_offset"), try $0.integer("end_offset"))
            return
                "\(try $0.text("topic"))-\(try $0.integer("partition")) offsets \(start) to \(end &- 1)"
        }
        return try defect.text("error") + (records.isEmpty ? "" : " (\(abridged(records)))")
    }
}
