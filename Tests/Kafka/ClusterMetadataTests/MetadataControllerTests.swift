import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

struct MetadataControllerTests {
    private var controller = MetadataController(
        settings: .init(nodeID: 1, defaultPartitions: 3, maxPartitions: 10),
        committed: MetadataImage()
    )
    private var nextID: UInt64 = 0

    private mutating func create(
        _ topic: NewTopic,
        validateOnly: Bool = false
    ) throws(MetadataError) -> MetadataImage.Topic {
        nextID += 1
        let id = KafkaUUID(high: 7, low: nextID)
        return try controller.createTopic(topic, id: id, validateOnly: validateOnly).result
    }

    private mutating func refusal(of topic: NewTopic) -> ErrorCode? {
        do {
            _ = try create(topic)
            return nil
        } catch {
            return error.code
        }
    }

    // MARK: Creating topics

    @Test mutating func `a topic gets the broker's number of partitions, each with its group`()
        throws
    {
        let first = try create(NewTopic(name: "t"))
        expectEqual(first.partitions.map(\.index), [0, 1, 2])
        expectEqual(first.partitions.map(\.groupID), [1, 2, 3])
        expectTrue(first.partitions.allSatisfy { $0.replicas == [1] })
        let second = try create(
            NewTopic(
                name: "u",
                partitions: 2,
                replicationFactor: 1,
                configs: [("segment.bytes", "99")]
            )
        )
        expectEqual(second.partitions.map(\.groupID), [4, 5])
        expectEqual(second.configs, ["segment.bytes": "99"])
    }

    @Test mutating func `the records of a decision make what was decided`() throws {
        var committed = MetadataImage()
        let decision = try controller.createTopic(
            NewTopic(name: "t", configs: [("retention.ms", "5")]),
            id: KafkaUUID(high: 1, low: 1)
        )
        for record in decision.records { committed.replay(record) }
        expectEqual(committed.topic("t")?.partitions, decision.result.partitions)
        expectEqual(committed.topic("t")?.configs, ["retention.ms": "5"])
        expectEqual(committed.nextGroupID, controller.decided.nextGroupID)
    }

    @Test mutating func `a second request sees the first, though nothing is committed yet`() throws
    {
        _ = try create(NewTopic(name: "t"))
        expectEqual(refusal(of: NewTopic(name: "t")), .topicAlreadyExists)
        controller.reset(to: MetadataImage())
        expectNil(refusal(of: NewTopic(name: "t")))
    }

    @Test(arguments: [
        "", ".", "..", "a b", "a/b", "é", "a\0", String(repeating: "x", count: 250), "a:b", "a,b",
        "__chronik_metadata",
    ])
    mutating func `a bad name is refused`(_ name: String) {
        expectEqual(refusal(of: NewTopic(name: name)), .invalidTopicException)
    }

    @Test(arguments: ["a", "...", "A-z_0.9", String(repeating: "x", count: 249)])
    mutating func `a good name is taken`(_ name: String) {
        expectNil(refusal(of: NewTopic(name: name)))
    }

    @Test mutating func `names that differ in dots and underscores alone do not go together`() {
        expectNil(refusal(of: NewTopic(name: "a.b")))
        expectEqual(refusal(of: NewTopic(name: "a_b")), .invalidTopicException)
        expectNil(refusal(of: NewTopic(name: "a-b")))
    }

    @Test(arguments: [
        (NewTopic(name: "t", partitions: 0), ErrorCode.invalidPartitions),
        (NewTopic(name: "t", partitions: -2), .invalidPartitions),
        (NewTopic(name: "t", partitions: 11), .invalidPartitions),
        (NewTopic(name: "t", partitions: .max), .invalidPartitions),
        (NewTopic(name: "t", replicationFactor: 0), .invalidReplicationFactor),
        (NewTopic(name: "t", replicationFactor: 3), .invalidReplicationFactor),
        (NewTopic(name: "t", partitions: 1, assignments: [[1]]), .invalidRequest),
        (NewTopic(name: "t", assignments: [[1], [2]]), .invalidReplicaAssignment),
        (NewTopic(name: "t", assignments: [[]]), .invalidReplicaAssignment),
        (NewTopic(name: "t", assignments: [[1, 1]]), .invalidReplicaAssignment),
        (NewTopic(name: "t", configs: [("no.such.key", "1")]), .invalidConfig),
        (NewTopic(name: "t", configs: [("retention.ms", "soon")]), .invalidConfig),
        (NewTopic(name: "t", configs: [("segment.bytes", "13")]), .invalidConfig),
        (NewTopic(name: "t", configs: [("cleanup.policy", "shred")]), .invalidConfig),
    ])
    mutating func `a topic that cannot be is refused, and nothing is decided`(
        _ topic: NewTopic,
        _ code: ErrorCode
    ) {
        expectEqual(refusal(of: topic), code)
        expectEqual(controller.decided.topicCount, 0)
        expectEqual(controller.decided.nextGroupID, 1)
    }

    @Test mutating func `assignments give the number of partitions`() throws {
        try expectEqual(create(NewTopic(name: "t", assignments: [[1], [1]])).partitions.count, 2)
    }

    @Test mutating func `all topics together have so many partitions and no more`() throws {
        _ = try create(NewTopic(name: "t", partitions: 9))
        expectEqual(refusal(of: NewTopic(name: "u", partitions: 2)), .invalidPartitions)
        expectNil(refusal(of: NewTopic(name: "u", partitions: 1)))
    }

    @Test mutating func `a topic that is only validated is not there`() throws {
        let preview = try create(NewTopic(name: "t"), validateOnly: true)
        expectEqual(preview.partitions.count, 3)
        expectEqual(controller.decided.topicCount, 0)
        expectEqual(controller.decided.nextGroupID, 1)
    }

    // MARK: Deleting topics

    @Test mutating func `a topic is deleted once`() throws {
        let topic = try create(NewTopic(name: "t"))
        let records = try controller.deleteTopic(topic).records
        expectEqual(records, [.removeTopic(id: topic.id)])
        #expect(throws: MetadataError.self) { try controller.deleteTopic(topic) }
        let again = try create(NewTopic(name: "t"))
        expectTrue(again.id != topic.id && again.partitions[0].groupID == 4)
    }

    /// Nothing else helps where a partition of it is lost.
    @Test mutating func `the topic of committed offsets can be deleted and made again`() throws {
        let topic = try create(NewTopic(name: "__consumer_offsets"))
        _ = try controller.deleteTopic(topic)
        let again = try create(NewTopic(name: "__consumer_offsets"))
        #expect(again.id != topic.id)
    }

    // MARK: Adding partitions

    private mutating func refusal(
        adding count: Int32,
        _ assignments: [[NodeID]]? = nil
    )
        -> ErrorCode?
    {
        do {
            _ = try controller.addPartitions(
                to: "t",
                count: count,
                assignments: assignments,
                validateOnly: false
            )
            return nil
        } catch {
            return error.code
        }
    }

    @Test mutating func `partitions are added behind those that are there`() throws {
        expectEqual(refusal(adding: 4), .unknownTopicOrPartition)
        _ = try create(NewTopic(name: "t"))
        _ = try create(NewTopic(name: "u", partitions: 1))
        for count: Int32 in [-1, 0, 2, 3] {
            expectEqual(refusal(adding: count), .invalidPartitions)
        }
        expectEqual(refusal(adding: 10), .invalidPartitions)
        expectEqual(refusal(adding: .max), .invalidPartitions)
        expectEqual(refusal(adding: 5, [[1]]), .invalidReplicaAssignment)
        expectEqual(refusal(adding: 5, [[1], [2]]), .invalidReplicaAssignment)
        expectNil(refusal(adding: 5, [[1], [1]]))
        let partitions = try unwrap(controller.decided.topic("t")).partitions
        expectEqual(partitions.map(\.index), [0, 1, 2, 3, 4])
        expectEqual(partitions.map(\.groupID), [1, 2, 3, 5, 6])
    }

    @Test mutating func `partitions that are only validated are not added`() throws {
        _ = try create(NewTopic(name: "t"))
        let decision = try controller.addPartitions(
            to: "t",
            count: 4,
            assignments: nil,
            validateOnly: true
        )
        expectTrue(decision.records.isEmpty)
        expectTrue(controller.decided.partitionCount == 3)
    }

    @Test mutating func `the broker's own topics keep their number of partitions`() throws {
        _ = try create(NewTopic(name: "__consumer_offsets"))
        #expect(throws: MetadataError.self) {
            try controller.addPartitions(
                to: "__consumer_offsets",
                count: 4,
                assignments: nil,
                validateOnly: false
            )
        }
    }

    // MARK: Producer ids and brokers

    @Test mutating func `producer ids are set aside once`() {
        let first = controller.decide { ProducerIDManager.reserve(1_000, in: &$0) }
        expectEqual(first.result, 0..<1_000)
        let second = controller.decide { ProducerIDManager.reserve(10, in: &$0) }
        expectEqual(second.result, 1_000..<1_010)
        expectEqual(second.records, [.producerIDs(next: 1_010)])
    }
}
