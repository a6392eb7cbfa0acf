import Admin
import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import KafkaAPIs
@testable import Operations

struct ElectLeadersTests {
    private static func request(
        _ topics: [(String, [Int32])]?,
        type: Int8 = 0
    ) -> ElectLeadersRequest {
        var request = ElectLeadersRequest()
        request.electionType = type
        request.topicPartitions = topics?.map { name, partitions in
            var topic = ElectLeadersRequest.TopicPartitions()
            (topic.topic, topic.partitions) = (name, partitions)
            return topic
        }
        return request
    }

    private static func codes(_ response: ElectLeadersResponse) -> [ErrorCode?] {
        response.replicaElectionResults.flatMap(\.partitionResult).map {
            ErrorCode(rawValue: $0.errorCode)
        }
    }

    /// Node 2 leads the first `count` partitions of a topic that prefers node 1.
    private static func displaced(_ count: Int32, seed: UInt64) throws -> NodeCluster {
        let cluster = try NodeCluster(seed: seed)
        try cluster.createTopic("t", on: Array(repeating: [1, 2, 3], count: Int(count) + 1))
        let admin = try unwrap(cluster.machine(1).node).admin
        try cluster.perform { _ in
            for index in 0..<count {
                _ = await admin.transferLeadership(topic: "t", partition: index, to: 2)
            }
        }
        try cluster.eventually("all know of it") {
            cluster.up.allSatisfy { machine in
                (0..<count).allSatisfy { index in
                    let led = machine.partition("t", index)?.leadership
                    return led?.leader == 2 && led?.inSync.count == 3
                }
            }
        }
        return cluster
    }

    @Test(arguments: [1, 2, 3] as [NodeID])
    func `whichever node is asked, the preferred replica leads when it responds`(id: NodeID) throws
    {
        let cluster = try Self.displaced(1, seed: 1)
        let asked = cluster.machine(id)
        let request = Self.request([("t", [0, 1, 2, -1, 0]), ("none", [0])])
        let response = try cluster.ask(request, version: Int16(id.rawValue - 1), of: asked)
        let unknown = ErrorCode.unknownTopicOrPartition
        expectEqual(
            Self.codes(response),
            [ErrorCode.none, .electionNotNeeded, unknown, unknown, unknown]
        )
        try expectEqual(cluster.metadata(of: ["t"], by: asked).topics[0].partitions[0].leaderId, 1)
        let produce = ProduceRequest(ByteSlice("x"), to: "t", 0)
        let produced = try cluster.ask(produce, version: 9, of: cluster.machine(1))
        expectEqual(produced.responses[0].partitionResponses[0].errorCode, 0)
    }

    @Test func `a request for all partitions names only those that needed an election`() throws {
        let cluster = try Self.displaced(40, seed: 2)
        let response = try cluster.ask(Self.request(nil), version: 2)
        expectEqual(Self.codes(response), Array(repeating: ErrorCode.none, count: 40))
        expectEqual(cluster.shares(of: "t"), [1: 41])
        expectEqual(Self.codes(try cluster.ask(Self.request(nil), version: 2)), [])
        try expectEqual(cluster.ask(Self.request([]), version: 2).replicaElectionResults, [])
    }

    @Test func `no transfer starts after the timeout`() throws {
        let cluster = try Self.displaced(1, seed: 3)
        var request = Self.request([("t", [0])])
        request.timeoutMs = 0
        expectEqual(Self.codes(try cluster.ask(request, version: 2)), [.requestTimedOut])
        expectEqual(cluster.machine(1).partition("t")?.leadership.leader, 2)
    }

    @Test func `a replica that is down is not elected, and an unclean election takes a survivor`()
        throws
    {
        let cluster = try NodeCluster(seed: 4)
        try cluster.createTopic("t", on: [[1, 2, 3]])
        try cluster.createTopic("pair", on: [[1, 2]])
        try cluster.createTopic("one", on: [[1]])
        cluster.machine(1).kill()
        try cluster.eventually("another leads, and it is fenced") {
            cluster.up.allSatisfy {
                $0.partition("t")?.leadership.leader != 1 && $0.image.broker(1)?.isFenced == true
            }
        }
        let preferred = try cluster.ask(Self.request([("t", [0]), ("pair", [0])]), version: 2)
        expectEqual(
            Self.codes(preferred),
            [.preferredLeaderNotAvailable, .preferredLeaderNotAvailable]
        )
        let unclean = try cluster.ask(
            Self.request([("t", [0]), ("pair", [0]), ("one", [0])], type: 1),
            version: 2
        )
        expectEqual(
            Self.codes(unclean),
            [
                .electionNotNeeded, ErrorCode.none, .eligibleLeadersNotAvailable,
            ]
        )
        _ = cluster.simulation.run(for: .seconds(5))
        let pair = try cluster.metadata(of: ["pair"], by: cluster.up[0]).topics[0]
        expectEqual(pair.partitions[0].leaderId, 2)
    }

    @Test func `an unknown election type is an invalid request`() throws {
        let cluster = try NodeCluster(1, seed: 5) { $0.cluster = nil }
        let response = try cluster.ask(Self.request([("t", [0])], type: 2), version: 1)
        expectEqual(response.errorCode, ErrorCode.invalidRequest.rawValue)
        expectEqual(Self.codes(response), [.invalidRequest])
    }
}
