import Admin
import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import RaftRuntime
import Synchronization

/// Whether a node's replicas have caught up since the node was last found out of service.
///
/// Once they have, elections and new topics do not make the node unready, and a probe costs
/// nothing. Probes need no credentials, so a reason never names a topic.
final class ReplicaReadiness: Sendable {
    private let hasCaughtUp = Atomic(false)

    /// `serving` says whether the node serves clients.
    func readiness(of node: ClusterState, serving: Readiness, on worker: Worker) async -> Readiness
    {
        var readiness = serving
        if readiness == .ready, node.network != nil, !hasCaughtUp.load(ordering: .relaxed) {
            readiness = await Self.examine(node, on: worker)
        }
        hasCaughtUp.store(readiness == .ready, ordering: .relaxed)
        return readiness
    }

    private static func examine(_ node: ClusterState, on worker: Worker) async -> Readiness {
        let (image, id) = (node.image, node.nodeID)
        var current: Set<UInt64> = []
        for shard in node.shards {
            let groups = await shard.readEach { $0.replica.hasCaughtUp ? $0.groupID : nil }
            current.formUnion(groups.values.compactMap { $0 })
        }
        let incarnation = NodeIncarnation.id(of: node.metadata.incarnation)
        guard image.broker(id)?.registration.incarnation == incarnation,
            current.contains(MetadataPartition.groupID)
        else { return .notReady(reason: "the node's metadata is catching up") }
        let up = Set(node.nodeIDs.filter(node.isLive))
        return await worker.run { [current] in
            let needed = image.storedTopics.flatMap(\.partitions).filter { needs(id, $0, up: up) }
            // After a quick restart, the in-sync replica set may still reflect the previous
            // process.
            let behind = needed.count {
                !current.contains($0.groupID) || !$0.leadership.inSync.contains(id)
            }
            return behind == 0
                ? .ready
                : .notReady(reason: "\(behind) of \(needed.count) replicas are catching up")
        }
    }

    /// Whether the partition needs the node's vote, and can have a leader to catch up with.
    private static func needs(
        _ node: NodeID,
        _ partition: MetadataImage.Partition,
        up: Set<NodeID>
    ) -> Bool {
        let voters = partition.replicas.filter { !partition.assignment.adding.contains($0) }
        return voters.count > 1 && voters.contains(node) && partition.leadership.leader >= 0
            && voters.count(where: up.contains) > voters.count / 2
    }
}
