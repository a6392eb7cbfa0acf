import KafkaMessages
import KafkaProtocol

/// Decides which batches of one fetch response a `read_committed` consumer drops.
///
/// Like Kafka's clients it remembers nothing from earlier responses: each must list every aborted
/// transaction that has records in it.
struct AbortedBatchFilter {
    /// By descending first offset.
    private var upcoming: [FetchResponse.AbortedTransaction]
    private var abortedProducers: Set<Int64> = []

    init(_ aborted: [FetchResponse.AbortedTransaction]?) {
        upcoming = (aborted ?? []).sorted { $0.firstOffset > $1.firstOffset }
    }

    /// To be called with each batch of the response, in order.
    mutating func drops(_ batch: RecordBatch) -> Bool {
        while let next = upcoming.last, next.firstOffset <= batch.lastOffset.rawValue {
            abortedProducers.insert(next.producerId)
            upcoming.removeLast()
        }
        if TransactionMarker(batch)?.outcome == .abort { abortedProducers.remove(batch.producerID) }
        return batch.isControl
            || (batch.isTransactional && abortedProducers.contains(batch.producerID))
    }
}
