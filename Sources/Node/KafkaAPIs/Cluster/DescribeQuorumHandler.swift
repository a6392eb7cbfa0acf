import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import Platform
import RecordAPIs

/// DescribeQuorum: leader, voters and learners of the metadata's Raft group (KIP-595, KIP-836).
struct DescribeQuorumHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...2
    /// The name Kafka's clients ask for.
    private static let topic = "__cluster_metadata"

    let cache: MetadataCache
    let metadata: MetadataService

    func handle(
        _ request: DescribeQuorumRequest,
        _ context: RequestContext
    ) async -> DescribeQuorumResponse? {
        guard request.topics.count == 1, request.topics[0].topicName == Self.topic,
            request.topics[0].partitions.map(\.partitionIndex) == [0]
        else { return Self.refusal(of: request, .unknownTopicOrPartition, nil) }
        guard let quorum = await QuorumDescription.current(in: metadata) else {
            return Self.refusal(of: request, .notLeaderOrFollower, "the metadata has no leader")
        }
        let image = cache.image
        let hasDirectories = context.apiVersion >= 2
        var partition = DescribeQuorumResponse.PartitionData()
        partition.leaderId = quorum.leader.rawValue
        partition.leaderEpoch = quorum.epoch.rawValue
        partition.highWatermark = quorum.commit
        for replica in quorum.replicas {
            var state = DescribeQuorumResponse.ReplicaState()
            state.replicaId = replica.node.rawValue
            state.logEndOffset = replica.logEnd
            state.lastFetchTimestamp = replica.lastContact.rawValue
            state.lastCaughtUpTimestamp = replica.lastCaughtUp.rawValue
            if hasDirectories, let known = image.broker(replica.node) {
                state.replicaDirectoryId = known.registration.directoryID
            }
            if replica.isVoter {
                partition.currentVoters.append(state)
            } else {
                partition.observers.append(state)
            }
        }
        var topic = DescribeQuorumResponse.TopicData()
        topic.topicName = Self.topic
        topic.partitions = [partition]
        var response = DescribeQuorumResponse()
        response.topics = [topic]
        if hasDirectories {
            response.nodes = partition.currentVoters.map {
                Self.node(NodeID($0.replicaId), in: image)
            }
        }
        return response
    }

    private static func node(_ id: NodeID, in image: MetadataImage) -> DescribeQuorumResponse.Node {
        var node = DescribeQuorumResponse.Node()
        node.nodeId = id.rawValue
        // A standalone node has no Raft listener.
        guard let raft = image.broker(id)?.registration.raft, raft.port != 0 else { return node }
        var listener = DescribeQuorumResponse.Listener()
        listener.name = "CONTROLLER"
        listener.host = raft.host
        listener.port = raft.port
        node.listeners = [listener]
        return node
    }

    private static func refusal(
        of request: DescribeQuorumRequest,
        _ code: ErrorCode,
        _ message: String?
    ) -> DescribeQuorumResponse {
        var response = DescribeQuorumResponse()
        response.topics = request.topics.map { asked in
            var topic = DescribeQuorumResponse.TopicData()
            topic.topicName = asked.topicName
            topic.partitions = asked.partitions.distinct(by: \.partitionIndex).map { asked in
                var partition = DescribeQuorumResponse.PartitionData()
                partition.partitionIndex = asked.partitionIndex
                partition.errorCode = code.rawValue
                partition.errorMessage = message
                return partition
            }
            return topic
        }
        return response
    }
}
