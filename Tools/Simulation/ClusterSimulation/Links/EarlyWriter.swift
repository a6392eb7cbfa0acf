import Bytes
import ClusterMetadata
import KafkaHistory
import KafkaMessages
import KafkaProtocol
import Platform

/// Writes to a link's topics without waiting for their promotion.
///
/// It takes the producer id, epoch and sequences of a partition's last batch, so a promoted
/// partition that remembered the source's producers would take its records for a repeat.
final class EarlyWriter: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private struct Sequence: Hashable {
        let topicPartition: TopicPartition
        let producerID: Int64
        let first: Int32
    }

    private let link: LinkOperator
    private let reader: SiteReader
    /// The sequences that this writer may have written itself.
    private var used: Set<Sequence> = []
    private var nextID = 0
    private(set) var accepted: [(topicPartition: TopicPartition, offset: Int64)] = []
    var isEnding = false

    init(on link: LinkOperator) {
        self.link = link
        reader = SiteReader("early-writer", in: link.site.world)
    }

    private var client: SimulatedClient { reader.client }
    private var world: ClusterWorld { client.world }

    func run() async {
        while !isEnding {
            let partitions = link.topics.flatMap(\.topic.topicPartitions).filter(
                link.site.isRecorded
            )
            if let partition = partitions.randomElement(using: &client.generator) {
                await write(to: partition)
            }
            await client.pause(upTo: .milliseconds(link.released.isEmpty ? 600 : 100))
        }
    }

    func write(to topicPartition: TopicPartition) async {
        guard let leader = await client.leader(of: topicPartition) else { return }
        let model = await lastBatch(of: topicPartition, at: leader)
        let ids = nextID..<nextID + Int(model?.recordCount ?? 1)
        nextID = ids.upperBound
        var part = ProduceRequest.PartitionProduceData()
        (part.index, part.records) = (
            topicPartition.partition, ByteRope(batch(ids, like: model, for: topicPartition).bytes)
        )
        var topic = ProduceRequest.TopicProduceData()
        (topic.name, topic.partitionData) = (topicPartition.topic, [part])
        var request = ProduceRequest()
        (request.acks, request.timeoutMs, request.topicData) = (-1, 1_000, [topic])
        let response = await client.ask(leader, request, version: 9, within: .seconds(2))?
            .responses.first?.partitionResponses.first
        let phase: HistoryEvent.Phase =
            switch response.flatMap({ ErrorCode(rawValue: $0.errorCode) }) {
            case .some(.none): .ok
            case .policyViolation, .notEnoughReplicas: .fail
            default: .unknown
            }
        if phase != .fail, let model { used.insert(sequence(of: model, in: topicPartition)) }
        if phase == .unknown { client.forgetLeader(of: topicPartition) }
        let base = response?.baseOffset ?? -1
        for (id, offset) in zip(ids, base...) {
            let partition = topicPartition.partition
            world.record(
                .sent(phase, process: client.name, id: id, partition: partition, offset: offset)
            )
        }
        guard phase == .ok else { return }
        accepted.append((topicPartition, base))
        if !link.released.contains(topicPartition.topic) {
            world.report(
                .wrongPromotion,
                "\(topicPartition) is a mirror, and took a write at offset \(base)"
            )
        }
    }

    private func sequence(of batch: RecordBatch, in partition: TopicPartition) -> Sequence {
        Sequence(topicPartition: partition, producerID: batch.producerID, first: batch.baseSequence)
    }

    /// `nil` unless it is an idempotent producer's, and not imitated yet.
    private func lastBatch(of partition: TopicPartition, at leader: Int32) async -> RecordBatch? {
        guard let end = await reader.end(of: partition), end > 0 else { return nil }
        let request = PartitionReader.request(partition, end - 1, waitMilliseconds: 0, maxBytes: 1)
        let response = await client.ask(leader, request, version: 11, within: .seconds(2))
        guard let records = response?.responses.first?.partitions.first?.records?.joined(),
            let batch = ReplicaView.split(records).first.map({ RecordBatch(committed: $0) }),
            batch.hasProducer, !batch.isTransactional, batch.recordCount > batch.lastOffsetDelta,
            !used.contains(sequence(of: batch, in: partition))
        else { return nil }
        return batch
    }

    private func batch(
        _ ids: Range<Int>,
        like model: RecordBatch?,
        for partition: TopicPartition
    ) -> RecordBatch {
        var builder = RecordBatchBuilder(baseTimestamp: client.loop.clock.wallMilliseconds)
        if let model {
            builder.producerID = model.producerID
            builder.producerEpoch = model.producerEpoch
            builder.baseSequence = model.baseSequence
        }
        for id in ids {
            let text = "\(client.name):\(id)"
            builder.append(key: ByteSlice(Array(text.utf8)), value: ByteSlice(Array(text.utf8)))
            world.record(
                .sends(
                    process: client.name,
                    id: id,
                    topic: partition.topic,
                    partition: partition.partition,
                    key: text,
                    value: text
                )
            )
        }
        return builder.finish()
    }
}
