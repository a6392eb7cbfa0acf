import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import NodeCore
import Partitions
import Platform

/// This node's local view of the topics, their leaders and their shards.
package final class MetadataCache: Sendable {
    package let nodeID: NodeID
    package let published: PublishedImage
    package let leaders: LeaderTable
    package let shards: [PartitionShard]
    private let clusterName: String

    package init(
        nodeID: NodeID,
        clusterName: String,
        published: PublishedImage,
        leaders: LeaderTable,
        shards: [PartitionShard]
    ) {
        self.nodeID = nodeID
        self.clusterName = clusterName
        self.published = published
        self.leaders = leaders
        self.shards = shards
    }

    /// As clients see it.
    package var clusterID: String { image.clusterID(named: clusterName) }

    /// The metadata as this node has committed it.
    package var image: MetadataImage { published.current }

    package func group(of topic: String, _ index: Int32) -> MetadataImage.PartitionGroup? {
        published.read { $0.group(of: topic, index) }
    }

    /// Returns a partition's leader and epoch: local state for this node, reported state for
    /// others.
    package func leadership(
        of partition: MetadataImage.Partition,
        in image: MetadataImage
    ) -> (leader: NodeID, epoch: LeaderEpoch)? {
        if let epoch = leaders.epoch(of: partition.groupID) { return (nodeID, epoch) }
        let view = image.registry.clientView(of: partition)
        // Metadata that names this node is out of date, since it does not lead.
        return view.leader < 0 || view.leader == nodeID ? nil : (view.leader, view.leaderEpoch)
    }

    /// Returns a partition's leader, if that is another node.
    package func otherLeader(of partition: MetadataImage.Partition) -> NodeID? {
        // A local replica knows the leader, which avoids copying the image.
        let leader =
            leaders.leader(of: partition.groupID)?.id ?? leaders.leader(of: partition, in: image)
        return leader == nodeID ? nil : leader
    }

    /// Waits until partitions can be used: on this node, if it is to lead them.
    package func waitForLeaders(of topic: MetadataImage.Topic) async {
        let own = topic.partitions.filter { $0.replicas == [nodeID] }
        await leaders.waitForLeaders(
            of: own.map(\.groupID),
            in: published,
            needsFreeSpace: true
        )
    }

    package func shard(of partition: MetadataImage.Partition) -> PartitionShard {
        shards[Placement.loop(of: partition.groupID, of: shards.count)]
    }
}
