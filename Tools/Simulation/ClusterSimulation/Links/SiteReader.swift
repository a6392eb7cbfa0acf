import Bytes
import ClusterMetadata
import KafkaClient
import KafkaHistory
import KafkaMessages
import KafkaProtocol
import Platform

/// Reads one cluster's offsets, positions and logs, and leaves no trace in its history.
final class SiteReader: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    typealias Replica = (node: Int32, log: SavedState.Log)
    typealias Position = SavedState.GroupOffset

    let requests: RetryingClient
    private var written = 0

    var client: SimulatedClient { requests.client }

    init(_ name: String, in world: ClusterWorld) {
        requests = RetryingClient(name, requestTimeout: .seconds(2), in: world)
    }

    /// The end offset according to the leader; `nil` without a response.
    func end(of partition: TopicPartition) async -> Int64? {
        await requests.latestOffset(of: partition, isolationLevel: 0)
    }

    func start(of partition: TopicPartition) async -> Int64? {
        let request = PartitionReader.lookup(-2, in: partition)
        let outcome = await requests.send(request, version: 5, to: .leader(partition), attempts: 3)
        {
            $0.topics.first?.partitions.first?.errorCode
        }
        guard case .done(let response) = outcome else { return nil }
        return response.topics.first?.partitions.first?.offset
    }

    /// The watermarks of each node; `nil` unless all respond.
    func watermarks(of partition: TopicPartition) async -> [(low: Int64, high: Int64)]? {
        var found: [(low: Int64, high: Int64)] = []
        for node in client.world.nodes {
            guard let marks = await ReplicaView.watermarks(client, node.id, partition) else {
                return nil
            }
            found.append(marks)
        }
        return found
    }

    /// By partition; `nil` without a response.
    func positions(of group: String) async -> [Position]? {
        let request = OffsetFetchRequest(group: group, nil)
        let coordinator = RetryingClient.Destination.groupCoordinator(group)
        let outcome = await requests.send(request, version: 5, to: coordinator, attempts: 3) {
            $0.errorCode
        }
        guard case .done(let response) = outcome else { return nil }
        return response.topics.flatMap { topic in
            topic.partitions.filter { $0.committedOffset >= 0 }.map {
                let partition = TopicPartition(topic: topic.name, partition: $0.partitionIndex)
                return Position(group: group, partition, offset: $0.committedOffset)
            }
        }.sorted { $0.topicPartition < $1.topicPartition }
    }

    /// Asks until it has a response.
    func retry<Value>(_ ask: () async -> Value?) async -> Value {
        while true {
            if let value = await ask() { return value }
            await client.pause(upTo: .milliseconds(200))
        }
    }

    func allPositions(of groups: [String]) async -> [Position] {
        var found: [Position] = []
        for group in groups { found += await retry { await positions(of: group) } }
        return found
    }

    /// Every replica of these topics, to which nobody writes any more.
    func replicas(of topics: [MetadataImage.Topic]) async -> [TopicPartition: [Replica]] {
        var found: [TopicPartition: [Replica]] = [:]
        for topic in topics {
            for (topicPartition, partition) in zip(topic.topicPartitions, topic.partitions) {
                for node in partition.assignment.replicas.map(\.rawValue).sorted() {
                    let log = await retry { await self.log(of: topicPartition, on: node) }
                    found[topicPartition, default: []].append((node, log))
                }
            }
        }
        return found
    }

    private func log(of partition: TopicPartition, on node: Int32) async -> SavedState.Log? {
        guard let held = await ReplicaView.batches(client, node, partition) else { return nil }
        // A replica takes several fetches, and a cleaning may come between two of them.
        if client.world.compactedTopics.contains(partition.topic),
            await ReplicaView.batches(client, node, partition)?.batches != held.batches
        {
            return nil
        }
        let offsets = min(held.low, held.high)..<held.high
        return SavedState.Log(partition, offsets: offsets, batches: held.batches)
    }

    /// One attempt to write a batch of records that are all different.
    func write(_ count: Int64, to partition: TopicPartition) async {
        var builder = RecordBatchBuilder(baseTimestamp: client.loop.clock.wallMilliseconds)
        for _ in 0..<count {
            written += 1
            let text = ByteSlice(Array("\(client.name):\(written)".utf8))
            builder.append(key: text, value: text)
        }
        var part = ProduceRequest.PartitionProduceData()
        (part.index, part.records) = (partition.partition, ByteRope(builder.finish().bytes))
        var topic = ProduceRequest.TopicProduceData()
        (topic.name, topic.partitionData) = (partition.topic, [part])
        var request = ProduceRequest()
        (request.acks, request.timeoutMs, request.topicData) = (-1, 1_000, [topic])
        _ = await requests.send(request, version: 9, to: .leader(partition), attempts: 1) {
            $0.responses.first?.partitionResponses.first?.errorCode
        }
    }

    /// Whether the records below `offset` are known to be deleted.
    func deleteRecords(of partition: TopicPartition, before offset: Int64) async -> Bool {
        let request = DeleteRecordsRequest(before: [partition: offset], timeoutMs: 1_000)
        let outcome = await requests.send(request, version: 1, to: .leader(partition), attempts: 2)
        {
            $0.topics.first?.partitions.first?.errorCode
        }
        guard case .done = outcome else { return false }
        client.world.narrate("\(partition) is deleted before offset \(offset)")
        return true
    }
}

extension MetadataImage.Topic {
    var topicPartitions: [TopicPartition] {
        partitions.map { TopicPartition(topic: name, partition: $0.index) }
    }
}
