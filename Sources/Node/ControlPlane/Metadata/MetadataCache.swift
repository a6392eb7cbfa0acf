import ClusterMetadata
import KafkaMessages
import NodeCore
import Partitions

/// What this node knows of the cluster without asking: topics, their leaders and their shards.
package final class MetadataCache: Sendable {
    package let nodeID: Int32
    package let published: PublishedImage
    package let leaders: LeaderTable
    package let shards: [PartitionShard]
    private let clusterName: String

    package init(
        nodeID: Int32,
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

    /// Who leads a partition, and in which epoch: this node as it knows itself, others as they said.
    package func leadership(
        of partition: MetadataImage.Partition,
        in image: MetadataImage
    ) -> (leader: Int32, epoch: Int32)? {
        if let epoch = leaders.epoch(of: partition.groupID) { return (nodeID, epoch) }
        let view = image.clientView(of: partition)
        // A report of this node's own is out of date: it does not lead.
        return view.leader < 0 || view.leader == nodeID ? nil : (view.leader, view.leaderEpoch)
    }

    /// Who leads a partition, if it is another node.
    package func otherLeader(of partition: MetadataImage.Partition) -> Int32? {
        // A replica on this node knows, and spares the copy of the image.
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
