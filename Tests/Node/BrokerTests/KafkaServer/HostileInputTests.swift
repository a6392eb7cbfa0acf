import Bytes
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import Broker
@testable import KafkaAPIs
@testable import KafkaServer

/// Requests of every API, whole, in versions that are none, and damaged.
@Suite(.serialized, .timeLimit(.minutes(10))) struct HostileInputTests {
    private static var requests: [any KafkaRequest] {
        var commit = OffsetCommitRequest()
        commit.groupId = "group"
        var offset = OffsetCommitRequest.OffsetCommitRequestPartition()
        offset.committedOffset = 1
        var committed = OffsetCommitRequest.OffsetCommitRequestTopic()
        committed.name = "topic"
        committed.partitions = [offset]
        commit.topics = [committed]

        var join = JoinGroupRequest()
        join.groupId = "group"
        join.sessionTimeoutMs = 10_000
        join.protocolType = "consumer"
        var range = JoinGroupRequest.JoinGroupRequestProtocol()
        range.name = "range"
        range.metadata = ByteSlice("metadata")
        join.protocols = [range]

        var create = CreateTopicsRequest()
        var topic = CreateTopicsRequest.CreatableTopic()
        topic.name = "made-by-chance"
        topic.numPartitions = 1
        topic.replicationFactor = 1
        create.topics = [topic]

        var fetch = FetchRequest()
        var part = FetchRequest.FetchPartition()
        part.partitionMaxBytes = 1_000
        var fetched = FetchRequest.FetchTopic()
        fetched.partitions = [part]
        fetch.topics = [fetched]

        var builder = RecordBatchBuilder(baseTimestamp: 1)
        builder.append(key: nil, value: ByteSlice("value"))
        var data = ProduceRequest.PartitionProduceData()
        data.records = ByteRope(builder.finish().bytes)
        var produced = ProduceRequest.TopicProduceData()
        produced.name = "topic"
        produced.partitionData = [data]
        var produce = ProduceRequest()
        produce.acks = -1
        produce.topicData = [produced]

        return [
            produce, fetch, ListOffsetsRequest(), MetadataRequest(), commit, OffsetFetchRequest(),
            FindCoordinatorRequest(), join, HeartbeatRequest(), LeaveGroupRequest(),
            SyncGroupRequest(), DescribeGroupsRequest(), ListGroupsRequest(), create,
            DeleteTopicsRequest(), DeleteRecordsRequest(), InitProducerIdRequest(),
            OffsetForLeaderEpochRequest(), DescribeConfigsRequest(), DescribeAclsRequest(),
            CreateAclsRequest(), DeleteAclsRequest(), DescribeClientQuotasRequest(),
            AlterClientQuotasRequest(), DescribeUserScramCredentialsRequest(),
            AlterUserScramCredentialsRequest(),
            AlterConfigsRequest(),
            CreatePartitionsRequest(), DeleteGroupsRequest(), IncrementalAlterConfigsRequest(),
            OffsetDeleteRequest(), DescribeClusterRequest(), AlterPartitionReassignmentsRequest(),
            DescribeLogDirsRequest(), DescribeTopicPartitionsRequest(),
            ListPartitionReassignmentsRequest(), ElectLeadersRequest(), DescribeQuorumRequest(),
            UpdateFeaturesRequest(), AlterReplicaLogDirsRequest(), UnregisterBrokerRequest(),
            AddPartitionsToTxnRequest(),
            AddOffsetsToTxnRequest(),
            EndTxnRequest(),
            WriteTxnMarkersRequest(),
            TxnOffsetCommitRequest(),
            DescribeProducersRequest(),
            DescribeTransactionsRequest(),
            ListTransactionsRequest(),
            ConsumerGroupHeartbeatRequest(),
            ConsumerGroupDescribeRequest(),
            StreamsGroupHeartbeatRequest(joining: "g", reading: "t"), StreamsGroupDescribeRequest(),
            ShareGroupHeartbeatRequest(), ShareGroupDescribeRequest(),
            DescribeShareGroupOffsetsRequest(), AlterShareGroupOffsetsRequest(),
            DeleteShareGroupOffsetsRequest(),
            ShareFetchRequest(opening: "g", topics: [.zero]), ShareAcknowledgeRequest(),
            GetTelemetrySubscriptionsRequest(), PushTelemetryRequest(),
            ListConfigResourcesRequest(),
            SaslHandshakeRequest(),
            SaslAuthenticateRequest(),
            CreateDelegationTokenRequest(), RenewDelegationTokenRequest(),
            ExpireDelegationTokenRequest(), DescribeDelegationTokenRequest(),
        ]
    }

    private static func frame<R: KafkaRequest>(_ request: R, _ version: Int16) -> [UInt8]? {
        try? TestClient.frame(request, version: version, correlationID: 9).array
    }

    private static func key<R: KafkaRequest>(_ request: R) -> APIKey { R.apiKey }

    @Test func `a version that an API never had ends the connection`() async throws {
        let node = try await TestNode.start()
        defer { TestNode.remove(node.directory) }
        for (api, versions) in SupportedAPIs.versions where api != .apiVersions {
            for version in [-1, versions.upperBound + 1] {
                let response = try await node.client { client in
                    var writer = ByteWriter(capacity: 16)
                    writer.write(api.rawValue)
                    writer.write(version)
                    writer.write(Int32(api.rawValue))
                    writer.write(Int16(-1))
                    try await client.send(writer.finishContiguous())
                    return try await client.receive()
                }
                expectNil(response, "\(api) v\(version)")
            }
        }
        try await node.stop()
    }

    @Test func `every API that is advertised has a request in these tests`() {
        let tested = Set(Self.requests.map { Self.key($0) } + [.apiVersions])
        expectEqual(tested, Set(SupportedAPIs.versions.map(\.0)))
    }

    @Test func `a request of very many elements ends its connection`() async throws {
        let node = try await TestNode.start()
        defer { TestNode.remove(node.directory) }
        var request = MetadataRequest()
        request.topics = Array(repeating: .init(), count: 1 << 19 + 1)
        let many = request
        try await node.client { client in
            try await client.send(TestClient.frame(many, version: 1, correlationID: 1))
            try await expectNil(client.receive())
        }
        try await node.stop()
    }

    @Test func `an item requested a thousand times is returned once`() async throws {
        let node = try await TestNode.start()
        defer { TestNode.remove(node.directory) }
        try await node.client { client in
            try await client.createTopic("topic")
            var topic = MetadataRequest.MetadataRequestTopic()
            topic.name = "topic"
            var metadata = MetadataRequest()
            metadata.topics = Array(repeating: topic, count: 1_000)
            try await expectEqual(client.call(metadata, version: 9).topics.count, 1)
            var resource = DescribeConfigsRequest.DescribeConfigsResource()
            resource.resourceType = 2
            resource.resourceName = "topic"
            var configs = DescribeConfigsRequest()
            configs.resources = Array(repeating: resource, count: 1_000)
            try await expectEqual(client.call(configs, version: 4).results.count, 1)
        }
        try await node.stop()
    }

    private static func damaged(
        _ whole: [UInt8],
        _ generator: inout SeededGenerator
    ) -> [UInt8] {
        var bytes = whole
        for _ in 0..<generator.below(4) {
            // The first bytes name the API; what is behind them is its own.
            let place = 8 + generator.below(bytes.count - 8)
            let values: [UInt8] = [0, 1, 0x7f, 0x80, 0xff, UInt8(generator.below(256))]
            bytes[place] = values[generator.below(values.count)]
        }
        if generator.chance(1, in: 8) { bytes.removeLast(generator.below(bytes.count - 8)) }
        return bytes
    }

    /// Whatever comes, other clients are served.
    @Test func `damaged requests do no harm`() async throws {
        let node = try await TestNode.start()
        defer { TestNode.remove(node.directory) }
        try await node.client { client in try await client.createTopic("topic") }
        let versions = Dictionary(uniqueKeysWithValues: SupportedAPIs.versions)
        let wholes = Self.requests.flatMap { request in
            (versions[Self.key(request)] ?? 0...0).compactMap { Self.frame(request, $0) }
        }
        let address = node.node.address
        let loop = TestNode.platform.loops[1]
        // Connections stay open, or their requests would be thrown away with them.
        let connections = try await Task(executorPreference: loop) {
            var connections: [TestClient] = []
            for round in 0..<60 {
                let client = try await TestClient.open(address, on: loop)
                connections.append(client)
                var generator = SeededGenerator(seed: UInt64(round))
                for _ in 0..<60 {
                    let bytes = Self.damaged(wholes[generator.below(wholes.count)], &generator)
                    // The broker may have closed: what went before is what counts.
                    guard (try? await client.send(ByteSlice(bytes))) != nil else { break }
                }
            }
            return connections
        }.value
        let offset = try await node.client { client in
            try await client.createTopic("after")
            return try await client.produce(ByteSlice("x"), to: "after")
        }
        expectEqual(offset, 0)
        withExtendedLifetime(connections) {}
        try await node.stop()
    }
}
