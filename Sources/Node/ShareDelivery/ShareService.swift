import ControlPlane
import NodeCore
import Partitions
import Platform
import ServerDefaults

/// Share delivery on one node: docs/internals/share-groups.md.
package final class ShareService: Sendable {
    package let shards: [ShareShard]
    package let sessions: ShareSessions
    package let configurations: ShareConfigurations
    package let state: ShareStateClient
    package let waitingJobs: WaitingJobsCall
    package let archiveHold: ArchiveHold
    package let inspector: QueueInspector
    /// The shards hold it weakly.
    private let sink: DeadLetterSink

    /// Attaches to the shards, before any partition starts.
    package init(
        _ cluster: ClusterState,
        settings: BrokerSettings,
        calls: NodeCallRouter,
        metrics: MetricsRegistry
    ) async {
        let (localNode, metadata) = (cluster.localNode, cluster.metadata)
        let sink = DeadLetterSink(cluster, staticConfigs: settings.brokerConfigs, metrics: metrics)
        let hold = ArchiveHold(clock: cluster.loop.clock)
        let samples = ShareMetrics(in: metrics, maxSeries: settings.options.maxMetricSeries)
        configurations = ShareConfigurations(
            published: localNode.published,
            staticConfigs: settings.brokerConfigs
        )
        inspector = QueueInspector(
            authorizer: metadata.authorizer,
            staticConfigs: settings.brokerConfigs
        )
        let monitor = QueueMonitor(inspector, conditions: localNode.conditions)
        var shards: [ShareShard] = []
        var retentions: [QueueRetention] = []
        for shard in cluster.shards {
            let context = ShareContext(
                shard: shard,
                configurations: configurations,
                deadLetters: sink,
                archiveHold: hold
            )
            let shares = await ShareShard.attach(context, samples, monitor, to: shard)
            shards.append(shares)
            retentions.append(
                await QueueRetention.attach(
                    context,
                    shares,
                    staticConfigs: settings.brokerConfigs,
                    metrics: metrics,
                    to: shard
                )
            )
        }
        self.shards = shards
        archiveHold = hold
        sessions = ShareSessions(
            limit: settings.options.maxShareSessions,
            memory: cluster.memory.stateMemory.shareDelivery,
            shards: shards,
            metrics: metrics
        )
        let server = ShareStateServer(shards: shards, metadata: metadata)
        state = ShareStateClient(local: server, in: localNode)
        waitingJobs = WaitingJobsCall(shards: shards)
        calls.register(server)
        calls.register(waitingJobs)
        calls.register(sink)
        calls.register(SpaceShortageCall(shards: retentions))
        self.sink = sink
    }
}
