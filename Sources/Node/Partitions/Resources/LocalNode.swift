import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Platform
import Raft
import ServerDefaults

/// This node as a member of its cluster: what it knows of the others, and where it reports.
package final class LocalNode: Sendable {
    /// The number of event loops, each with one shard.
    package let loops: Int
    package let leaders: LeaderTable
    package let published: PublishedImage
    package let clusterClock: ClusterClock
    /// Returns the client for calls to other nodes; `nil` on a standalone node.
    package let calls: @Sendable () -> (any NodeCalls)?
    package let conditions: NodeConditions
    package let log: Logger
    package let deletionActs: DeletionActs
    package let incoming: IncomingReplicas
    package let failedDisks: FailedDisks
    /// The count of produced records, excluding internal topics.
    package let producedRecords = Counter()

    package init(
        loops: Int,
        leaders: LeaderTable,
        published: PublishedImage,
        clusterClock: ClusterClock,
        calls: @escaping @Sendable () -> (any NodeCalls)? = { nil },
        conditions: NodeConditions = NodeConditions(),
        log: Logger
    ) {
        (self.loops, self.leaders, self.published) = (loops, leaders, published)
        (self.clusterClock, self.calls) = (clusterClock, calls)
        (self.conditions, self.log) = (conditions, log)
        deletionActs = DeletionActs(nodeID: leaders.nodeID, published: published)
        incoming = IncomingReplicas(log: log, clock: clusterClock.system)
        failedDisks = FailedDisks(clock: clusterClock.system)
    }

    package var replicaID: ReplicaID { ReplicaID(node: leaders.nodeID) }

    /// The dynamic value that currently overrides a setting of this node, if any.
    package func dynamicValue(of setting: DynamicSetting) -> Int? {
        published.read { $0.entityConfigs.number(of: setting, on: leaders.nodeID) }
    }

    func featureLevel() -> FeatureLevel { published.read { $0.featureLevel } }

    /// The format that the feature level allows logs to write and send.
    package func logFormat() -> LogFormat {
        let level = featureLevel()
        if level >= .level5 { return .level5 }
        return level >= .level3 ? .level3 : level >= .level2 ? .level2 : .initial
    }
}
