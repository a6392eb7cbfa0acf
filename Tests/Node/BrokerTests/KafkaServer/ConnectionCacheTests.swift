import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Security
import TestSupport
import Testing

/// What a connection remembers of the metadata never outlives it; all of alice's requests share one.
struct ConnectionCacheTests {
    private func produce(
        to topic: String,
        id: KafkaUUID? = nil,
        in secured: AuthorizedCluster
    ) throws -> ProduceResponse {
        var request = ProduceRequest(ByteSlice([1]), to: topic, 0)
        if let id { (request.topicData[0].name, request.topicData[0].topicId) = ("", id) }
        return try secured.ask(request, version: id == nil ? 9 : 13)
    }

    @Test func `a change of the ACLs takes effect on an open connection`() throws {
        let secured = try AuthorizedCluster(seed: 35)
        for topic in ["a", "b"] { try secured.cluster.createTopic(topic, on: [[1]]) }
        for allowed in ["a", "b", "a"] {
            try secured.setAcls([.alice(may: .write, .topic, allowed)])
            // It ends with the topic that comes first after the next change.
            for topic in ["a", "a", "b", "b", "a"] {
                let expected: Set<ErrorCode> = topic == allowed ? [] : [.topicAuthorizationFailed]
                try expectEqual(produce(to: topic, in: secured).errors, expected, "\(topic)")
            }
        }
        // The same resource by another API, which needs another operation and is audited as itself.
        let fetched = try secured.ask(FetchRequest("a", 0, from: 0), version: 12)
        expectEqual(fetched.errors, [.topicAuthorizationFailed])
        expectTrue(secured.events.contains(.refused(request: "fetch", .read, .topic, name: "a")))
    }

    @Test func `a produce follows a topic that is deleted and made again`() throws {
        let secured = try AuthorizedCluster(seed: 36)
        try secured.setAcls([.alice(may: .write, .topic, "t")])
        func offset(id: KafkaUUID? = nil) throws -> Int64 {
            try produce(to: "t", id: id, in: secured).responses[0].partitionResponses[0].baseOffset
        }
        try expectEqual(produce(to: "t", in: secured).errors, [.unknownTopicOrPartition])
        try secured.cluster.createTopic("t", on: [[1]])
        let first = try unwrap(secured.cluster.machine(1).topic("t")).id
        try expectEqual([offset(), offset(id: first), offset()], [0, 1, 2])

        try secured.cluster.deleteTopic("t")
        try secured.cluster.createTopic("t", on: [[1]])
        let second = try unwrap(secured.cluster.machine(1).topic("t")).id
        try expectEqual([offset(), offset(id: second)], [0, 1])
        try expectEqual(produce(to: "t", id: first, in: secured).errors, [.unknownTopicId])

        try secured.cluster.deleteTopic("t")
        try expectEqual(produce(to: "t", in: secured).errors, [.unknownTopicOrPartition])
    }
}
