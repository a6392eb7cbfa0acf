import Bytes
import Compression
import KafkaHistory
import KafkaMessages
import KafkaProtocol
import Platform

/// Makes the batches of one transactional producer, and records them and their outcomes.
final class TransactionalBatches {
    struct Batch: Sendable {
        let topicPartition: TopicPartition
        let ids: Range<Int>
        let records: RecordBatch
    }

    private static let maxRecords = 4
    private static let maxPadding = 200

    private let client: SimulatedClient
    private var keys: ChangelogKeys?
    private var nextID = 0
    /// Sequences begin anew with each epoch.
    private var producer: ProducerIdentity?
    private var sequences: [TopicPartition: Int32] = [:]

    init(_ client: SimulatedClient) {
        self.client = client
        keys = client.world.compaction(of: TransactionPlan.compactedTopic).map {
            ChangelogKeys(producer: client.name, sharedKeys: $0.sharedKeys, knowsOffsets: true)
        }
    }

    func next(for partition: TopicPartition, as producer: ProducerIdentity) -> Batch {
        if producer != self.producer { (self.producer, sequences) = (producer, [:]) }
        var builder = RecordBatchBuilder(baseTimestamp: client.loop.clock.wallMilliseconds)
        builder.kind = .transactional
        builder.producerID = producer.id
        builder.producerEpoch = producer.epoch
        builder.baseSequence = sequences[partition] ?? 0
        let ids = nextID..<nextID + 1 + client.generator.below(Self.maxRecords)
        nextID = ids.upperBound
        sequences[partition, default: 0] += Int32(ids.count)
        for id in ids {
            let (key, value) = makeRecord(id, for: partition)
            builder.append(
                key: ByteSlice(Array(key.utf8)),
                value: value.map { ByteSlice(Array($0.utf8)) }
            )
        }
        let codec = Codec.allCases[client.generator.below(Codec.allCases.count)]
        let records = builder.finish(compressedBy: Compressor(codec))
        return Batch(topicPartition: partition, ids: ids, records: records)
    }

    private func makeRecord(
        _ id: Int,
        for partition: TopicPartition
    ) -> (key: String, value: String?) {
        let name = "\(client.name):\(id)"
        let isCompacted = partition.topic == TransactionPlan.compactedTopic
        let (key, isTombstone) =
            (isCompacted ? keys?.next(&client.generator) : nil) ?? (name, false)
        let padding = String(repeating: "x", count: client.generator.below(Self.maxPadding))
        let value = isTombstone ? nil : name + ";" + padding
        client.world.record(
            .sends(
                process: client.name,
                id: id,
                topic: partition.topic,
                partition: partition.partition,
                key: key,
                value: value
            )
        )
        return (key, value)
    }

    /// A batch without an acknowledgement keeps its unknown outcome.
    func acknowledge(_ batch: Batch, _ response: ProduceResponse) {
        guard let base = response.responses.first?.partitionResponses.first?.baseOffset else {
            return
        }
        client.world.counts.acknowledged += 1
        for (index, id) in batch.ids.enumerated() {
            client.world.record(
                .sent(
                    .ok,
                    process: client.name,
                    id: id,
                    partition: batch.topicPartition.partition,
                    offset: base + Int64(index)
                )
            )
        }
    }
}
