import Arguments
import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

struct BalancerCommand: Command {
    enum Action: Sendable { case status, pause, resume, pin, unpin }

    static let action = Positional<Action>(
        .choice([
            "status": .status, "pause": .pause, "resume": .resume, "pin": .pin, "unpin": .unpin,
        ]),
        count: .optional,
        "What to do [status]."
    )
    static let topic = Positional<String>(
        .name("TOPIC"),
        count: .optional,
        "The topic to pin or unpin."
    )
    static let spec = CommandSpec(
        "balancer",
        "Shows what the balancer is doing and why, pauses it, or pins a topic.",
        details: """
            A paused balancer starts no move, not even to heal. It moves a pinned topic only to heal \
            it; a topic is also pinned when its replicas are chosen by hand.
            """,
        parameters: [action, topic]
    )

    static func run(_ context: CommandContext) async throws {
        let action = context.arguments.all(action).first ?? .status
        switch (action, context.arguments.all(topic).first) {
        case (.status, nil): try await show(context)
        case (.pause, nil), (.resume, nil): try await setPaused(action == .pause, context)
        case (.pin, let name?), (.unpin, let name?):
            do { try TopicName.check(name) } catch { throw CommandError.usage(error.message) }
            let result = try await AdminClient(context).post(
                "admin/cluster/balancer/\(action)/\(name)"
            )
            let effect = action == .pin ? "moves \(name) only to heal it" : "may move \(name)"
            context.output.print("The balancer \(effect).", json: result.json)
        default: throw CommandError.usage("pin and unpin take a topic, and the other actions none")
        }
    }

    private static func setPaused(_ isPaused: Bool, _ context: CommandContext) async throws {
        let change = (key: BalancerSettings.pausedKey.name, value: isPaused ? "true" : nil)
        let request = IncrementalAlterConfigsRequest(.broker, "", [change])
        let response = try await context.connect().send(request) { $0.responses.map(\.errorCode) }
        for result in response.responses {
            try ClientError.check(
                result.errorCode,
                "changing the balancer",
                message: result.errorMessage
            )
        }
        let paused =
            "The balancer is paused, and heals nothing either. Moves under way go on; `chronik cluster"
            + " reassign --cancel` ends them."
        context.output.print(
            isPaused ? paused : "The balancer is not paused.",
            json: .object(["paused": .bool(isPaused)])
        )
    }

    private static func show(_ context: CommandContext) async throws {
        let status = try await AdminClient(context).get("admin/cluster/balancer")
        let pinned = try status.list("pinned_topics").compactMap(\.json.stringValue)
        let details = Details(
            [
                "state": .text(try status.text("state")),
                "reason": .text(try status.text("reason")),
                "pinned": .text(pinned.isEmpty ? nil : abridged(pinned)),
            ],
            tables: [
                "nodes": try nodes(status.list("nodes")),
                "moves": try moves(status.list("moves"), as: "moving"),
                "recent": try moves(Array(status.list("recent").prefix(10)), as: "started_last"),
            ]
        )
        context.output.print(Rendered(text: details.text, json: status.json))
    }

    private static func nodes(_ nodes: [AdminDocument]) throws -> Table {
        var table = Table([
            "node", "rack", "state", "replicas", "size", "traffic", "disk", "if_lost",
        ])
        for node in nodes {
            let number = { (name: String) in node.json[name]?.integerValue }
            var disk: String?
            if let used = number("disk_used_bytes"), let total = number("disk_total_bytes"),
                total > 0
            {
                disk = Decimals.text(100 * Double(used) / Double(total), 0) + " %"
            }
            let time = number("heal_seconds").map {
                "copied in about " + ($0 < 120 ? counted($0, "second") : counted($0 / 60, "minute"))
            }
            let obstacle = node.json["heal_obstacle"]?.stringValue.map { "not healed: \($0)" }
            let traffic = number("bytes_per_second").map { "\(Cell.size($0).text)/s" }
            table.append([
                .integer(try node.id("id")), .text(node.json["rack"]?.stringValue),
                .text(try node.json["excluded"]?.stringValue ?? node.text("state")),
                .integer(number("replicas")), .size(number("bytes")),
                .text(traffic), .text(disk), .text(obstacle ?? time),
            ])
        }
        return table
    }

    private static func moves(_ moves: [AdminDocument], as heading: String) throws -> Table {
        let rows: [[Cell]] = try moves.map {
            [
                .text(
                    "\(try $0.text("topic"))-\(try $0.id("partition"))"
                        + ($0.json["kept"]?.boolValue == true ? " (deleted)" : "")
                ),
                .nodes(try $0.ids("from")),
                .nodes(try $0.ids("to")), .size($0.json["bytes"]?.integerValue),
                .text(try $0.text("reason")),
            ]
        }
        return Table([heading, "from", "to", "copies", "reason"], rows: rows)
    }
}
