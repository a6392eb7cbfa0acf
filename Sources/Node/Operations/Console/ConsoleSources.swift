import Admin
import Balancing
import ClientMetrics
import ClusterMetadata
import ControlPlane
import Coordination
import NodeClient
import NodeCore
import Platform
import Registry
import Security
import ShareDelivery

/// The services that the console's pages read from.
package struct ConsoleSources: ClusterReports {
    package let service: ConsoleService
    let clients: NodeClients
    let admin: any AdminView
    let links: any LinkBackend
    package let undo: UndoAPI
    package let tables: TableAPI
    package let connections: ClusterConnections
    package let usage: DiskUsageService
    let balancer: BalancerService
    let registry: RegistryService
    let cluster: ClusterState
    let metadata: MetadataCache
    let statistics: ClusterStatistics
    let groups: GroupService
    let shares: ShareService
    let clientMetrics: ClientMetricsCall
    let accessControl: AccessControl
    let audit: AuditLog
    let staticConfigs: [String: String]
    let hasObjectStore: Bool

    package init(
        service: ConsoleService,
        clients: NodeClients,
        admin: any AdminView,
        links: any LinkBackend,
        undo: UndoAPI,
        tables: TableAPI,
        connections: ClusterConnections,
        usage: DiskUsageService,
        balancer: BalancerService,
        registry: RegistryService,
        cluster: ClusterState,
        metadata: MetadataCache,
        statistics: ClusterStatistics,
        groups: GroupService,
        shares: ShareService,
        clientMetrics: ClientMetricsCall,
        accessControl: AccessControl,
        audit: AuditLog,
        staticConfigs: [String: String],
        hasObjectStore: Bool
    ) {
        self.service = service
        self.clients = clients
        self.admin = admin
        self.links = links
        self.undo = undo
        self.tables = tables
        self.connections = connections
        self.usage = usage
        self.balancer = balancer
        self.registry = registry
        self.cluster = cluster
        self.metadata = metadata
        self.statistics = statistics
        self.groups = groups
        self.shares = shares
        self.clientMetrics = clientMetrics
        self.accessControl = accessControl
        self.audit = audit
        self.staticConfigs = staticConfigs
        self.hasObjectStore = hasObjectStore
    }

    package func report(
        _ report: ClusterReport,
        _ parameters: ConsoleParameters,
        for caller: ConsoleCaller
    ) async throws(ConsoleError) -> JSONValue {
        switch report {
        case .connections: try await connections.list(parameters, for: caller)
        case .usage: try await usage.report(parameters, for: caller)
        }
    }

    func configuration(
        of topic: MetadataImage.Topic,
        in image: MetadataImage
    ) -> EffectiveTopicConfiguration {
        ConfigurationLookup(
            topic: topic.configs,
            on: cluster.nodeID,
            in: image,
            staticBroker: staticConfigs
        ).effective
    }
}
