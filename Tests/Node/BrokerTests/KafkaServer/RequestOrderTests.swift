import Bytes
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

/// A request sees the effect of those before it on its connection, though all are sent at once.
struct RequestOrderTests {
    private static func metadata(of name: String) -> MetadataRequest {
        var topic = MetadataRequest.MetadataRequestTopic()
        topic.name = name
        var request = MetadataRequest()
        request.topics = [topic]
        request.allowAutoTopicCreation = false
        return request
    }

    @Test(arguments: [1, 3])
    func `a topic is there after its creation and gone after its deletion`(nodes: Int) throws {
        let cluster = try NodeCluster(nodes, seed: 1)
        for machine in cluster.machines {
            let (address, name) = (machine.address, "t\(machine.id)")
            let codes = try cluster.perform { loop in
                var topic = CreateTopicsRequest.CreatableTopic()
                topic.name = name
                topic.numPartitions = 2
                topic.replicationFactor = 1
                var create = CreateTopicsRequest()
                create.topics = [topic]
                var delete = DeleteTopicsRequest()
                delete.topicNames = [name]
                delete.timeoutMs = 30_000
                let client = try await TestClient.open(address, on: loop)
                try await client.post(create, version: 5)
                try await client.post(Self.metadata(of: name), version: 9)
                try await client.post(delete, version: 4)
                try await client.post(Self.metadata(of: name), version: 9)
                let created = try await client.response(to: CreateTopicsRequest.self, version: 5)
                let before = try await client.response(to: MetadataRequest.self, version: 9)
                let deleted = try await client.response(to: DeleteTopicsRequest.self, version: 4)
                let after = try await client.response(to: MetadataRequest.self, version: 9)
                return [
                    created.topics[0].errorCode, Int16(before.topics[0].partitions.count),
                    deleted.responses[0].errorCode, after.topics[0].errorCode,
                ]
            }
            expectEqual(codes, [0, 2, 0, ErrorCode.unknownTopicOrPartition.rawValue])
        }
    }

    @Test(arguments: [Int16(-1), 0, 1], [Int32(0), 1])
    func `offsets and fetches include what was produced before`(acks: Int16, index: Int32) throws {
        let cluster = try NodeCluster(1, seed: 2)
        try cluster.createTopic("t", on: [[1], [1]])
        let address = cluster.machine(1).address
        let found = try cluster.perform { loop in
            var produce = ProduceRequest(ByteSlice("value"), to: "t", index)
            produce.acks = acks
            var partition = ListOffsetsRequest.ListOffsetsPartition()
            partition.partitionIndex = index
            partition.timestamp = -1
            var topic = ListOffsetsRequest.ListOffsetsTopic()
            topic.name = "t"
            topic.partitions = [partition]
            var latest = ListOffsetsRequest()
            latest.replicaId = -1
            latest.topics = [topic]
            let client = try await TestClient.open(address, on: loop)
            for _ in 0..<3 { try await client.post(produce, version: 9) }
            try await client.post(latest, version: 5)
            try await client.post(produce, version: 9)
            try await client.post(FetchRequest("t", index, from: 3), version: 11)
            for _ in 0..<3 where acks != 0 { _ = try await client.receive() }
            let offsets = try await client.response(to: ListOffsetsRequest.self, version: 5)
            if acks != 0 { _ = try await client.receive() }
            let fetched = try await client.response(to: FetchRequest.self, version: 11)
            return [offsets.topics[0].partitions[0].offset, fetched.partitions[0].highWatermark]
        }
        expectEqual(found, [3, 4])
    }

    @Test func `a committed offset is the last that was sent before it is asked for`() throws {
        let cluster = try NodeCluster(1, seed: 3)
        try cluster.createTopic("t", on: [[1]])
        let address = cluster.machine(1).address
        var topic = OffsetFetchRequest.OffsetFetchRequestTopic()
        topic.name = "t"
        topic.partitionIndexes = [0]
        var fetch = OffsetFetchRequest()
        fetch.groupId = "g"
        fetch.topics = [topic]
        var find = FindCoordinatorRequest()
        find.key = "g"
        _ = try cluster.ask(find, version: 1)
        try cluster.eventually("the group has a coordinator") {
            (try? cluster.ask(fetch, version: 5).errorCode) == 0
        }
        let offsets = try cluster.perform { [fetch] loop in
            let client = try await TestClient.open(address, on: loop)
            for offset: Int64 in 1...20 {
                var partition = OffsetCommitRequest.OffsetCommitRequestPartition()
                partition.committedOffset = offset
                var topic = OffsetCommitRequest.OffsetCommitRequestTopic()
                topic.name = "t"
                topic.partitions = [partition]
                var commit = OffsetCommitRequest()
                commit.groupId = "g"
                commit.topics = [topic]
                try await client.post(commit, version: 7)
                if offset % 10 == 0 { try await client.post(fetch, version: 5) }
            }
            var offsets: [Int64] = []
            for _ in 0..<2 {
                for _ in 0..<10 { _ = try await client.receive() }
                let found = try await client.response(to: OffsetFetchRequest.self, version: 5)
                offsets.append(found.topics[0].partitions[0].committedOffset)
            }
            return offsets
        }
        expectEqual(offsets, [10, 20])
    }
}
