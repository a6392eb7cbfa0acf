import Bytes
import Compression
import KafkaHistory
import KafkaMessages
import KafkaProtocol
import Platform

/// One producer's stream of batches to one partition.
///
/// An idempotent producer keeps at most five requests in flight, and resends unacknowledged batches
/// in order until they succeed. Other producers never resend.
final class ProducerLane: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private struct Batch {
        let ids: [Int]
        let records: RecordBatch
        let baseSequence: Int32
    }

    /// The meaning of a response, or of its absence, for the batch that was sent.
    private enum ProduceOutcome {
        case acknowledged(offset: Int64)
        /// The batch is stored, but its offset is no longer known.
        case known
        case retry
        case nothing
        case refused
    }

    private let producer: SimulatedProducer
    let topicPartition: TopicPartition
    private let client: SimulatedClient
    private let window: Int
    /// Set for a compacted partition; elsewhere each record has its own key.
    private var keys: ChangelogKeys?
    private var nextSequence: Int32 = 0
    /// Batches not acknowledged, in the order of sending; of idempotent producers only.
    private var pending: [Batch] = []
    private var mustSendAgain = false
    private var inFlight = 0
    /// The connection with the requests in flight; later requests must not overtake them on another
    /// one.
    private var way: (node: Int32, connection: WireConnection)?
    private var change: UnsafeContinuation<Void, Never>?
    private(set) var hasEnded = false

    private var world: ClusterWorld { client.world }

    init(_ producer: SimulatedProducer, to topicPartition: TopicPartition, window: Int) {
        self.producer = producer
        self.topicPartition = topicPartition
        self.window = window
        client = producer.client
        keys = producer.client.world.compaction(of: topicPartition.topic).map {
            ChangelogKeys(
                producer: producer.name,
                sharedKeys: $0.sharedKeys,
                knowsOffsets: producer.acks == .all
            )
        }
    }

    var description: String {
        "\(producer.name) to \(topicPartition): \(pending.count) pending, \(inFlight) in flight"
    }

    private var isEnding: Bool {
        world.areProducersEnding || world.closedTopics.contains(topicPartition.topic)
    }

    private var isDone: Bool { isEnding && pending.isEmpty }

    func run() async {
        while !isDone {
            if mustSendAgain {
                await waitUntil { self.inFlight == 0 }
                await sendAgain()
            } else if isEnding {
                await waitUntil { self.inFlight == 0 }
                if !mustSendAgain && !pending.isEmpty { mustSendAgain = true }
            } else if inFlight < window {
                await findRoute()
                guard let way, !way.connection.isClosed, !mustSendAgain else { continue }
                sendNew(way.node, way.connection)
                await client.rest(upTo: producer.pace)
            } else {
                await waitUntil { self.inFlight < self.window }
            }
        }
        await waitUntil { self.inFlight == 0 }
        hasEnded = true
    }

    private func waitUntil(_ isSo: () -> Bool) async {
        while !isSo() { await suspend(unless: isSo()) { change = $0 } }
    }

    private func changed() {
        guard let change else { return }
        self.change = nil
        change.resume()
    }

    // MARK: Sending

    /// Finds the leader's connection; switches connections only while nothing is in flight.
    private func findRoute() async {
        let leader = await client.leader(of: topicPartition)
        if let way, way.node == leader, !way.connection.isClosed { return }
        await waitUntil { self.inFlight == 0 }
        way = nil
        guard let leader, let connection = await client.connection(to: leader) else {
            client.forgetLeader(of: topicPartition)
            return await client.pause(upTo: .milliseconds(100))
        }
        way = (leader, connection)
    }

    private func sendNew(_ node: Int32, _ connection: WireConnection) {
        let most = client.generator.chance(1, in: 6) ? 30 : 4
        let count = 1 + client.generator.below(most)
        var ids: [Int] = []
        var records: [(key: String, value: String?)] = []
        for _ in 0..<count {
            let id = producer.nextID()
            let name = "\(producer.name):\(id)"
            let (key, isTombstone) = keys?.next(&client.generator) ?? (name, false)
            let padding = String(
                repeating: "x",
                count: client.generator.below(producer.maxValueBytes)
            )
            let value = isTombstone ? nil : name + ";" + padding
            ids.append(id)
            records.append((key, value))
            world.record(
                .sends(
                    process: producer.name,
                    id: id,
                    topic: topicPartition.topic,
                    partition: topicPartition.partition,
                    key: key,
                    value: value
                )
            )
        }
        let batch = Batch(ids: ids, records: encode(records), baseSequence: nextSequence)
        nextSequence += Int32(count)
        if producer.isIdempotent { pending.append(batch) }
        inFlight += 1
        Task(executorPreference: client.loop) { await self.send(batch, node, connection) }
    }

    private func send(_ batch: Batch, _ node: Int32, _ connection: WireConnection) async {
        let response = await produce(batch, at: node, connection)
        settle(batch, response)
        inFlight -= 1
        changed()
    }

    /// Resends the unacknowledged batches, oldest first, one request at a time.
    private func sendAgain() async {
        while let batch = pending.first {
            await findRoute()
            guard let way else { continue }
            let response = await produce(batch, at: way.node, way.connection)
            settle(batch, response)
            if pending.first?.baseSequence == batch.baseSequence {
                await client.pause(upTo: .milliseconds(200))
            }
        }
        mustSendAgain = false
    }

    private func settle(_ batch: Batch, _ response: ProduceOutcome) {
        switch response {
        case .acknowledged(let offset):
            for (index, id) in batch.ids.enumerated() {
                end(.ok, id, offset < 0 ? -1 : offset + Int64(index))
            }
            if producer.acks == .all && offset >= 0 {
                let end = offset + Int64(batch.ids.count)
                world.acknowledgedEnds[topicPartition] = max(
                    end,
                    world.acknowledgedEnds[topicPartition] ?? 0
                )
            }
            if producer.acks != .none && offset >= 0 {
                world.acknowledged(
                    producer,
                    batch.ids[0],
                    batch.records,
                    topicPartition,
                    at: offset
                )
            }
            pending.removeAll { $0.baseSequence == batch.baseSequence }
        case .known:
            for id in batch.ids { end(.ok, id, -1) }
            pending.removeAll { $0.baseSequence == batch.baseSequence }
        case .refused:
            for id in batch.ids { end(.fail, id, -1) }
            pending.removeAll { $0.baseSequence == batch.baseSequence }
        case .retry, .nothing:
            client.forgetLeader(of: topicPartition)
            if producer.isIdempotent {
                mustSendAgain = true
            } else {
                for id in batch.ids { end(.unknown, id, -1) }
            }
        }
    }

    private func end(_ phase: HistoryEvent.Phase, _ id: Int, _ offset: Int64) {
        world.record(
            .sent(
                phase,
                process: producer.name,
                id: id,
                partition: topicPartition.partition,
                offset: offset
            )
        )
    }

    private func produce(
        _ batch: Batch,
        at node: Int32,
        _ connection: WireConnection
    ) async -> ProduceOutcome {
        let request = request(for: batch)
        if producer.acks == .none {
            _ = try? connection.send(request, version: 9)
            await client.pause(upTo: .milliseconds(1))
            return .nothing
        }
        guard let response = await client.ask(connection, of: node, request, version: 9) else {
            return .nothing
        }
        guard let part = response.responses.first?.partitionResponses.first,
            part.index == topicPartition.partition
        else {
            world.report(.wrongResponse, "\(producer.name): no response for \(topicPartition)")
            return .nothing
        }
        return meaning(of: part, batch)
    }

    private func meaning(
        of part: ProduceResponse.PartitionProduceResponse,
        _ batch: Batch
    ) -> ProduceOutcome {
        let error = ErrorCode(rawValue: part.errorCode) ?? .unknownServerError
        switch error {
        case .none: return .acknowledged(offset: part.baseOffset)
        case .duplicateSequenceNumber where producer.isIdempotent: return .known
        case .notLeaderOrFollower, .kafkaStorageError, .requestTimedOut, .leaderNotAvailable,
            .notEnoughReplicas, .notEnoughReplicasAfterAppend:
            return .retry
        case .unknownTopicOrPartition:
            // The node does not know the topic yet.
            return .retry
        default:
            // Also OUT_OF_ORDER_SEQUENCE_NUMBER behind a refused batch: see `RefusedBatches`.
            world.report(
                .wrongResponse,
                "\(producer.name) gets \(error) for \(topicPartition) sequence \(batch.baseSequence):"
                    + " \(part.errorMessage ?? "no message")"
            )
            return .refused
        }
    }

    private func encode(_ records: [(key: String, value: String?)]) -> RecordBatch {
        var builder = RecordBatchBuilder(baseTimestamp: client.loop.clock.wallMilliseconds)
        if producer.isIdempotent {
            builder.producerID = producer.producerID
            builder.producerEpoch = 0
            builder.baseSequence = nextSequence
        }
        for (key, value) in records {
            builder.append(
                key: ByteSlice(Array(key.utf8)),
                value: value.map { ByteSlice(Array($0.utf8)) }
            )
        }
        let codec = Codec.allCases[client.generator.below(Codec.allCases.count)]
        return builder.finish(compressedBy: Compressor(codec))
    }

    private func request(for batch: Batch) -> ProduceRequest {
        var part = ProduceRequest.PartitionProduceData()
        part.index = topicPartition.partition
        part.records = ByteRope(batch.records.bytes)
        var topic = ProduceRequest.TopicProduceData()
        topic.name = topicPartition.topic
        topic.partitionData = [part]
        var request = ProduceRequest()
        request.acks =
            switch producer.acks {
            case .all: -1
            case .leader: 1
            case .none: 0
            }
        request.timeoutMs = producer.timeoutMilliseconds
        request.topicData = [topic]
        return request
    }
}
