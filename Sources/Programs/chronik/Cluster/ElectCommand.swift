import Arguments
import KafkaProtocol
import Platform

/// A partition without a majority, as the admin port plans its election.
struct SurvivorRow {
    /// A node that has just stopped counts as alive for a few seconds.
    private static let settlingMilliseconds: Milliseconds = 15_000

    let id: TopicPartition
    let replicas: [Int32]
    let verdict: String
    let survivor: Int32?
    let message: String
    /// The topic and the partition as operators know them; a deleted topic is stored under another name.
    let topicName: String
    let name: String

    var isComplete: Bool { verdict == "complete" }

    static func all(_ admin: AdminClient, _ context: CommandContext) async throws -> [SurvivorRow] {
        try await context.poll(milliseconds: settlingMilliseconds) {
            try await admin.get("admin/cluster/survivors").list("partitions").map(SurvivorRow.init)
        } until: { rows in
            !rows.contains { $0.verdict == "undecided" }
        }
    }

    private init(_ document: AdminDocument) throws {
        id = TopicPartition(
            topic: try document.text("topic"),
            partition: try document.id("partition")
        )
        replicas = try document.ids("replicas")
        verdict = try document.text("verdict")
        survivor = try? document.id("survivor")
        message = try document.text("message")
        let topic = document.json["former_topic"]?.stringValue ?? id.topic
        let mark = document.json["kept_as"]?.stringValue.map { " (\($0))" } ?? ""
        (topicName, name) = (topic + mark, "\(topic)-\(id.partition)\(mark)")
    }

    /// What a plan says about the partition.
    func sentence(isElected: Bool) -> String {
        let partition = "\(name), whose replicas are on \(named("node", replicas))"
        guard let survivor else { return "Elect nobody for \(partition): \(message)" }
        return
            "\(isElected ? "Elect" : "Do not elect") node \(survivor) for \(partition): \(message)"
    }

    /// Elects the survivor; the node refuses if the plan has become worse since it was shown.
    func elect(_ admin: AdminClient, _ context: CommandContext) async throws {
        guard let survivor else { throw CommandError("\(name): \(message)") }
        let route = isComplete ? "elect-survivor" : "elect-unclean"
        _ = try await context.poll(milliseconds: Self.settlingMilliseconds) {
            try await admin.post("admin/cluster/\(route)/\(id.topic)/\(id.partition)/\(survivor)")
        }
    }
}

struct ElectCommand: Command {
    static let topic = Option<String>("--topic", .name("TOPIC"), "Only partitions of this topic.")
    static let acceptsLoss = Flag(
        "--accept-data-loss",
        "Also elect replicas that may lack acknowledged records."
    )
    static let spec = CommandSpec(
        "elect",
        "Lets partitions without a majority go on from their best replica that is up.",
        details: """
            The plan says what may be lost. The other replicas are quarantined and copied anew when \
            their nodes return. Exits with 1 if a partition stays without a majority.
            """,
        parameters: [topic, acceptsLoss] + Plan.parameters
    )

    static func run(_ context: CommandContext) async throws {
        let admin = try AdminClient(context)
        let name = context.arguments[topic]
        if let name, try await !PartitionState.all(admin).contains(where: { $0.id.topic == name }) {
            throw CommandError("there is no topic '\(name)'", remedy: "see `chronik topic list`")
        }
        let found = try await SurvivorRow.all(admin, context).filter {
            name == nil || $0.id.topic == name
        }
        let mayLose = context.arguments[acceptsLoss]
        let isElected = { (row: SurvivorRow) in row.isComplete || (mayLose && row.survivor != nil) }
        let elected = found.filter(isElected)
        let rows: [[Cell]] = found.map {
            [
                .text($0.topicName), .integer($0.id.partition), .nodes($0.replicas),
                .integer($0.survivor), .bool(isElected($0)), .text($0.message),
            ]
        }
        let summary =
            "Elect a survivor for \(elected.count) of \(counted(found.count, "partition")) without a majority; "
            + "\(elected.count { !$0.isComplete }) may lose acknowledged records."
        let columns = ["topic", "partition", "replicas", "survivor", "elect", "outcome"]
        let plan = Plan(summary, steps: Table(columns, rows: rows))
            .worded(as: [summary] + found.map { listItem($0.sentence(isElected: isElected($0))) })
        if !found.isEmpty { guard try await plan.confirm(context) else { return } }
        for row in elected { try await row.elect(admin, context) }
        context.output.print(
            found.isEmpty
                ? "Every partition has a majority."
                : "Elected \(counted(elected.count, "survivor")).",
            json: .object(["elected": .integer(elected.count)])
        )
        let left = found.filter { !isElected($0) }
        guard left.isEmpty else {
            throw CommandError(
                "still without a majority: \(abridged(left.map(\.name)))",
                remedy: left.contains { $0.survivor != nil }
                    ? "start their nodes, or add --accept-data-loss" : left[0].message
            )
        }
    }
}
