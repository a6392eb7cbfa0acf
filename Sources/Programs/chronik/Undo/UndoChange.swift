import Arguments
import ClusterMetadata
import Platform

/// An undo or a purge: the node's plan, its confirmation, and the wait for the end.
struct UndoChange {
    enum Kind: String { case restore, purge }

    private static let defaultWaitMilliseconds: Milliseconds = 600_000

    private let kind: Kind
    private let subject: UndoSubject?
    private let context: CommandContext
    private let admin: AdminClient

    init(_ kind: Kind, of subject: UndoSubject?, _ context: CommandContext) throws {
        (self.kind, self.subject, self.context) = (kind, subject, context)
        admin = try AdminClient(context)
    }

    /// `flags` are the names of the route's parameters that are true.
    func run(act: String?, as newName: String? = nil, flags: [String] = []) async throws {
        var body: [(name: String, value: JSONValue)] = []
        if let (kind, name) = subject?.parameter { body.append((kind, .string(name))) }
        if let act { body.append(("act", .string(act))) }
        if let newName { body.append(("as", .string(newName))) }
        for flag in flags { body.append((flag, .bool(true))) }
        let acceptsMissing = kind == .restore && context.arguments[UndoCommands.acceptMissing]
        if acceptsMissing { body.append(("accept_missing", .bool(true))) }
        if kind == .purge, context.arguments[UndoPurge.searchBucket] {
            body.append(("search_bucket", .bool(true)))
        }
        let path = "admin/undo/\(kind)"
        let planned: AdminDocument
        do {
            planned = try await admin.post(path, body: .object(body + [("dry_run", .bool(true))]))
        } catch let refusal as AdminClient.Refusal where refusal.status == 404 {
            // Throws if it is the route that is missing, rather than the act.
            _ = try await UndoListing(of: subject, isBrief: true, from: admin)
            throw refusal
        }
        let plan = try Self.plan(planned)
        if try !planned.list("missing").isEmpty, !acceptsMissing, !context.arguments[Plan.dryRun] {
            context.output.writeError(plan.text)
            throw CommandError(
                "nothing was changed: the undo cannot be complete",
                remedy: "add --accept-missing to bring back the rest"
            )
        }
        guard try await plan.confirm(context) else { return }
        body += [("dry_run", .bool(false)), ("plan_id", .string(try planned.text("plan_id")))]
        let begun = try await admin.post(path, body: .object(body))
        let ids = try begun.list("acts").compactMap(\.json.stringValue)
        if try !begun.flag("finished") {
            context.output.note(try begun.text("summary"))
            try await waitForEnd(of: ids)
        }
        // A node before 0.6.0 does not send the list.
        let remaining = (begun.json["remaining"]?.arrayValue ?? []).compactMap(\.stringValue)
        let purged: Cell = remaining.isEmpty ? "purged" : "purged, but a table keeps its rows"
        let status: Cell = kind == .restore ? "undone" : purged
        let rest = remaining.isEmpty ? "" : ", but a table keeps its rows"
        context.output.print(
            kind == .restore ? "The undo is done." : "The purge is done\(rest).",
            json: Table(["act", "status"], rows: ids.map { [.text($0), status] }).json
        )
        for sentence in remaining { context.output.warn(sentence) }
    }

    private static func plan(_ response: AdminDocument) throws -> Plan {
        let differences = (response.json["differences"]?.arrayValue ?? []).compactMap(
            Difference.init(json:)
        )
        func lines(_ list: String) throws -> [String] {
            try response.texts(list).filter { line in !differences.contains { $0.detail == line } }
        }
        let (details, warnings) = (try lines("details"), try lines("warnings"))
        // The node's differences have every loss, unless this release cannot read one of them.
        let missing = try lines("missing")
        var steps = Table(["kind", "detail"])
        for (kind, list) in [("step", details), ("warning", warnings), ("missing", missing)] {
            for line in list { steps.append([.text(kind), .text(line)]) }
        }
        let summary = try response.text("summary")
        var prose = [summary] + details.map(listItem) + warnings.map { listItem("Warning: " + $0) }
        prose += differences.filter { $0.effect != .loses }.lines
        if case let lost = missing.map(listItem) + differences.filter({ $0.effect == .loses }).lines,
            !lost.isEmpty
        {
            prose += ["The following cannot return, or cannot be checked:"] + lost
        }
        return Plan(summary, steps: steps, differences: differences)
            .worded(as: prose).omitting { _ in true }
    }

    /// An act that is being undone or purged leaves the list only when that is done.
    private func waitForEnd(of ids: [String]) async throws {
        let wait = context.arguments[UndoCommands.wait] ?? Self.defaultWaitMilliseconds
        let left = try await context.poll(milliseconds: wait) {
            try await UndoListing(of: subject, isBrief: true, from: admin).acts.map(\.id)
                .filter(ids.contains)
        } until: {
            $0.isEmpty
        }
        guard !left.isEmpty else { return }
        let awaited = kind == .purge ? try await UndoListing(of: subject, from: admin).awaited : []
        throw CommandError(
            "the \(kind == .restore ? "undo" : "purge") of act \(abridged(left)) has not finished"
                + (awaited.isEmpty ? "" : "; it waits for: " + awaited.joined(separator: "; ")),
            remedy:
                "the cluster continues in the background; `chronik undo list` shows the act until then"
        )
    }
}
