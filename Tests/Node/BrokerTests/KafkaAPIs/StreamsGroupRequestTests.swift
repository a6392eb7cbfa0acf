import ClusterMetadata
import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform
import Security
import TestSupport
import Testing

@testable import Broker
@testable import NodeCore

/// Streams groups on one simulated node with the topic `t` of two partitions.
struct StreamsGroupRequestTests {
    private static let member: [AclBinding] = [
        .alice(may: .read, .group, "g"), .alice(may: .describe, .topic, "t"),
        .alice(may: .describe, .topic, "counts"),
    ]

    private func start(level: FeatureLevel = .newest) throws -> AuthorizedCluster {
        let secured = try AuthorizedCluster(seed: 86) { $0.broker.maxFeatureLevel = level }
        try secured.cluster.createTopic("t", on: [[1], [1]])
        try secured.commit(["t"], in: "g")
        try secured.setAcls(Self.member)
        return secured
    }

    private func join(changelogPolicy policy: String = "compact") -> StreamsGroupHeartbeatRequest {
        var changelog = StreamsGroupHeartbeatRequest.TopicInfo()
        (changelog.name, changelog.topicConfigs) = ("counts", [.init()])
        (changelog.topicConfigs[0].key, changelog.topicConfigs[0].value) = (
            "cleanup.policy", policy
        )
        var request = StreamsGroupHeartbeatRequest(joining: "g", reading: "t")
        request.topology?.subtopologies[0].stateChangelogTopics = [changelog]
        return request
    }

    @Test func `streams groups are refused below feature level 3`() throws {
        let refused = try start(level: .level2).ask(join(), version: 0)
        expectEqual(refused.errors, [.unsupportedVersion])
        expectEqual(refused.errorMessage?.contains("group.protocol=classic"), true)
    }

    @Test(arguments: [FeatureLevel.level3, .level4], [0, 1] as [Int16])
    func `a static member joins from feature level 4 on`(level: FeatureLevel, version: Int16) throws
    {
        let secured = try start(level: level)
        var request = StreamsGroupHeartbeatRequest(joining: "g", reading: "t")
        request.instanceId = "i"
        let response = try secured.ask(request, version: version)
        guard level == .level4 else {
            expectEqual(response.errors, [.invalidRequest])
            expectEqual(response.errorMessage?.contains("chronik.version 4"), true)
            return
        }
        expectEqual(response.acceptableRecoveryLag, (version == 1 ? 10_000 : -1))
        var describe = StreamsGroupDescribeRequest()
        (describe.groupIds, describe.includeTopologyDescription) = (["g"], version == 1)
        let group = try unwrap(try secured.ask(describe, version: version).groups.first)
        expectEqual(group.members.map(\.instanceId), ["i"])
        expectEqual(group.assignorName, (version == 1 ? "sticky" : nil))
        expectEqual(group.topologyDescriptionStatus, (version == 1 ? 1 : 0))
    }

    @Test func `an internal topic is created only for a member that may create it`() throws {
        let secured = try start()
        let (cluster, request) = (secured.cluster, join())
        let refused = try secured.ask(request, version: 0)
        expectEqual(refused.status?.last?.statusDetail.contains("needs Create"), true)
        var list = ListGroupsRequest()
        (list.typesFilter, list.statesFilter) = (["Streams"], ["not_ready"])
        try expectEqual(cluster.ask(list, version: 5).groups.map(\.groupState), ["NotReady"])
        expectNil(cluster.machine(1).topic("counts"))

        try secured.setAcls(Self.member + [.alice(may: .create, .topic, "counts")])
        try cluster.eventually("the member has its tasks") {
            (try? secured.ask(request, version: 0))?.activeTasks?.first?.partitions == [0, 1]
        }
        let created = try unwrap(cluster.machine(1).topic("counts"))
        expectTrue(created.partitions.count == 2 && created.configs["cleanup.policy"] == "compact")
    }

    @Test func `why an internal topic cannot be created reaches the member`() throws {
        let secured = try start()
        try secured.setAcls(Self.member + [.alice(may: .create, .topic, "counts")])
        let request = join(changelogPolicy: "shred")
        try secured.cluster.eventually("the status names the configuration") {
            let status = (try? secured.ask(request, version: 0))?.status?.last
            return status?.statusDetail.contains("cleanup.policy") == true
        }
        expectNil(secured.cluster.machine(1).topic("counts"))
    }
}

extension StreamsGroupHeartbeatRequest {
    init(joining group: String, reading topic: String) {
        self.init()
        (groupId, memberId, rebalanceTimeoutMs) = (group, "member", 60_000)
        (activeTasks, standbyTasks, warmupTasks) = ([], [], [])
        var subtopology = Subtopology()
        (subtopology.subtopologyId, subtopology.sourceTopics) = ("0", [topic])
        topology = Topology()
        topology?.subtopologies = [subtopology]
    }
}
