import Admin
import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Raft
import Security
import ServerDefaults
import Simulator
import Synchronization
import TestSupport
import Testing

@testable import Broker
@testable import ControlPlane
@testable import NodeCore
@testable import Operations

/// Requests that are partly allowed, and ACLs that change; alice has ACLs on `open`, not on `secret`.
struct AuthorizationTests {
    private static let refused = ErrorCode.topicAuthorizationFailed.rawValue

    private func start(
        _ acls: [AclBinding],
        change: (inout Node.Settings) -> Void = { _ in }
    ) throws -> AuthorizedCluster {
        let secured = try AuthorizedCluster(seed: 49, change: change)
        for topic in ["open", "secret"] { try secured.cluster.createTopic(topic, on: [[1]]) }
        try secured.setAcls(acls)
        return secured
    }

    private func produce(to topics: [String], acks: Int16 = -1) -> ProduceRequest {
        var request = ProduceRequest(ByteSlice([1]), to: topics[0], 0)
        request.topicData = topics.flatMap { ProduceRequest(ByteSlice([1]), to: $0, 0).topicData }
        request.acks = acks
        return request
    }

    private func ends(_ secured: AuthorizedCluster) throws -> [Offset?] {
        let ranges = try secured.logRanges()
        return ["open", "secret"].map {
            ranges[TopicPartition(topic: $0, partition: 0)]?.upperBound
        }
    }

    @Test func `a produce appends to the allowed topics, and its refusal is audited`() throws {
        let secured = try start([.alice(may: .write, .topic, "open")])
        let response = try secured.ask(produce(to: ["secret", "open"]), version: 9)
        expectEqual(response.responses.map(\.name), ["open", "secret"])
        expectEqual(
            response.responses.map { $0.partitionResponses[0].errorCode },
            [0, Self.refused]
        )
        expectTrue(
            secured.events.contains(.refused(request: "produce", .write, .topic, name: "secret"))
        )
        for topics in [["secret"], ["open", "secret"]] {
            expectTrue(
                try secured.closes(secured.connect(), on: produce(to: topics, acks: 0), version: 9)
            )
        }
        try expectEqual(ends(secured), [2, 0])
    }

    // CVE-2018-17196.
    @Test func `a transactional batch is refused without its id, and behind a plain batch`() throws
    {
        let secured = try start([.alice(may: .write, .topic, "open")])
        let victim = try TransactionalProducer(secured.cluster, bumpsEpoch: false)
        try victim.send("first", to: "open")
        var builder = RecordBatchBuilder(baseTimestamp: 1_750_000_000_000)
        (builder.producerID, builder.producerEpoch) = (victim.identity.id, victim.identity.epoch)
        (builder.baseSequence, builder.kind) = (1, .transactional)
        builder.append(key: nil, value: ByteSlice([2]))
        let batch = builder.finish().bytes
        var request = produce(to: ["open"])
        request.transactionalId = victim.id
        request.topicData[0].partitionData[0].records?.append(batch)
        expectTrue(try !secured.ask(request, version: 9).errors.isEmpty)
        request.transactionalId = nil
        request.topicData[0].partitionData[0].records = ByteRope(batch)
        try expectEqual(
            secured.ask(request, version: 9).errors,
            [.transactionalIdAuthorizationFailed]
        )
        try expectEqual(ends(secured), [1, 0])
    }

    @Test func `each fetch of a session is authorized, and no other connection can use it`() throws
    {
        let secured = try start([.alice(may: .read, .topic, "open")])
        _ = try secured.cluster.ask(produce(to: ["open", "secret"]), version: 9)
        var request = FetchRequest("secret", 0, from: 0)
        request.topics +=
            FetchRequest("open", 0, from: 0).topics + FetchRequest("secret", 1, from: 0).topics
        request.sessionEpoch = 0
        let first = try secured.ask(request, version: 12)
        func served(_ response: FetchResponse) -> [String] {
            response.responses.filter { $0.partitions.contains { $0.records?.isEmpty == false } }
                .map(\.topic)
        }
        expectEqual(served(first), ["open"])
        expectEqual(first.errors, [.topicAuthorizationFailed])

        var next = FetchRequest()
        (next.sessionId, next.sessionEpoch) = (first.sessionId, 1)
        var closing = next
        closing.sessionEpoch = -1
        // Connections alternate between the loops, and each loop has its own sessions.
        for other in [try secured.connect(), try secured.connect()] {
            try expectEqual(
                secured.ask(next, version: 12, over: other).errors,
                [.fetchSessionIdNotFound]
            )
            _ = try secured.ask(closing, version: 12, over: other)
        }
        try secured.setAcls([.alice(may: .read, .topic, "secret")])
        try expectEqual(served(secured.ask(next, version: 12)), ["secret"])
    }

    @Test func `a wildcard does not open the log that holds the credentials`() throws {
        let secured = try start([.alice(may: .all, .topic, "*")])
        let response = try secured.ask(
            FetchRequest(MetadataPartition.id.topic, 0, from: 0),
            version: 12
        )
        expectEqual(response.errors, [.unknownTopicOrPartition])
    }

    // Scenario 49: KAFKA-19234.
    @Test func `the id of a forbidden topic does not reveal its name`() throws {
        let secured = try start([])
        let id = try unwrap(secured.cluster.machine(1).topic("secret")).id
        var describe = MetadataRequest()
        describe.topics = [.init()]
        describe.topics?[0].topicId = id
        let described = try secured.ask(describe, version: 12).topics
        expectEqual(described.map(\.name), [nil])
        expectEqual(described.map(\.errorCode), [Self.refused])
        var delete = DeleteTopicsRequest()
        delete.topics = [.init()]
        (delete.topics[0].name, delete.topics[0].topicId) = (nil, id)
        try expectEqual(secured.ask(delete, version: 6).responses.map(\.name), [nil])
        try secured.setAcls([.alice(may: .describe, .topic, "secret")])
        let deleted = try secured.ask(delete, version: 6).responses
        expectEqual(deleted.map(\.name), ["secret"])
        expectEqual(deleted.map(\.errorCode), [Self.refused])
    }

    // Scenario 49: KAFKA-19234.
    @Test func `deleting a forbidden topic asks no other node, whether it exists or not`() throws {
        let secured = try AuthorizedCluster(3, seed: 49)
        let cluster = secured.cluster
        try cluster.createTopic("secret", on: [[1]])
        let metadata = try unwrap(cluster.machine(1).node).admin.metadata
        let leader = try unwrap(cluster.perform { _ in await metadata.leader })
        let follower = NodeID(leader.rawValue % 3 + 1)
        let client = try secured.connect(to: follower)
        cluster.simulation.network.partition("node\(follower)", "node\(leader)")
        for name in ["absent", "secret"] {
            var request = DeleteTopicsRequest()
            request.topicNames = [name]
            let start = cluster.simulation.clock.monotonicNanoseconds
            let response = try secured.ask(request, version: 5, over: client)
            expectEqual(response.errors, [.topicAuthorizationFailed])
            let taken = cluster.simulation.clock.monotonicNanoseconds - start
            #expect(taken < .milliseconds(500), "\(name)")
        }
    }

    @Test func `operations on the cluster stand for those on topics and groups`() throws {
        let operations: [AclOperation] = [.create, .delete, .describe]
        let secured = try start(
            operations.map { .alice(may: $0, .cluster, ResourceType.clusterName) }
        )
        try secured.commit(["open"], in: "g")
        var create = CreateTopicsRequest()
        create.topics = [.init()]
        (create.topics[0].name, create.topics[0].numPartitions) = ("new", 1)
        create.topics[0].replicationFactor = 1
        let created = try secured.ask(create, version: 7).topics[0]
        expectEqual(created.errorCode, 0)
        expectEqual(created.topicConfigErrorCode, Self.refused)
        expectEqual(created.configs, [])
        expectEqual(created.numPartitions, -1)
        var delete = DeleteTopicsRequest()
        delete.topicNames = ["secret"]
        try expectEqual(secured.ask(delete, version: 5).errors, [])
        try expectEqual(secured.ask(ListGroupsRequest(), version: 5).groups.map(\.groupId), ["g"])
        expectEqual(
            secured.events.suffix(2),
            [
                .changed(request: "createTopics", resource: "topic:new", detail: "create"),
                .changed(request: "deleteTopics", resource: "topic:secret", detail: "delete"),
            ]
        )
    }

    // KIP-430.
    @Test func `authorized operations are those that the ACLs leave`() throws {
        let secured = try start([
            .alice(may: .all, .topic, "open"), .alice(may: .read, .group, "g"),
            .init(.deny, AuthorizedCluster.alice, .write, on: .topic, "op", pattern: .prefixed),
            .alice(may: .create, .cluster, ResourceType.clusterName),
        ])
        try secured.commit(["open"], in: "g")
        var metadata = MetadataRequest()
        metadata.topics = nil
        metadata.includeTopicAuthorizedOperations = true
        metadata.includeClusterAuthorizedOperations = true
        let response = try secured.ask(metadata, version: 10)
        let onTopic: Int32 = 3_576 - 16
        expectEqual(response.topics.map(\.topicAuthorizedOperations), [onTopic])
        expectEqual(response.clusterAuthorizedOperations, 0)
        let paged = try secured.ask(DescribeTopicPartitionsRequest(), version: 0)
        expectEqual(paged.topics.map(\.topicAuthorizedOperations), [onTopic])
        var groups = DescribeGroupsRequest()
        (groups.groups, groups.includeAuthorizedOperations) = (["other", "g", "other"], true)
        let described = try secured.ask(groups, version: 5).groups
        let onGroups: [Int32] = [8 + 256, .min]
        expectEqual(described.map(\.authorizedOperations), onGroups)
    }

    @Test func `offsets and transactions leave out forbidden topics`() throws {
        let secured = try start([
            .alice(may: .read, .topic, "open"), .alice(may: .read, .group, "g"),
            .alice(may: .describe, .transactionalID, "app"),
        ])
        try secured.commit(["open", "secret"], in: "g")
        let commit = OffsetCommitRequest(offset: 7, of: ["secret", "open"], in: "g")
        try expectEqual(secured.ask(commit, version: 8).errors, [.topicAuthorizationFailed])
        var fetch = OffsetFetchRequest()
        (fetch.groupId, fetch.topics) = ("g", nil)
        func offsets(_ response: OffsetFetchResponse) -> [Int64] {
            response.topics.map { $0.partitions[0].committedOffset }
        }
        try expectEqual(offsets(secured.cluster.ask(fetch, version: 7)), [7, 1])
        try expectEqual(offsets(secured.ask(fetch, version: 7)), [7])
        fetch.topics = [.init()]
        fetch.topics?[0].name = "secret"
        fetch.topics?[0].partitionIndexes = [0]
        try expectEqual(offsets(secured.ask(fetch, version: 7)), [-1])

        let producer = try TransactionalProducer(secured.cluster, bumpsEpoch: false)
        for topic in ["open", "secret"] { try producer.send("value", to: topic) }
        var describe = DescribeTransactionsRequest()
        describe.transactionalIds = ["app"]
        let state = try secured.ask(describe, version: 0).transactionStates[0]
        expectEqual(state.topics.map(\.topic), ["open"])
    }

    @Test func `a client without ACLs cannot have the coordinators' topic created`() throws {
        let secured = try start([])
        var request = FindCoordinatorRequest()
        for keys in [[], ["g"]] {
            request.coordinatorKeys = keys
            try expectEqual(secured.ask(request, version: 4).coordinators.count, keys.count)
        }
        expectNil(secured.cluster.machine(1).topic("__consumer_offsets"))
    }

    // KIP-848.
    @Test func `a pattern matches what its member may describe, and follows the ACLs`() throws {
        let member = AclBinding.alice(may: .read, .group, "g")
        let secured = try start([member, .alice(may: .describe, .topic, "open")])
        try secured.commit(["open"], in: "g")
        var request = ConsumerGroupHeartbeatRequest(joining: "g", for: nil)
        request.subscribedTopicRegex = ".*"
        var describe = ConsumerGroupDescribeRequest()
        describe.groupIds = ["g"]
        func awaitTarget(_ topics: [String]) throws {
            var target: [String]?
            for _ in 0..<40 where target != topics {
                request.memberEpoch = try secured.ask(request, version: 1).memberEpoch
                target = try secured.cluster.ask(describe, version: 1).groups[0].members.first?
                    .targetAssignment.topicPartitions.map(\.topicName)
                #expect(target?.contains("__consumer_offsets") != true)
                _ = secured.cluster.simulation.run(for: .milliseconds(200))
            }
            expectEqual(target, topics)
        }
        try awaitTarget(["open"])
        try secured.setAcls([member, .alice(may: .describe, .topic, "secret")])
        try awaitTarget(["secret"])
    }

    @Test func `a super user and another member with one pattern come to rest`() throws {
        let secured = try start([
            .alice(may: .read, .group, "g"), .alice(may: .describe, .topic, "open"),
        ])
        try secured.commit(["open"], in: "g")
        var alices = ConsumerGroupHeartbeatRequest(joining: "g", for: nil)
        alices.subscribedTopicRegex = "open|secret"
        var supers = alices
        supers.memberId = "super"
        var epochs: [Int32] = []
        for _ in 0..<6 {
            alices.memberEpoch = try secured.ask(alices, version: 1).memberEpoch
            _ = secured.cluster.simulation.run(for: .seconds(2))
            supers.memberEpoch = try secured.cluster.ask(supers, version: 1).memberEpoch
            _ = secured.cluster.simulation.run(for: .seconds(2))
            var describe = ConsumerGroupDescribeRequest()
            describe.groupIds = ["g"]
            let group = try secured.cluster.ask(describe, version: 1).groups[0]
            expectEqual(group.members.count, 2)
            epochs.append(group.groupEpoch)
        }
        expectEqual(Set(epochs.suffix(3)).count, 1, "\(epochs)")
    }

    @Test func `without any ACL a resource is open only if the setting says so`() throws {
        let bobs = AclBinding(
            .allow,
            Principal(user: "bob"),
            .read,
            on: .topic,
            "s",
            pattern: .prefixed
        )
        let secured = try start([bobs]) { $0.broker.authorization.allowsEveryoneWithoutAcls = true }
        _ = try secured.ask(produce(to: ["open", "secret"]), version: 9)
        try expectEqual(ends(secured), [1, 0])
    }

    @Test func `a deny does not bind a super user, whatever script its name has`() {
        var image = MetadataImage()
        let name = "\u{5d3}\u{5df}"
        let published = PublishedImage()
        image.replay(
            .security(.acl(.init(.deny, Principal(user: "*"), .all, on: .topic, "*")))
        )
        published.publish(image)
        var settings = BrokerSettings()
        settings.authorization.isEnabled = true
        settings.authorization.allowsEveryoneWithoutAcls = true
        settings.authorization.superUsers = [Principal(user: name)]
        func mayRead(_ user: String) -> Bool {
            let principal = Principal(user: String(wireBytes: user.utf8))
            return Authorizer(NodePolicy(settings), published: published)
                .permissions(
                    of: ClientIdentity(principal: principal, host: "::1", listener: "test")
                )
                .operations(on: .topic, "t").contains(.read)
        }
        expectTrue(mayRead(name))
        expectTrue(!mayRead("alice"))
    }

    // Scenario 50: KAFKA-13649.
    @Test(arguments: [false, true])
    func `a node that was down goes by the current ACLs from its first request on`(
        isReplaced: Bool
    ) throws {
        let lag = LaggingWire.Lag()
        let secured = try AuthorizedCluster(3, seed: 50) {
            $0.cluster?.proxiesProduces = true
            $0.cluster?.makeWire = { LaggingWire($0, lag) }
        }
        let (cluster, late) = (secured.cluster, secured.cluster.machine(3))
        for topic in ["open", "secret"] { try cluster.createTopic(topic, on: [[1]]) }
        try secured.setAcls([.alice(may: .write, .topic, "secret")])
        try late.stop()
        try secured.setAcls([.alice(may: .write, .topic, "open")])
        if isReplaced {
            late.disk.replace()
            let admin = try unwrap(cluster.machine(1).node).admin
            try cluster.eventually("its disk is given up") {
                (try? cluster.perform { _ in await admin.replaceNode(3) }) == .done
            }
        }
        // The catch-up takes longer than a new disk's registration waits for its own record.
        lag.node.withLock { $0 = ReplicaID(node: 3) }
        late.start()
        _ = cluster.simulation.run(for: MetadataService.timeout.rawValue + .seconds(10))
        #expect(throws: (any Error).self) { try secured.connect(to: 3, logsIn: false) }
        lag.node.withLock { $0 = nil }
        try late.waitReady()
        let client = try secured.connect(to: 3)
        var all = MetadataRequest()
        all.topics = nil
        try expectEqual(secured.ask(all, version: 12, over: client).topics.map(\.name), ["open"])
        // Node 1 leads both, so the produce is authorized on node 3 and passed on.
        let response = try secured.ask(produce(to: ["open", "secret"]), version: 9, over: client)
        expectEqual(response.errors, [.topicAuthorizationFailed])
        try expectEqual(ends(secured), [1, 0])
    }
}
