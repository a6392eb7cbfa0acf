import Bytes
import KafkaProtocol
import Platform
import TestSupport
import Testing

struct TransactionMarkerTests {
    private let producer = ProducerIdentity(id: 7, epoch: 3)

    @Test(arguments: [TransactionMarker.Outcome.abort, .commit])
    func `a marker is one control record in Kafka's layout`(
        outcome: TransactionMarker.Outcome
    ) throws {
        let marker = TransactionMarker(producer: producer, outcome: outcome, coordinatorEpoch: 258)
        let batch = marker.batch(timestamp: 1_000)
        expectTrue(batch.isIntact)
        expectTrue(batch.attributes == 0x30)
        expectTrue(batch.baseSequence == -1)
        let records = try batch.records()
        expectEqual(records.map(\.key), [ByteSlice([0, 0, 0, outcome == .commit ? 1 : 0])])
        expectEqual(records.map(\.value), [ByteSlice([0, 0, 0, 0, 1, 2])])
        expectEqual(TransactionMarker(batch), marker)
    }

    @Test func `a user's record with a marker's bytes is no marker`() {
        var builder = RecordBatchBuilder(baseTimestamp: 1_000)
        builder.producerID = producer.id
        builder.producerEpoch = producer.epoch
        builder.kind = .transactional
        builder.append(key: ByteSlice([0, 0, 0, 1]), value: ByteSlice([0, 0, 0, 0, 0, 0]))
        let batch = builder.finish()
        expectTrue(batch.isTransactional)
        expectTrue(TransactionMarker(batch) == nil)
    }
}
