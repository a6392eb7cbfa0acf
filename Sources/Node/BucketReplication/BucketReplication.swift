import ControlPlane
import KafkaProtocol
import NodeCore
import ObjectStorage
import Partitions
import Platform
import Raft
import RaftRuntime

/// A node's replication through the bucket: the object store as the transport of Raft's appends.
///
/// Logs and the Raft core know nothing of it. To them it is a slow link, which loses nothing while
/// the direct link works. See docs/internals/replication.md.
package struct BucketReplication: Sendable {
    static let noStore = "the node has no object.store.url; set it"

    private let settings: BucketReplicationSettings
    private let wire: any RaftTransport
    private let store: ReplicationStore?
    private let sender: WindowSender
    private let published: PublishedImage
    private let conditions: NodeConditions
    private let nodeID: NodeID

    /// Without `storage`, it sends all appends directly and reports that in the health.
    package init(
        _ settings: BucketReplicationSettings,
        storage: (store: any ObjectStore, bucket: Bucket)?,
        network: ClusterNetwork,
        localNode: LocalNode,
        memory: NodeMemory,
        calls: NodeCallRouter,
        on platform: any HostPlatform,
        metrics: MetricsRegistry
    ) {
        self.settings = settings
        wire = network.transport
        (published, conditions) = (localNode.published, localNode.conditions)
        nodeID = localNode.leaders.nodeID
        let (budget, loop) = (memory.budget, platform.loops[0])
        store = storage.map {
            ReplicationStore(
                $0.store,
                of: $0.bucket,
                settings: settings,
                budget: budget,
                on: platform,
                metrics: metrics
            )
        }
        sender = WindowSender(
            settings,
            store: store,
            wire: wire,
            calls: localNode.calls,
            published: published,
            budget: budget,
            loop: loop
        )
        let replicaID = ReplicaID(node: nodeID)
        calls.register(
            WindowReceiver(store: store, network: network, replicaID: replicaID, loop: loop)
        )
        RouteReport(sender: sender, loop: loop, duration: 2 * settings.firstPause)
            .start(metrics: metrics, conditions: conditions)
        conditions.sample { [store] in store?.surcharge.map(Self.condition) }
        if let own = store?.own { conditions.watch(own.pacer) }
    }

    /// The transport for one shard, which must also become an observer of its partitions.
    package func makeTransport() -> ShardTransport {
        ShardTransport(
            sender,
            wire: wire,
            published: published,
            nodeID: nodeID,
            hasStore: store != nil,
            settings: settings
        )
    }

    package func startSweeping(_ metadata: MetadataService) {
        guard let store else { return }
        sweep(store.own == nil ? .shared(store.bucket) : .former(store.bucket), metadata)
        if let own = store.own { sweep(.own(own), metadata) }
    }

    private func sweep(_ place: ObjectSweeper.Place, _ metadata: MetadataService) {
        let sweeper = ObjectSweeper(
            nodeID: nodeID,
            place: place,
            metadata: metadata,
            published: published,
            conditions: conditions,
            interval: settings.sweepMilliseconds.inNanoseconds
        )
        Task.immediate(executorPreference: metadata.loop) { await sweeper.run() }
    }

    static func condition(_ message: String) -> NodeCondition {
        NodeCondition(severity: .warning, kind: "bucket_replication", message: message)
    }
}
