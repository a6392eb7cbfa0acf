import Arguments
import KafkaProtocol
import Platform

struct MembersCommand: Command {
    static let spec = CommandSpec(
        "members",
        "Lists the nodes, with their replicas, their leaderships and how full their disks are."
    )

    static func run(_ context: CommandContext) async throws {
        let admin = try AdminClient(context)
        let cluster = try await ClusterMembership(admin)
        let partitions = try await PartitionState.all(admin).filter {
            $0.id.topic != PartitionState.metadataTopic
        }
        let disks = await UsageCommand.fullness(admin)
        let rows: [[Cell]] = cluster.members.map { member in
            let role =
                cluster.metadataLeader == Int64(member.id)
                ? "leader" : member.isVoter ? "voter" : nil
            return [
                .integer(member.id), .text(member.state.rawValue), .bool(member.isDraining),
                .text(role), .text(member.rack),
                .integer(partitions.count { $0.replicas.contains(member.id) }),
                .integer(partitions.count { $0.leader == Int64(member.id) }),
                .text(member.kafkaAddress), .text(member.raftAddress),
                disks[member.id] ?? Cell.none,
            ]
        }
        let columns = [
            "node", "state", "draining", "metadata", "rack", "replicas", "leaders", "kafka_address",
            "raft_address", "disk",
        ]
        context.output.print(Table(columns, rows: rows))
    }
}

struct TransferCommand: Command {
    static let topic = Positional<String>(
        .name("TOPIC"),
        "The topic, or \(PartitionState.metadataTopic) for the metadata."
    )
    static let partition = Positional<Int32>(.integer(0...Int32.max, "PARTITION"), "Its partition.")
    static let node = Positional<Int32>(.node, "The replica that is to lead.")
    static let spec = CommandSpec(
        "transfer",
        "Transfers the leadership of a partition.",
        details: """
            Leadership returns to the first replica after ten seconds. To move it permanently, reassign \
            the partition with the node first.
            """,
        parameters: [topic, partition, node]
    )

    static func run(_ context: CommandContext) async throws {
        let arguments = context.arguments
        let (name, index, target) = (arguments[topic], arguments[partition], arguments[node])
        // A slash would change the request's path.
        guard !name.contains("/") else { throw CommandError.usage("'\(name)' is not a topic name") }
        let result = try await AdminClient(context).post(
            "admin/cluster/transfer-leader/\(name)/\(index)/\(target)"
        )
        let verb = try result.flag("changed") ? "now leads" : "already leads"
        context.output.print("Node \(target) \(verb) \(name)-\(index).", json: result.json)
    }
}

struct ReplaceCommand: Command {
    static let node = Positional<Int32>(.node, "The node whose disk is lost; it must be down.")
    static let spec = CommandSpec(
        "replace",
        "Gives up a node's lost disk, so that the node can start with an empty one.",
        parameters: [node] + Plan.parameters
    )

    /// A node that has just stopped counts as alive for a few seconds.
    private static let fencingMilliseconds: Milliseconds = 15_000

    static func run(_ context: CommandContext) async throws {
        let id = context.arguments[node]
        let admin = try AdminClient(context)
        let cluster = try await ClusterMembership(admin)
        let state = try cluster.member(id).state
        guard state != .up else {
            throw CommandError(
                "node \(id) is up",
                remedy:
                    "stop it first; to take it out of the cluster, use `chronik cluster decommission`"
            )
        }
        let held = try await PartitionState.all(admin).filter {
            $0.replicas.contains(id) && $0.id.topic != PartitionState.metadataTopic
        }
        var lost = held.filter { $0.replicas.count < 3 }
        if cluster.featureLevel >= 3 {
            let stuck = Set(
                try await SurvivorRow.all(admin, context).filter { !$0.isComplete }.map(\.id)
            )
            lost = held.filter { stuck.contains($0.id) }
        }
        var summary =
            "Give up the disk of node \(id), and refill "
            + "\(counted(held.count - lost.count, "replica")) from the other nodes."
        if !lost.isEmpty {
            summary +=
                " These have no majority without it, and stay without a leader (see `chronik cluster elect`):"
        }
        let rows: [[Cell]] = lost.map {
            [.text($0.id.topic), .integer($0.id.partition), .nodes($0.replicas)]
        }
        let plan = Plan(summary, steps: Table(["topic", "partition", "replicas"], rows: rows))
        guard try await plan.confirm(context) else { return }
        let result = try await admin.post(
            "admin/cluster/replace-node/\(id)",
            retryingFor: fencingMilliseconds,
            context
        )
        context.output.print(
            "Start node \(id) with an empty data directory, and never with the old one.",
            json: result.json
        )
    }
}
