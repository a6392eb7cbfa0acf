import Arguments
import KafkaProtocol
import Platform
import ReplicaPlanning

struct DecommissionCommand: Command {
    static let nodes = Positional<Int32>(
        .node,
        count: .oneOrMore,
        "The nodes to remove, up or down."
    )
    static let cancel = Flag("--cancel", "Let these draining nodes take replicas again.")
    static let spec = CommandSpec(
        "decommission",
        "Moves all replicas off nodes, and removes the nodes from the cluster.",
        details: """
            The nodes get no new replicas, hand theirs over, lose their vote on the metadata, and \
            exit. --admin must name a node that stays. After an interruption, run it again.
            """,
        parameters: [nodes, cancel] + MoveRun.parameters
    )

    private static let removalMilliseconds: Milliseconds = 30_000

    static func run(_ context: CommandContext) async throws {
        let asked = Set(context.arguments.all(nodes)).sorted()
        if context.arguments[cancel] { return try await undrain(asked, context) }
        var run = try await MoveRun(context, isPlanned: true)
        let admin = try AdminClient(context, avoiding: asked)
        var cluster = try await ClusterMembership(admin)
        let leaving = try members(asked, of: cluster, context)
        let nodeIDs = leaving.map(NodeID.init(_:))
        var moves = try await planMoves(off: nodeIDs, in: run.layout(of: cluster, admin), cluster)
        let stuck = try await survivors(without: leaving, of: cluster, admin, context)
        let elections =
            stuck.isEmpty
            ? "" : " Elect the complete survivor of \(counted(stuck.count, "partition")) first."
        let plan = try run.plan(
            moves,
            suffix: "Remove node \(list(leaving)). This cannot be undone." + elections
                + warning(moves, cluster)
        )
        guard try await plan.confirm(context) else { return }
        for id in leaving {
            let member = try cluster.member(id)
            // Level 1 cannot drain, and a dead node must not block the next level for ever.
            if member.isDraining || (member.state == .down && cluster.featureLevel < 2) { continue }
            try await admin.post("admin/cluster/drain-node/\(id)")
        }
        for row in stuck { try await row.elect(admin, context) }
        var count = 0
        // Until the drain took effect, new partitions could be placed on the nodes.
        repeat {
            try await run.refresh()
            cluster = try await ClusterMembership(admin)
            moves = try await planMoves(off: nodeIDs, in: run.layout(of: cluster, admin), cluster)
            count += moves.count + run.running.count
            try await run.carryOut(moves)
        } while !moves.isEmpty
        for id in leaving { try await remove(id, admin, context) }
        context.output.print(
            "Reassigned \(counted(count, "partition")), and removed node \(list(leaving)).",
            json: .object(["reassigned": .integer(count), "removed": Cell.nodes(leaving).json])
        )
    }

    /// The nodes that an operator has emptied get replicas only if the plan needs them.
    private static func planMoves(
        off leaving: [NodeID],
        in layout: ReplicaLayout,
        _ cluster: ClusterMembership
    ) throws -> [PartitionMove] {
        let emptied = cluster.members.filter(\.isEmptied).map { NodeID($0.id) }
        var sparing = layout
        for index in layout.nodes.indices where emptied.contains(layout.nodes[index].id) {
            sparing.nodes[index].state = .draining
        }
        if let moves = try? MovePlanner.decommission(leaving, in: sparing) { return moves }
        return try MovePlanner.decommission(leaving, in: layout)
    }

    /// The partitions that cannot move until a survivor is elected; refuses if one may lose records.
    private static func survivors(
        without leaving: [Int32],
        of cluster: ClusterMembership,
        _ admin: AdminClient,
        _ context: CommandContext
    ) async throws -> [SurvivorRow] {
        let stuck: [SurvivorRow]
        do {
            stuck = try await SurvivorRow.all(admin, context).filter {
                $0.replicas.contains(where: leaving.contains)
            }
        } catch let refusal as AdminClient.Refusal
            where refusal.status == 404 && cluster.featureLevel < 3
        {
            return []
        }
        let refused = stuck.filter { !$0.isComplete }
        guard refused.isEmpty else {
            throw CommandError(
                "without a majority, these cannot move: \(abridged(refused.map(\.name)))",
                remedy:
                    "start their nodes, delete and purge their topics, or see `chronik cluster elect --dry-run`"
            )
        }
        return stuck
    }

    private static func list(_ ids: [Int32]) -> String {
        ids.map(\.description).joined(separator: ", ")
    }

    /// The nodes that are still members, since an interrupted run may have removed some; fails if
    /// none is.
    private static func members(
        _ asked: [Int32],
        of cluster: ClusterMembership,
        _ context: CommandContext
    ) throws -> [Int32] {
        let known = asked.filter { id in cluster.members.contains { $0.id == id } }
        if known.isEmpty { _ = try cluster.member(asked[0]) }
        for id in asked where !known.contains(id) {
            context.output.note("Node \(id) is not a member.")
        }
        guard !known.contains(cluster.responder) else {
            throw CommandError(
                "node \(cluster.responder) cannot remove itself",
                remedy: "run this on a node that stays, or name one with --admin"
            )
        }
        return known
    }

    private static func warning(_ moves: [PartitionMove], _ cluster: ClusterMembership) -> String {
        let layout = cluster.layout(of: [])
        let narrowed = moves.filter { layout.rackCount(of: $0.to) < layout.rackCount(of: $0.from) }
        return narrowed.isEmpty
            ? "" : " \(counted(narrowed.count, "partition")) will be in fewer racks than now."
    }

    private static func remove(
        _ id: Int32,
        _ admin: AdminClient,
        _ context: CommandContext
    ) async throws {
        do {
            let path = "admin/cluster/remove-node/\(id)"
            try await admin.post(path, retryingFor: removalMilliseconds, context)
        } catch let refusal as AdminClient.Refusal where refusal.code == .keptReplicasMoving {
            // The metadata leader moves those replicas, in a time that depends on their size.
            context.output.note("Waiting: \(refusal.message).")
            try await remove(id, admin, context)
        } catch let refusal as AdminClient.Refusal where refusal.status == 404 {
            // An attempt that timed out may have removed the node.
            guard try await !ClusterMembership(admin).members.contains(where: { $0.id == id })
            else {
                throw refusal
            }
        }
    }

    private static func undrain(_ ids: [Int32], _ context: CommandContext) async throws {
        guard !context.arguments[Plan.dryRun] else {
            throw CommandError.usage("--cancel has no plan for --dry-run to print")
        }
        let admin = try AdminClient(context)
        for id in ids {
            let result = try await admin.post("admin/cluster/undrain-node/\(id)")
            context.output.print("Node \(id) takes replicas again.", json: result.json)
        }
        context.output.note(
            "Any moves under way go on; `chronik cluster reassign --cancel` ends them."
        )
    }
}

extension MovePlanner.Refusal: CommandErrorConvertible {
    var commandError: CommandError {
        switch self {
        case .tooFewNodes(let id, let replicas, let remaining):
            CommandError(
                "too few nodes would remain: \(id) has \(replicas) replicas, for \(remaining)",
                remedy:
                    "add a node first, or give it fewer replicas with `chronik cluster reassign`"
            )
        case .noNodeAvailable(let id, let unavailable):
            CommandError(
                "no node can take the replica of \(id); down or draining: node \(abridged(unavailable))",
                remedy: "start that node, or add one"
            )
        case .noRack(let id):
            CommandError("the replicas of \(id) would share a rack", remedy: "add a node")
        case .noSpace(let id, let bytes, let nodes):
            CommandError(
                "\(id) (\(Cell.size(bytes).text)) does not fit: too little free space is left on node"
                    + " \(abridged(nodes))",
                remedy: "add a node, enlarge a disk, or delete data"
            )
        }
    }
}
