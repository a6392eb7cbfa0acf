import Bytes

/// A producer id with its epoch; a higher epoch fences the lower ones.
package struct ProducerIdentity: Hashable, Sendable, CustomStringConvertible {
    package var id: Int64
    package var epoch: Int16

    package init(id: Int64, epoch: Int16) {
        self.id = id
        self.epoch = epoch
    }

    package var description: String { "producer \(id), epoch \(epoch)" }
}

/// The control record that ends a producer's transaction in one partition.
///
/// It is the only record of its batch. Integers are most significant byte first:
///
///     key:   version i16, type i16 (0 abort, 1 commit)
///     value: version i16, coordinator epoch i32
package struct TransactionMarker: Equatable, Sendable {
    package enum Outcome: Int16, Sendable {
        case abort = 0
        case commit = 1
    }

    package let producer: ProducerIdentity
    package let outcome: Outcome
    /// The Raft term of the coordinator's partition; a marker of an older one is refused.
    package let coordinatorEpoch: LeaderEpoch

    package init(producer: ProducerIdentity, outcome: Outcome, coordinatorEpoch: LeaderEpoch) {
        self.producer = producer
        self.outcome = outcome
        self.coordinatorEpoch = coordinatorEpoch
    }

    /// `nil` for a data batch, another kind of control record, or a marker that compaction emptied.
    package init?(_ batch: RecordBatch) {
        guard batch.isControl, batch.hasProducer, let record = (try? batch.records())?.first,
            let key = record.key, key.count >= 4, let value = record.value, value.count >= 6,
            let outcome = Outcome(rawValue: key.loadBigEndian(at: 2))
        else { return nil }
        self.init(
            producer: batch.producer,
            outcome: outcome,
            coordinatorEpoch: LeaderEpoch(value.loadBigEndian(at: 2))
        )
    }

    /// The control batch, with offset 0 and no leader epoch.
    package func batch(timestamp: Int64) -> RecordBatch {
        var key = ByteWriter(capacity: 4)
        key.write(Int16(0))
        key.write(outcome.rawValue)
        var value = ByteWriter(capacity: 6)
        value.write(Int16(0))
        value.write(coordinatorEpoch.rawValue)
        var builder = RecordBatchBuilder(baseTimestamp: timestamp)
        builder.producerID = producer.id
        builder.producerEpoch = producer.epoch
        builder.kind = .control
        builder.append(key: key.finishContiguous(), value: value.finishContiguous())
        return builder.finish()
    }
}
