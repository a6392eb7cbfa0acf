import ClusterMetadata
import ControlPlane
import Coordination
import Coordinators
import KafkaServer
import LogStorage
import NodeCore
import Partitions
import Platform
import Registry
import ShareDelivery
import WriteAheadLog

/// Reads the usage of each ``Limit`` from the part of the node that enforces it.
package struct LimitSources: Sendable {
    private let cluster: ClusterState
    private let server: SocketServer
    private let groups: GroupService
    private let transactions: TransactionService
    private let sessions: ShareSessions
    private let registry: RegistryService
    private let maxPartitions: Int

    package init(
        _ cluster: ClusterState,
        server: SocketServer,
        groups: GroupService,
        transactions: TransactionService,
        sessions: ShareSessions,
        registry: RegistryService,
        maxPartitions: Int
    ) {
        self.cluster = cluster
        self.server = server
        self.groups = groups
        self.transactions = transactions
        self.sessions = sessions
        self.registry = registry
        self.maxPartitions = maxPartitions
    }

    private var localNode: LocalNode { cluster.localNode }
    private var dataDisk: DataDisk { cluster.dataDisk }

    /// Leaves out the limits whose usage is unknown here.
    func read() async -> [(limit: Limit, usage: Limit.Usage)] {
        // The cluster's limits are reported once, by the node that enforces them.
        let image = await cluster.metadataLeader() == cluster.nodeID ? cluster.image : nil
        var found: [(limit: Limit, usage: Limit.Usage)] = []
        for limit in Limit.allCases {
            if let usage = await usage(of: limit, image) { found.append((limit, usage)) }
        }
        return found
    }

    private func usage(of limit: Limit, _ image: MetadataImage?) async -> Limit.Usage? {
        let (memory, budget) = (cluster.memory.stateMemory, cluster.memory.budget)
        return switch limit {
        case .connections: await server.usage
        case .memoryBytes: (budget.heldBytes, budget.heldLimit)
        case .walBytes: (dataDisk.wal.liveBytes, dataDisk.wal.totalBytes)
        case .quarantineBytes: quarantine()
        case .shareSessions: sessions.usage
        case .shareSessionBytes: sessions.byteUsage
        case .groups: fullest(await groups.readAll { $0.groupUsage })
        case .memberMetadataBytes: fullest(await groups.readAll { $0.memberByteUsage })
        case .transactionalIDs: fullest(await transactions.readAll { $0.idUsage })
        case .openTransactions: fullest(await transactions.readAll { $0.openUsage })
        case .schemaContexts: registry.contextUsage
        case .partitions: image.map { (KeptTopics($0).livePartitionCount, maxPartitions) }
        case .groupConfigurations:
            image.map { ($0.entityConfigs.configuredGroupCount, GroupConfigurationKey.maxGroups) }
        case .securityRecords: image.map { ($0.security.recordCount, SecurityLimits.maxRecords) }
        case .securityBytes: image.map { ($0.security.byteCount, SecurityLimits.maxBytes) }
        case .quotaEntities: image.map { ($0.quotas.count, QuotaTable.maxEntities) }
        case .delegationTokens:
            image.map { [now = localNode.clusterClock.present] in
                ($0.delegationTokens.count(validAt: now), DelegationTokenTable.maxCount)
            }
        case .links: image.map { ($0.links.all.count, ClusterLink.maxCount) }
        case .tables: image.map { ($0.tables.count, TableState.maxTables) }
        case .metricsSubscriptions:
            image.map { ($0.entityConfigs.clientMetrics.count, ClientMetricsSubscription.maxCount) }
        case .purges: image.map { ($0.undo.inProgress.count, UndoState.maxActs) }
        case .schemaBytes: registry.byteUsage
        case .producersMemory: usage(of: memory.producers)
        case .abortedTransactionsMemory: usage(of: memory.abortedTransactions)
        case .groupsMemory: usage(of: memory.groups)
        case .groupMembersMemory: usage(of: memory.members)
        case .transactionalIDsMemory: usage(of: memory.transactionalIDs)
        case .shareDeliveryMemory: usage(of: memory.shareDelivery)
        }
    }

    private func usage(of share: MemoryShare) -> Limit.Usage { (share.bytes, share.limit) }

    private func fullest(_ partitions: [Limit.Usage]?) -> Limit.Usage? {
        partitions?.max { $0.used < $1.used }
    }

    /// Never waits for the disk, so a deletion shows at the next reading.
    private func quarantine() -> Limit.Usage? {
        let quarantine = dataDisk.quarantine
        guard let usage = quarantine.usage else { return nil }
        // Measuring visits every file, so it is repeated here only to end a warning.
        if Limit.quarantineBytes.warning(at: usage) != nil {
            dataDisk.coldReader.execute { quarantine.measure() }
        }
        return usage
    }
}
