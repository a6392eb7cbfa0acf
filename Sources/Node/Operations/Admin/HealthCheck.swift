import Admin
import Backup
import Bytes
import ClusterMetadata
import ControlPlane
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import Synchronization
import Undo
import WriteAheadLog

/// This node's readiness, and the cluster's health from the status of every node.
final class HealthCheck: NodeCallHandler {
    private let cluster: ClusterState
    private let objectStore: ObjectStoreHealth
    private let recoveryPoints: RecoveryPointService?
    private let limits: LimitMonitor
    private let worker: Worker
    private let wal: GroupCommitWAL
    private let isStopping = Atomic(false)

    init(
        _ cluster: ClusterState,
        objectStore: ObjectStoreHealth,
        recoveryPoints: RecoveryPointService?,
        limits: LimitMonitor,
        worker: Worker
    ) {
        self.cluster = cluster
        self.objectStore = objectStore
        self.recoveryPoints = recoveryPoints
        self.limits = limits
        self.worker = worker
        wal = cluster.dataDisk.wal
    }

    /// Makes the node report that it is not ready.
    func beginStopping() { isStopping.store(true, ordering: .relaxed) }

    var reasonToRestart: String? { wal.isPoisoned ? ClusterHealth.failedLog : nil }

    func readiness() async -> Readiness {
        if isStopping.load(ordering: .relaxed) { return .notReady(reason: "the node is stopping") }
        if let reasonToRestart { return .notReady(reason: reasonToRestart) }
        guard let network = cluster.network else { return .ready }
        guard let known = cluster.image.broker(cluster.nodeID) else {
            return .notReady(reason: "the node is not registered in the cluster")
        }
        if known.isFenced {
            return .notReady(
                reason: "the node is fenced: the metadata leader gets no heartbeats from it"
            )
        }
        guard await cluster.metadataLeader() != nil else {
            return .notReady(
                reason: StartupProgress.noMetadataLeader(unreachable: network.unreachableNodes)
            )
        }
        return .ready
    }

    func health() async -> ClusterHealth {
        async let others = cluster.statusOfOthers(ReplicaReport.request)
        async let ofPoints = recoveryPoints?.issues() ?? []
        var issues = ownLogIssues
        let readings = await cluster.readings()
        let isDiskFull = await cluster.status().isDiskFull
        let found = await others
        var view = await cluster.view()
        view.reports = found.compactMapValues(\.replicas)
        view.reports[cluster.nodeID] = await replicaReport()
        let noLeader = ClusterHealth.Issue.other(
            StartupProgress.noMetadataLeader(unreachable: [])
        )
        if view.metadataLeader == nil && cluster.network != nil { issues.append(noLeader) }
        for id in cluster.nodeIDs
        where id != cluster.nodeID && (found[id] == nil || !view.up.contains(id)) {
            issues.append(.nodeDown(id.rawValue))
        }
        for id in cluster.nodeIDs
        where id == cluster.nodeID ? isDiskFull : found[id]?.isDiskFull == true {
            issues.append(.diskFull(node: id.rawValue))
        }
        for id in cluster.nodeIDs where found[id]?.hasOffline == true {
            issues.append(.hasOffline(node: id.rawValue))
        }
        for (id, report) in view.reports.sorted(by: { $0.key < $1.key }) {
            issues += report.objectStore.map { .objectStore(node: id.rawValue, $0) }
        }
        issues += await ofPoints.map { .objectStore(node: nil, $0) }
        issues += await worker.run { [view] in
            let ofPartitions = view.issues(readings)
            return view.replicaIssues + ofPartitions + view.awaitingReplicas(among: ofPartitions)
        }
        issues += failedDisks + view.conditions(.error)
        let now = cluster.localNode.clusterClock.now
        let (warnings, cachedWrites, dependencies) = await worker.run { [view, issues] in
            let cached = view.cachedWrites
            let others = view.conditions(.warning) + view.oneReplica + view.twoReplicas
            let warnings = cached.compactMap { $0.warning(at: now) } + others
            let ofUndo = view.keptTopicWarnings + EarlyEnds(view.image).warnings(at: now)
            return (warnings + ofUndo, cached, view.dependencies(of: issues))
        }
        let unlisted = view.reports.values.reduce(0) { $0 + $1.unlistedDamage }
        var health = ClusterHealth(issues, warnings: warnings, unlistedDamage: unlisted)
        health.cachedWrites = cachedWrites
        health.dependencies = dependencies.mapValues { $0.map(\.rawValue) }
        health.dependencies[noLeader] = cluster.nodeIDs.map(\.rawValue)
        return health
    }

    /// The health for a scrape.
    ///
    /// Only a node that leads the metadata, or knows no leader, asks all other nodes.
    func healthForMetrics() async -> ClusterHealth {
        let isFollower = await cluster.metadataLeader() ?? cluster.nodeID != cluster.nodeID
        return isFollower ? ClusterHealth(ownLogIssues) : await health()
    }

    /// The issues of this node's WAL, which no other node reports.
    private var ownLogIssues: [ClusterHealth.Issue] {
        let isAtLimit = wal.pressure.admission(of: .produce) == .wait
        let failed: [ClusterHealth.Issue] =
            wal.isPoisoned ? [.logFailed(node: cluster.nodeID.rawValue)] : []
        return failed + (isAtLimit ? [.logFull(node: cluster.nodeID.rawValue)] : [])
    }

    /// From the nodes' own reports, since a node whose disk hangs may not respond.
    private var failedDisks: [ClusterHealth.Issue] {
        cluster.localNode.failedDisks.all.sorted { $0.key < $1.key }.map { node, failure in
            let condition = failure.condition(of: node)
            return .condition(node: node.rawValue, kind: condition.kind, message: condition.message)
        }
    }

    private func replicaReport() async -> ReplicaReport {
        await limits.refresh()
        let damage = await DamagedRecords.all(on: cluster.shards)
        let groups = cluster.localNode.leaders.groups
        var report = ReplicaReport(led: groups.led, offline: groups.abandoned, damage: damage)
        report.objectStore = await objectStore.failures(in: cluster.image)
        report.conditions = cluster.localNode.conditions.all
        let cached = await CachedWritesReport(of: cluster.shards)
        report.conditions += cached.conditions
        report.lackingCachedWrites = cached.lacking
        report.losses = cached.losses.filter { groups.led.contains($0.key) }
        return report
    }

    var routes: [any NodeCallRoute] {
        [NodeStatus.call.route { request, _ in await self.status(for: request) }]
    }

    private func status(for request: ByteSlice) async -> NodeStatus {
        var status = await cluster.status()
        if request == ReplicaReport.request { status.replicas = await replicaReport() }
        if cluster.image.featureLevel < .level6 { status.replicas?.removeSubjects() }
        return status
    }
}
