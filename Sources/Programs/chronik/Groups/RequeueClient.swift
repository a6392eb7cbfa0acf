import Compression
import KafkaClient
import KafkaMessages
import KafkaProtocol

/// Sends the requests of a requeue to the brokers, with an idempotent producer for each topic.
final class RequeueClient: RequeueTransport {
    private let client: BatchClient
    private var producers: [String: TopicProducer] = [:]

    init(_ client: BatchClient) { self.client = client }

    var shouldStop: Bool { client.context.interrupt.isRequested }

    func bounds(of partitions: [TopicPartition]) async throws -> [TopicPartition: Range<Int64>] {
        let starts = try await OffsetLookup(.earliest, in: client.cluster).offsets(of: partitions)
        let ends = try await OffsetLookup(.latest, readCommitted: true, in: client.cluster)
            .offsets(of: partitions)
        return starts.reduce(into: [:]) { bounds, entry in
            let start = max(0, entry.value)
            bounds[entry.key] = start..<max(start, ends[entry.key] ?? 0)
        }
    }

    func commits(
        of group: String,
        in partitions: [TopicPartition]
    ) async throws -> [TopicPartition: Commit] {
        let commits = try await GroupQueries(client: client).commits([group])[group]?.get()
        return commits?.mapValues { ($0.offset, $0.metadata) } ?? [:]
    }

    func commit(_ commit: Commit, of partition: TopicPartition, in group: String) async throws {
        let results = try await GroupQueries(client: client)
            .commit([partition: commit.offset], metadata: commit.metadata, in: group)
        try results[partition]?.get()
    }

    func read(
        _ range: Range<Int64>,
        of partition: TopicPartition
    ) async throws -> (records: [Record], next: Int64) {
        var reader = ChunkReader(partition, range, in: client.cluster)
        let chunk = try await reader.next()
        for range in chunk?.deleted ?? [] {
            let offsets = "\(range.lowerBound) to \(range.upperBound - 1)"
            client.context.output.warn("offsets \(offsets) of \(partition) were deleted meanwhile")
        }
        return (chunk?.records ?? [], reader.rest.lowerBound)
    }

    func partitionCount(of topic: String) async throws -> Int32? {
        if let producer = producers[topic] { return producer.partitionCount }
        do {
            // Checked first, because the producer would auto-create a missing topic.
            guard try await !client.cluster.metadata(of: [topic]).topic(topic).isInternal else {
                throw CommandError("topic \(topic) holds the brokers' own state")
            }
            return try await producer(of: topic).partitionCount
        } catch let error as ClientError where error.code == .unknownTopicOrPartition {
            return nil
        }
    }

    func produce(
        _ messages: [TopicProducer.Message],
        to partition: TopicPartition,
        compressedBy compressor: Compressor
    ) async -> (acknowledged: Int, error: (any Error)?) {
        var acknowledged = 0
        do {
            let producer = try await producer(of: partition.topic)
            let before = producer.acknowledged
            defer { acknowledged = producer.acknowledged - before }
            producer.compressor = compressor
            try await producer.send(
                messages.map {
                    var message = $0
                    message.partition = partition.partition
                    return message
                }
            )
        } catch {
            producers[partition.topic] = nil
            return (acknowledged, error)
        }
        return (acknowledged, nil)
    }

    private func producer(of topic: String) async throws(ClientError) -> TopicProducer {
        if let producer = producers[topic] { return producer }
        let producer = try await TopicProducer(topic: topic, codec: .none, in: client.cluster)
        producers[topic] = producer
        return producer
    }
}
