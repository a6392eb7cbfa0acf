import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

/// Topics that clients name and nobody has made.
struct UnknownTopicTests {
    @Test func `nobody makes a topic of the metadata's name, and the metadata stays`() throws {
        let cluster = try NodeCluster(1, seed: 41)
        let machine = cluster.machine(1)
        // The next partition would be on another loop than the metadata.
        try cluster.createTopic("t", on: [[1], [1]])
        func restart() throws {
            try machine.stop()
            machine.start()
            try machine.waitReady()
        }
        // What is in segments now is in no log any more.
        try restart()
        let name = "__chronik_metadata"
        let refusal = [ErrorCode.invalidTopicException.rawValue]
        try expectEqual(cluster.metadata(of: [name], by: machine).topics.map(\.errorCode), refusal)
        var topic = CreateTopicsRequest.CreatableTopic()
        topic.name = name
        topic.numPartitions = 1
        topic.replicationFactor = 1
        var request = CreateTopicsRequest()
        request.topics = [topic]
        try expectEqual(cluster.ask(request, version: 5).topics.map(\.errorCode), refusal)
        expectTrue(machine.hasFiles(of: name))
        try restart()
        expectEqual(machine.topic("t")?.partitions.count, 2)
    }

    @Test func `the topic of committed offsets is the same, whoever is first to name it`() throws {
        let cluster = try NodeCluster(1, seed: 42)
        let machine = cluster.machine(1)
        let reported = try cluster.metadata(of: ["__consumer_offsets"], by: machine)
        expectEqual(reported.topics.map(\.partitions.count), [2])
        expectEqual(machine.topic("__consumer_offsets")?.configs["retention.ms"], "-1")
    }

    @Test func `a client need not wait for a topic whose name cannot be`() throws {
        let cluster = try NodeCluster(1, seed: 43)
        var request = MetadataRequest()
        request.allowAutoTopicCreation = false
        request.topics = ["a b", "missing"].map { name in
            var topic = MetadataRequest.MetadataRequestTopic()
            topic.name = name
            return topic
        }
        let codes = try cluster.ask(request, version: 12).topics.map {
            ErrorCode(rawValue: $0.errorCode)
        }
        expectEqual(codes, [.invalidTopicException, .unknownTopicOrPartition])
    }
}
