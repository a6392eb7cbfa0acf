import Bytes
import ClusterMetadata
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import RaftRuntime

/// Reads what this node knows of its cluster: the metadata, the heartbeats and its own replicas.
///
/// A standalone node is a cluster of one.
package final class ClusterState: Sendable {
    private static let statusTimeout = Nanoseconds.seconds(1)

    package let nodeID: NodeID
    /// The first event loop, on which everything runs that exists once per node.
    package let loop: EventLoop
    package let localNode: LocalNode
    package let shards: [PartitionShard]
    package let published: PublishedImage
    package let metadata: MetadataService
    /// `nil` on a standalone node.
    package let network: ClusterNetwork?

    package init(
        loop: EventLoop,
        shards: [PartitionShard],
        metadata: MetadataService,
        network: ClusterNetwork?
    ) {
        localNode = shards[0].localNode
        nodeID = localNode.leaders.nodeID
        self.loop = loop
        self.shards = shards
        published = localNode.published
        self.metadata = metadata
        self.network = network
    }

    /// With the workers of the first loop.
    package var dataDisk: DataDisk { shards[0].dataDisk }
    package var memory: NodeMemory { shards[0].memory }

    /// The committed metadata as this node has it.
    package var image: MetadataImage { published.current }

    /// All nodes by id: those that are configured and those that registered.
    package var nodeIDs: [NodeID] {
        let configured = network?.nodeIDs ?? [nodeID]
        return Set(configured).union(published.current.brokers.map(\.id)).sorted()
    }

    /// Whether the node's heartbeats arrive here.
    package func isLive(_ node: NodeID) -> Bool { node == nodeID || network?.isLive(node) == true }

    /// The metadata's leader, if it can be reached.
    package func metadataLeader() async -> NodeID? {
        guard let leader = await metadata.leader, isLive(leader) else { return nil }
        return leader
    }

    package func view() async -> ClusterView {
        let leader = await metadataLeader()
        let image = published.current
        return ClusterView(
            nodeID: nodeID,
            image: image,
            up: Set(nodeIDs.filter { isLive($0) && image.broker($0)?.isFenced != true }),
            metadataLeader: leader,
            configured: network?.nodeIDs
        )
    }

    /// Returns the state of this node's own replicas, per loop.
    package func readings() async -> [PartitionReadings] {
        var all: [PartitionReadings] = []
        for shard in shards { all.append(await shard.readings) }
        return all
    }

    package func status() async -> NodeStatus {
        var status = NodeStatus()
        let (image, offline) = (image, localNode.leaders.groups.abandoned)
        status.hasOffline = offline.contains { !image.topics.isKept(group: $0) }
        for shard in shards {
            let part = await shard.status
            status.isDiskFull = status.isDiskFull || part.isDiskFull
            status.isLogStuck = status.isLogStuck || part.isLogStuck
            status.hasFailedDisk = status.hasFailedDisk || part.hasFailedDisk
        }
        return status
    }

    /// Asks the other nodes for their status, omitting those that are unreachable or do not
    /// respond.
    package func statusOfOthers(_ request: ByteSlice = ByteSlice()) async -> [NodeID: NodeStatus] {
        guard let network else { return [:] }
        return await withTaskGroup(of: (NodeID, NodeStatus?).self) { group in
            for id in nodeIDs where id != nodeID && isLive(id) {
                group.addTask {
                    let status = try? await network.send(
                        NodeStatus.call,
                        request,
                        to: id,
                        within: Self.statusTimeout
                    )
                    return (id, status)
                }
            }
            var found: [NodeID: NodeStatus] = [:]
            for await (id, status) in group { found[id] = status }
            return found
        }
    }
}
