import Bytes
import KafkaMessages
import KafkaProtocol
import KafkaServer
import Partitions
import Platform
import Synchronization

/// The idempotent batches that a connection has refused with a retriable error.
///
/// If the cause has ended meanwhile, as when this node has just won its election, the next batch in
/// flight finds a gap in the sequence. OUT_OF_ORDER_SEQUENCE_NUMBER would make librdkafka begin a
/// new epoch and renumber the unacknowledged batches of all its partitions, which would duplicate
/// those that are already stored. So such a batch gets a retriable error, once.
final class RefusedBatches: ConnectionState {
    private struct Successor: Hashable {
        /// The topic's id, or the checksum of its name, whose length a client chooses.
        let topic: KafkaUUID
        let partition: Int32
        let producer: ProducerIdentity
        let baseSequence: Int32
    }

    /// At least this many of the latest refusals are kept; each matters for about one round trip.
    static let limit = 1_024
    private let successors = Mutex((newer: Set<Successor>(), older: Set<Successor>()))

    /// The result to respond with; a batch with a sequence gap must be reviewed after the batches
    /// of all earlier requests.
    func review(
        _ result: AppendResult,
        of batch: RecordBatch,
        to topic: ProduceRequest.TopicProduceData,
        partition: Int32
    ) -> AppendResult {
        guard batch.hasProducer else { return result }
        func successor(_ sequence: Int32) -> Successor {
            Successor(
                topic: Self.key(of: topic),
                partition: partition,
                producer: batch.producer,
                baseSequence: sequence
            )
        }
        var result = result
        if result.error == .outOfOrderSequenceNumber, remove(successor(batch.baseSequence)) {
            // Every client retries this error, and takes it to mean that nothing was written.
            result = AppendResult(
                error: .notEnoughReplicas,
                message: "the producer's previous batch was refused; send both again"
            )
        }
        if result.error.isRetriable {
            let next = successor(RecordBatch.sequence(batch.lastSequence, plus: 1))
            successors.withLock {
                if $0.newer.count >= Self.limit { $0 = (newer: [], older: $0.newer) }
                $0.newer.insert(next)
            }
        }
        return result
    }

    /// Removes a successor, and returns whether it was present.
    private func remove(_ successor: Successor) -> Bool {
        successors.withLock {
            let wasOlder = $0.older.remove(successor) != nil
            return $0.newer.remove(successor) != nil || wasOlder
        }
    }

    /// Prefers the id, because a request by id has a name only once this node knows the topic.
    private static func key(of topic: ProduceRequest.TopicProduceData) -> KafkaUUID {
        guard topic.topicId == .zero else { return topic.topicId }
        let checksum = ByteSlice(topic.name).withUnsafeBytes { CRC32C.checksum($0) }
        return KafkaUUID(high: 0, low: UInt64(checksum))
    }
}
