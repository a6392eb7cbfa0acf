import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform
import Security
import TestSupport
import Testing

@testable import NodeCore

struct ForwardedGroupRequestTests {
    private static let fetch = OffsetFetchRequest(group: "g", CoordinatedCluster.places)

    private static var describe: DescribeGroupsRequest {
        var request = DescribeGroupsRequest()
        (request.groups, request.includeAuthorizedOperations) = (["g"], true)
        return request
    }

    private static var delete: DeleteGroupsRequest {
        var request = DeleteGroupsRequest()
        request.groupsNames = ["g"]
        return request
    }

    /// Describes the group in both protocols, moves "a", deletes "b", and reads the offsets.
    private func administer(
        _ cluster: CoordinatedCluster,
        over client: TestClient
    ) throws -> [Set<ErrorCode>] {
        var describeConsumers = ConsumerGroupDescribeRequest()
        describeConsumers.groupIds = ["g"]
        var topic = OffsetDeleteRequest.OffsetDeleteRequestTopic()
        (topic.name, topic.partitions) = ("b", [.init()])
        var deleteOffset = OffsetDeleteRequest()
        (deleteOffset.groupId, deleteOffset.topics) = ("g", [topic])
        let commit = OffsetCommitRequest(offset: 5, of: ["a"], in: "g")
        return [
            try cluster.ask(Self.describe, version: 5, over: client).errors,
            try cluster.ask(describeConsumers, version: 0, over: client).errors,
            try cluster.ask(commit, version: 8, over: client).errors,
            try cluster.ask(deleteOffset, version: 0, over: client).errors,
            try cluster.ask(Self.fetch, version: 1, over: client).errors,
        ]
    }

    @Test(arguments: ["librdkafka", "kafka-python"])
    func `a node that is not the coordinator serves an admin client`(software: String) throws {
        let cluster = try CoordinatedCluster(seed: 1)
        let client = try cluster.connect(to: cluster.other, software: software)
        let direct = try cluster.connect(to: cluster.coordinator)

        expectEqual(try administer(cluster, over: client), [[], [.groupIdNotFound], [], [], []])
        expectEqual(try cluster.offsets(over: client), ["a": 5])
        expectEqual(try cluster.offsets(over: direct), ["a": 5])
        expectEqual(try cluster.ask(Self.delete, version: 2, over: client).errors, [])
        expectEqual(try cluster.offsets(over: direct), [:])
        expectEqual(cluster.other.count(ofWorkaround: "request_forwarded"), 7)
    }

    /// Sarama learns of a new coordinator only from a refused OffsetFetch.
    @Test func `other software and members are sent to the coordinator`() throws {
        let cluster = try CoordinatedCluster(seed: 2)
        let sarama = try cluster.connect(to: cluster.other, software: "sarama")
        expectEqual(try Set(administer(cluster, over: sarama)), [[.notCoordinator]])

        var commit = OffsetCommitRequest(offset: 5, of: ["a"], in: "g")
        (commit.memberId, commit.generationIdOrMemberEpoch) = ("member", 1)
        let member = try cluster.connect(to: cluster.other)
        expectEqual(try cluster.ask(commit, version: 8, over: member).errors, [.notCoordinator])
        expectEqual(cluster.other.count(ofWorkaround: "request_forwarded"), 0)
    }

    @Test func `a forwarded request has exactly the rights of its caller`() throws {
        let cluster = try CoordinatedCluster(seed: 3)
        let forwarded = try cluster.connect(to: cluster.other, asAlice: true)
        let direct = try cluster.connect(to: cluster.coordinator, asAlice: true)
        let commit = OffsetCommitRequest(offset: 5, of: ["a", "b"], in: "g")
        let refused = try cluster.ask(Self.fetch, version: 7, over: forwarded)
        expectEqual(refused.errors, [.groupAuthorizationFailed])
        expectTrue(refused.topics.isEmpty)

        // These hold only for the client's own address, which is not the forwarding node's.
        let host = try unwrap(cluster.authorized.audit.events.last).client.host
        try cluster.authorized.setAcls([
            AclBinding(.allow, AuthorizedCluster.alice, host: host, .read, on: .group, "g"),
            AclBinding(.allow, AuthorizedCluster.alice, host: host, .read, on: .topic, "a"),
        ])
        for client in [forwarded, direct] {
            let errors = try cluster.ask(commit, version: 8, over: client).errors
            expectEqual(errors, [.topicAuthorizationFailed])
            expectEqual(try cluster.offsets(over: client), ["a": 5])
            let named = try cluster.ask(Self.fetch, version: 7, over: client)
            expectEqual(named.topics.map { $0.partitions[0].committedOffset }, [5, -1])
            expectEqual(named.errors, [.topicAuthorizationFailed])
            // The coordinator computes these, so they show whom it takes the caller for.
            let described = try cluster.ask(Self.describe, version: 5, over: client)
            let operations = AclOperations([.read, .describe]).bits
            expectEqual(described.groups[0].authorizedOperations, operations)
            let deleted = try cluster.ask(Self.delete, version: 2, over: client)
            expectEqual(deleted.errors, [.groupAuthorizationFailed])
        }
        let superUser = try cluster.connect(to: cluster.coordinator)
        expectEqual(try cluster.offsets(over: superUser), ["a": 5, "b": 1])
        expectEqual(cluster.other.count(ofWorkaround: "request_forwarded"), 4)
    }

    @Test(arguments: [false, true])
    func `an anonymous client does not reach a coordinator that would not admit it`(
        keepsName: Bool
    ) throws {
        let cluster = try CoordinatedCluster(seed: 4)
        let (nodes, coordinator) = (cluster.nodes, cluster.coordinator)
        try #require(nodes.reassign("__consumer_offsets", to: [coordinator.id]) == ErrorCode.none)
        try nodes.waitPlaced("__consumer_offsets", on: [coordinator.id])
        try coordinator.stop()
        coordinator.changeBroker {
            $0.listeners[0].securityProtocol = .saslPlaintext
            if !keepsName { $0.listeners[0].name = "OTHER" }
        }
        coordinator.start()
        try coordinator.waitReady()
        try cluster.authorized.setAcls([.alice(may: .read, .group, "g")])

        let alice = try cluster.connect(to: cluster.other, asAlice: true)
        expectEqual(try cluster.ask(Self.describe, version: 5, over: alice).errors, [])
        let anonymous = try cluster.connect(to: cluster.other)
        let described = try cluster.ask(Self.describe, version: 5, over: anonymous)
        expectEqual(described.errors, [.notCoordinator])
    }

    @Test func `an OffsetFetch waits for an election, and is never refused to librdkafka`() throws {
        let cluster = try CoordinatedCluster(seed: 5)
        let client = try cluster.connect(to: cluster.other)
        let python = try cluster.connect(to: cluster.other, software: "kafka-python")
        cluster.coordinator.kill()
        expectEqual(try cluster.offsets(over: client), ["a": 1, "b": 1])

        cluster.third.kill()
        expectTrue(try cluster.authorized.closes(client, on: Self.fetch, version: 7))
        expectEqual(cluster.other.count(ofWorkaround: "offset_fetch_closed"), 1)
        expectEqual(try cluster.ask(Self.fetch, version: 7, over: python).errors, [.notCoordinator])
    }

    @Test func `commits for different groups are forwarded together`() throws {
        let cluster = try CoordinatedCluster(seed: 6)
        let client = try cluster.connect(to: cluster.other)
        let errors = try cluster.nodes.perform { _ in
            for group in ["g", "h", "i"] {
                let commit = OffsetCommitRequest(offset: 2, of: ["a"], in: group)
                try await client.post(commit, version: 8)
            }
            var errors: Set<ErrorCode> = []
            for _ in 1...3 {
                let response = try await client.response(to: OffsetCommitRequest.self, version: 8)
                errors.formUnion(response.errors)
            }
            return errors
        }
        expectEqual(errors, [])
        expectEqual(cluster.other.count(ofWorkaround: "request_forwarded"), 3)
    }

    @Test(arguments: 1...4 as ClosedRange<UInt64>)
    func `overlapping commits never overtake each other`(seed: UInt64) throws {
        let cluster = try CoordinatedCluster(seed: seed)
        let client = try cluster.connect(to: cluster.other)
        cluster.coordinator.kill()
        let acknowledged = try cluster.nodes.perform { loop in
            for offset in 2...40 as ClosedRange<Int64> {
                try await client.post(
                    OffsetCommitRequest(offset: offset, of: ["a"], in: "g"),
                    version: 8
                )
                await loop.sleep(nanoseconds: .milliseconds(7))
            }
            var last: Int64 = 1
            for offset in 2...40 as ClosedRange<Int64> {
                let response = try await client.response(to: OffsetCommitRequest.self, version: 8)
                if response.errors == [] { last = offset }
            }
            return last
        }
        expectEqual(try cluster.offsets(over: client)["a"], acknowledged)
    }
}
