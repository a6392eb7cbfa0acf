import Backup
import ClientMetrics
import ClusterMetadata
import ControlPlane
import KafkaMessages
import Links
import LogMaintenance
import LogStorage
import NodeCore
import ObjectStorage
import Operations
import Partitions
import Platform
import Registry
import Security
import ServerDefaults
import ShareDelivery
import Tables

/// Backups, statistics, metrics, and the backend of the admin port.
struct OperationsLayer: Sendable {
    let admin: NodeAdmin
    let recoveryPoints: RecoveryPointService?
    let statistics: ClusterStatistics
    let clientMetrics: ClientMetricsReceiver
    let clientReports: ClientMetricsCall

    init(
        _ boot: NodeBoot,
        _ partitions: PartitionLayer,
        _ control: ControlLayer,
        _ coordination: CoordinationLayer
    ) {
        let (localNode, dataDisk, memory) = (
            partitions.localNode, partitions.dataDisk, partitions.memory
        )
        let metrics = boot.metrics
        recoveryPoints = Self.startBackups(boot, partitions, control, coordination)
        statistics = ClusterStatistics(
            control.cluster,
            groups: coordination.groups,
            shares: coordination.shares.state,
            worker: control.worker,
            diskWorker: boot.platform.makeWorker(name: "admin-disk")
        )
        clientMetrics = ClientMetricsReceiver(
            boot.settings.broker,
            published: boot.published,
            metrics: metrics,
            clock: boot.platform.clock,
            generator: boot.platform.makeGenerator()
        )
        clientReports = ClientMetricsCall(clientMetrics, worker: control.worker)
        admin = NodeAdmin(
            control.cluster,
            clusterName: boot.directory.clusterID,
            version: boot.settings.version,
            startChecker: boot.settings.startChecker,
            maintenance: partitions.maintenance,
            storage: partitions.features.objectStorage,
            statistics: statistics,
            recoveryPoints: recoveryPoints,
            worker: control.worker,
            clientSeries: ClientSeries(
                of: clientMetrics,
                maxSeries: boot.settings.broker.options.maxClientMetricSeries,
                in: metrics
            ),
            metrics: metrics,
            maxSeries: boot.settings.broker.options.maxMetricSeries
        )
        NodeMetrics.register(
            in: metrics,
            budget: memory.budget,
            published: boot.published,
            leaders: localNode.leaders,
            supportedLevel: boot.settings.broker.maxFeatureLevel
        )
        NodeMetrics.register(in: metrics, dataDisk.quarantine, on: dataDisk.coldReader)
        StateMemoryMonitor.start(in: localNode, memory: memory, metrics: metrics, on: boot.loop)
        admin.registerCalls(in: boot.calls)
        boot.calls.register(statistics)
        boot.calls.register(clientReports)
        boot.calls.register(control.moves)
        boot.calls.register(EmptyDiskApproval(cluster: control.cluster, worker: control.worker))
    }

    /// Builds what the console reads from, and serves the consoles of other nodes.
    func startConsole(
        _ boot: NodeBoot,
        _ control: ControlLayer,
        _ coordination: CoordinationLayer,
        _ clients: ClientLayer,
        _ undoLayer: UndoLayer,
        links: LinkService,
        registry: RegistryService,
        tables: TableService
    ) -> ConsoleSources {
        let history = ClusterHistory(
            control.cluster,
            statistics: statistics,
            coordinators: coordination.groups,
            shares: coordination.shares.shards,
            worker: control.worker
        )
        boot.calls.register(history)
        let console = ConsoleSources(
            service: ConsoleService(
                router: clients.router,
                server: clients.server,
                statistics: statistics,
                history: history,
                cluster: control.cluster,
                metrics: boot.metrics
            ),
            clients: clients.inside,
            admin: admin,
            links: links,
            undo: UndoAPI(
                undoLayer.service,
                forecasts: undoLayer.forecasts,
                remains: undoLayer.remains,
                audit: clients.audit
            ),
            tables: TableAPI(
                control.cluster,
                tables: tables,
                forecasts: undoLayer.forecasts,
                audit: clients.audit,
                worker: control.worker
            ),
            connections: ClusterConnections(
                control.cluster,
                server: clients.server,
                worker: control.worker
            ),
            usage: DiskUsageService(
                control.cluster,
                scanner: boot.platform.makeWorker(name: "disk-usage"),
                worker: control.worker
            ),
            balancer: control.balancer,
            registry: registry,
            cluster: control.cluster,
            metadata: control.cache,
            statistics: statistics,
            groups: coordination.groups,
            shares: coordination.shares,
            clientMetrics: clientReports,
            accessControl: clients.accessControl,
            audit: clients.audit,
            staticConfigs: boot.settings.broker.brokerConfigs,
            hasObjectStore: boot.settings.objectStorage != nil
        )
        boot.calls.register(console.service)
        boot.calls.register(console.connections)
        boot.calls.register(console.usage)
        return console
    }

    private static func startBackups(
        _ boot: NodeBoot,
        _ partitions: PartitionLayer,
        _ control: ControlLayer,
        _ coordination: CoordinationLayer
    ) -> RecoveryPointService? {
        guard let storage = partitions.features.objectStorage else { return nil }
        BucketClaimFollower(
            bucket: storage.bucket,
            metadata: control.metadata,
            published: boot.published,
            conditions: boot.conditions
        ).start()
        let service = RecoveryPointService(
            clusterID: control.cache.clusterID,
            sources: CutSession.Sources(
                cluster: control.cluster,
                maintenance: partitions.maintenance,
                groups: coordination.groups,
                transactions: coordination.transactions,
                archiveHold: coordination.shares.archiveHold,
                staticConfigs: boot.settings.broker.brokerConfigs,
                storage: storage,
                worker: boot.platform.makeWorker(name: "recovery-points")
            ),
            metadata: control.metadata,
            metrics: boot.metrics
        )
        service.start()
        boot.calls.register(service)
        return service
    }
}
