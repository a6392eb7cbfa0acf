import Admin
import ControlPlane
import Coordination
import KafkaWire
import NodeClient
import NodeCore
import Partitions
import Platform
import Registry
import Tables

/// The services of a node that the HTTP port's routes use.
package final class ProxyNode: @unchecked Sendable {
    // Unchecked: confined to the first event loop.
    let cluster: ClusterState
    let cache: MetadataCache
    let clients: NodeClients
    let accessControl: AccessControl
    let groups: GroupService
    let registry: RegistryService
    let tables: TableReports
    /// The properties with which readers of the catalog find the object store; no credentials.
    let catalogDefaults: [String: String]
    let maxShareSessions: Int
    let metrics: ProxyMetrics
    package let memory: PortMemory
    private let platform: any HostPlatform
    /// Parses, encodes and renders, one job at a time; a node that serves no HTTP needs no thread.
    private(set) lazy var worker = platform.makeWorker(name: "http")
    private lazy var generator = platform.makeGenerator()

    package init(
        _ cluster: ClusterState,
        cache: MetadataCache,
        clients: NodeClients,
        accessControl: AccessControl,
        groups: GroupService,
        registry: RegistryService,
        tables: TableReports,
        catalogDefaults: [String: String],
        maxShareSessions: Int,
        metrics: MetricsRegistry,
        on platform: any HostPlatform
    ) {
        (self.cluster, self.cache, self.clients) = (cluster, cache, clients)
        (self.accessControl, self.groups, self.registry) = (accessControl, groups, registry)
        (self.maxShareSessions, self.platform) = (maxShareSessions, platform)
        (self.tables, self.catalogDefaults) = (tables, catalogDefaults)
        memory = PortMemory(limit: cluster.memory.budget.limit / 8)
        self.metrics = ProxyMetrics(in: metrics, memory: memory)
    }

    func randomID() -> KafkaUUID {
        cluster.loop.preconditionInEventLoop()
        return KafkaUUID(from: &generator)
    }

    func random(below count: Int) -> Int { generator.below(count) }

    /// The items from a random one on, so that none is always served last.
    func rotated<Item>(_ items: [Item]) -> [Item] {
        guard items.count > 1, case let first = random(below: items.count) else { return items }
        return Array(items[first...] + items[..<first])
    }
}
