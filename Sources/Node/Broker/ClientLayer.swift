import ClientMetrics
import ClientWorkarounds
import ControlPlane
import KafkaAPIs
import KafkaMessages
import KafkaServer
import NodeClient
import NodeCore
import Operations
import Partitions
import Platform
import Security

/// The Kafka APIs, and the server that routes clients' requests to them.
struct ClientLayer: Sendable {
    let apis: SupportedAPIs
    let audit: AuditLog
    let accessControl: AccessControl
    let router: RequestRouter
    let server: SocketServer
    /// The clients inside this node.
    let inside: NodeClients

    init(
        _ boot: NodeBoot,
        _ partitions: PartitionLayer,
        _ control: ControlLayer,
        _ coordination: CoordinationLayer,
        statistics: ClusterStatistics,
        clientMetrics: ClientMetricsReceiver,
        listeners: [ListenerSettings],
        tickets: TicketListeners,
        gate: ProduceGate
    ) {
        let (platform, metrics, budget) = (
            boot.platform, boot.metrics, partitions.memory.budget
        )
        var broker = boot.settings.broker
        broker.defaultReplicationFactor = boot.settings.cluster?.defaultReplicationFactor ?? 1
        broker.configuredNodes = boot.settings.cluster?.nodes.count ?? 1
        audit = AuditLog(loop: boot.loop, metrics: metrics, sink: boot.settings.auditSink)
        accessControl = AccessControl(broker, published: boot.published, audit: audit)
        let quotas = ClientQuotas(
            published: boot.published,
            clock: platform.clock,
            metrics: metrics
        )
        apis = SupportedAPIs(
            settings: broker,
            localNode: control.cluster.localNode,
            dataDisk: control.cluster.dataDisk,
            cache: control.cache,
            metadata: control.metadata,
            groups: coordination.groups,
            shares: coordination.shares,
            shareGroups: ShareGroupListing(statistics, published: boot.published),
            gate: gate,
            transactions: coordination.transactions,
            verifier: partitions.verifier,
            moves: control.moves,
            survivors: SurvivorRequests(cluster: control.cluster, worker: control.worker),
            removal: NodeRemoval(cluster: control.cluster),
            balancer: control.balancer,
            quotas: quotas,
            network: boot.network,
            listeners: listeners,
            hasObjectStore: boot.settings.objectStorage != nil,
            worker: control.worker,
            clientMetrics: clientMetrics,
            metrics: metrics,
            on: platform
        )
        boot.conditions.sample { [tokens = apis.delegationTokens] in tokens.condition }
        router = RequestRouter(
            handlers: apis.handlers,
            budget: budget,
            gate: gate,
            quotas: quotas,
            authenticator: Authenticator(
                listeners: broker.listeners,
                tokens: boot.settings.tokenValidator.map {
                    GroupDenialGuard($0, authorizer: control.metadata.authorizer)
                },
                tickets: tickets,
                users: StoredUsers(boot.published),
                delegationTokens: apis.delegationTokens,
                catchUp: control.loginCatchUp,
                audit: audit,
                metrics: metrics,
                on: platform
            ),
            accessControl: accessControl,
            published: boot.published,
            racks: RackTraffic(
                rack: boot.settings.rack.map { String(wireBytes: $0.utf8) },
                peers: boot.network?.sentBytes,
                published: boot.published,
                in: metrics
            ),
            metrics: metrics
        )
        server = SocketServer(
            loops: platform.loops,
            router: router,
            settings: broker,
            published: boot.published,
            log: boot.log,
            metrics: metrics
        )
        inside = NodeClients(
            listeners: listeners,
            router: router,
            cluster: control.cluster,
            on: platform
        )
        boot.calls.register(
            ForwardedGroupRequests(router: router, listeners: listeners, on: boot.loop)
        )
        boot.calls.register(
            apis.forwardedProduces(
                accessControl: accessControl,
                gate: gate,
                budget: budget,
                on: boot.loop
            )
        )
    }
}
