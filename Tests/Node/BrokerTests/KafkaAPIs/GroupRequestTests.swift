import Bytes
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

/// The group APIs of one simulated node with the topic `t` of two partitions.
struct GroupRequestTests {
    private static let binary = String(wireBytes: [0x6d, 0xfc, 0xff])

    private func start(level: FeatureLevel = .newest) throws -> NodeCluster {
        let cluster = try NodeCluster(1, seed: 35) {
            $0.broker.maxFeatureLevel = level
            $0.broker.options.offsetsPartitions = 1
            $0.groups.options.offsetsRetention = 60_000
            $0.groups.options.initialRebalanceDelay = 0
        }
        try cluster.createTopic("t", on: [[1], [1]])
        _ = try cluster.ask(FindCoordinatorRequest(), version: 0)
        try cluster.awaitCoordinator()
        return cluster
    }

    @Test func `group ids and metadata are bytes, also after a restart`() throws {
        let cluster = try start()
        let ids = [Array("\u{e9}".utf8), Array("e\u{301}".utf8), [0xe9], [0xea], []]
        let groups = ids.map { String(wireBytes: $0) }
        for (place, group) in groups.enumerated() {
            try expectEqual(cluster.commit(group, Int64(place), metadata: Self.binary), [0])
        }
        try cluster.restart()
        for (place, group) in groups.enumerated() {
            let found = try cluster.fetch(group).topics.first?.partitions.first
            expectEqual(found?.committedOffset, Int64(place))
            expectEqual(found?.metadata?.wireBytes, [0x6d, 0xfc, 0xff])
        }
        let listed = try cluster.ask(ListGroupsRequest(), version: 5).groups
        expectEqual(Set(listed.map(\.groupId.wireBytes)), Set(ids))
    }

    @Test func `a group id is hashed as the characters Java makes of it`() {
        func partition(_ bytes: [UInt8]) -> Int32 {
            OffsetsPartitioner.partition(of: String(wireBytes: bytes), count: .max)
        }
        expectEqual(partition(Array("e\u{301}".utf8)), 3_900)
        expectEqual(partition(Array("\u{f7ff}".utf8)), 0xf7ff)
        expectEqual(partition([0xff]), 0xfffd)
    }

    @Test func `at the initial level only what release 0.1.0 reads is stored`() throws {
        let cluster = try start(level: .initial)
        try expectEqual(cluster.commit(Self.binary, 1), [ErrorCode.invalidGroupId.rawValue])
        try expectEqual(cluster.commit("g", 1, metadata: Self.binary), [0])
        let stored = try cluster.fetch("g").topics.first?.partitions.first?.metadata
        expectEqual(stored?.wireBytes, Array("m\u{fffd}\u{fffd}".utf8))
        let joined = try cluster.join("g", instance: Self.binary)
        expectEqual(joined.errorCode, ErrorCode.invalidRequest.rawValue)
    }

    @Test func `a member's names are bytes`() throws {
        let cluster = try start()
        let joined = try cluster.join(Self.binary, instance: Self.binary)
        expectEqual(joined.errorCode, 0)
        expectEqual(joined.members.map(\.groupInstanceId), [Self.binary])
        var heartbeat = HeartbeatRequest()
        heartbeat.groupId = Self.binary
        heartbeat.memberId = joined.memberId
        heartbeat.groupInstanceId = Self.binary
        heartbeat.generationId = joined.generationId
        try expectEqual(cluster.ask(heartbeat, version: 4).errorCode, 0)
    }

    @Test func `the longest topic name of invalid bytes is refused and echoed`() throws {
        let cluster = try NodeCluster(3, seed: 36)
        var topic = CreateTopicsRequest.CreatableTopic()
        topic.name = String(wireBytes: [UInt8](repeating: 0xff, count: Int(Int16.max)))
        (topic.numPartitions, topic.replicationFactor) = (1, 1)
        var request = CreateTopicsRequest()
        request.topics = [topic]
        request.timeoutMs = 30_000
        for machine in cluster.machines {
            let result = try cluster.ask(request, version: 4, of: machine).topics.first
            expectEqual(result?.errorCode, 17)
            let isEchoed = result?.name == topic.name
            expectTrue(isEchoed)
        }
    }

    @Test(arguments: [FeatureLevel.initial, .level2])
    func `a commit's own retention time replaces the broker's`(level: FeatureLevel) throws {
        let cluster = try start(level: level)
        let retentions: [Int64] = [86_400_000, .max, -1, 1_000]
        for retention in retentions {
            try expectEqual(
                cluster.commit("\(retention)", 5, retention: retention, version: 2),
                [0]
            )
        }
        try cluster.restart()
        _ = cluster.simulation.run(for: .seconds(660))
        let kept = try retentions.map { retention in
            try cluster.fetch("\(retention)").topics.first?.partitions.first?.committedOffset
        }
        expectEqual(kept, (level == .initial ? [-1, -1, -1, -1] : [5, 5, -1, -1]))
    }

    @Test func `version 10 names topics by id`() throws {
        let cluster = try start()
        let id = try unwrap(cluster.machine(1).topic("t")?.id)
        var commit = OffsetCommitRequest("g", 7, partitions: [1, 2])
        commit.topics.append(commit.topics[0])
        commit.topics[0].topicId = id
        let committed = try cluster.ask(commit, version: 10).topics
        expectEqual(committed.map(\.topicId), [id, .zero])
        expectEqual(committed.map { $0.partitions.map(\.errorCode) }, [[0, 3], [100, 100]])

        var group = OffsetFetchRequest.OffsetFetchRequestGroup()
        group.groupId = "g"
        group.topics = [id, .zero].map { id in
            var topic = OffsetFetchRequest.OffsetFetchRequestTopics()
            (topic.topicId, topic.partitionIndexes) = (id, [1])
            return topic
        }
        var fetch = OffsetFetchRequest()
        fetch.groups = [group]
        let named = try cluster.ask(fetch, version: 10).groups.flatMap(\.topics)
        expectEqual(named.map(\.topicId), [id, .zero])
        expectEqual(named.flatMap(\.partitions).map(\.committedOffset), [7, -1])
        expectEqual(named.flatMap(\.partitions).map(\.errorCode), [0, 100])
        fetch.groups[0].topics = nil
        let all = try cluster.ask(fetch, version: 10).groups.flatMap(\.topics)
        expectEqual(all.map(\.topicId), [id])
        expectEqual(all.flatMap(\.partitions).map(\.committedOffset), [7])
    }

    @Test func `each partition of a commit has its own error`() throws {
        let cluster = try start()
        var commit = OffsetCommitRequest("g", 7, partitions: [0, 9])
        commit.generationIdOrMemberEpoch = 3
        try expectEqual(cluster.ask(commit, version: 8).codes, [22, 3])
        try expectEqual(cluster.ask(commit, version: 9).codes, [69, 3])
        commit = OffsetCommitRequest("g", 7, partitions: [0, 0, 1])
        commit.topics[0].partitions[1].committedMetadata = String(repeating: "x", count: 4_097)
        commit.topics[0].partitions[2].committedMetadata = String(repeating: "é", count: 4_096)
        try expectEqual(cluster.ask(commit, version: 9).codes, [0, 12, 0])
    }

    @Test func `an item named many times appears once in the response`() throws {
        let cluster = try start()
        try expectEqual(cluster.commit("g", 5, metadata: String(repeating: "m", count: 4_096)), [0])
        var fetch = OffsetFetchRequest("g", partitions: .init(repeating: 0, count: 10_000))
        fetch.topics? += OffsetFetchRequest("g", partitions: [1, 0]).topics ?? []
        let topics = try cluster.ask(fetch, version: 1).topics
        expectEqual(topics.map { $0.partitions.map(\.committedOffset) }, [[5, -1]])
        var find = FindCoordinatorRequest()
        find.coordinatorKeys = ["g", "h", "g"]
        try expectEqual(cluster.ask(find, version: 6).coordinators.map(\.key), ["g", "h"])
        var delete = DeleteGroupsRequest()
        delete.groupsNames = ["g", "g"]
        try expectEqual(cluster.ask(delete, version: 2).results.map(\.errorCode), [0])
    }

    @Test func `a long group id limits how many offsets the group has`() throws {
        let coordinator = GroupCoordinatorShard(settings: GroupSettings()) {
            0
        } memberSuffix: {
            ""
        }
        let group = String(repeating: "g", count: 32_000)
        func isWritten(_ partitions: Range<Int32>) -> Bool {
            let request = OffsetCommitRequest(group, 1, partitions: Array(partitions))
            let effects = coordinator.commitOffsets(request, token: ReplyToken(1), now: 0)
            for record in effects.writes.flatMap(\.records) {
                coordinator.replay(record, from: RecordOrigin(offset: 0), isLoading: false)
            }
            return !effects.writes.isEmpty
        }
        let commits: [Range<Int32>] = [0..<500, 500..<1_000, 1_000..<1_049, 1_000..<1_048, 0..<9]
        expectEqual(commits.map(isWritten), [true, true, false, true, true])
    }

    @Test func `groups are described and listed as Kafka does`() throws {
        let cluster = try start()
        try expectEqual(cluster.commit("g", 5), [0])
        var describe = DescribeGroupsRequest()
        describe.groups = ["g", "missing"]
        try expectEqual(
            cluster.ask(describe, version: 5).groups.map(\.authorizedOperations),
            [
                .min, .min,
            ]
        )
        describe.includeAuthorizedOperations = true
        try expectEqual(cluster.ask(describe, version: 5).groups.map(\.errorCode), [0, 0])
        let groups = try cluster.ask(describe, version: 6).groups
        expectEqual(groups.map(\.errorCode), [0, 69])
        expectEqual(groups.map(\.groupState), ["Empty", "Dead"])
        expectEqual(groups.map(\.authorizedOperations), [3_400, .min])
        expectEqual(groups.map { $0.errorMessage == nil }, [true, false])
        var list = ListGroupsRequest()
        list.statesFilter = [" EMPTY "]
        try expectEqual(cluster.ask(list, version: 5).groups.map(\.groupId), ["g"])
    }

    @Test func `refusals have Kafka's codes and fields`() throws {
        let cluster = try start()
        try expectEqual(cluster.commit("g", 5), [0])
        var delete = OffsetDeleteRequest()
        try expectEqual(cluster.ask(delete, version: 0).errorCode, 24)
        delete.groupId = "g"
        delete.topics = [("t", 0), ("t", 2), ("missing", 0)].map { (name: String, index: Int32) in
            var partition = OffsetDeleteRequest.OffsetDeleteRequestPartition()
            partition.partitionIndex = index
            var topic = OffsetDeleteRequest.OffsetDeleteRequestTopic()
            (topic.name, topic.partitions) = (name, [partition])
            return topic
        }
        let deleted = try cluster.ask(delete, version: 0).topics.flatMap(\.partitions)
        expectEqual(deleted.map(\.errorCode), [0, 3, 3])
        try expectEqual(cluster.ask(JoinGroupRequest(), version: 6).protocolName, "")
        try expectNil(cluster.ask(JoinGroupRequest(), version: 7).protocolName)
        var find = FindCoordinatorRequest()
        find.coordinatorKeys = ["k"]
        for keyType: Int8 in [2, 3] {
            find.keyType = keyType
            try expectEqual(cluster.ask(find, version: 5).coordinators.map(\.errorCode), [42])
        }
    }

    @Test func `without a coordinator, the error is where the version has it`() throws {
        let cluster = try NodeCluster(1, seed: 37)
        let fetch = OffsetFetchRequest("g", partitions: [0])
        let first = try cluster.ask(fetch, version: 1)
        expectEqual(first.topics.flatMap(\.partitions).map(\.errorCode), [16])
        let second = try cluster.ask(fetch, version: 2)
        expectTrue(second.errorCode == 16)
        expectTrue(second.topics.isEmpty)
        try expectEqual(cluster.ask(HeartbeatRequest(), version: 4).errorCode, 24)
        try expectEqual(cluster.commit("g", 5), [3])
    }
}

extension NodeCluster {
    fileprivate func awaitCoordinator() throws {
        try eventually("the coordinator serves") { (try? fetch("g").errorCode) == 0 }
    }

    fileprivate func restart() throws {
        try machine(1).stop()
        machine(1).start()
        try machine(1).waitReady()
        try awaitCoordinator()
    }

    fileprivate func commit(
        _ group: String,
        _ offset: Int64,
        metadata: String = "",
        retention: Int64 = -1,
        version: Int16 = 9
    ) throws -> [Int16] {
        var request = OffsetCommitRequest(group, offset, partitions: [0])
        request.topics[0].partitions[0].committedMetadata = metadata
        request.retentionTimeMs = retention
        return try ask(request, version: version).codes
    }

    fileprivate func fetch(_ group: String) throws -> OffsetFetchResponse {
        try ask(OffsetFetchRequest(group, partitions: [0]), version: 7)
    }

    fileprivate func join(_ group: String, instance: String) throws -> JoinGroupResponse {
        var assignor = JoinGroupRequest.JoinGroupRequestProtocol()
        assignor.name = "range"
        var request = JoinGroupRequest()
        (request.groupId, request.groupInstanceId) = (group, instance)
        (request.sessionTimeoutMs, request.rebalanceTimeoutMs) = (10_000, 10_000)
        (request.protocolType, request.protocols) = ("consumer", [assignor])
        return try ask(request, version: 9)
    }
}

extension OffsetCommitRequest {
    init(_ group: String, _ offset: Int64, partitions: [Int32]) {
        var topic = OffsetCommitRequestTopic()
        topic.name = "t"
        topic.partitions = partitions.map { index in
            var partition = OffsetCommitRequestPartition()
            (partition.partitionIndex, partition.committedOffset) = (index, offset)
            return partition
        }
        self.init()
        (groupId, topics) = (group, [topic])
    }
}

extension OffsetCommitResponse {
    fileprivate var codes: [Int16] { topics.flatMap(\.partitions).map(\.errorCode) }
}

extension OffsetFetchRequest {
    fileprivate init(_ group: String, partitions: [Int32]) {
        var topic = OffsetFetchRequestTopic()
        (topic.name, topic.partitionIndexes) = ("t", partitions)
        self.init()
        (groupId, topics) = (group, [topic])
    }
}
