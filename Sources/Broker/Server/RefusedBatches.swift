import KafkaProtocol

/// The idempotent batches that a connection has refused with a retriable error.
///
/// The batch that was in flight behind one finds a gap in the sequence if the cause has ended
/// meanwhile, as when this node has just won its election. OUT_OF_ORDER_SEQUENCE_NUMBER would make
/// librdkafka begin a new epoch, and renumber the unacknowledged batches of all its partitions: those
/// that are stored already would be stored again. So such a batch gets a retriable error, once.
///
/// Confined to the loop of its connection.
final class RefusedBatches {
    /// Without the topic, whose name a client chooses: a confusion costs one retry.
    private struct Successor: Hashable {
        let partition: Int32
        let producer: ProducerIdentity
        let baseSequence: Int32
    }

    /// All are forgotten at this number, since each matters for about one round trip.
    private static let limit = 1_024
    private var successors: Set<Successor> = []

    /// The result to respond with; a gap must come here after the batches of all earlier requests.
    func review(_ result: AppendResult, of batch: RecordBatch, partition: Int32) -> AppendResult {
        guard batch.hasProducer else { return result }
        func place(_ sequence: Int32) -> Successor {
            Successor(partition: partition, producer: batch.producer, baseSequence: sequence)
        }
        var result = result
        if result.error == .outOfOrderSequenceNumber,
            successors.remove(place(batch.baseSequence)) != nil
        {
            // Every client retries this error, and takes it to mean that nothing was written.
            result = AppendResult(
                error: .notEnoughReplicas,
                message: "the producer's previous batch was refused; send both again"
            )
        }
        if result.error.isRetriable {
            if successors.count >= Self.limit { successors.removeAll(keepingCapacity: true) }
            successors.insert(place(RecordBatch.sequence(batch.lastSequence, plus: 1)))
        }
        return result
    }
}
