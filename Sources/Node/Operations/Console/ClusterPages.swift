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

/// The console's overview, its list of nodes, and the recovery points.
struct ClusterPages {
    let client: ConsoleContext

    private var admin: any AdminView { client.sources.admin }

    private func requireDescribe() throws(ConsoleError) {
        try client.require(.describe, on: .cluster, for: .describeCluster)
    }

    func overview() async throws(ConsoleError) -> JSONValue {
        try requireDescribe()
        async let asked = (
            admin.health(), client.statistics.partitions(), client.statistics.groups(.summaries)
        )
        let activities = await client.activities()
        let nodes = client.cluster.nodeIDs
        // Asked second, so that each sample of the activities has its errors.
        let errors = ErrorHistory(
            of: await recentErrors(on: activities.keys.sorted()),
            among: nodes.count
        )
        let (health, partitions, groups) = await asked
        let alive = nodes.count(where: client.cluster.isLive)
        return await client.worker.run { [client] in
            let topics = client.image.sortedTopics.filter { !$0.isInternal }
            let late = client.missingNodes(of: client.image.sortedTopics, found: partitions)
            let size = partitions.values.reduce(0) { $0 &+ ($1.leader?.localBytes ?? 0) }
            return .object([
                "health": client.caller.json(of: health), "nodes": .integer(nodes.count),
                "nodes_alive": .integer(alive), "topics": .integer(topics.count),
                "partitions": .integer(topics.reduce(0) { $0 + $1.partitions.count }),
                "groups": .integer(groups.groups.count), "size_bytes": .integer(size),
                "interval_ms": .integer(NodeActivity.intervalMilliseconds.rawValue),
                "history": .array(
                    Self.history(of: Array(activities.values), errors, among: nodes.count)
                ),
                "errors": .array(errors.mostFrequent), "errors_complete": .bool(errors.isComplete),
                "missing_nodes": .nodes(
                    nodes.filter { activities[$0] == nil || late.contains($0) }
                ),
            ])
        }
    }

    /// Below feature level 5, only this node's errors and traffic rates are known.
    private func othersAtLevel5(among nodes: [NodeID]) -> [NodeID] {
        client.image.featureLevel >= .level5 ? nodes.filter { $0 != client.cluster.nodeID } : []
    }

    private func recentErrors(on nodes: [NodeID]) async -> [[ErrorSample]] {
        let results = await client.concurrently(othersAtLevel5(among: nodes)) { [client] in
            try await client.send(ConsoleService.errorsCall, (), to: $0)
        }
        return [client.sources.service.activity.recentErrors]
            + results.compactMap { try? $0.result.get() }
    }

    private static func history(
        of nodes: [NodeActivity],
        _ errors: ErrorHistory,
        among count: Int
    ) -> [JSONValue] {
        let end = NodeActivity.commonEnd(of: nodes.compactMap { $0.samples.last?.time })
        let byTime = Dictionary(
            grouping: nodes.flatMap(\.samples).filter { $0.time <= end },
            by: \.time
        )
        return byTime.sorted { $0.key < $1.key }.suffix(NodeActivity.maxSamples).map {
            time,
            samples in
            func slowest(_ part: (NodeActivity.Sample) -> Int64) -> JSONValue {
                let known: [Int64] = samples.map(part).filter { $0 >= 0 }
                let milliseconds: Double? = known.max().map { Double($0) / 1_000 }
                return .rounded(milliseconds)
            }
            return .object([
                "time_ms": .integer(time.rawValue), "bytes_in_per_second": rate(samples, \.bytesIn),
                "bytes_out_per_second": rate(samples, \.bytesOut),
                "records_in_per_second": rate(samples, \.recordsIn),
                "produce_p50_ms": slowest(\.median), "produce_p99_ms": slowest(\.p99),
                "refused_per_second": errors.rate(at: time, \.refused),
                "failed_per_second": errors.rate(at: time, \.failed),
                "partial": .bool(samples.count < count),
            ])
        }
    }

    private static func rate(
        _ samples: [NodeActivity.Sample],
        _ part: (NodeActivity.Sample) -> Int64
    ) -> JSONValue {
        guard !samples.isEmpty else { return .null }
        let sum = samples.reduce(0.0) { $0 + Double(part($1)) }
        return .rounded(sum * 1_000 / Double(NodeActivity.intervalMilliseconds.rawValue))
    }

    func nodes() async throws(ConsoleError) -> JSONValue {
        try requireDescribe()
        let activities = await client.activities()
        let traffic = await trafficRates(on: activities.keys.sorted())
        let (cluster, partitions) = (await admin.members(), await admin.partitions())
        return await client.worker.run {
            var (replicas, leaders) = ([Int32: Int](), [Int32: Int]())
            for partition in partitions where partition.topic != MetadataPartition.id.topic {
                for node in partition.replicas { replicas[node, default: 0] += 1 }
                if let node = partition.leader { leaders[node, default: 0] += 1 }
            }
            let nodes = cluster.members.map { member in
                JSONValue.object([
                    "member": member.json,
                    "metadata_leader": .bool(member.id == cluster.metadataLeader),
                    "replicas": .integer(replicas[member.id] ?? 0),
                    "leaders": .integer(leaders[member.id] ?? 0),
                    "status": activities[NodeID(member.id)].map(Self.status) ?? .null,
                    "traffic": (traffic[NodeID(member.id)] ?? BilledTraffic()).json,
                ])
            }
            let sum = BilledTraffic(
                sumOf: cluster.members.map { traffic[NodeID($0.id)] ?? BilledTraffic() }
            )
            return .object(["nodes": .array(nodes), "traffic": sum.json])
        }
    }

    private func trafficRates(on nodes: [NodeID]) async -> [NodeID: BilledTraffic] {
        let results = await client.concurrently(othersAtLevel5(among: nodes)) { [client] in
            try await client.send(ConsoleService.trafficCall, (), to: $0)
        }
        let own = [client.cluster.nodeID: client.sources.service.activity.trafficRates]
        return results.reduce(into: own) { $0[$1.item] = try? $1.result.get() }
    }

    private static func status(_ node: NodeActivity) -> JSONValue {
        let last = Array(node.samples.suffix(1))
        return .object([
            "version": .string(node.release),
            "uptime_ms": .integer(node.uptimeMilliseconds.rawValue),
            "connections": .integer(node.connections),
            "disk_free_bytes": .optional(node.freeBytes < 0 ? nil : node.freeBytes),
            "disk_total_bytes": .optional(node.totalBytes < 0 ? nil : node.totalBytes),
            "bytes_in_per_second": rate(last, \.bytesIn),
            "bytes_out_per_second": rate(last, \.bytesOut),
        ])
    }

    func balancer() async throws(ConsoleError) -> JSONValue {
        try requireDescribe()
        do {
            let status = try await client.sources.balancer.status()
            return status.json(isVisible: client.caller.mayDescribe(topic:))
        } catch {
            throw ConsoleError(balancer: error)
        }
    }

    func links() async throws(ConsoleError) -> JSONValue {
        try requireDescribe()
        return try await client.sources.links.respond(to: .list, for: client.caller.linkAudience)
    }

    func recoveryPoints() async throws(ConsoleError) -> JSONValue {
        try requireDescribe()
        return try await admin.recoveryPoints().json()
    }
}
