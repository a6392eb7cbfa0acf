import Bytes
import Compression
import KafkaMessages
import KafkaProtocol
import Platform

/// An idempotent producer for one topic, with `acks=all`; confined to its cluster's loop.
///
/// A partition has one batch in flight, which is retried byte for byte: so its records keep their
/// order, and the leader recognizes a batch that it has already. After an error, make a new one.
package final class TopicProducer {
    package struct Message: Sendable {
        package var key: ByteSlice?
        package var value: ByteSlice?
        package var headers: [(key: String, value: ByteSlice?)] = []
        /// `nil` to partition by the key.
        package var partition: Int32?
        /// Milliseconds since 1970; `nil` for the time of sending.
        package var timestamp: Int64?

        package init(key: ByteSlice?, value: ByteSlice?) {
            self.key = key
            self.value = value
        }
    }

    /// What has become of consecutive messages for one partition.
    package struct WrittenBatch: Sendable {
        package let partition: Int32
        /// `nil` if the broker did not name it.
        package let baseOffset: Int64?
        package let count: Int
        /// Set for a message that was left out, because the topic takes none of its size.
        package var refusal: ClientError?
    }

    /// What a message that is too large for its topic does to the messages after it.
    package enum Oversized: Sendable {
        case fails, isLeftOut
    }

    private struct Lane {
        var waiting: ArraySlice<Message> = []
        /// Contains the first messages of `waiting`.
        var batch: RecordBatch?
        var sequence: Int32 = 0
        var retry = RetryWindow()
        /// The first attempt at `sequence` that has failed, and may be written nevertheless.
        var unconfirmed: (recordCount: Int32, failure: ClientError)?
    }

    /// Kafka reports a topic as unknown while it creates it, and also if it never will.
    private static let creationTimeout = Nanoseconds.seconds(2)

    package let partitionCount: Int32
    package private(set) var acknowledged = 0
    /// By partition, the offset after the last acknowledged record, if the broker named it.
    package private(set) var nextOffsets: [Int32: Int64] = [:]
    /// What the latest `send` has written, also if it failed; a partition's batches are in order.
    package private(set) var written: [WrittenBatch] = []
    /// The timestamp of the latest acknowledged batch, if the topic sets its own.
    package private(set) var appendTime: Int64?
    /// For the batches that are not built yet.
    package var compressor: Compressor
    /// The uncompressed size; a batch ends with the record that exceeds it, so most topics accept
    /// the batch.
    package var batchBytes = 256 << 10
    private let cluster: ClusterClient
    private let topic: String
    private let identity: ProducerIdentity
    private var lanes: [Int32: Lane] = [:]
    private var maxBatchRecords = Int.max
    /// The partition for records without a key, until it has received a full batch.
    private var sticky: (partition: Int32, bytes: Int)

    /// Has the topic created if the broker does that, and gets a producer id.
    package init(topic: String, codec: Codec, in cluster: ClusterClient) async throws(ClientError) {
        self.cluster = cluster
        self.topic = topic
        compressor = Compressor(codec)
        partitionCount = try await Self.partitionCount(of: topic, in: cluster)
        var request = InitProducerIdRequest()
        request.transactionalId = nil
        request.transactionTimeoutMs = 60_000
        let response = try await cluster.send(request) { [$0.errorCode] }
        try ClientError.check(response.errorCode, "InitProducerId")
        identity = ProducerIdentity(id: response.producerId, epoch: response.producerEpoch)
        sticky = (Int32(identity.id.magnitude % UInt64(partitionCount)), 0)
    }

    private static func partitionCount(
        of topic: String,
        in cluster: ClusterClient
    ) async throws(ClientError) -> Int32 {
        var window = RetryWindow()
        while true {
            let metadata = try await cluster.metadata(of: [topic], creating: true)
            do throws(ClientError) {
                let count = try metadata.topic(topic).partitions.count
                guard count > 0 else { throw .refused(.leaderNotAvailable, "topic \(topic)") }
                return Int32(clamping: count)
            } catch {
                let timeout = error.code == .unknownTopicOrPartition ? creationTimeout : nil
                guard error.isRetriable, await cluster.backOff(&window, timeout: timeout) else {
                    throw error
                }
            }
        }
    }

    /// Returns once every message is acknowledged; after `deadline` it sends no further request.
    package func send(
        _ messages: [Message],
        until deadline: MonotonicTime = .max,
        oversized: Oversized = .fails
    ) async throws(ClientError) {
        (written, maxBatchRecords) = ([], .max)
        var latestFailure: ClientError?
        for message in messages {
            lanes[partition(for: message), default: Lane()].waiting.append(message)
        }
        while case let busy = lanes.filter({ !$1.waiting.isEmpty }).keys.sorted(), !busy.isEmpty {
            guard cluster.loop.clock.monotonic < deadline else {
                throw latestFailure ?? .refused(.requestTimedOut, "topic \(topic)")
            }
            var fatal: ClientError?
            var mustRetry = false
            // Every outcome is counted before an error ends it.
            for (partition, failure) in await sendRound(to: busy) {
                guard let failure else {
                    succeeded(partition)
                    continue
                }
                let lane = lanes[partition] ?? Lane()
                let count = lane.batch?.recordCount
                if oversized == .isLeftOut, failure.code == .messageTooLarge, count == 1 {
                    if let earlier = lane.unconfirmed {
                        // The topic's limit may have been lowered since that attempt. The leader
                        // would then acknowledge the next records as its duplicate.
                        fatal = fatal ?? earlier.failure
                    } else {
                        leaveOutFirst(of: partition, because: failure)
                    }
                } else if failure.code == .outOfOrderSequenceNumber,
                    let earlier = lane.unconfirmed, earlier.recordCount != count
                {
                    // The batch was written before it was split.
                    fatal = fatal ?? earlier.failure
                } else if allowsRetry(of: partition, after: failure) {
                    // A smaller batch needs neither a pause nor another leader.
                    if failure.code != .messageTooLarge {
                        (mustRetry, latestFailure) = (true, failure)
                        lanes[partition]?.unconfirmed =
                            lane.unconfirmed ?? count.map { ($0, failure) }
                    }
                } else {
                    fatal = fatal ?? failure
                }
            }
            if let fatal { throw fatal }
            guard mustRetry else { continue }
            await cluster.backOff()
            // After a failure the old leaders are tried, and the retry timeout bounds that.
            _ = try? await cluster.refresh([topic])
        }
    }

    private func partition(for message: Message) -> Int32 {
        if let partition = message.partition { return partition }
        if let key = message.key { return Partitioner.partition(of: key, among: partitionCount) }
        if sticky.bytes >= batchBytes { sticky = ((sticky.partition + 1) % partitionCount, 0) }
        sticky.bytes += message.value?.count ?? 0
        return sticky.partition
    }

    private func succeeded(_ partition: Int32) {
        guard let lane = lanes[partition], let count = lane.batch?.recordCount else { return }
        acknowledged += Int(count)
        let base = nextOffsets[partition].map { $0 &- Int64(count) }
        written.append(WrittenBatch(partition: partition, baseOffset: base, count: Int(count)))
        let rest = lane.waiting.dropFirst(Int(count))
        // An empty slice would keep its array.
        lanes[partition] = Lane(
            waiting: rest.isEmpty ? [] : rest,
            sequence: RecordBatch.sequence(lane.sequence, plus: count)
        )
    }

    private func leaveOutFirst(of partition: Int32, because refusal: ClientError) {
        guard let lane = lanes[partition] else { return }
        written.append(
            WrittenBatch(partition: partition, baseOffset: nil, count: 1, refusal: refusal)
        )
        let rest = lane.waiting.dropFirst()
        lanes[partition] = Lane(waiting: rest.isEmpty ? [] : rest, sequence: lane.sequence)
        maxBatchRecords = .max
    }

    private func allowsRetry(of partition: Int32, after error: ClientError) -> Bool {
        let count = Int(lanes[partition]?.batch?.recordCount ?? 0)
        if error.code == .messageTooLarge, count > 1 {
            maxBatchRecords = count / 2
            lanes[partition]?.batch = nil
            return true
        }
        let (now, timeout) = (
            cluster.loop.clock.monotonic, cluster.settings.retryTimeout
        )
        // Kafka lists CORRUPT_MESSAGE as retriable, but the same bytes would fail again.
        return error.isRetriable && error.code != .corruptMessage
            && lanes[partition]?.retry.allowsRetry(at: now, timeout: timeout) == true
    }

    /// Sends each partition's batch, in one request per leader; `nil` stands for success.
    private func sendRound(to partitions: [Int32]) async -> [(Int32, ClientError?)] {
        var outcomes: [(Int32, ClientError?)] = []
        var shares: [Int32: [ProduceRequest.PartitionProduceData]] = [:]
        for index in partitions {
            let partition = TopicPartition(topic: topic, partition: index)
            guard let leader = cluster.routes.node(of: .leader(partition)) else {
                outcomes.append((index, .refused(.leaderNotAvailable, "partition \(partition)")))
                continue
            }
            var data = ProduceRequest.PartitionProduceData()
            (data.index, data.records) = (index, ByteRope(batch(of: index).bytes))
            shares[leader, default: []].append(data)
        }
        let ordered = shares.sorted { $0.key < $1.key }
        let responses = await cluster.concurrently(ordered) {
            [cluster, topic] share async throws(ClientError) in
            var request = ProduceRequest()
            (request.acks, request.timeoutMs) = (-1, 30_000)
            request.topicData = [ProduceRequest.TopicProduceData()]
            (request.topicData[0].name, request.topicData[0].partitionData) = (topic, share.value)
            // Later versions name topics by id.
            return try await cluster.sendOnce(request, to: .broker(share.key), versions: 3...12)
        }
        for (share, response) in zip(ordered, responses) {
            outcomes += share.value.map { ($0.index, failure(of: $0.index, in: response)) }
        }
        return outcomes
    }

    private func failure(
        of index: Int32,
        in response: Result<ProduceResponse, ClientError>
    ) -> ClientError? {
        let name = "partition \(topic)-\(index)"
        do {
            let results = try response.get().responses.first?.partitionResponses
            guard let result = results?.first(where: { $0.index == index }) else {
                return .malformedResponse("Produce without \(name)")
            }
            nextOffsets[index] = nil
            if result.errorCode == ErrorCode.duplicateSequenceNumber.rawValue { return nil }
            let message = result.recordErrors.first?.batchIndexErrorMessage ?? result.errorMessage
            try ClientError.check(result.errorCode, name, message: message)
            appendTime = result.logAppendTimeMs < 0 ? nil : result.logAppendTimeMs
            nextOffsets[index] = result.baseOffset &+ Int64(lanes[index]?.batch?.recordCount ?? 0)
            return nil
        } catch {
            return error
        }
    }

    private func batch(of partition: Int32) -> RecordBatch {
        let lane = lanes[partition] ?? Lane()
        if let batch = lane.batch { return batch }
        // An estimate, so that the batch is seldom copied while it grows.
        var capacity = RecordBatch.headerBytes
        for message in lane.waiting.prefix(maxBatchRecords) {
            capacity += 16 + (message.key?.count ?? 0) + (message.value?.count ?? 0)
            if capacity >= batchBytes + (4 << 10) { break }
        }
        var builder = RecordBatchBuilder(
            baseTimestamp: cluster.loop.clock.wallMilliseconds,
            capacity: capacity
        )
        (builder.producerID, builder.producerEpoch) = (identity.id, identity.epoch)
        builder.baseSequence = lane.sequence
        for message in lane.waiting.prefix(maxBatchRecords) {
            builder.append(
                key: message.key,
                value: message.value,
                headers: message.headers,
                timestamp: message.timestamp.map { max($0, RecordBatch.noTimestamp) }
            )
            if builder.byteCount >= batchBytes { break }
        }
        let batch =
            compressor.codec == .none ? builder.finish() : builder.finish(compressedBy: compressor)
        lanes[partition]?.batch = batch
        return batch
    }
}
