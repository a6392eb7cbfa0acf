import KafkaProtocol
import Platform
import Raft
import RaftRuntime

/// How the Raft groups of one loop run.
package struct ShardRaft: Sendable {
    package let config: RaftConfig
    /// The transport to the other nodes; `nil` on a standalone node.
    package var transport: (any RaftTransport)?
    let makeGenerator: @Sendable () -> SeededGenerator
    /// The node-wide limits on snapshots.
    var snapshotLimits: SnapshotLimits?
    var metrics = RaftRuntimeMetrics()
}

extension ShardRaft {
    package init(
        _ settings: RaftConfig,
        nodeID: NodeID,
        on platform: any HostPlatform,
        metrics: MetricsRegistry
    ) {
        var config = settings
        // Only the metadata decides who votes.
        config.promotesLearners = false
        self.init(
            config: config,
            makeGenerator: { platform.makeGenerator() },
            snapshotLimits: SnapshotLimits(config),
            metrics: RaftRuntimeMetrics(in: metrics, nodeID: nodeID.rawValue)
        )
    }
}
