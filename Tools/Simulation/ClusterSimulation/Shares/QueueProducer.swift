import Bytes
import Compression
import KafkaHistory
import KafkaMessages
import KafkaProtocol
import Platform

/// Writes to one partition of the share groups' own topic.
final class QueueProducer: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    /// This many batches are sent even if the groups begin only after the faults, as after an
    /// upgrade.
    private static let minBatches = 8
    /// Each costs every group as many crashes as its delivery limit.
    private static let maxPoisonousJobs = 2

    let topicPartition: TopicPartition
    /// By value; with offset -1 until it is acknowledged.
    var sent: [String: Record] = [:]
    private(set) var hasEnded = false
    private let sender: RetryingClient
    private let plan: SharePlan
    private var poisonousJobs = 0

    private var client: SimulatedClient { sender.client }

    init(_ partition: Int32, _ plan: SharePlan, in world: ClusterWorld) {
        topicPartition = TopicPartition(topic: SharePlan.queue, partition: partition)
        let name = world.producerName("queuer\(partition)")
        sender = RetryingClient(name, requestTimeout: .seconds(1), in: world)
        self.plan = plan
    }

    func run() async {
        let pace = Int64.milliseconds([60, 200][client.generator.below(2)])
        var batches = 0
        while !client.world.areProducersEnding || batches < Self.minBatches {
            let count = 1 + client.generator.below(client.generator.chance(1, in: 6) ? 30 : 5)
            await send(makeBatch((0..<count).map { "\(client.name):\(batches):\($0)" }))
            batches += 1
            await client.rest(upTo: pace)
        }
        hasEnded = true
    }

    private typealias Header = (key: String, value: ByteSlice?)

    private static func bytes(_ text: String) -> ByteSlice { ByteSlice(Array(text.utf8)) }

    private func makeBatch(_ names: [String]) -> RecordBatch {
        if plan.queue.maxLetterBytes != nil, client.generator.chance(1, in: 6) {
            return makeLargestBatch(names[0])
        }
        let now = client.loop.clock.wallMilliseconds
        let isAhead = plan.queue.hasEarlyTimestamps && client.generator.chance(1, in: 6)
        let ahead = isAhead ? Int64(client.generator.below(3_000_000)) : 0
        var builder = RecordBatchBuilder(baseTimestamp: now + ahead)
        for name in names {
            var headers = drawHeaders(of: name)
            if isAhead { headers.append((ShareSources.sentHeader, Self.bytes("\(now)"))) }
            let padding = String(repeating: "x", count: client.generator.below(200))
            builder.append(
                key: drawKey(),
                value: Self.bytes(name + ";" + padding),
                headers: headers
            )
        }
        let codec = Codec.allCases[client.generator.below(Codec.allCases.count)]
        return builder.finish(compressedBy: Compressor(codec))
    }

    /// One job that no codec shortens, in a batch just within the queue's limit.
    private func makeLargestBatch(_ name: String) -> RecordBatch {
        let (key, headers) = (drawKey(), drawHeaders(of: name))
        func batch(noise: Int) -> RecordBatch {
            let value = name.utf8 + (0..<noise).map { _ in UInt8(client.generator.below(256)) }
            var builder = RecordBatchBuilder(baseTimestamp: client.loop.clock.wallMilliseconds)
            builder.append(key: key, value: ByteSlice(Array(value)), headers: headers)
            return builder.finish()
        }
        // The lengths take two bytes more, and the nodes' codec may add a frame.
        let margin = client.world.shape.codec == nil ? 2 : 40
        return batch(noise: QueuePlan.maxBatchBytes - margin - batch(noise: 0).bytes.count)
    }

    private func drawKey() -> ByteSlice? {
        let key = client.generator.below(plan.keys + 1)
        return key == 0 && !plan.queue.isCompacted ? nil : Self.bytes("k\(key)")
    }

    private func drawHeaders(of name: String) -> [Header] {
        var headers: [Header] = [("trace", Self.bytes(name))]
        if client.generator.chance(1, in: 8) {
            let isFar = plan.queue.stranded == .farJobs && client.generator.chance(1, in: 3)
            let wait = isFar ? 86_400_000 : Int64(client.generator.below(2_500)) - 500
            let due = client.loop.clock.wallMilliseconds + wait
            headers.append((SharePlan.timeHeader, Self.bytes("\(due)")))
        }
        if plan.queue.hasPoison, poisonousJobs < Self.maxPoisonousJobs,
            client.generator.chance(1, in: 30)
        {
            poisonousJobs += 1
            headers.append((SharePlan.poisonHeader, nil))
        }
        return headers
    }

    /// `base` is `nil` until the batch is acknowledged.
    private func note(_ batch: RecordBatch, at base: Int64?) {
        for (index, var record) in ((try? batch.records()) ?? []).enumerated() {
            record.offset = Offset(base.map { $0 + Int64(index) } ?? -1)
            sent[HistoryText.text(record.value) ?? ""] = record
        }
    }

    private func send(_ batch: RecordBatch) async {
        note(batch, at: nil)
        var part = ProduceRequest.PartitionProduceData()
        (part.index, part.records) = (topicPartition.partition, ByteRope(batch.bytes))
        var topic = ProduceRequest.TopicProduceData()
        topic.name = topicPartition.topic
        topic.partitionData = [part]
        var request = ProduceRequest()
        request.transactionalId = nil
        (request.acks, request.timeoutMs, request.topicData) = (-1, 1_000, [topic])
        let outcome = await sender.send(
            request,
            version: 9,
            to: .leader(topicPartition),
            attempts: 3
        ) {
            $0.responses.first?.partitionResponses.first?.errorCode
        }
        guard case .done(let response) = outcome else { return }
        note(batch, at: response.responses.first?.partitionResponses.first?.baseOffset)
    }
}
