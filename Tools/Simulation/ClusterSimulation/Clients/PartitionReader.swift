import Bytes
import KafkaHistory
import KafkaMessages
import KafkaProtocol
import Platform

/// Reads one partition sequentially, following its leader.
final class PartitionReader: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    enum Outcome {
        case records(Int)
        case nothing
    }

    let topicPartition: TopicPartition
    private let process: String
    private let client: SimulatedClient
    let readsCommitted: Bool
    private(set) var position: Int64
    /// The highest value that any node has reported to this reader.
    private(set) var highWatermark: Int64 = 0

    init(
        _ process: String,
        _ client: SimulatedClient,
        of topicPartition: TopicPartition,
        from offset: Int64
    ) {
        self.process = process
        self.client = client
        self.topicPartition = topicPartition
        position = offset
        readsCommitted = client.world.isTransactional(topicPartition.topic)
        client.world.record(.assign(process: process, topicPartition, offset: offset))
    }

    static func request(
        _ topicPartition: TopicPartition,
        _ offset: Int64,
        waitMilliseconds: Int32,
        maxBytes: Int32 = 1 << 20
    ) -> FetchRequest {
        var part = FetchRequest.FetchPartition()
        part.partition = topicPartition.partition
        part.fetchOffset = offset
        part.partitionMaxBytes = maxBytes
        var topic = FetchRequest.FetchTopic()
        topic.topic = topicPartition.topic
        topic.partitions = [part]
        var request = FetchRequest()
        request.maxWaitMs = waitMilliseconds
        request.minBytes = waitMilliseconds > 0 ? 1 : 0
        request.maxBytes = 4 << 20
        request.topics = [topic]
        return request
    }

    static func lookup(_ timestamp: Int64, in topicPartition: TopicPartition) -> ListOffsetsRequest
    {
        var part = ListOffsetsRequest.ListOffsetsPartition()
        part.partitionIndex = topicPartition.partition
        part.timestamp = timestamp
        var topic = ListOffsetsRequest.ListOffsetsTopic()
        topic.name = topicPartition.topic
        topic.partitions = [part]
        var request = ListOffsetsRequest()
        request.topics = [topic]
        return request
    }

    /// Fetches once, from the leader unless a node is chosen.
    func poll(
        waitMilliseconds: Int32,
        maxBytes: Int32 = 1 << 20,
        at chosen: Int32? = nil
    ) async -> Outcome {
        let source =
            if let chosen { Optional(chosen) } else { await client.leader(of: topicPartition) }
        guard let node = source else {
            await client.pause(upTo: .milliseconds(200))
            return .nothing
        }
        var request = Self.request(
            topicPartition,
            position,
            waitMilliseconds: waitMilliseconds,
            maxBytes: maxBytes
        )
        request.isolationLevel = readsCommitted ? 1 : 0
        let response = await client.ask(node, request, version: 11)
        return await accept(response?.responses.first?.partitions.first, from: node)
    }

    /// Takes a node's response to a fetch from ``position``; `nil` when there was none.
    func accept(_ part: FetchResponse.PartitionData?, from node: Int32) async -> Outcome {
        guard let part else {
            client.forgetLeader(of: topicPartition)
            await client.pause(upTo: .milliseconds(100))
            return .nothing
        }
        highWatermark = max(highWatermark, part.highWatermark)
        switch ErrorCode(rawValue: part.errorCode) {
        case .some(.none): return take(part)
        case .offsetOutOfRange:
            await lookUpStart(at: node)
        default:
            client.forgetLeader(of: topicPartition)
        }
        await client.pause(upTo: .milliseconds(100))
        return .nothing
    }

    private func take(_ part: FetchResponse.PartitionData) -> Outcome {
        var rest = part.records?.joined() ?? ByteSlice()
        var aborted = AbortedBatchFilter(part.abortedTransactions)
        var entries: [HistoryEvent.Entry] = []
        // Beyond the last record, if compaction has thinned the last batch.
        var next = position
        while rest.count >= RecordBatch.headerBytes {
            let length = Int(rest.loadBigEndian(at: 8) as Int32) + RecordBatch.lengthPrefixBytes
            guard length <= rest.count else { break }
            do {
                let batch = try RecordBatch.framed(rest.prefix(length))
                guard batch.isIntact else { throw MalformedBytes.invalidLength(0) }
                next = max(next, batch.nextOffset.rawValue)
                let records = aborted.drops(batch) ? [] : try batch.records()
                for record in records where record.offset.rawValue >= position {
                    entries.append(
                        HistoryEvent.Entry(
                            offset: record.offset.rawValue,
                            key: HistoryText.text(record.key),
                            value: HistoryText.text(record.value)
                        )
                    )
                }
            } catch {
                client.world.report(
                    .damagedBatch,
                    "\(process) read a damaged batch of \(topicPartition) at \(position): \(error)"
                )
                return .nothing
            }
            rest = rest.dropFirst(length)
        }
        if readsCommitted, next > max(position, part.lastStableOffset) {
            client.world.report(
                .wrongResponse,
                "\(process) read \(topicPartition) up to \(next); it is stable up to \(part.lastStableOffset)"
            )
        }
        let isProgress = next > position
        position = next
        guard !entries.isEmpty else { return readsCommitted && isProgress ? .records(0) : .nothing }
        client.world.record(.poll(process: process, topicPartition, entries))
        client.world.counts.polled += entries.count
        return .records(entries.count)
    }

    /// Skips deleted records; a node that is behind is asked again later.
    private func lookUpStart(at node: Int32) async {
        let request = Self.lookup(-2, in: topicPartition)
        guard let response = await client.ask(node, request, version: 5),
            let found = response.topics.first?.partitions.first, found.errorCode == 0
        else {
            client.forgetLeader(of: topicPartition)
            return
        }
        if found.offset > position {
            position = found.offset
            client.world.record(.assign(process: process, topicPartition, offset: position))
        } else {
            client.forgetLeader(of: topicPartition)
        }
    }
}
