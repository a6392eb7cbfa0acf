import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Raft
import RaftRuntime
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import ControlPlane
@testable import KafkaAPIs
@testable import NodeCore
@testable import Operations

extension DescribeQuorumRequest {
    init(topic name: String, partition index: Int32 = 0) {
        var partition = PartitionData()
        partition.partitionIndex = index
        var topic = TopicData()
        (topic.topicName, topic.partitions) = (name, [partition])
        self.init()
        topics = [topic]
    }
}

struct DescribeQuorumTests {
    private static let request = DescribeQuorumRequest(topic: "__cluster_metadata")

    @Test(arguments: [0, 1, 2] as [Int16])
    func `every node describes the group as its leader has it`(version: Int16) throws {
        let cluster = try NodeCluster(seed: 1)
        _ = cluster.simulation.run(for: .seconds(5))
        let metadata = try unwrap(cluster.machine(1).node).admin.metadata
        let group = try unwrap(try cluster.perform { _ in await metadata.view().group })
        let end = Int64(group.lastIndex.rawValue)
        for machine in cluster.machines {
            let response = try cluster.ask(Self.request, version: version, of: machine)
            let quorum = response.topics[0].partitions[0]
            expectEqual(quorum.errorCode, 0)
            expectEqual(NodeID(quorum.leaderId), group.leader?.node)
            expectEqual(UInt64(quorum.leaderEpoch), group.term.rawValue)
            expectEqual(quorum.highWatermark, end)
            expectEqual(quorum.observers, [])
            expectEqual(quorum.currentVoters.map(\.replicaId), [1, 2, 3])
            expectEqual(quorum.currentVoters.map(\.logEndOffset), [end, end, end])
            let haveTimes = quorum.currentVoters.map { $0.lastCaughtUpTimestamp > 0 }
            expectEqual(haveTimes, Array(repeating: version >= 1, count: 3))
            guard version == 2 else { continue }
            let directories = machine.image.brokers.map(\.registration.directoryID)
            expectEqual(quorum.currentVoters.map(\.replicaDirectoryId), directories)
            let listeners = response.nodes.flatMap(\.listeners).map { "\($0.host):\($0.port)" }
            expectEqual(listeners, ["node1:5001", "node2:5001", "node3:5001"])
        }
    }

    @Test func `a dead voter lags, and without a majority there is no description`() throws {
        let cluster = try NodeCluster(seed: 2)
        let leader = try cluster.ask(Self.request, version: 1).topics[0].partitions[0].leaderId
        let followers = cluster.machines.filter { $0.id != NodeID(leader) }
        followers[0].kill()
        try cluster.eventually("it is fenced") {
            followers[1].image.broker(followers[0].id)?.isFenced == true
        }
        let response = try cluster.ask(Self.request, version: 1, of: followers[1])
        let quorum = response.topics[0].partitions[0]
        for voter in quorum.currentVoters {
            let isDead = voter.replicaId == followers[0].id.rawValue
            expectEqual((voter.logEndOffset < quorum.highWatermark), isDead)
            expectEqual((voter.lastFetchTimestamp == -1), isDead)
        }
        followers[1].kill()
        let alone = try cluster.ask(Self.request, version: 2).topics[0].partitions[0]
        expectEqual(alone.errorCode, ErrorCode.notLeaderOrFollower.rawValue)
    }

    @Test func `a standalone node is its only voter, and knows no other partition`() throws {
        let cluster = try NodeCluster(1, seed: 3) { $0.cluster = nil }
        let response = try cluster.ask(Self.request, version: 2)
        let quorum = response.topics[0].partitions[0]
        expectTrue(quorum.leaderId == 1)
        expectTrue(quorum.highWatermark > 0)
        expectEqual(quorum.currentVoters.map(\.logEndOffset), [quorum.highWatermark])
        expectEqual(response.nodes.map(\.listeners), [[]])
        let others = [
            DescribeQuorumRequest(topic: "t"),
            DescribeQuorumRequest(topic: "__cluster_metadata", partition: 1),
        ]
        for other in others {
            let refused = try cluster.ask(other, version: 0).topics[0].partitions[0]
            expectEqual(refused.errorCode, ErrorCode.unknownTopicOrPartition.rawValue)
        }
    }
}
