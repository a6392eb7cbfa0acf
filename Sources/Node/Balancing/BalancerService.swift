import Admin
import Bytes
import ClusterMetadata
import ControlPlane
import KafkaProtocol
import NodeCore
import Platform
import ReplicaPlanning

/// The balancer as any node's APIs reach it: docs/operate/balancing.md.
///
/// Nothing here checks ACLs.
package final class BalancerService: NodeCallHandler, BalancerBackend {
    private static let statusCall = NodeCall(
        .balancerStatus,
        request: .nothing,
        response: BalancerStatus.layout
    )
    private static let trafficCall = NodeCall(
        .balancerTraffic,
        request: .nothing,
        response: Layout<[UInt64: Int64]>.dictionary(UInt64.layout, Int64.layout)
    )

    private let cluster: ClusterState
    private let collector: LoadCollector
    private let driver: BalancerDriver
    private let spaceCheck: SpaceCheck

    package init(
        _ cluster: ClusterState,
        staticConfigs: [String: String],
        metrics: MetricsRegistry,
        on platform: any HostPlatform
    ) {
        self.cluster = cluster
        collector = LoadCollector(
            cluster: cluster,
            worker: platform.makeWorker(name: "balancer"),
            disk: TimedWorkers([platform.makeWorker(name: "balancer-disk")], loop: cluster.loop),
            staticConfigs: staticConfigs
        )
        driver = BalancerDriver(collector, metrics: metrics)
        spaceCheck = SpaceCheck(collector)
    }

    /// Call this once the node's replicas have started.
    package func start(calls: NodeCallRouter) async {
        calls.register(collector)
        calls.register(self)
        await driver.start()
    }

    package func stop() async { await driver.stop() }

    package var routes: [any NodeCallRoute] {
        [
            Self.statusCall.route { _, _ in await self.driver.status() },
            Self.trafficCall.route { _, _ in await self.ownTraffic() },
        ]
    }

    // MARK: The leader's view

    package func status() async throws(MetadataError) -> BalancerStatus {
        try await askLeader(Self.statusCall) { await driver.status() }
    }

    private func ownTraffic() async -> [UInt64: Int64] {
        let averages = await driver.traffic
        return await collector.worker.run { averages?.totals ?? [:] }
    }

    private func askLeader<Response>(
        _ call: NodeCall<Void, Response>,
        here: () async -> Response
    ) async throws(MetadataError) -> Response {
        guard let network = cluster.network, cluster.image.featureLevel >= .level5 else {
            return await here()
        }
        guard let leader = await cluster.metadataLeader() else {
            throw .init(.coordinatorNotAvailable, "the metadata has no leader at the moment")
        }
        if leader == cluster.nodeID { return await here() }
        guard let response = try? await network.send(call, (), to: leader, within: .seconds(8))
        else {
            throw .init(
                .requestTimedOut,
                "node \(leader), which runs the balancer, did not respond"
            )
        }
        return response
    }

    package func respond(
        to route: BalancerRoute,
        isVisible: @escaping @Sendable (String) -> Bool
    ) async throws(ConsoleError) -> JSONValue {
        do throws(MetadataError) {
            switch route {
            case .status: return try await status().json(isVisible: isVisible)
            case .traffic:
                let (rates, image) = (
                    try await askLeader(Self.trafficCall, here: ownTraffic), cluster.image
                )
                return await collector.worker.run {
                    let visible = image.sortedTopics.filter { isVisible($0.name) }
                    let racks = visible.compactMap { topic in
                        topic.preferredRack.map { (topic.name, JSONValue.string($0)) }
                    }
                    let topics = visible.map { topic in
                        (
                            topic.name,
                            JSONValue.array(topic.partitions.map { .optional(rates[$0.groupID]) })
                        )
                    }
                    return .object([
                        "bytes_per_second": .object(topics), "preferred_racks": .object(racks),
                    ])
                }
            case .pin(let topic, let isPinned):
                // A leader of an earlier release could not read the command.
                try cluster.image.require(.level5, for: "the balancer")
                try await cluster.metadata.write(MetadataCommand(.pin(topic: topic, isPinned)))
                    .requireDone()
                return .object(["topic": .string(topic), "pinned": .bool(isPinned)])
            }
        } catch {
            let statuses: [ErrorCode: Int] = [.unknownTopicOrPartition: 404, .invalidRequest: 409]
            throw ConsoleError(statuses[error.code] ?? 503, error.message)
        }
    }

    // MARK: Reassignments by hand

    /// Why these reassignments do not fit the disks, beside the moves under way.
    ///
    /// A node that does not respond is not checked here; it refuses a replica that does not fit.
    package func refusal(of targets: [(TopicPartition, [NodeID])]) async -> String? {
        let image = cluster.image
        let addsReplica = targets.contains { id, target in
            let partition = image.topic(id.topic)?.partitions[checked: id.partition]
            return partition.map { !target.allSatisfy($0.replicas.contains) } ?? false
        }
        guard cluster.network != nil, addsReplica else { return nil }
        return await spaceCheck.shortage(for: targets).map { "\($0); \(SpaceShortage.remedy)" }
    }

    /// The replicas of these partitions, if they are to have so many.
    package func targets(
        of partitions: Set<Int32>,
        inTopic name: String,
        replicas count: Int
    ) async throws(MetadataError) -> [(TopicPartition, [NodeID])] {
        let survey = await collector.survey()
        guard survey.image.topic(name) != nil else {
            throw .init(.unknownTopicOrPartition, "topic \(name.quotedInput) does not exist")
        }
        let targets = await collector.worker.run {
            var usage = survey.usage
            usage.loads = MovePlanner(survey.layout).loads
            let others = survey.layout.nodes.count { $0.state == .up }
            var placement = usage.placement(
                in: survey.image,
                without: others >= count ? Set(survey.emptied) : []
            )
            return survey.layout.partitions.filter {
                $0.id.topic == name && partitions.contains($0.id.partition)
            }.map { planned in
                // The first replica is the last to be dropped.
                let leader = survey.partition(planned.id).flatMap(
                    PlacementRules(survey.image).preferredLeader
                )
                let replicas = planned.replicas.sorted { $0 == leader && $1 != leader }
                let kept = placement.reduce(replicas, to: count, bytes: planned.bytes)
                return (planned.id, placement.extend(kept, to: count, bytes: planned.bytes))
            }
        }
        guard count > 0, targets.allSatisfy({ $0.1.count == count }) else {
            throw .init(
                .invalidReplicationFactor,
                "\(counted(count, "replica")) do not fit: too few nodes are up and have the free space;"
                    + " add a node, or choose another number"
            )
        }
        return targets
    }
}
