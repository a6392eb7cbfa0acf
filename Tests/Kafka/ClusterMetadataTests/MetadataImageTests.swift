import ClusterMetadata
import KafkaMessages
import Platform
import TestSupport
import Testing

struct MetadataImageTests {
    private let a = KafkaUUID(high: 1, low: 1)
    private let b = KafkaUUID(high: 2, low: 2)

    private func image(_ records: [MetadataRecord]) -> MetadataImage {
        var image = MetadataImage()
        for record in records { image.replay(record) }
        return image
    }

    @Test func `an image begins empty`() {
        let image = MetadataImage()
        expectTrue(image.topicCount == 0)
        expectTrue(image.brokers.isEmpty)
        expectTrue(image.partitionCount == 0)
        expectEqual(image.nextGroupID, 1)
        expectEqual(image.nextProducerID, 0)
    }

    @Test func `topics, partitions and settings add up`() throws {
        let image = image([
            .topic(id: a, name: "t"), .topic(id: b, name: "s"),
            .partition(topicID: a, index: 0, groupID: 1, replicas: [1]),
            .partition(topicID: a, index: 1, groupID: 2, replicas: [1]),
            .topicConfig(topicID: a, key: "k", value: "1"),
            .topicConfig(topicID: a, key: "k", value: "2"),
            .topicConfig(topicID: b, key: "k", value: "1"),
            .topicConfig(topicID: b, key: "k", value: nil),
        ])
        let topic = try unwrap(image.topic(a))
        expectEqual(topic.name, "t")
        expectEqual(topic.partitions.map(\.groupID), [1, 2])
        expectEqual(topic.configs, ["k": "2"])
        expectEqual(image.topic(b)?.configs, [:])
        expectEqual(image.sortedTopics.map(\.name), ["s", "t"])
        expectEqual(image.partitionCount, 2)
        expectEqual(image.nextGroupID, 3)
    }

    @Test func `a removed topic leaves nothing but its group ids behind`() {
        let image = image([
            .topic(id: a, name: "t"),
            .partition(topicID: a, index: 0, groupID: 9, replicas: [1]),
            .removeTopic(id: a), .removeTopic(id: a),
            .topicConfig(topicID: a, key: "k", value: "1"),
        ])
        expectEqual(image.topicCount, 0)
        expectNil(image.topic(a))
        expectEqual(image.partitionCount, 0)
        expectEqual(image.nextGroupID, 10)
    }

    @Test func `a topic made again under its old name is another one`() {
        let image = image([
            .topic(id: a, name: "t"),
            .partition(topicID: a, index: 0, groupID: 1, replicas: [1]),
            .removeTopic(id: a), .topic(id: b, name: "t"),
            .partition(topicID: a, index: 0, groupID: 2, replicas: [1]),
        ])
        expectEqual(image.topic("t")?.id, b)
        expectEqual(image.topic("t")?.partitions.isEmpty, true)
        expectEqual(image.nextGroupID, 3)
        expectEqual(image.partitionCount, 0)
    }

    @Test func `partitions come in order and once`() {
        let image = image([
            .topic(id: a, name: "t"),
            .partition(topicID: a, index: 1, groupID: 1, replicas: [1]),
            .partition(topicID: a, index: 0, groupID: 2, replicas: [1]),
            .partition(topicID: a, index: 0, groupID: 3, replicas: [1]),
            .partition(topicID: a, index: -1, groupID: 4, replicas: [1]),
        ])
        expectEqual(image.topic("t")?.partitions.map(\.groupID), [2])
        expectEqual(image.partitionCount, 1)
    }

    @Test func `producer ids never go back`() {
        expectEqual(image([.producerIDs(next: 5), .producerIDs(next: 3)]).nextProducerID, 5)
    }

    @Test func `a broker that registers again is the same one`() {
        let image = image([
            .broker(id: 2, host: "b", port: 2, rack: nil),
            .broker(id: 1, host: "a", port: 1, rack: nil),
            .broker(id: 2, host: "c", port: 3, rack: "r"),
        ])
        expectEqual(image.brokers.map(\.id), [1, 2])
        expectEqual(image.brokers.map(\.host), ["a", "c"])
    }

    @Test func `a topic of the metadata's name, as earlier versions made, is passed over`() {
        let image = image([
            .topic(id: a, name: "__chronik_metadata"),
            .partition(topicID: a, index: 0, groupID: 7, replicas: [1]),
            .topicConfig(topicID: a, key: "retention.ms", value: "1"),
        ])
        expectEqual(image.topicCount, 0)
        expectEqual(image.partitionCount, 0)
        expectNil(image.partition(ofGroup: 7))
        expectEqual(image.nextGroupID, 8)
    }

    @Test func `the broker's own topics are internal`() {
        let image = image([
            .topic(id: a, name: "__consumer_offsets"), .topic(id: b, name: "consumer_offsets"),
        ])
        expectEqual(image.topic(a)?.isInternal, true)
        expectEqual(image.topic(b)?.isInternal, false)
    }
}
