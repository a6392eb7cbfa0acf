import Arguments
import KafkaClient
import KafkaProtocol
import Platform
import ReplicaPlanning

struct ReassignCommand: Command {
    static let topic = Positional<String>(.name("TOPIC"), count: .optional, "The topic.")
    static let partitions = Option<[Int32]>(
        "--partitions",
        short: "-p",
        ValueKind<Int32>.integer(0...Int32.max).list,
        "Its partitions [all]."
    )
    static let replicas = Option<[Int32]>(
        "--to",
        ValueKind<Int32>.node.list,
        "Their new replicas, the preferred leader first; the number of replicas may change."
    )
    static let cancel = Flag(
        "--cancel",
        "Take back all moves under way, and remove their throttle."
    )
    static let spec = CommandSpec(
        "reassign",
        "Moves partitions to the given nodes, or cancels the moves under way.",
        details: """
            It refuses a plan that does not fit the disks. Unless it only adds replicas, it pins the \
            topic: see `chronik cluster balancer`.
            """,
        parameters: [topic, partitions, replicas, cancel] + MoveRun.parameters
    )

    static func run(_ context: CommandContext) async throws {
        let arguments = context.arguments
        let name = arguments.all(topic).first
        if arguments[cancel], name == nil, arguments[replicas] == nil, arguments[partitions] == nil
        {
            return try await cancelMoves(context)
        }
        guard !arguments[cancel], let name, let target = arguments[replicas]?.map(NodeID.init(_:))
        else {
            throw CommandError.usage("give a topic and --to, or --cancel alone")
        }
        guard Set(target).count == target.count else {
            throw CommandError.usage("--to names a node twice")
        }
        var run = try await MoveRun(context)
        let all = run.partitions.filter { $0.id.topic == name }
        guard !all.isEmpty else {
            throw CommandError("there is no topic \(name)", remedy: "see `chronik topic list`")
        }
        let wanted = Set(arguments[partitions] ?? all.map(\.id.partition))
        if let unknown = wanted.subtracting(all.map(\.id.partition)).min() {
            throw CommandError(
                "there is no partition \(name)-\(unknown)",
                remedy: "name partitions from 0 to \(all.count - 1)"
            )
        }
        let moves = all.filter { wanted.contains($0.id.partition) && $0.replicas != target }
            .map { PartitionMove(partition: $0.id, from: $0.replicas, to: target) }
        if let away = moves.flatMap(\.added).first(where: {
            run.client.routes.brokers[$0.rawValue] == nil
        }) {
            throw CommandError(
                "node \(away) is down, or not a member",
                remedy: "name nodes that `chronik cluster members` shows as up"
            )
        }
        try await run.perform(moves, settled: "The replicas are on these nodes already.")
    }

    private static func cancelMoves(_ context: CommandContext) async throws {
        var run = try await MoveRun(context)
        let rows: [[Cell]] = run.running.sorted { $0.key < $1.key }.map {
            [.text($0.key.topic), .integer($0.key.partition), .nodes($0.value)]
        }
        let moves = counted(rows.count, "move")
        if !rows.isEmpty || context.arguments[Plan.dryRun] {
            let steps = Table(["topic", "partition", "to"], rows: rows)
            guard try await Plan("Cancel \(moves).", steps: steps).confirm(context) else { return }
        }
        try await run.cancel()
        context.output.print(
            "Cancelled \(moves).",
            json: .object(["cancelled": .integer(rows.count)])
        )
    }
}

struct RebalanceCommand: Command {
    static let spec = CommandSpec(
        "rebalance",
        "Evens out bytes, traffic, replicas and preferred leaders over the nodes.",
        details: """
            It plans as the balancer does, and then evens out the numbers as far as the load allows. It \
            includes internal and pinned topics. After an interruption, run it again.
            """,
        parameters: MoveRun.parameters
    )

    static func run(_ context: CommandContext) async throws {
        var run = try await MoveRun(context, isPlanned: true)
        let admin = try AdminClient(context)
        let layout = try await run.layout(of: ClusterMembership(admin), admin)
        let away = layout.nodes.filter { $0.state == .down }.map(\.id)
        guard away.isEmpty else {
            throw CommandError(
                "a rebalance needs every node up; not up: node \(abridged(away))",
                remedy: "wait for it, or take it out with `chronik cluster decommission`"
            )
        }
        if run.unratedCount > 0, layout.nodes.count > 1 {
            context.output.warn(
                "the traffic of \(counted(run.unratedCount, "partition")) is not known yet, and is"
                    + " left out; measuring it takes a minute and feature level 5"
            )
        }
        let overloaded = MovePlanner(layout).overloaded
        let settled =
            overloaded.isEmpty
            ? "The cluster is balanced."
            : "Node \(abridged(overloaded)) has over 1.2 times the mean of bytes or traffic, but no move"
                + " was found that fits and helps."
        try await run.perform(MovePlanner.rebalance(layout), settled: settled)
    }
}
