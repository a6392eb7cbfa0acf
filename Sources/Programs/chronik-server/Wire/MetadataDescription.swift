import Bytes
import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform
import Raft
import RaftGRPC
import RaftRuntime

/// The id by which the service names a node; 0 for none.
private func raftID(_ node: NodeID?) -> UInt64 {
    guard let node, node >= 0 else { return 0 }
    return ReplicaID(node: node).rawValue
}

extension QueryMetadataResponse {
    /// Describes the metadata, or those of its topics that are named.
    init(_ view: ClusterNode.View, clusterID: String, topics names: [String]) {
        self.init()
        index = view.group?.applied.rawValue ?? 0
        self.clusterID = clusterID
        leader = raftID(view.leader)
        brokers = view.image.brokers.map(BrokerState.init)
        let wanted = Set(names)
        let isWanted = { (name: String) in wanted.isEmpty || wanted.contains(name) }
        topics = view.image.sortedTopics.filter { isWanted($0.name) }.map(TopicState.init)
        if isWanted(ClusterNode.metadataPartition.topic), let own = TopicState(metadata: view) {
            topics.insert(own, at: 0)
        }
    }
}

extension BrokerState {
    init(_ broker: MetadataImage.Broker) {
        self.init()
        node = raftID(broker.id)
        host = broker.mainAddress?.host ?? ""
        port = UInt32(broker.mainAddress?.port ?? 0)
        rack = broker.rack ?? ""
        isAlive = !broker.isFenced && !broker.isStopping
    }
}

extension TopicState {
    init(_ topic: MetadataImage.Topic) {
        self.init()
        name = topic.name
        id = Self.bytes(topic.id)
        partitions = topic.partitions.map(PartitionState.init)
    }

    /// Describes the metadata's own log, which the metadata does not list; `nil` before its group
    /// starts.
    init?(metadata view: ClusterNode.View) {
        guard let group = view.group else { return nil }
        self.init()
        name = ClusterNode.metadataPartition.topic
        id = Self.bytes(.zero)
        var partition = PartitionState()
        partition.leader = raftID(view.leader)
        partition.leaderEpoch = Int32(truncatingIfNeeded: group.term.rawValue)
        partition.replicas = group.membership.voters.map(\.rawValue)
        partitions = [partition]
    }

    private static func bytes(_ id: KafkaUUID) -> ByteSlice {
        var writer = ByteWriter(capacity: 16)
        writer.write(id.high)
        writer.write(id.low)
        return writer.finishContiguous()
    }
}

extension PartitionState {
    init(_ partition: MetadataImage.Partition) {
        self.init()
        self.partition = partition.index
        group = partition.groupID
        leader = raftID(partition.leadership.leader)
        leaderEpoch = partition.leadership.epoch.rawValue
        replicas = partition.assignment.replicas.map(raftID)
        inSync = partition.leadership.inSync.map(raftID)
    }
}
