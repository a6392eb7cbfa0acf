import Platform
import Security

/// A request that reads the state of the node or its cluster.
enum ClusterQuery {
    case metrics, members, partitions, health, cachedWrites, survivors, startChecks, recoveryPoints

    /// Asks the node, and returns the function that renders the response.
    func ask(
        _ node: any AdminView,
        for caller: AdminCaller
    ) async -> @Sendable () -> AdminResponse {
        switch self {
        case .metrics:
            await node.sampleMetrics()
            return {
                AdminResponse(
                    status: 200,
                    contentType: MetricsRegistry.contentType,
                    body: caller.visible(metrics: node.metrics.prometheusText())
                )
            }
        case .members:
            let members = await node.members()
            return { .json(members.json) }
        case .partitions:
            let partitions = await node.partitions()
            return {
                let visible = partitions.filter { caller.mayDescribe(topic: $0.topic) }
                return .json(.object(["partitions": .array(visible.map(\.json))]))
            }
        case .health:
            let health = await node.health()
            return { .json(health.json(for: caller)) }
        case .cachedWrites:
            let partitions = await node.health().cachedWrites
            return {
                let visible = partitions.filter { caller.mayDescribe(topic: $0.topic) }
                return .json(.object(["partitions": .array(visible.map(\.json))]))
            }
        case .survivors:
            let plans = await node.survivorPlans()
            return {
                let visible = plans.filter { caller.mayDescribe(topic: $0.topic) }
                return .json(.object(["partitions": .array(visible.map(\.json))]))
            }
        case .startChecks:
            let checks = await node.startChecks().sorted { $0.key < $1.key }
            return {
                .json(.object(["nodes": .array(checks.map { $1.json(of: $0, for: caller) })]))
            }
        case .recoveryPoints:
            let listing = await node.recoveryPoints()
            return { listing.response(to: caller) }
        }
    }
}

/// A request that needs Alter on the cluster, and is audited.
enum ClusterChange {
    case takeRecoveryPoint, takeOverBucket
    case verifyRecoveryPoint(String, position: Int32)
    case transfer(topic: String, partition: Int32, to: Int32)
    case elect(topic: String, partition: Int32, to: Int32, isUnclean: Bool)
    case replace(node: Int32)
    case remove(node: Int32)
    case drain(node: Int32, isDraining: Bool)

    func response(from node: any AdminView, to caller: AdminCaller) async -> AdminResponse {
        switch self {
        case .takeRecoveryPoint: await node.takeRecoveryPoint().response(to: caller)
        case .takeOverBucket: await node.takeOverBucket().response
        case .verifyRecoveryPoint(let id, let position):
            await node.verifyRecoveryPoint(id, from: Int(position)).response(to: caller)
        case .transfer(let topic, let partition, let to):
            await node.transferLeadership(topic: topic, partition: partition, to: to)
                .response(topic: topic, partition: partition, to: to)
        case .elect(let topic, let partition, let to, let unclean):
            await node.electSurvivor(
                topic: topic,
                partition: partition,
                node: to,
                isUnclean: unclean
            )
            .response(topic: topic, partition: partition, to: to)
        case .replace(let id): await node.replaceNode(id).response(of: id, "may_be_replaced")
        case .remove(let id): await node.removeNode(id).response(of: id, "removed")
        case .drain(let id, let isDraining):
            await node.setDraining(isDraining, of: id)
                .response(of: id, isDraining ? "draining" : "active")
        }
    }
}
