import Admin
import Authentication
import Balancing
import BucketReplication
import ControlPlane
import Coordinators
import HTTPProxy
import KafkaServer
import Links
import LogMaintenance
import NodeClient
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
import Undo
import WriteAheadLog

/// A whole broker in one process: everything between its data directory and its listener.
package final class Node: Sendable {
    /// The settings of a node.
    package struct Settings: Sendable {
        package var broker: BrokerSettings
        package var wal: WALConfiguration
        package var groups: GroupSettings
        package var transactions = TransactionSettings()
        /// The other nodes; `nil` for a standalone node.
        package var cluster: ClusterSettings?
        package var links = LinkSettings()
        package var rack: String?
        package var objectStorage: ObjectStorageSettings?
        package var bucketReplication = BucketReplicationSettings()
        package var tables = TableOptions()
        /// The default properties that the Iceberg catalog gives its readers.
        package var catalogDefaults: [String: String] = [:]
        /// The program's release.
        package var version = "unreleased"
        package var firstUsers: FirstUsers?
        package var bootstrapUser: BootstrapUser?
        /// Needed by listeners that offer OAUTHBEARER.
        package var tokenValidator: (any TokenValidator)?
        package var ticketAcceptors: TicketListeners.Acceptors = [:]
        /// Called before the node proposes a credential, and when it learns of one.
        package var credentialProtection: (any CredentialProtection)?
        package var auditSink: any AuditSink = AuditLogger()
        package var startup = StartupProgress()
        package var startChecker: (any StartChecker)?

        package init(
            broker: BrokerSettings,
            wal: WALConfiguration,
            groups: GroupSettings,
            cluster: ClusterSettings? = nil
        ) {
            self.broker = broker
            self.wal = wal
            self.groups = groups
            self.cluster = cluster
        }
    }

    /// The listeners with their bound addresses.
    package let listeners: [ListenerSettings]
    /// The address of the first listener.
    package var address: SocketAddress { listeners[0].address }
    package let clusterID: String
    package let metrics: MetricsRegistry
    package let admin: NodeAdmin
    package let links: LinkService
    package let registry: RegistryService
    package let console: ConsoleSources
    package let tables: TableService
    package let proxy: HTTPProxy
    package var proxyMemory: PortMemory { proxy.node.memory }
    package var undo: UndoService { undoLayer.service }
    package var forecasts: ForecastService { undoLayer.forecasts }
    package var remains: RemainsPurge { undoLayer.remains }
    package var conditions: NodeConditions { partitions.localNode.conditions }
    package var failedDisks: FailedDisks { partitions.localNode.failedDisks }
    package var bucket: Bucket? { partitions.features.objectStorage?.bucket }
    package var balancer: BalancerService { control.balancer }
    package var audit: AuditLog { clients.audit }
    package var authorizer: Authorizer { control.metadata.authorizer }
    package var authenticator: Authenticator? { clients.router.authenticator }
    package var loginCatchUp: LoginCatchUp { control.loginCatchUp }
    let partitions: PartitionLayer
    let clients: ClientLayer
    private let control: ControlLayer
    private let coordination: CoordinationLayer
    private let undoLayer: UndoLayer
    /// Runs for as long as it is held.
    private let scrubber: Scrubber
    /// Held for the lifetime of the node.
    private let directoryLock: any AnyObject & Sendable

    /// Recovers what the data directory holds, starts every partition, and listens.
    ///
    /// - Throws: An error whose description says what to do about it.
    package static func start(
        _ settings: Settings,
        on platform: any HostPlatform
    ) async throws -> Node {
        var settings = settings
        if let cluster = settings.cluster, !cluster.seeds.isEmpty {
            settings.startup.enter(.joining(nil))
            let join = ClusterJoin(
                broker: settings.broker,
                cluster: cluster,
                startup: settings.startup,
                platform: platform
            )
            let (broker, joined) = try await join.resolve()
            (settings.broker, settings.cluster) = (broker, joined)
        }
        return try await Node(NodeBoot(settings, platform))
    }

    /// Builds the layers from the bottom up.
    private init(_ boot: NodeBoot) async throws {
        let broker = boot.settings.broker
        // Bound first, so that an address in use is reported at once.
        let bound = try BoundListener.bind(broker.listeners, on: boot.loop)
        listeners = bound.map(\.settings)
        metrics = boot.metrics
        directoryLock = boot.directory.lock
        partitions = await PartitionLayer(boot)
        control = ControlLayer(boot, partitions)
        coordination = await CoordinationLayer(boot, partitions, control.cluster)
        let entry = ClusterEntry(boot, partitions, control, coordination)
        try await entry.run(listeners: listeners)
        let tickets = try await Self.prepareKerberos(boot, worker: control.worker)
        clusterID = control.cache.clusterID
        let operations = OperationsLayer(boot, partitions, control, coordination)
        admin = operations.admin
        let storage = partitions.features.objectStorage.map { ($0.settings.store, $0.bucket) }
        let tableEraser = TableEraser(
            TableStores(storage, cluster: control.cluster, on: boot.platform),
            boot.settings.tables,
            cluster: control.cluster
        )
        undoLayer = await UndoLayer(
            boot,
            partitions,
            control,
            coordination,
            follower: entry.follower,
            gate: entry.gate,
            recoveryPoints: operations.recoveryPoints,
            tables: tableEraser
        )
        clients = ClientLayer(
            boot,
            partitions,
            control,
            coordination,
            statistics: operations.statistics,
            clientMetrics: operations.clientMetrics,
            listeners: listeners,
            tickets: tickets,
            gate: entry.gate
        )
        links = LinkService(boot, partitions, control, coordination, clients)
        await links.start(calls: boot.calls, gate: entry.gate)
        registry = RegistryService(
            settings: broker,
            clusterID: control.cache.clusterID,
            configuredNodes: boot.settings.cluster?.nodes.count ?? 1,
            cluster: control.cluster,
            table: partitions.schemas,
            audit: clients.audit,
            metrics: metrics,
            makeWorker: { [platform = boot.platform] in platform.makeWorker(name: $0) }
        )
        await registry.start(calls: boot.calls)
        tables = TableService(
            .init(
                cluster: control.cluster,
                calls: clients.inside.calls,
                registry: registry,
                eraser: tableEraser,
                hold: partitions.tableHold,
                memoryBytes: broker.options.memoryBytes
            ),
            boot.settings.tables,
            metrics: metrics,
            on: boot.platform
        )
        admin.limits.attach(
            LimitSources(
                control.cluster,
                server: clients.server,
                groups: coordination.groups,
                transactions: coordination.transactions,
                sessions: coordination.shares.sessions,
                registry: registry,
                maxPartitions: broker.maxPartitions
            )
        )
        console = operations.startConsole(
            boot,
            control,
            coordination,
            clients,
            undoLayer,
            links: links,
            registry: registry,
            tables: tables
        )
        proxy = HTTPProxy(
            ProxyNode(
                control.cluster,
                cache: control.cache,
                clients: clients.inside,
                accessControl: clients.accessControl,
                groups: coordination.groups,
                registry: registry,
                tables: tables.reports,
                catalogDefaults: boot.settings.catalogDefaults,
                maxShareSessions: broker.options.maxShareSessions,
                metrics: metrics,
                on: boot.platform
            )
        )
        clients.inside.start(in: boot.calls)
        await tables.start(calls: boot.calls)
        partitions.replication?.startSweeping(control.metadata)
        await control.duties?.startBalancing()
        await control.balancer.start(calls: boot.calls)
        // Listening comes last: a refused client tries another node, but a connected one waits.
        let secured = try ListenerTLS.attach(to: bound, audit: clients.audit, metrics: metrics)
        for listener in secured { try listener.socket.listen() }
        await clients.server.start(secured)
        scrubber = Scrubber(
            shards: partitions.shards,
            cursorShard: control.metadata.shard,
            in: partitions.features,
            intervalMilliseconds: broker.options.scrubIntervalMilliseconds
        )
        await scrubber.start()
    }

    /// Needs the current metadata, which says whether the cluster follows Kafka's defaults.
    private static func prepareKerberos(
        _ boot: NodeBoot,
        worker: Worker
    ) async throws(KerberosError) -> TicketListeners {
        let broker = boot.settings.broker
        let tickets = try TicketListeners(
            broker.listeners,
            acceptors: boot.settings.ticketAcceptors,
            published: boot.published
        )
        for condition in tickets.conditions { boot.log.warning(condition.message) }
        boot.conditions.sampleAll { tickets.conditions }
        if tickets.isInUse {
            await ReplayCacheSpace.reserve(
                in: broker.dataDirectory,
                on: boot.platform,
                worker: worker
            )
        }
        return tickets
    }

    /// Begins the history that the consoles of all nodes plot; they show `release` as its version.
    package func recordActivity(release: String) {
        console.service.activity.start(release: release)
    }

    /// The time limit for flushing at a stop; with very many partitions, the next start replays the
    /// rest.
    private static let flushNanoseconds = Nanoseconds.seconds(10)

    /// Stops taking requests, writes everything into segments and closes the log.
    package func stop() async throws {
        admin.beginStopping()
        await Task(executorPreference: control.cluster.loop) { [proxy] in await proxy.stop() }.value
        tables.stop()
        await links.stop()
        await registry.stop()
        await undoLayer.stop()
        await control.balancer.stop()
        await control.diskWatch?.stop()
        await control.duties?.leave()
        await clients.server.stop()
        control.cluster.loop.execute { [clients] in clients.inside.stop() }
        let stops = partitions.shards.map { shard in
            Task.immediate(executorPreference: shard.loop) {
                await shard.stop(within: Self.flushNanoseconds)
            }
        }
        for stop in stops { await stop.value }
        await control.clock.stop()
        await control.discovery?.stop()
        await control.cluster.network?.close()
        let wal = partitions.dataDisk.wal
        guard let failure = wal.journals.sealFailure else { return try await wal.close() }
        // The possible loss is reported in place of an error of closing.
        try? await wal.close()
        throw CachedWritesNotSynced(cause: failure)
    }
}

private struct CachedWritesNotSynced: Error, CustomStringConvertible {
    let cause: FileError

    var description: String {
        "acknowledged records of topics with write.caching could not be synced, and may be lost"
            + " (\(cause)); check the disk, and start the node again before the machine restarts"
    }
}
