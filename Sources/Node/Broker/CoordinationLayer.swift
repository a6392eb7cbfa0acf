import ControlPlane
import Coordination
import Coordinators
import KafkaMessages
import NodeCore
import Partitions
import Platform
import ShareDelivery

/// The coordinators of groups and of transactions, and the delivery to share groups.
struct CoordinationLayer: Sendable {
    let shares: ShareService
    let groups: GroupService
    let transactions: TransactionService
    /// The transaction coordinators hold it weakly.
    let markers: MarkerWriter
    let droppedPositions = DroppedPositions()

    init(_ boot: NodeBoot, _ partitions: PartitionLayer, _ cluster: ClusterState) async {
        let (settings, platform) = (boot.settings, boot.platform)
        let (shards, localNode, metadata) = (
            cluster.shards, cluster.localNode, cluster.metadata
        )
        shares = await ShareService(
            cluster,
            settings: settings.broker,
            calls: boot.calls,
            metrics: boot.metrics
        )
        var groupSettings = cluster.memory.stateMemory.limiting(settings.groups)
        groupSettings.consumer.nodeID = boot.nodeID
        groupSettings.brokerConfigs = settings.broker.brokerConfigs
        let saved = MemoryShare()
        groupSettings.savedShare = saved
        groupSettings.droppedPositions = droppedPositions
        boot.metrics.sampled(
            "chronik_undo_saved_position_bytes",
            "Memory of the groups' positions that this node keeps only for an undo.",
            kind: .gauge
        ) { Double(saved.bytes) }
        groups = GroupService(
            GroupDriver(
                settings: groupSettings,
                published: boot.published,
                patternWorker: platform.makeWorker(name: "patterns"),
                authorizer: metadata.authorizer,
                shareState: shares.state
            ),
            shards: shards,
            published: boot.published,
            leaders: localNode.leaders,
            generators: shards.map { _ in platform.makeGenerator() }
        )
        markers = MarkerWriter(cluster)
        transactions = TransactionService(
            TransactionDriver(
                settings: cluster.memory.stateMemory.limiting(settings.transactions),
                monitor: TransactionMonitor(
                    in: boot.metrics,
                    logger: boot.log,
                    clock: platform.clock
                ),
                metadata: metadata,
                markers: markers
            ),
            shards: shards,
            published: boot.published,
            leaders: localNode.leaders,
            generators: shards.map { _ in platform.makeGenerator() }
        )
        partitions.verifier.connect(transactions)
        boot.calls.register(partitions.verifier)
        boot.calls.register(MarkerAppender(shards: shards))
    }
}
