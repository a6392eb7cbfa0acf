import KafkaProtocol

/// The transaction of one produce request, and the behaviour that the request's version implies.
package struct ProducedTransaction {
    /// The first version of Produce that knows TRANSACTION_ABORTABLE.
    private static let abortableVersion: Int16 = 11
    /// The first version of Produce that adds its partitions to the transaction (KIP-890).
    package static let implicitAddVersion: Int16 = 12

    package let context: TransactionContext
    private let version: Int16
    private var producer: ProducerIdentity?

    package init(id: String, version: Int16) {
        context = TransactionContext(id: id, addsPartition: version >= Self.implicitAddVersion)
        self.version = version
    }

    /// Refuses a batch whose producer differs from that of the request's first transactional batch.
    package mutating func refusal(of batch: RecordBatch) -> AppendResult? {
        let first = producer ?? batch.producer
        producer = first
        guard first != batch.producer else { return nil }
        return AppendResult(
            error: .invalidProducerIdMapping,
            message: "the transactional batches of one request must have one producer id and epoch"
        )
    }

    /// Replaces the coordinator's errors that a producer of this version would mishandle.
    package func translated(_ result: AppendResult) -> AppendResult {
        switch result.error {
        case .concurrentTransactions where context.addsPartition:
            return result
        // Every client retries this error, and does not refresh its metadata for it.
        case .concurrentTransactions:
            return AppendResult(
                error: .notEnoughReplicas,
                message: "the transaction cannot be verified while the previous one completes"
            )
        case .coordinatorNotAvailable:
            return AppendResult(
                error: .notEnoughReplicas,
                message: "the transaction could not be verified with its coordinator; retry"
            )
        case .transactionAbortable:
            return AppendResult(
                error: version >= Self.abortableVersion ? .transactionAbortable : .invalidTxnState,
                message: "the partition was not added to the transaction; abort it"
            )
        default:
            return result
        }
    }
}
