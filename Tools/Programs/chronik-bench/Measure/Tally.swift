/// The counts of one worker so far; those of all workers add up.
struct Tally: Sendable {
    var sentRecords = 0
    /// Acknowledged by the broker, or consumed.
    var records = 0
    /// Those of ``records`` that another consumer reads too.
    var repeatedRecords = 0
    /// Length of a produced batch on the wire.
    var batchBytes = 0
    /// Bytes of the values of ``records``.
    var valueBytes = 0
    var requests = 0
    /// Records that failed, by Kafka's name of the reason.
    var errors: [String: Int] = [:]
    /// Failed attempts that were repeated, by reason.
    var retries: [String: Int] = [:]
    /// The time from request to response; in an open loop, from when the request was due.
    var latency = QuantileHistogram()
    /// How late this program itself woke to send requests of an open loop.
    var lateness = QuantileHistogram()
    /// The time from a batch's departure to its arrival at a consumer.
    var endToEnd = QuantileHistogram()

    var distinctRecords: Int { records - repeatedRecords }

    mutating func retried(_ reason: String) { retries[reason, default: 0] += 1 }

    mutating func fail(_ reason: String, records: Int) { errors[reason, default: 0] += records }

    mutating func merge(_ other: Tally) {
        sentRecords += other.sentRecords
        records += other.records
        repeatedRecords += other.repeatedRecords
        batchBytes = max(batchBytes, other.batchBytes)
        retries.merge(other.retries) { $0 + $1 }
        valueBytes += other.valueBytes
        requests += other.requests
        errors.merge(other.errors) { $0 + $1 }
        latency.merge(other.latency)
        lateness.merge(other.lateness)
        endToEnd.merge(other.endToEnd)
    }
}
