import Admin
import Bytes
import ClusterMetadata
import Compression
import ControlPlane
import KafkaClient
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform
import RaftRuntime
import Security

/// Sends the requests of a ``Requeue`` on behalf of the console's caller, without retries.
final class RequeueRequests: RequeueTransport, @unchecked Sendable {
    // Unchecked: used by the task of one console request.

    /// The remaining limits; reading stops when one of them is reached.
    struct Budget {
        var records = Int.max
        var bytes = Int.max
        var deadline = MonotonicTime.max
    }

    private static let recordsPerRead = 1_000
    private static let bytesPerRead = 4 << 20
    /// Limits a batch to the size of a call, because it may be sent to another node.
    private static let maxBatchBytes = PeerCalls.Limits().maxPayloadBytes - (64 << 10)

    var budget = Budget()
    private(set) var committed: [Int32: Int64] = [:]
    private let client: ConsoleContext
    /// The dead-letter topic.
    private let topic: MetadataImage.Topic

    init(_ client: ConsoleContext, topic: MetadataImage.Topic) {
        self.client = client
        self.topic = topic
    }

    var partitions: [TopicPartition] { topic.partitions.map { id($0.index) } }

    private func id(_ index: Int32) -> TopicPartition {
        TopicPartition(topic: topic.name, partition: index)
    }

    var shouldStop: Bool {
        budget.records <= 0 || budget.bytes <= 0
            || client.cluster.loop.clock.monotonic >= budget.deadline
    }

    func bounds(of partitions: [TopicPartition]) async throws -> [TopicPartition: Range<Int64>] {
        let indexes = partitions.map(\.partition)
        return try await client.bounds(of: indexes, in: topic, time: nil, isReadCommitted: true)
            .reduce(into: [:]) { bounds, entry in
                let found = try entry.value.get()
                bounds[id(entry.key)] = found.start..<max(found.start, found.end)
            }
    }

    func commits(
        of group: String,
        in partitions: [TopicPartition]
    ) async throws -> [TopicPartition: Commit] {
        let request = OffsetFetchRequest(group: group, partitions)
        let node = try GroupPages(client: client).coordinator(of: group)
        let response = try await client.send(request, version: 7, to: node)
        try ConsoleError.check(response.errorCode)
        return try response.topics.flatMap(\.partitions).reduce(into: [:]) { commits, found in
            try ConsoleError.check(found.errorCode)
            guard found.committedOffset >= 0 else { return }
            commits[id(found.partitionIndex)] = (found.committedOffset, found.metadata ?? "")
        }
    }

    func commit(_ commit: Commit, of partition: TopicPartition, in group: String) async throws {
        let offsets = [partition: commit.offset]
        try await client.commit(.init(group: group, offsets, metadata: commit.metadata))
        committed[partition.partition] = commit.offset
    }

    func read(
        _ range: Range<Int64>,
        of partition: TopicPartition
    ) async throws -> (records: [Record], next: Int64) {
        let fetched = await RecordFetcher(client: client, topic: topic, isReadCommitted: true)
            .fetch([
                .init(
                    partition.partition,
                    from: Offset(range.lowerBound),
                    to: Offset(range.upperBound)
                )
            ])
        let data = try Array(fetched.values).only().get()
        let limit = min(Self.recordsPerRead, max(1, budget.records))
        let (records, next, bytes) = try await client.worker.run {
            Result { try Self.first(limit, in: FetchedRecords(data, of: partition, in: range)) }
        }.get()
        guard next > range.lowerBound else {
            throw ConsoleError(503, "offset \(next) of \(partition) could not be read; retry")
        }
        budget.records -= records.count
        budget.bytes -= bytes
        return (records, next)
    }

    private static func first(
        _ limit: Int,
        in fetched: FetchedRecords
    ) throws -> (records: [Record], next: Int64, bytes: Int) {
        var (fetched, records, bytes) = (fetched, [Record](), 0)
        while bytes < bytesPerRead, let batch = try fetched.next() {
            for record in batch {
                guard records.count < limit else { return (records, record.offset.rawValue, bytes) }
                records.append(record)
                bytes += record.headers.reduce(0) { $0 + 64 + ($1.value?.count ?? 0) }
                bytes += (record.key?.count ?? 0) + (record.value?.count ?? 0)
            }
        }
        return (records, fetched.position, bytes)
    }

    func partitionCount(of name: String) throws -> Int32? {
        guard let topic = client.image.topic(name) else { return nil }
        guard !topic.isInternal else {
            throw ConsoleError(400, "topic \(name) holds the brokers' own state")
        }
        return Int32(topic.partitions.count)
    }

    func produce(
        _ messages: [TopicProducer.Message],
        to partition: TopicPartition,
        compressedBy compressor: Compressor
    ) async -> (acknowledged: Int, error: (any Error)?) {
        let now = client.cluster.loop.clock.wall.rawValue
        let batch = await client.worker.run {
            var builder = RecordBatchBuilder(baseTimestamp: now)
            for message in messages {
                builder.append(key: message.key, value: message.value, headers: message.headers)
            }
            return compressor.codec == .none
                ? builder.finish().bytes : builder.finish(compressedBy: compressor).bytes
        }
        let tooLarge = ClientError.refused(.messageTooLarge, "producing to \(partition)")
        guard batch.count <= Self.maxBatchBytes else { return (0, tooLarge) }
        do throws(ConsoleError) {
            let target = try client.topic(partition.topic, for: .write, .produce)
            let result = try await client.produce(batch, to: partition.partition, of: target)
            if result.errorCode == ErrorCode.messageTooLarge.rawValue { return (0, tooLarge) }
            try ConsoleError.check(result.errorCode, result.reason)
            return (messages.count, nil)
        } catch {
            return (0, error)
        }
    }
}

extension ConsoleError {
    /// Converts an error that a ``Requeue`` throws or stops at.
    init(requeue error: any Error) {
        self =
            switch error {
            case let error as ConsoleError: error
            case let refusal as Requeue.Refusal: ConsoleError(409, refusal.description.wireText)
            case let error as ClientError where error.code != nil:
                ConsoleError(409, error.description.wireText)
            default: ConsoleError(500, "\(error)".wireText)
            }
    }
}
