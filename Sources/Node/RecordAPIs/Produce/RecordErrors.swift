import KafkaMessages
import KafkaProtocol
import Partitions

/// The record errors of one Produce response, within ``RejectedRecord/limit``.
struct RecordErrors {
    private var remaining = RejectedRecord.limit

    mutating func take(of result: AppendResult) -> [ProduceResponse.BatchIndexAndErrorMessage] {
        let records = (result.rejectedRecords ?? []).prefix(1 + remaining)
        remaining -= max(0, records.count - 1)
        return records.enumerated().map { index, record in
            var error = ProduceResponse.BatchIndexAndErrorMessage()
            error.batchIndex = record.index
            error.batchIndexErrorMessage = index == 0 ? result.message : record.reason?.rawValue
            return error
        }
    }

    /// The rejected records in a leader's response to a forwarded produce.
    static func rejectedRecords(
        in response: ProduceResponse.PartitionProduceResponse
    ) -> [RejectedRecord]? {
        guard !response.recordErrors.isEmpty else { return nil }
        return response.recordErrors.map {
            RejectedRecord(
                index: $0.batchIndex,
                reason: $0.batchIndexErrorMessage.flatMap(RejectedRecord.Reason.init(rawValue:))
            )
        }
    }
}
