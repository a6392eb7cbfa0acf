import ClusterMetadata
import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform
import ServerDefaults
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import NodeCore

/// The consumer protocol on one simulated node with the topic `t` of two partitions.
struct ConsumerGroupRequestTests {
    private func start(level: FeatureLevel = .newest) throws -> NodeCluster {
        let cluster = try NodeCluster(1, seed: 45) {
            $0.broker.maxFeatureLevel = level
            $0.broker.options.offsetsPartitions = 1
            ($0.groups.snapshotRecords, $0.groups.keptRecords) = (20, 3)
        }
        try cluster.createTopic("t", on: [[1], [1]])
        _ = try cluster.ask(FindCoordinatorRequest(), version: 0)
        try cluster.awaitGroupCoordinator()
        return cluster
    }

    @Test func `the consumer protocol is refused below feature level 2`() throws {
        let cluster = try start(level: .initial)
        let refused = try cluster.ask(ConsumerGroupHeartbeatRequest(joining: "a"), version: 1)
        expectEqual(refused.errorCode, ErrorCode.unsupportedVersion.rawValue)
        expectEqual(refused.errorMessage?.contains("group.protocol=classic"), true)
        try expectEqual(cluster.describeGroup().errorCode, ErrorCode.groupIdNotFound.rawValue)
    }

    @Test func `a group is described and listed by its type`() throws {
        let cluster = try start()
        let joined = try cluster.ask(ConsumerGroupHeartbeatRequest(joining: "a"), version: 0)
        expectEqual(joined.assignment?.topicPartitions.map(\.partitions), [[0, 1]])
        try expectEqual(cluster.describeGroup(version: 0).members.map(\.memberId), ["a"])
        try expectEqual(cluster.describeGroup().members.map(\.memberType), [1])
        try expectEqual(cluster.describeGroup("").errorCode, ErrorCode.invalidGroupId.rawValue)
        var list = ListGroupsRequest()
        (list.typesFilter, list.statesFilter) = (["Consumer"], ["stable"])
        try expectEqual(cluster.ask(list, version: 5).groups.map(\.groupType), ["consumer"])
        list.typesFilter = ["classic"]
        expectTrue(try cluster.ask(list, version: 5).groups.isEmpty)
    }

    @Test func `a pattern is resolved, and again for a new topic`() throws {
        let cluster = try start()
        var request = ConsumerGroupHeartbeatRequest(joining: "a")
        (request.subscribedTopicNames, request.subscribedTopicRegex) = (nil, "t[0-9]*")
        func awaitAssignment(_ topics: [String]) throws {
            try cluster.eventually("the member has \(topics)") {
                request.memberEpoch = (try? cluster.ask(request, version: 1).memberEpoch) ?? 0
                let owned = try? cluster.describeGroup().members.first?.assignment.topicPartitions
                return owned?.map(\.topicName).sorted() == topics
            }
        }
        try awaitAssignment(["t"])
        try cluster.createTopic("at", on: [[1]])
        try cluster.createTopic("t1", on: [[1]])
        try awaitAssignment(["t", "t1"])
    }

    @Test func `a group survives the truncation of its log and a restart`() throws {
        let cluster = try start()
        _ = try cluster.ask(ConsumerGroupHeartbeatRequest(joining: "a"), version: 1)
        for number in 0..<20 {
            var request = ConsumerGroupHeartbeatRequest(joining: "m\(number)")
            try expectEqual(cluster.ask(request, version: 1).errorCode, 0)
            request.memberEpoch = -1
            try expectEqual(cluster.ask(request, version: 1).errorCode, 0)
        }
        var partition = ListOffsetsRequest.ListOffsetsPartition()
        partition.timestamp = -2
        var topic = ListOffsetsRequest.ListOffsetsTopic()
        (topic.name, topic.partitions) = (InternalTopic.consumerOffsets.rawValue, [partition])
        var earliest = ListOffsetsRequest()
        (earliest.replicaId, earliest.topics) = (-1, [topic])
        try cluster.eventually("the first member's records are truncated") {
            (try? cluster.ask(earliest, version: 7).topics.first?.partitions.first?.offset) ?? 0 > 5
        }
        let before = try cluster.describeGroup()
        expectEqual(before.members.map(\.memberId), ["a"])
        try cluster.machine(1).stop()
        cluster.machine(1).start()
        try cluster.machine(1).waitReady()
        try cluster.awaitGroupCoordinator()
        try expectEqual(cluster.describeGroup(), before)
    }
}

extension NodeCluster {
    fileprivate func awaitGroupCoordinator() throws {
        try eventually("the coordinator serves") {
            (try? describeGroup("none").errorCode) == ErrorCode.groupIdNotFound.rawValue
        }
    }

    fileprivate func describeGroup(
        _ id: String = "g",
        version: Int16 = 1
    ) throws -> ConsumerGroupDescribeResponse.DescribedGroup {
        var request = ConsumerGroupDescribeRequest()
        request.groupIds = [id]
        return try unwrap(try ask(request, version: version).groups.first)
    }
}

extension ConsumerGroupHeartbeatRequest {
    fileprivate init(joining member: String) {
        self.init()
        (groupId, memberId, rebalanceTimeoutMs) = ("g", member, 60_000)
        (subscribedTopicNames, topicPartitions) = (["t"], [])
    }
}
