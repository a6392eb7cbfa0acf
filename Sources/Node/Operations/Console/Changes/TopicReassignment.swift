import Admin
import Balancing
import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import Security

/// Starts to give a topic's partitions another number of replicas, or other nodes.
struct TopicReassignment: ConsoleChange {
    private struct Move {
        let id: TopicPartition
        let from: [NodeID]
        let to: [NodeID]

        var added: [NodeID] { to.filter { !from.contains($0) } }
        var removed: [NodeID] { from.filter { !to.contains($0) } }
    }

    private let topic: String
    private let moves: [Move]
    private let statistics: [TopicPartition: PartitionStatistics]
    let plan: ChangePlan

    init(_ parameters: ConsoleParameters, client: ConsoleContext) async throws(ConsoleError) {
        try client.require(.alter, on: .cluster, for: .alterPartitionReassignments)
        let name = try parameters.text("topic")
        let topic = try client.topic(name, for: .describe, .alterPartitionReassignments)
        let chosen = try parameters.partitions(of: topic)
        let partitions = chosen.map { topic.partitions[Int($0)] }
        if let busy = partitions.first(where: \.assignment.isReassigning) {
            throw ConsoleError(
                409,
                "\(name)-\(busy.index) is being moved; wait for that, or end all moves with "
                    + "`chronik cluster reassign --cancel`"
            )
        }
        let (targets, goal) = try await Self.targets(of: chosen, in: topic, parameters, client)
        let moves = partitions.compactMap { partition -> Move? in
            guard let target = targets[partition.index], Set(target) != Set(partition.replicas)
            else { return nil }
            let id = TopicPartition(topic: name, partition: partition.index)
            return Move(id: id, from: partition.replicas, to: target)
        }
        try await Self.requireFeasible(moves, client)
        var plan = ChangePlan(
            resource: "topic:\(name)",
            summary: "Nothing changes: these partitions of \(name) already have \(goal)."
        )
        if !moves.isEmpty {
            let warnings = Self.warnings(about: moves, client)
            // Loads change all the time, so the planner's choice of nodes is not part of the basis.
            plan = ChangePlan(
                resource: plan.resource,
                summary: "Change \(counted(moves.count, "partition")) of \(name) to \(goal).",
                details: Self.details(of: moves, in: name, isByLoad: !parameters.has("nodes")),
                warnings: warnings,
                basis:
                    "\(topic.id) \(moves.map { [$0.id.partition] + $0.from.sorted() }) \(warnings)"
            )
        }
        statistics = await client.statistics.partitions(of: [name])
        (self.topic, self.moves, self.plan) = (name, moves, plan)
    }

    private static func targets(
        of partitions: [Int32],
        in topic: MetadataImage.Topic,
        _ parameters: ConsoleParameters,
        _ client: ConsoleContext
    ) async throws(ConsoleError) -> ([Int32: [NodeID]], goal: String) {
        guard parameters.has("nodes") != parameters.has("replication_factor") else {
            throw ConsoleError(400, "give either replication_factor or nodes")
        }
        let known = client.cluster.nodeIDs
        if parameters.has("nodes") {
            let nodes = try parameters.list("nodes", of: "ids among \(list(known))") { value in
                known.first { Int64($0.rawValue) == value.integerValue }
            }
            guard !nodes.isEmpty, Set(nodes).count == nodes.count else {
                throw ConsoleError(400, "nodes must name at least one node, and none twice")
            }
            var targets: [Int32: [NodeID]] = [:]
            for partition in partitions {
                // The nodes take turns as the preferred leader.
                let first = Int(partition) % nodes.count
                targets[partition] = Array(nodes[first...] + nodes[..<first])
            }
            let noun = nodes.count == 1 ? "node" : "nodes"
            return (targets, "\(counted(nodes.count, "replica")), on \(noun) \(list(nodes))")
        }
        let count = try parameters.integer("replication_factor", in: 1...max(1, known.count))
        do {
            let all = try await client.sources.balancer.targets(
                of: Set(partitions),
                inTopic: topic.name,
                replicas: count
            )
            return (Dictionary(all.map { ($0.partition, $1) }) { $1 }, counted(count, "replica"))
        } catch {
            throw ConsoleError(balancer: error)
        }
    }

    private static func requireFeasible(
        _ moves: [Move],
        _ client: ConsoleContext
    ) async throws(ConsoleError) {
        for node in Set(moves.flatMap(\.added)).sorted() {
            let isDraining = client.image.broker(node)?.isDraining == true
            guard isDraining || !client.cluster.isLive(node) else { continue }
            let state = isDraining ? "draining" : "down"
            throw ConsoleError(409, "node \(node) is \(state) and takes no replica; choose another")
        }
        for move in moves {
            for nodes in [move.from, move.to] {
                let down = nodes.filter { !client.cluster.isLive($0) }
                guard 2 * down.count >= nodes.count else { continue }
                throw ConsoleError(
                    409,
                    "\(move.id) can move only with a majority of nodes \(list(nodes)); down: "
                        + "\(list(down)). Start those, or see `chronik cluster health`"
                )
            }
        }
        if let reason = await client.sources.balancer.refusal(of: moves.map { ($0.id, $0.to) }) {
            throw ConsoleError(409, reason)
        }
    }

    private static func details(of moves: [Move], in topic: String, isByLoad: Bool) -> [String] {
        var details = isByLoad ? ["The nodes are chosen by their load when you confirm."] : []
        if moves.contains(where: { !$0.added.isEmpty }) {
            details.append("This sets no throttle for the copies; `chronik cluster reassign` does.")
        }
        if moves.contains(where: { !$0.removed.isEmpty }) {
            details.append(
                "The balancer will then move the topic only to heal it, until "
                    + "`chronik cluster balancer unpin \(topic)`."
            )
        }
        return details
    }

    private static func warnings(about moves: [Move], _ client: ConsoleContext) -> [String] {
        func racks(_ nodes: [NodeID]) -> Int {
            Set(nodes.compactMap { client.image.broker($0)?.rack }).count
        }
        func warning(_ text: String, where applies: (Move) -> Bool) -> String? {
            let count = moves.count(where: applies)
            return count == 0 ? nil : "\(counted(count, "partition")) will \(text)."
        }
        let fragility: String? =
            switch moves.first?.to.count {
            case 1: "With one replica, one node's failure stops or loses a partition."
            case 2: "Two replicas tolerate no failure, because a majority is both."
            default: nil
            }
        return [
            warning("have fewer replicas than now") { $0.to.count < $0.from.count },
            fragility,
            warning("be in fewer racks than now") { racks($0.to) < racks($0.from) },
            warning("keep a replica on a node that is down") {
                !$0.to.allSatisfy(client.cluster.isLive)
            },
        ].compactMap(\.self)
    }

    private static func list(_ nodes: [NodeID]) -> String {
        nodes.map { "\($0)" }.joined(separator: ", ")
    }

    func response(summary: String, isDryRun: Bool) -> JSONValue {
        func bytes(_ replicas: [ReplicaStatistics?]) -> JSONValue {
            let known = replicas.compactMap { $0?.localBytes }
            let sum: Int64 = known.reduce(0, &+)
            return .optional(known.count == replicas.count ? sum : nil)
        }
        let nodes = Set(moves.flatMap { $0.added + $0.removed }).sorted().map { node in
            let added = moves.filter { $0.added.contains(node) }
            let removed = moves.filter { $0.removed.contains(node) }
            return JSONValue.object([
                "id": .node(node), "added": .integer(added.count),
                "added_bytes": bytes(added.map { statistics[$0.id]?.leader }),
                "removed": .integer(removed.count),
                "removed_bytes": bytes(removed.map { statistics[$0.id]?.replicas[node] }),
            ])
        }
        let members = plan.members(summary: summary, isDryRun: isDryRun)
        return .object(members + [(name: "nodes", value: .array(nodes))])
    }

    func apply(as client: ConsoleContext) async throws(ConsoleError) -> String {
        guard !moves.isEmpty else { return plan.summary }
        var entry = AlterPartitionReassignmentsRequest.ReassignableTopic()
        entry.name = topic
        entry.partitions = moves.map { move in
            var partition = AlterPartitionReassignmentsRequest.ReassignablePartition()
            (partition.partitionIndex, partition.replicas) = (
                move.id.partition, move.to.map(\.rawValue)
            )
            return partition
        }
        var request = AlterPartitionReassignmentsRequest()
        (request.topics, request.timeoutMs) = ([entry], ConsoleContext.changeTimeoutMilliseconds)
        let response = try await client.send(request, version: 0)
        try ConsoleError.check(response.errorCode, response.errorMessage)
        var results: [Int32: Result<Void, ConsoleError>] = [:]
        for result in response.responses.flatMap(\.partitions) {
            let error = ConsoleError(code: result.errorCode, message: result.errorMessage)
            results[result.partitionIndex] = error.map { .failure($0) } ?? .success(())
        }
        try ConsoleError.check(partitions: results)
        return "Began to change the replicas of \(counted(moves.count, "partition"))."
    }
}
