import Admin
import Backup
import ClientMetrics
import ClusterMetadata
import ControlPlane
import KafkaProtocol
import LogMaintenance
import NodeCore
import ObjectStorage
import Partitions
import Platform

/// The admin API of a node; it passes each request to the part that serves it.
package final class NodeAdmin: AdminView {
    package let metrics: MetricsRegistry
    package let limits: LimitMonitor
    let cluster: ClusterState
    let healthCheck: HealthCheck
    private let listing: MemberListing
    private let starts: StartChecks
    private let replicas = ReplicaReadiness()
    private let sampler: MetricsSampler
    private let survivors: SurvivorRequests
    private let removal: NodeRemoval
    /// Both are `nil` without an object store.
    private let bucket: Bucket?
    private let points: RecoveryPointService?
    /// Runs work that grows with the number of partitions outside the event loops.
    private let worker: Worker

    package init(
        _ cluster: ClusterState,
        clusterName: String,
        version: String,
        startChecker: (any StartChecker)?,
        maintenance: [ShardMaintenance],
        storage: NodeObjectStorage?,
        statistics: ClusterStatistics,
        recoveryPoints: RecoveryPointService?,
        worker: Worker,
        clientSeries: ClientSeries,
        metrics: MetricsRegistry,
        maxSeries: Int
    ) {
        self.cluster = cluster
        self.worker = worker
        self.metrics = metrics
        bucket = storage?.bucket
        points = recoveryPoints
        limits = LimitMonitor(conditions: cluster.localNode.conditions, metrics: metrics)
        healthCheck = HealthCheck(
            cluster,
            objectStore: ObjectStoreHealth(maintenance: maintenance, storage: storage),
            recoveryPoints: recoveryPoints,
            limits: limits,
            worker: worker
        )
        listing = MemberListing(
            cluster: cluster,
            clusterName: clusterName,
            version: version,
            health: healthCheck
        )
        starts = StartChecks(cluster: cluster, checker: startChecker, worker: worker)
        sampler = MetricsSampler(
            cluster,
            statistics: statistics,
            health: healthCheck,
            worker: worker,
            clientSeries: clientSeries,
            metrics: metrics,
            maxSeries: maxSeries
        )
        survivors = SurvivorRequests(cluster: cluster, worker: worker)
        removal = NodeRemoval(cluster: cluster)
    }

    package func registerCalls(in router: NodeCallRouter) {
        router.register(healthCheck)
        router.register(listing)
        router.register(starts)
    }

    /// Makes the node report that it is not ready.
    package func beginStopping() {
        healthCheck.beginStopping()
        points?.stop()
    }

    /// The committed metadata as this node has it.
    package var image: MetadataImage { cluster.image }
    package var clusterClock: ClusterClock { cluster.localNode.clusterClock }
    package var reasonToRestart: String? { healthCheck.reasonToRestart }
    package func readiness() async -> Readiness { await healthCheck.readiness() }
    package func health() async -> ClusterHealth { await healthCheck.health() }
    package func members() async -> ClusterMembers { await listing.members() }
    package func startChecks() async -> [Int32: StartCheck] {
        Dictionary(uniqueKeysWithValues: await starts.all().map { ($0.rawValue, $1) })
    }
    package func survivorPlans() async -> [SurvivorPlan] { await survivors.survivorPlans() }
    package func replaceNode(_ id: Int32) async -> NodeChangeResult {
        await removal.replaceNode(NodeID(id))
    }
    package func removeNode(_ id: Int32) async -> NodeChangeResult {
        await removal.removeNode(NodeID(id))
    }

    package func setDraining(_ isDraining: Bool, of id: Int32) async -> NodeChangeResult {
        await removal.setDraining(isDraining, of: NodeID(id))
    }

    package func replicaReadiness() async -> Readiness {
        await replicas.readiness(of: cluster, serving: readiness(), on: worker)
    }

    package func sampleMetrics() async {
        await points?.sampleMetrics()
        await limits.refresh()
        await sampler.sample()
    }

    package func partitions() async -> [PartitionStatus] {
        let readings = await cluster.readings()
        let view = await cluster.view()
        return await worker.run { view.statuses(readings) }
    }

    package func transferLeadership(
        topic: String,
        partition: Int32,
        to node: Int32
    ) async -> LeadershipTransfer {
        await LeadershipMoves(cluster: cluster)
            .transferLeadership(topic: topic, partition: partition, to: NodeID(node))
    }

    package func electSurvivor(
        topic: String,
        partition: Int32,
        node: Int32?,
        isUnclean: Bool
    ) async -> LeadershipTransfer {
        await survivors
            .electSurvivor(
                topic: topic,
                partition: partition,
                node: node.map(NodeID.init(_:)),
                isUnclean: isUnclean
            )
    }

    package func takeOverBucket() async -> BucketTakeover {
        let conditions = cluster.localNode.conditions
        return await BucketMonitor.requestTakeover(of: bucket, conditions: conditions)
    }

    package func takeRecoveryPoint() async -> RecoveryPointOutcome {
        await points?.takePoint() ?? .noStore
    }

    package func verifyRecoveryPoint(_ id: String, from position: Int) async -> VerificationOutcome
    {
        await points?.verifier.verify(id, from: position) ?? .noStore
    }

    package func recoveryPoints() async -> RecoveryPointListing {
        await points?.listPoints() ?? .noStore
    }

}
