import Bytes
import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform
import Security
import ServerDefaults
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import NodeCore

/// The coordinator of share groups together with the leaders of their partitions.
struct ShareGroupRequestTests {
    /// The topic `t` has ten records in partition 0, and none in partition 1.
    private func start(nodes: Int32 = 1, level: FeatureLevel = .newest) throws -> NodeCluster {
        let cluster = try NodeCluster(Int(nodes), seed: 85) {
            ($0.broker.maxFeatureLevel, $0.broker.options.offsetsPartitions) = (level, 1)
        }
        try cluster.createTopic("t", on: [[1], [NodeID(nodes)]])
        for _ in 0..<10 {
            try #require(
                cluster.ask(ProduceRequest(ByteSlice([1]), to: "t", 0), version: 9).errors == []
            )
        }
        return cluster
    }

    @Test func `share groups are refused below feature level 3`() throws {
        let cluster = try start(level: .level2)
        let join = ShareGroupHeartbeatRequest(joining: "g", for: "t")
        try expectEqual(cluster.ask(join, version: 1).errors, [.unsupportedVersion])
        let reset = AlterShareGroupOffsetsRequest("g", "t", to: [0])
        try expectEqual(cluster.ask(reset, version: 0).errors, [.unsupportedVersion])
    }

    @Test func `offsets are started, reset and deleted at the leaders of their partitions`() throws
    {
        let cluster = try start(nodes: 3)
        try expectEqual(cluster.shareOffsets(), [])
        var heartbeat = ShareGroupHeartbeatRequest(joining: "g", for: "t")
        try cluster.eventually("both partitions are assigned") {
            let response = try? cluster.askCoordinator(heartbeat, version: 1)
            return response?.assignment?.topicPartitions.map(\.partitions) == [[0, 1]]
        }
        try expectEqual(cluster.shareOffsets(), ["t-0 at 10, lag 0", "t-1 at -1, lag 0"])
        let reset = AlterShareGroupOffsetsRequest("g", "t", to: [4, 99])
        try expectEqual(cluster.askCoordinator(reset, version: 0).errors, [.nonEmptyGroup])
        heartbeat.memberEpoch = -1
        try expectEqual(cluster.askCoordinator(heartbeat, version: 1).errors, [])
        try expectEqual(cluster.askCoordinator(reset, version: 0).errors, [])
        try expectEqual(cluster.shareOffsets(), ["t-0 at 4, lag 6", "t-1 at -1, lag 0"])
        try expectEqual(
            cluster.askCoordinator(DeleteShareGroupOffsetsRequest("g", "t"), version: 0).errors,
            []
        )
        try expectEqual(cluster.shareOffsets(), [])
        // The same id starts anew after the group's deletion.
        try expectEqual(cluster.askCoordinator(reset, version: 0).errors, [])
        var delete = DeleteGroupsRequest()
        delete.groupsNames = ["g"]
        try expectEqual(cluster.askCoordinator(delete, version: 2).errors, [])
        try expectEqual(cluster.askCoordinator(delete, version: 2).errors, [.groupIdNotFound])
        try expectEqual(
            cluster.askCoordinator(AlterShareGroupOffsetsRequest("g", "t", to: [7]), version: 0)
                .errors,
            []
        )
        try expectEqual(cluster.shareOffsets(), ["t-0 at 7, lag 3"])
    }

    @Test func `a reset outlasts a restart, and goes with its topic`() throws {
        let cluster = try start()
        try expectEqual(
            cluster.askCoordinator(AlterShareGroupOffsetsRequest("g", "t", to: [4]), version: 0)
                .errors,
            []
        )
        cluster.machine(1).kill()
        cluster.machine(1).start()
        try cluster.machine(1).waitReady()
        try expectEqual(cluster.shareOffsets(), ["t-0 at 4, lag 6"])
        try cluster.deleteTopic("t")
        try cluster.createTopic("t", on: [[1]])
        try expectEqual(cluster.shareOffsets(), [])
        var list = ListGroupsRequest()
        list.typesFilter = ["Share"]
        try expectEqual(cluster.ask(list, version: 5).groups.map(\.groupState), ["Empty"])
    }

    @Test func `a restored cluster has the group and its offsets`() throws {
        let old = try TieredCluster.takingPoints(1)
        try old.createTopic(partitions: 2)
        try old.produce(10)
        let reset = AlterShareGroupOffsetsRequest("g", "orders", to: [4, 0])
        try expectEqual(old.nodes.askCoordinator(reset, version: 0).errors, [])
        _ = try old.nextPoint()
        let new = try TieredCluster.empty(1, objects: old.store.objects)
        try new.restore()
        try new.wait("the group's partitions are started") {
            try new.nodes.shareOffsets() == ["orders-0 at 4, lag 6", "orders-1 at -1, lag 0"]
        }
    }

    @Test func `naming a dead-letter topic needs Write on it`() throws {
        let secured = try AuthorizedCluster(seed: 85)
        var request = IncrementalAlterConfigsRequest()
        request.resources = [.init()]
        (request.resources[0].resourceType, request.resources[0].resourceName) = (32, "g")
        request.resources[0].configs = [.init()]
        request.resources[0].configs[0].name = "errors.deadletterqueue.topic.name"
        request.resources[0].configs[0].value = " dlq.g"
        let alice = AuthorizedCluster.alice
        let others = [
            AclBinding(.allow, alice, .alterConfigs, on: .group, "g"),
            AclBinding(.allow, alice, .write, on: .topic, "*"),
        ]
        try secured.setAcls(others + [AclBinding(.deny, alice, .write, on: .topic, "dlq.g")])
        try expectEqual(secured.ask(request, version: 1).errors, [.topicAuthorizationFailed])
        #expect(secured.cluster.machine(1).image.entityConfigs.configuredGroups.isEmpty)
        try secured.setAcls(others)
        try expectEqual(secured.ask(request, version: 1).errors, [])
    }
}

extension NodeCluster {
    /// The response of the node that coordinates the request's group, once one does.
    fileprivate func askCoordinator<R: KafkaRequest>(
        _ request: R,
        version: Int16
    ) throws -> R.Response {
        let elsewhere: Set<ErrorCode> = [.notCoordinator, .coordinatorLoadInProgress]
        var found: R.Response?
        try eventually("a coordinator responds") {
            _ = try? ask(FindCoordinatorRequest(), version: 0)
            for machine in up where found == nil {
                let response = try? ask(request, version: version, of: machine)
                if response?.errors.isDisjoint(with: elsewhere) == true { found = response }
            }
            return found != nil
        }
        return try unwrap(found)
    }

    fileprivate func shareOffsets() throws -> [String] {
        var request = DescribeShareGroupOffsetsRequest()
        request.groups = [.init()]
        (request.groups[0].groupId, request.groups[0].topics) = ("g", nil)
        let response = try askCoordinator(request, version: 1)
        try #require(response.errors == [])
        return response.groups[0].topics.flatMap { topic in
            topic.partitions.map {
                "\(topic.topicName)-\($0.partitionIndex) at \($0.startOffset), lag \($0.lag)"
            }
        }
    }
}

extension ShareGroupHeartbeatRequest {
    init(joining group: String, for topic: String) {
        self.init()
        (groupId, memberId, subscribedTopicNames) = (group, "worker", [topic])
    }
}

extension AlterShareGroupOffsetsRequest {
    /// With an offset for each of the topic's first partitions.
    init(_ group: String, _ topic: String, to offsets: [Int64]) {
        self.init()
        (groupId, topics) = (group, [.init()])
        topics[0].topicName = topic
        topics[0].partitions = offsets.enumerated().map { index, offset in
            var partition = AlterShareGroupOffsetsRequestPartition()
            (partition.partitionIndex, partition.startOffset) = (Int32(index), offset)
            return partition
        }
    }
}

extension DeleteShareGroupOffsetsRequest {
    init(_ group: String, _ topic: String) {
        self.init()
        (groupId, topics) = (group, [.init()])
        topics[0].topicName = topic
    }
}
