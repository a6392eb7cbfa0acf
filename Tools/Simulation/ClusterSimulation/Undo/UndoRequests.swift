import Bytes
import KafkaClient
import KafkaMessages
import KafkaProtocol
import KafkaWire
import Platform

/// The undo workload's requests through Kafka's API, each sent once.
///
/// It remembers no leaders, since one name stands for several topics in turn.
final class UndoRequests: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    struct Topic {
        let id: KafkaUUID
        let name: String
        /// By partition.
        let leaders: [Int32]
        let replicas: [[Int32]]

        func topicPartition(_ partition: Int) -> TopicPartition {
            TopicPartition(topic: name, partition: Int32(partition))
        }
    }

    private static let timeout: Int32 = 2_000
    /// So few that compaction removes most records.
    private static let keys = 5

    let client: SimulatedClient

    init(_ name: String, in world: ClusterWorld) { client = SimulatedClient(name, in: world) }

    func ask<Request: KafkaRequest>(
        _ node: Int32,
        _ request: Request,
        _ version: Int16
    ) async -> Request.Response? {
        await client.ask(node, request, version: version, within: .seconds(3))
    }

    // MARK: Topics

    /// The topics that some node lists; `nil` without a response.
    func topics() async -> [Topic]? {
        var request = MetadataRequest()
        request.topics = nil
        return await ask(client.anyNode, request, 12)?.topics.map { topic in
            let partitions = topic.partitions.sorted { $0.partitionIndex < $1.partitionIndex }
            return Topic(
                id: topic.topicId,
                name: topic.name ?? "",
                leaders: partitions.map(\.leaderId),
                replicas: partitions.map(\.replicaNodes)
            )
        }
    }

    func topic(_ id: KafkaUUID) async -> Topic? { await topics()?.first { $0.id == id } }

    func create(_ name: String, partitions: Int, configs: [CompactionPlan.Config]) async {
        let replicas = Int16(min(3, client.world.nodes.count))
        let request = CreateTopicsRequest(
            [name],
            partitions: Int32(partitions),
            replicas: replicas,
            configs: configs.map { ($0, $1) },
            timeoutMs: Self.timeout
        )
        _ = await ask(client.controller, request, 5)
    }

    func delete(_ topic: Topic, byID: Bool) async -> Bool {
        var entry = DeleteTopicsRequest.DeleteTopicState()
        if byID { entry.topicId = topic.id } else { entry.name = topic.name }
        var request = DeleteTopicsRequest()
        (request.topics, request.timeoutMs) = ([entry], Self.timeout)
        return await ask(client.controller, request, 6)?.responses.first?.errorCode == 0
    }

    func configure(_ topic: Topic, _ config: CompactionPlan.Config) async -> Bool {
        let request = IncrementalAlterConfigsRequest(
            .topic,
            topic.name,
            [(config.name, config.value)]
        )
        return await ask(client.controller, request, 0)?.responses.first?.errorCode == 0
    }

    // MARK: Records

    /// The offset of the first record, if the batch is acknowledged.
    func produce(
        _ names: [String],
        to partition: Int,
        of topic: Topic,
        within milliseconds: Int32 = timeout
    ) async -> Int64? {
        var builder = RecordBatchBuilder(baseTimestamp: client.loop.clock.wallMilliseconds)
        for name in names {
            let key = ByteSlice(Array("k\(client.generator.below(Self.keys))".utf8))
            builder.append(key: key, value: UndoLedger.value(named: name))
        }
        var part = ProduceRequest.PartitionProduceData()
        (part.index, part.records) = (Int32(partition), ByteRope(builder.finish().bytes))
        var data = ProduceRequest.TopicProduceData()
        (data.name, data.partitionData) = (topic.name, [part])
        var request = ProduceRequest()
        (request.acks, request.timeoutMs, request.topicData) = (-1, milliseconds, [data])
        let (leader, limit) = (topic.leaders[partition], Int64(milliseconds) + 1_000)
        let response = await client.ask(leader, request, version: 9, within: .milliseconds(limit))
        let result = response?.responses.first?.partitionResponses.first
        return result?.errorCode == 0 ? result?.baseOffset : nil
    }

    func deleteRecords(of partition: Int, of topic: Topic, before offset: Int64) async -> Bool {
        let id = TopicPartition(topic: topic.name, partition: Int32(partition))
        let request = DeleteRecordsRequest(before: [id: offset], timeoutMs: Self.timeout)
        let response = await ask(topic.leaders[partition], request, 1)
        return response?.topics.first?.partitions.first?.errorCode == 0
    }

    /// The earliest offset by ListOffsets, if a fetch below it is out of range.
    func start(of partition: Int, of topic: Topic) async -> Int64? {
        let (leader, topicPartition) = (topic.leaders[partition], topic.topicPartition(partition))
        let listed = await ask(leader, PartitionReader.lookup(-2, in: topicPartition), 5)
        guard let found = listed?.topics.first?.partitions.first, found.errorCode == 0 else {
            return nil
        }
        guard found.offset > 0 else { return found.offset }
        let below = PartitionReader.request(topicPartition, found.offset - 1, waitMilliseconds: 0)
        let error = await ask(leader, below, 11)?.responses.first?.partitions.first?.errorCode
        return error == ErrorCode.offsetOutOfRange.rawValue ? found.offset : nil
    }

    /// A replica's start, and by offset the names of its values.
    func read(
        _ partition: Int,
        of topic: Topic,
        on node: Int32
    ) async -> (start: Int64, names: [Int64: String])? {
        guard let held = await ReplicaView.batches(client, node, topic.topicPartition(partition))
        else {
            return nil
        }
        var names: [Int64: String] = [:]
        for bytes in held.batches {
            guard let batch = try? RecordBatch.framed(bytes), batch.isIntact,
                let records = try? batch.records()
            else { return nil }
            for record in records where record.offset.rawValue >= held.low {
                let name = UndoLedger.names(in: record.value?.array ?? []).first
                names[record.offset.rawValue] = name ?? "a foreign value"
            }
        }
        return (held.low, names)
    }

    // MARK: Groups

    func askCoordinator<Request: KafkaRequest>(
        of group: String,
        _ request: Request,
        _ version: Int16
    ) async -> Request.Response? {
        guard let node = await client.coordinator(of: group, within: .seconds(3)) else {
            return nil
        }
        return await ask(node, request, version)
    }

    /// Commits as a tool does, without being a member.
    func commit(_ offsets: [Int64], of topic: Topic, for group: String) async -> Bool {
        let byPartition = offsets.enumerated().map {
            (TopicPartition(topic: topic.name, partition: Int32($0)), $1)
        }
        let request = OffsetCommitRequest(group: group, Dictionary(byPartition) { $1 })
        let response = await askCoordinator(of: group, request, 7)
        return response?.topics.first?.partitions.allSatisfy { $0.errorCode == 0 } == true
    }

    /// By partition, -1 where there is none; `nil` without a response.
    func positions(in topic: Topic, of group: String) async -> [Int64]? {
        let request = OffsetFetchRequest(group: group, Self.partitions(of: topic))
        guard let response = await askCoordinator(of: group, request, 5), response.errorCode == 0,
            let found = response.topics.first?.partitions, found.allSatisfy({ $0.errorCode == 0 })
        else { return nil }
        return found.sorted { $0.partitionIndex < $1.partitionIndex }.map(\.committedOffset)
    }

    func deleteOffsets(in topic: Topic, of group: String) async -> Bool {
        let request = OffsetDeleteRequest(group: group, Self.partitions(of: topic))
        let response = await askCoordinator(of: group, request, 0)
        return response?.errorCode == 0
            && response?.topics.first?.partitions.allSatisfy { $0.errorCode == 0 } == true
    }

    private static func partitions(of topic: Topic) -> [TopicPartition] {
        topic.leaders.indices.map { TopicPartition(topic: topic.name, partition: Int32($0)) }
    }

    func delete(group: String) async -> Bool {
        var request = DeleteGroupsRequest()
        request.groupsNames = [group]
        return await askCoordinator(of: group, request, 1)?.results.first?.errorCode == 0
    }
}
