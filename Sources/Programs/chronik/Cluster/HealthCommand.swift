import Arguments
import Platform

struct HealthCommand: Command {
    static let watch = Flag("--watch", short: "-w", "Print the health again whenever it changes.")
    static let wait = Option<Milliseconds>(
        "--wait",
        .duration(),
        "Wait this long for the cluster to be healthy."
    )
    static let spec = CommandSpec(
        "health",
        "Says whether the cluster is healthy, and if not, why.",
        details: "Exits with 0 if it is healthy and with 1 if not. The view is one node's.",
        parameters: [watch, wait]
    )

    private struct Health: Printable {
        let isHealthy: Bool
        var details: Details
        /// The issues and warnings by cause, which the text format shows in place of the tables.
        var grouped: JSONValue?

        var json: JSONValue {
            guard let grouped else { return details.json }
            return .object((details.json.members ?? []) + [("grouped", grouped)])
        }

        var text: String {
            guard let grouped else { return details.text }
            var head = details
            head.tables = []
            let issues = grouped["errors"]?.arrayValue ?? []
            let unlisted = (grouped["error_count"]?.integerValue ?? 0) - Int64(issues.count)
            var blocks = [head.text] + issues.map { Self.text(of: $0, as: "error") }
            if unlisted > 0 { blocks.append("and \(counted(unlisted, "more error"))\n") }
            blocks += (grouped["warnings"]?.arrayValue ?? []).map {
                Self.text(of: $0, as: "warning")
            }
            return blocks.joined(separator: "\n")
        }

        private static func text(of group: JSONValue, as label: String) -> String {
            let kind = group["kind"]?.stringValue ?? ""
            var lines = ["\(label) (\(kind)): \(group["message"]?.stringValue ?? "")"]
            for consequence in group["consequences"]?.arrayValue ?? [] {
                lines.append("  - " + (consequence["message"]?.stringValue ?? ""))
            }
            if let remedy = group["remedy"]?.stringValue { lines.append("  remedy: " + remedy) }
            lines.append("  runbook: `chronik runbook \(kind)`")
            return lines.map { TerminalText.escaped($0) + "\n" }.joined()
        }
    }

    static func run(_ context: CommandContext) async throws {
        let admin = try AdminClient(context)
        if context.arguments[watch] {
            guard context.arguments[wait] == nil else {
                throw CommandError.usage("--watch and --wait exclude each other")
            }
            return try await follow(admin, context)
        }
        let health: Health
        do {
            health = try await context.poll(milliseconds: context.arguments[wait] ?? 0) {
                try await read(admin, context)
            } until: {
                $0.isHealthy
            }
        } catch let refusal as AdminClient.Refusal where refusal.status == 503 {
            // The usual remedy would name this very command.
            throw CommandError(
                refusal.message,
                remedy: "start the nodes that are missing, or see this node's log; --wait 1m waits"
            )
        }
        context.output.print(health)
        if !health.isHealthy { throw CommandError(nil) }
    }

    /// Prints the health until an interrupt, and exits with the code of the last one; a failed
    /// request counts as unhealthy.
    private static func follow(_ admin: AdminClient, _ context: CommandContext) async throws {
        context.interrupt.handle()
        var (shown, isHealthy) = ("", false)
        while !context.interrupt.isRequested {
            var health: Health
            do {
                health = try await read(admin, context)
            } catch {
                let error = CommandError(error)
                if error.exitCode == .denied { throw error }
                let details = Details(["healthy": .bool(false), "error": .text(error.message)])
                health = Health(isHealthy: false, details: details)
            }
            isHealthy = health.isHealthy
            // JSON names partitions that the text only counts.
            let printed = context.output.format == .json ? health.json.text : health.text
            // libcurl's errors include how long the attempt took, so their texts are not compared.
            let state = health.details.tables.isEmpty ? "error" : printed
            if state != shown {
                let now = Cell.time(milliseconds: context.loop.clock.wallMilliseconds)
                health.details.fields.insert(("time", now), at: 0)
                if !shown.isEmpty && context.output.format == .table {
                    context.output.write([0x0A])
                }
                context.output.print(health)
                shown = state
            }
            await context.interrupt.sleep(for: .seconds(1), on: context.loop)
        }
        if !isHealthy { throw CommandError(nil) }
    }

    private static func read(_ admin: AdminClient, _ context: CommandContext) async throws -> Health
    {
        let document = try await admin.get("admin/cluster/health")
        let cluster = try await ClusterMembership(admin)
        let isHealthy = try document.flag("healthy")
        let counts = document.json["counts"] ?? .null
        let found = (counts.members ?? []).filter { $0.value.integerValue != 0 }
        // A node of 0.3.0 does not group by cause.
        let grouped = document.json["grouped"]
        let summary =
            grouped?["error_count"]?.text
            ?? found.map { "\($0.value.text) \($0.name)" }.joined(separator: ", ")
        // The health finds a node down at its first failed call, before its heartbeats time out.
        let down = (document.json["reasons"]?.arrayValue ?? [])
            .filter { $0["kind"]?.stringValue == "node_down" }
            .compactMap { $0["node"]?.integerValue }
        let up = cluster.members.filter { $0.state == .up && !down.contains(Int64($0.id)) }
        var details = Details(
            [
                "healthy": .bool(isHealthy),
                "nodes_up": .nodes(up.map(\.id)),
                "metadata_leader": .integer(cluster.metadataLeader),
                ReleasedKey.errors: Cell(text: found.isEmpty ? "none" : summary, json: counts),
            ]
        )
        // The table format shows the causes in place of the reasons; a node of 0.2.0 has only
        // reasons.
        let hasCauses = context.output.format == .table && document.json["causes"] != nil
        let lists = [("reasons", "reason"), ("causes", "reason"), ("warnings", "warning")]
        for (name, column) in lists.dropFirst(hasCauses ? 1 : 0) where document.json[name] != nil {
            let rows: [[Cell]] = try document.list(name).map {
                [.text(try $0.text("kind")), .text(try $0.text("message"))]
            }
            details.tables.append((name, Table(["kind", column], rows: rows)))
        }
        return Health(isHealthy: isHealthy, details: details, grouped: grouped)
    }
}
