import Balancing
import ClientMetrics
import ClientWorkarounds
import ClusterMetadata
import ControlPlane
import Coordination
import Cryptography
import KafkaMessages
import KafkaServer
import NodeCore
import Partitions
import Platform
import RecordAPIs
import Security
import ServerDefaults
import ShareDelivery

/// Makes the handlers of this broker; an API that a folder lists is advertised, and nothing else is.
///
/// Only those lists see this type: each passes its handlers the parts that they use.
package struct SupportedAPIs {
    private static let all: [API] = [
        produceAPIs, fetchAPIs, shareAPIs, topicAPIs, configAPIs, groupAPIs, transactionAPIs,
        securityAPIs,
        clusterAPIs, telemetryAPIs,
    ].joined().sorted { $0.key.rawValue < $1.key.rawValue }

    /// The versions that work, in the order of the API keys.
    static let versions: [(APIKey, ClosedRange<Int16>)] = all.map { ($0.key, $0.versions) }

    /// What is advertised while no client metrics subscription exists, so that clients send nothing.
    static let versionsWithoutTelemetry = versions.filter { key, _ in
        !telemetryAPIs.contains { $0.key == key }
    }

    let settings: BrokerSettings
    let dataDisk: DataDisk
    let cache: MetadataCache
    let metadata: MetadataService
    let groups: GroupService
    let shares: ShareService
    let queues: QueueChecks
    let gate: any ProduceAdmitting
    let transactions: TransactionService
    let verifier: TransactionVerifier
    let moves: LeadershipMoves
    let survivors: SurvivorRequests
    let removal: NodeRemoval
    let balancer: BalancerService
    let quotas: ClientQuotas
    /// The listeners with their bound addresses.
    let listeners: [ListenerSettings]
    let hasObjectStore: Bool
    let worker: Worker
    let clientMetrics: ClientMetricsReceiver
    let telemetryWorker: Worker
    let clock: any Clock
    let clusterClock: ClusterClock
    package let delegationTokens: StoredTokens
    /// `nil` while delegation tokens are turned off.
    let tokenHashing: DelegationTokenService.Hashing?
    let levels: FeatureLevels
    package let creator: TopicCreator
    let sessions: [FetchSessions]
    let proxy: ProduceProxy?
    let barrier: WriteBarrier
    /// `nil` on a standalone node, where creating a topic waits for its leaders.
    let firstElections: FirstElections?
    /// `nil` on a standalone node.
    let isolation: NodeIsolation?
    let workarounds: Workarounds

    package init(
        settings: BrokerSettings,
        localNode: LocalNode,
        dataDisk: DataDisk,
        cache: MetadataCache,
        metadata: MetadataService,
        groups: GroupService,
        shares: ShareService,
        shareGroups: any ShareGroupDirectory,
        gate: any ProduceAdmitting,
        transactions: TransactionService,
        verifier: TransactionVerifier,
        moves: LeadershipMoves,
        survivors: SurvivorRequests,
        removal: NodeRemoval,
        balancer: BalancerService,
        quotas: ClientQuotas,
        network: ClusterNetwork?,
        listeners: [ListenerSettings],
        hasObjectStore: Bool,
        worker: Worker,
        clientMetrics: ClientMetricsReceiver,
        metrics: MetricsRegistry,
        on platform: any HostPlatform
    ) {
        self.settings = settings
        self.dataDisk = dataDisk
        self.cache = cache
        self.metadata = metadata
        self.groups = groups
        self.shares = shares
        queues = QueueChecks(shares.inspector, shareGroups, clock: platform.clock)
        self.gate = gate
        self.transactions = transactions
        self.verifier = verifier
        self.moves = moves
        self.survivors = survivors
        self.removal = removal
        self.balancer = balancer
        self.quotas = quotas
        self.listeners = listeners
        self.hasObjectStore = hasObjectStore
        self.worker = worker
        self.clientMetrics = clientMetrics
        telemetryWorker = platform.makeWorker(name: "client-metrics")
        (clock, clusterClock) = (platform.clock, localNode.clusterClock)
        let published = cache.published
        delegationTokens = StoredTokens(
            settings.delegationTokens,
            in: published,
            clock: localNode.clusterClock
        )
        tokenHashing = delegationTokens.key.map { _ in
            .init(
                random: SecureRandom(platform),
                worker: platform.makeWorker(name: "token-secrets")
            )
        }
        levels = FeatureLevels(
            published: published,
            metadata: metadata,
            supported: settings.maxFeatureLevel
        )
        creator = TopicCreator(cache: cache, metadata: metadata, settings: settings)
        sessions = platform.loops.map {
            FetchSessions(
                loop: $0,
                shards: cache.shards,
                capacity: settings.options.fetchSessionSlots,
                memoryBytes: settings.options.memoryBytes / 8 / platform.loops.count,
                metrics: metrics,
                generator: platform.makeGenerator()
            )
        }
        proxy = (network?.settings.proxiesProduces == true ? network : nil).map { network in
            ProduceProxy(
                loop: platform.loops[0],
                calls: network,
                metrics: ProxyMetrics(in: metrics)
            ) {
                network.isLive($0)
            }
        }
        barrier = WriteBarrier(cache: cache)
        firstElections = network == nil ? nil : FirstElections(published: published)
        isolation = network.map {
            NodeIsolation(nodeID: cache.nodeID, network: $0, published: published)
        }
        workarounds = Workarounds(
            cache: cache,
            groups: groups,
            network: network,
            metrics: metrics
        )
    }

    package var handlers: [AnyRequestHandler] { Self.all.map { $0.makeHandler(self) } }

    struct API: Sendable {
        let key: APIKey
        let versions: ClosedRange<Int16>
        let makeHandler: @Sendable (SupportedAPIs) -> AnyRequestHandler

        init<H: RequestHandler>(_ make: @escaping @Sendable (SupportedAPIs) -> H) {
            key = H.Request.apiKey
            versions = H.versions
            makeHandler = { AnyRequestHandler(make($0)) }
        }

        init<H: CallbackHandler>(_ make: @escaping @Sendable (SupportedAPIs) -> H) {
            key = H.Request.apiKey
            versions = H.versions
            makeHandler = { AnyRequestHandler(make($0)) }
        }
    }
}
